"""The progress of a gang or a Pod: its size, when it started, and how its Pods ended."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import takewhile
from typing import NamedTuple

from ganger.domain.describing.contention import pod_start_time
from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.domain.kube.readable_amounts import gpus_first_key
from ganger.domain.log.events import PodGroupAdded
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.history.followed_pods import decode_in_order, lives_of_pods, stages_after
from ganger.worker.cluster import Cluster
from ganger.worker.object_views import record_of


class PodSetProgress(NamedTuple):
    """The size, start and end of a gang or Pod, including ended Pods. Times are in microseconds.

    `phases` counts the Pods, and `requests` is what they request together, the scarcest resource first.
    `started` is when the first one got a node. `ended_pods` has the key of each Pod by its uid, if all
    have ended.
    """

    phases: Counter[str]
    requests: Mapping[str, int]
    nodes: int
    created: int
    started: int | None
    ended_pods: Mapping[str, str]

    @property
    def waited_us(self) -> int:
        """The time from creation to start; 0 if it has not started."""
        return 0 if self.started is None else self.started - self.created

    def end_time(self, cluster: Cluster) -> int | None:
        """Return when the last Pod left its node; None if that is not known."""
        lives = lives_of_pods(cluster, self.ended_pods.values(), cluster.position)
        return max(
            (life.left for uid, life in lives.items() if uid in self.ended_pods and life.left), default=None
        )


def pod_set_progress_of(state: State, subject: str) -> PodSetProgress | None:
    """Return the Pod counts and start time of a group or a Pod; None if it has no Pods."""
    record = record_of(state, *subject.split("/", 1))
    if not isinstance(record, Group):
        return _progress_of_pods([record]) if isinstance(record, Pod) else None
    leaves = set(state.leaf_group_keys(record.kind, record.key))
    pods = [pod for pod in state.pods.values() if pod.group in leaves]
    return _progress_of_pods(pods) if pods else None


def count_pods_by_last_phase(cluster: Cluster, subject: str, until: int) -> Counter[str]:
    """Count a PodGroup's Pods (or one Pod) by last known phase at a log position, including deleted Pods."""
    if subject.partition("/")[0] not in (POD.name, POD_GROUP.name):
        return Counter()
    history = cluster.log.history(subject, until=until, newest_first=True)
    # Older events may be about another group of this name.
    events = decode_in_order(takewhile(lambda stored: stored.type != PodGroupAdded.__name__, history))
    phases = {life.key: life.phase for _, life, _ in stages_after(cluster, events)}
    return Counter(filter(None, phases.values()))


def _progress_of_pods(pods: Sequence[Pod]) -> PodSetProgress:
    placed = [pod for pod in pods if pod.bound_to is not None]
    has_ended = all(pod.terminal for pod in pods)
    return PodSetProgress(
        phases=Counter(pod.phase for pod in pods),
        requests=_total_requests(pods),
        nodes=len({pod.node for pod in placed}),
        created=min(pod.created_us for pod in pods),
        started=min(map(pod_start_time, placed), default=None),
        ended_pods={pod.uid: pod.key for pod in pods} if has_ended else {},
    )


def _total_requests(pods: Iterable[Pod]) -> dict[str, int]:
    total = Counter[str]()
    for pod in pods:
        for resource, amount in pod.spec.shape.requests:
            total[resource] += int(amount)
    return {resource: total[resource] for resource in sorted(total, key=gpus_first_key)}
