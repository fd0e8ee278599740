"""Finds the jobs that lost Pods to a job."""

from collections.abc import Iterable, Iterator

from ganger.domain import events as ev
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP
from ganger.domain.state.stored_manifests import read_group
from ganger.history.history import decode_attempt
from ganger.history.preemptors import logged_job_of
from ganger.history.times.decisions import end_of_decision
from ganger.store.chain import StoredEvent
from ganger.store.log import ATTEMPT
from ganger.worker.cluster import Cluster


def victims_of_attempts(cluster: Cluster, events: Iterable[StoredEvent]) -> Iterator[tuple[int, str]]:
    """Yield the position of each attempt among `events` that evicted Pods, with each job that lost some."""
    log = cluster.log
    attempts = (each for each in events if each.type == ATTEMPT)
    for attempt in (each for each in attempts if decode_attempt(each).outcome == "waitingOnPreemption"):
        decision = range(attempt.position + 1, end_of_decision(log, attempt.position) + 1)
        pod_by_gang = {}
        for stored in log.search_positions(decision):
            evicted = EVENT_READER.decode_event(stored.type, stored.line).payload
            if isinstance(evicted, ev.PodEvicted):
                pod_by_gang[evicted.group or evicted.uid] = evicted.pod
        for pod in pod_by_gang.values():
            yield attempt.position, whole_job_of(cluster, f"{POD.name}/{pod}", attempt.position)


def whole_job_of(cluster: Cluster, pod: str, position: int) -> str:
    """Return the owner of a Pod at a position; without one, the root of its tree, or else the Pod."""
    chain = [logged_job_of(cluster, pod, position) or pod]
    while (parent := _parent_of(cluster, chain[-1], position)) and parent not in chain:
        chain.append(parent)
    return chain[-1]


def _parent_of(cluster: Cluster, group: str, position: int) -> str | None:
    kind = group.partition("/")[0]
    if kind not in (POD_GROUP.name, COMPOSITE_POD_GROUP.name):
        return None
    for stored in cluster.log.history(group, until=position, newest_first=True):
        if stored.type == f"{kind}Added":
            added = EVENT_READER.decode_event(stored.type, stored.line).payload
            assert isinstance(added, ev.Added)
            parent = read_group(added.object, kind, arrival=0, created_us=0).parent_key
            return parent and f"{COMPOSITE_POD_GROUP.name}/{parent}"
    return None
