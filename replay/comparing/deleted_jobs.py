"""The deletions of a what-if: objects, and jobs of any kind with all that they own."""

from collections.abc import Iterable

from ganger.domain.errors import NotFound
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.kinds import NAMESPACE, Kind, kind_named, known_kind
from ganger.domain.log.events import ObjectGone
from ganger.live.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.queries.lookup.jobs import all_jobs
from ganger.queries.lookup.made_by import is_workload
from ganger.queries.lookup.named_jobs import JobFinder
from ganger.queries.stages.case import Case
from ganger.queries.stages.queue.kueue.stored import stored_workload
from ganger.queries.trials.read_edits import deletion_of
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import USER, Cluster


def kind_to_delete(word: str) -> Kind:
    """As `kind_named`, but also a kind of job, which is then called `word`."""
    return _kind_of_job(word) if is_workload(word) else kind_named(word)


def delete_any(cluster: Cluster, targets: Iterable[tuple[Kind, str]]) -> list[RequestOutcome]:
    """Delete objects of a fork, by kind and key. The Pods of a job go at once. Raises NotFound."""
    objects: list[tuple[Kind, str]] = []
    outcomes: list[RequestOutcome] = []
    for kind, key in dict.fromkeys(targets):
        if kind is NAMESPACE and cluster.state.observed is not None:  # a simulated one keeps its objects
            outcomes += [_delete_job(cluster, ref) for ref in all_jobs(cluster, cluster.state, key)]
        if known_kind(kind.name) is not None:
            objects.append((kind, key))
            continue
        namespace, _, name = key.partition("/")
        found = JobFinder(cluster, cluster.state, namespace, only=True).of_kind(kind.name, name)
        if isinstance(found, Ref):
            outcomes.append(_delete_job(cluster, found))
        else:
            objects += ((each.kind, each.key) for each in found)
    return outcomes + (cluster.delete(objects) if objects else [])


def _delete_job(cluster: Cluster, ref: Ref) -> RequestOutcome:
    """Its Workload goes with it, and gives back its quota."""
    case = Case(cluster, cluster.state, cluster.clock.now(), ref)
    gone = list(deletion_of(case.job))
    if (workload := stored_workload(case)) is not None:
        key = f"{ref.namespace}/{workload['metadata']['name']}"
        gone.append(ObjectGone(key=key, kind=KUEUE_WORKLOAD.name, uid=workload["metadata"].get("uid", "")))
    if not gone:
        raise NotFound(f"{ref.kind.lower()}/{ref.key} is deleted already", name=ref.name)
    cluster.append(gone, actor=USER)
    return RequestOutcome(_kind_of_job(ref.kind), ref.key, "deleted", None)


def _kind_of_job(name: str) -> Kind:
    return Kind(name=name, versions=(), plural=name.lower())
