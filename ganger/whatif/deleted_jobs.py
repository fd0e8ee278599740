"""The deletions of a what-if: objects, and jobs of any kind with all that they own."""

from collections.abc import Iterable, Iterator
from itertools import chain

from ganger.domain.errors import NotFound
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.kinds import NAMESPACE, Kind, find_kind
from ganger.domain.log.envelope import USER
from ganger.domain.log.events import ObjectGone, Payload, PersistentVolumeClaimDeleted
from ganger.domain.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.history.lookup.jobs import all_jobs
from ganger.history.lookup.named_jobs import JobFinder
from ganger.why.case.case import Case
from ganger.why.case.kueue.stored import stored_workload_manifest
from ganger.why.trial.editing import job_deletion_events
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import Cluster


def parse_kind_to_delete(word: str) -> Kind:
    """Return the built-in Kind that the user named; any other name is taken as a job kind."""
    return find_kind(word) or _ad_hoc_job_kind(word)


def delete_from_fork(cluster: Cluster, targets: Iterable[tuple[Kind, str]]) -> list[RequestOutcome]:
    """Delete objects from a fork; a job's Pods get no grace period. Raises NotFound if one is missing."""
    objects: list[tuple[Kind, str]] = []
    outcomes: list[RequestOutcome] = []
    for kind, key in dict.fromkeys(targets):
        if kind is NAMESPACE and cluster.state.observed is not None:  # a simulated one retains its objects
            outcomes += _delete_jobs(cluster, all_jobs(cluster, cluster.state, key))
        if find_kind(kind.name) is not None:
            objects.append((kind, key))
            continue
        namespace, _, name = key.partition("/")
        found = JobFinder(cluster, cluster.state, namespace, only=True).find_of_kind(kind.name, name)
        if not isinstance(found, Ref):
            objects += ((each.kind, each.key) for each in found)
        elif deleted := _delete_jobs(cluster, [found]):
            outcomes += deleted
        else:
            raise NotFound(f"{found.kind.lower()}/{found.key} is deleted already", name=name)
    return outcomes + (cluster.delete(objects) if objects else [])


def _delete_jobs(cluster: Cluster, jobs: Iterable[Ref]) -> list[RequestOutcome]:
    """Delete the jobs that still exist, and return an outcome for each. A shared group is deleted once."""
    cases = (Case(cluster, cluster.state, cluster.clock.now(), ref) for ref in jobs)
    gone = {case.ref: payloads for case in cases if (payloads := list(_deletion_events(case)))}
    if gone:
        cluster.append(list(dict.fromkeys(chain.from_iterable(gone.values()))), actor=USER)
    return [RequestOutcome(_ad_hoc_job_kind(ref.kind), ref.key, "deleted", None) for ref in gone]


def _deletion_events(case: Case) -> Iterator[Payload]:
    """Yield the events that delete a job, the claims that it owns, and its Kueue Workload."""
    yield from job_deletion_events(case.state, case.job)
    owners = {part.uid for part in case.job.parts if part.uid}
    for key, claim in sorted(case.state.volumes.claims.items()):
        if claim.owner_uid in owners:
            yield PersistentVolumeClaimDeleted(key=key, uid=claim.uid)
    if (workload := stored_workload_manifest(case)) is not None:
        metadata = workload["metadata"]
        key = f"{case.ref.namespace}/{metadata['name']}"
        yield ObjectGone(key=key, kind=KUEUE_WORKLOAD.name, uid=metadata.get("uid", ""))


def _ad_hoc_job_kind(name: str) -> Kind:
    return Kind(name=name, versions=(), plural=name.lower())
