"""The progress of a gang or a Pod: its size, and how its Pods ended."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import takewhile
from typing import NamedTuple

from ganger.domain.events import PodGroupAdded
from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.domain.kube.readable_amounts import gpus_first_key
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.history.followed_pods import decode_in_order, stages_after
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import record_of


class PodSetProgress(NamedTuple):
    """The size of a gang or Pod, including ended Pods.

    `phases` counts the Pods, and `requests` is what they request together, the scarcest resource first.
    """

    phases: Counter[str]
    requests: Mapping[str, int]
    nodes: int


def pod_set_progress_of(state: State, subject: str) -> PodSetProgress | None:
    """Return the size of a group or a Pod; None if it has no Pods."""
    record = record_of(state, *subject.split("/", 1))
    if not isinstance(record, Group):
        return _progress_of_pods([record]) if isinstance(record, Pod) else None
    leaves = set(state.leaf_group_keys(record.kind, record.key))
    pods = [pod for pod in state.pods.values() if pod.group in leaves]
    return _progress_of_pods(pods) if pods else None


def count_pods_by_last_phase(cluster: ClusterView, subject: str, until: int) -> Counter[str]:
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
    return PodSetProgress(
        phases=Counter(pod.phase for pod in pods),
        requests=_total_requests(pods),
        nodes=len({pod.node for pod in placed}),
    )


def _total_requests(pods: Iterable[Pod]) -> dict[str, int]:
    total = Counter[str]()
    for pod in pods:
        for resource, amount in pod.spec.shape.requests:
            total[resource] += int(amount)
    return {resource: total[resource] for resource in sorted(total, key=gpus_first_key)}
