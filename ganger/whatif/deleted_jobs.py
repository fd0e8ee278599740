"""The deletions of a what-if: objects, and jobs of any kind with all that they own."""

from collections.abc import Iterable, Sequence
from itertools import chain

from ganger.domain.errors import NotFound
from ganger.domain.events import ObjectGone, Payload
from ganger.domain.events.envelope import USER
from ganger.domain.kube.kinds import NAMESPACE, POD_GROUP, Kind, find_kind, not_found_error
from ganger.domain.kube.phrase import Ref
from ganger.history.lookup.absent_gangs import find_declaration
from ganger.history.lookup.jobs import all_jobs
from ganger.history.lookup.named_jobs import JobFinder
from ganger.history.lookup.recorded_kinds import find_recorded_kind
from ganger.interpreting.workloads.registry import READ_KINDS
from ganger.trial.job_removal import JobObjects, collect_garbage, objects_of_job, removal_events
from ganger.why.case.case import Case
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import Cluster


def parse_kind_to_delete(word: str) -> Kind:
    """Return the built-in or recorded Kind that the user named; any other name is taken as a job kind."""
    return find_kind(word) or find_recorded_kind(word) or _ad_hoc_job_kind(word)


def job_of_gang_without_pods(cluster: Cluster, kind: Kind, key: str) -> Ref | None:
    """Return the job that is deleted in place of a PodGroup; None for an object that stands for itself."""
    if kind is not POD_GROUP:
        return None
    namespace, _, name = key.partition("/")
    declaration = find_declaration(
        cluster.log, cluster.state, namespace, name, after_deletion=True, search=False
    )
    return None if declaration is None else declaration.job


def delete_from_fork(cluster: Cluster, targets: Iterable[tuple[Kind, str]]) -> list[RequestOutcome]:
    """Delete objects from a fork; a job's Pods get no grace period. Raises NotFound if one is missing."""
    objects: list[tuple[Kind, str]] = []
    outcomes: list[RequestOutcome] = []
    for kind, key in dict.fromkeys(targets):
        if kind is NAMESPACE and cluster.state.observed is not None:  # else a controller empties it
            outcomes += _delete_jobs(cluster, all_jobs(cluster, cluster.state, key))
            _delete_groups_in(cluster, key)
        if find_recorded_kind(kind.name) is not None:
            outcomes.append(_delete_recorded_object(cluster, kind, key))
            continue
        job = job_of_gang_without_pods(cluster, kind, key)
        if job is None and find_kind(kind.name) is not None:
            objects.append((kind, key))
            continue
        namespace, _, name = key.partition("/")
        found = job or JobFinder(cluster, cluster.state, namespace, only=True).find_of_kind(kind.name, name)
        if not isinstance(found, Ref):
            objects += ((each.kind, each.key) for each in found)
        elif deleted := _delete_jobs(cluster, [found]):
            outcomes += deleted
        else:
            raise NotFound(f"{found.kind.lower()}/{found.key} is already deleted", name=name)
    return outcomes + (cluster.delete(objects) if objects else [])


def _delete_recorded_object(cluster: Cluster, kind: Kind, key: str) -> RequestOutcome:
    """Delete a quota, a queue or the like. Volcano and KAI both have the kind Queue."""
    namesakes = (each.kind for each in READ_KINDS if each.kind.name == kind.name)
    for each in (kind, *namesakes):
        if stored := cluster.state.read_objects.get(each.qualified_name, {}).get(key):
            cluster.append([ObjectGone(key=key, kind=each.qualified_name, uid=stored.uid)], actor=USER)
            return RequestOutcome(each, key, "deleted", None)
    raise not_found_error(kind, key.rpartition("/")[2])


def _delete_jobs(cluster: Cluster, jobs: Iterable[Ref]) -> list[RequestOutcome]:
    """Delete the jobs that still exist, and return an outcome for each. A shared group is deleted once."""
    state = cluster.state
    cases = (Case(cluster, state, cluster.clock.now(), ref) for ref in jobs)
    gone = {
        each.ref: removal_events(state, objects_of_job(state, each.manifests_at, each.job)) for each in cases
    }
    append_with_garbage(cluster, list(dict.fromkeys(chain.from_iterable(gone.values()))))
    return [RequestOutcome(_ad_hoc_job_kind(ref.kind), ref.key, "deleted", None) for ref in gone if gone[ref]]


def _delete_groups_in(cluster: Cluster, namespace: str) -> None:
    """Delete the groups that users have written, which outlive their jobs but not their namespace."""
    groups = (*cluster.state.composites.values(), *cluster.state.groups.values())
    roots = tuple(each.subject for each in groups if each.namespace == namespace and each.parent is None)
    append_with_garbage(cluster, removal_events(cluster.state, JobObjects(groups=roots)))


def append_with_garbage(cluster: Cluster, events: Sequence[Payload]) -> None:
    """Append `events` to a fork, and then remove the claims of the objects that they delete."""
    if not events:
        return
    cluster.append(events, actor=USER)
    batch = cluster.new_batch()
    collect_garbage(cluster.state, batch, events)
    if batch.payloads:
        cluster.append(batch.payloads, actor=USER)


def _ad_hoc_job_kind(name: str) -> Kind:
    return Kind(name=name, versions=(), plural=name.lower())
