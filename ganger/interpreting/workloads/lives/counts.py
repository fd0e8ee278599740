"""How the counts of a job's Pods change over time."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import pairwise

from ganger.domain.kube.times import LATEST
from ganger.interpreting.workloads.lives.demand import DatedDemand
from ganger.interpreting.workloads.lives.members import members_of
from ganger.interpreting.workloads.lives.pod_life import PodLife
from ganger.interpreting.workloads.lives.trees import GroupMinimum, times_below_minimum

ACTIVE, BOUND, RUNNING, SUCCEEDED, VACANT, DEMAND, TREE_UNBOUND, TREE_SHORT = COUNTERS = range(8)
"""A member is vacant from the end of its Pod until its replacement. `DEMAND` is an index of the demands.
The last two are 1 while a tree lacks its minimum of bound Pods, and of running Pods.
"""


def count_changes(
    pods: Sequence[PodLife],
    demands: Sequence[DatedDemand],
    minimums: Sequence[GroupMinimum],
    created: int,
) -> dict[int, list[int]]:
    """Return how the counters change at each moment.

    A moment is twice a time. What ends at the time of its beginning ends a moment later, so that it counts.
    """
    changes = {2 * created: [0] * len(COUNTERS)}
    latest_ends: dict[str, int] = {}
    spans = [(DEMAND, each.since, LATEST) for each in demands[1:]]
    if any(pod.ended is not None for pod in pods):
        for member in members_of(pods):
            for pod, replacement in pairwise(member):  # the log may have seen its end late
                latest_ends[pod.uid] = replacement.created
            spans += _spans_between_pods(member, latest_ends)
    for pod in pods:
        spans += _spans_of_pod(pod, _end_of(pod, latest_ends))
    if minimums:
        spans += (span for span in _spans_of_tree(pods, minimums, latest_ends) if span[2] > created)
    for counter, since, until in spans:
        first = 2 * (since if since > created else created)
        if first not in changes:
            changes[first] = [0] * len(COUNTERS)
        changes[first][counter] += 1
        if until != LATEST:
            changes.setdefault(max(2 * until, first + 1), [0] * len(COUNTERS))[counter] -= 1
    return changes


def _end_of(pod: PodLife, latest_ends: Mapping[str, int]) -> int:
    if pod.ended is None:
        return LATEST
    ended = min(pod.ended, latest_ends.get(pod.uid, LATEST))
    return max(ended, pod.started or pod.bound or pod.created)


def _spans_of_pod(pod: PodLife, end: int) -> Iterator[tuple[int, int, int]]:
    yield ACTIVE, pod.created, end
    if pod.bound is not None:
        yield BOUND, pod.bound, end
    if pod.started is None:
        return
    edges = (pod.started, *pod.outages, end)
    for since, until in zip(edges[::2], edges[1::2], strict=False):
        if since <= end:
            yield RUNNING, since, min(until, end)


def _spans_between_pods(
    member: Sequence[PodLife], latest_ends: Mapping[str, int]
) -> Iterator[tuple[int, int, int]]:
    for pod, replacement in pairwise(member):
        if (end := _end_of(pod, latest_ends)) < replacement.created:
            yield SUCCEEDED if pod.has_succeeded else VACANT, end, replacement.created
    if member[-1].has_succeeded:
        yield SUCCEEDED, _end_of(member[-1], latest_ends), LATEST


def _spans_of_tree(
    pods: Sequence[PodLife], minimums: Sequence[GroupMinimum], latest_ends: Mapping[str, int]
) -> Iterator[tuple[int, int, int]]:
    spans = [(pod.group, span) for pod in pods for span in _spans_of_pod(pod, _end_of(pod, latest_ends))]
    for member in members_of(pods):
        spans += ((member[-1].group, span) for span in _spans_between_pods(member, latest_ends))
    for lack, counted in ((TREE_UNBOUND, BOUND), (TREE_SHORT, RUNNING)):
        members = (
            (group, since, until) for group, (kind, since, until) in spans if kind in (counted, SUCCEEDED)
        )
        yield from ((lack, since, until) for since, until in times_below_minimum(minimums, members))
