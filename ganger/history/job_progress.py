"""The progress of a gang or a Pod: its size, when it started, and how its Pods ended."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from ganger.domain.describing.contention import pod_start_time
from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.domain.kube.readable_amounts import gpus_first_key
from ganger.domain.log.events import PodAdded, PodGroupAdded, PodUpdated
from ganger.domain.log.upcasters import EVENT_READER
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.history.history import pod_phase_in
from ganger.store.log import EventLog
from ganger.worker.object_views import record_of


class PodSetProgress(NamedTuple):
    """The size, start and end of a gang or Pod, including ended Pods. Times are in microseconds.

    `phases` counts the Pods, and `requests` is what they request together, the scarcest resource first.
    `started` is when the first one got a node. `last_end` is the position of the last change, if all of them
    have ended and the log has seen that happen.
    """

    phases: Counter[str]
    requests: Mapping[str, int]
    nodes: int
    created: int
    started: int | None
    last_end: int | None

    @property
    def waited_us(self) -> int:
        """The time from creation to start; 0 if it has not started."""
        return 0 if self.started is None else self.started - self.created

    def end_time(self, log: EventLog) -> int | None:
        """Return when the last Pod ended; None if that is not known."""
        stored = None if self.last_end is None else log.get(self.last_end)
        return None if stored is None else stored.at


def pod_set_progress_of(state: State, subject: str) -> PodSetProgress | None:
    """Return the Pod counts and start time of a group or a Pod; None if it has no Pods."""
    record = record_of(state, *subject.split("/", 1))
    if not isinstance(record, Group):
        return _progress_of_pods([record]) if isinstance(record, Pod) else None
    leaves = set(state.leaf_group_keys(record.kind, record.key))
    pods = [pod for pod in state.pods.values() if pod.group in leaves]
    return _progress_of_pods(pods) if pods else None


def count_pods_by_last_phase(log: EventLog, subject: str, until: int) -> Counter[str]:
    """Count a PodGroup's Pods (or one Pod) by last known phase at a log position, including deleted Pods."""
    phases: dict[str, str] = {}
    if subject.partition("/")[0] not in (POD.name, POD_GROUP.name):
        return Counter()
    for stored in log.history(subject, until=until, newest_first=True):
        payload = EVENT_READER.decode_event(stored.type, stored.line).payload
        if isinstance(payload, PodGroupAdded):
            break  # older events may be about another group of this name
        if isinstance(payload, PodAdded | PodUpdated) and (phase := pod_phase_in(payload)):
            phases.setdefault(payload.key, phase)
    return Counter(phases.values())


def _progress_of_pods(pods: Sequence[Pod]) -> PodSetProgress:
    placed = [pod for pod in pods if pod.bound_to is not None]
    seen_to_end = all(pod.terminal and pod.revision > pod.arrival for pod in pods)
    return PodSetProgress(
        phases=Counter(pod.phase for pod in pods),
        requests=_total_requests(pods),
        nodes=len({pod.node for pod in placed}),
        created=min(pod.created_us for pod in pods),
        started=min(map(pod_start_time, placed), default=None),
        last_end=max(pod.revision for pod in pods) if seen_to_end else None,
    )


def _total_requests(pods: Iterable[Pod]) -> dict[str, int]:
    total = Counter[str]()
    for pod in pods:
        for resource, amount in pod.spec.shape.requests:
            total[resource] += int(amount)
    return {resource: total[resource] for resource in sorted(total, key=gpus_first_key)}
