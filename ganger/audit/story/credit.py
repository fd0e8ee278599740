"""Keeps, of all that happened before a wait ended, only what the job needed.

A change was needless if the job has no obstacle on a copy of the cluster on which that change is undone.
Where several changes would each have been enough, the change of a node that the job got is kept. The end of
another job was needless if the job did not get that node, or if as much capacity was left over.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Final

from ganger.audit.story.past_job import PastJob
from ganger.domain.kube.kinds import NODE
from ganger.domain.objects import Pod
from ganger.history.followed_pods import lives_of_pods
from ganger.history.times.moments import Moment
from ganger.interpreting.findings.changes import Change
from ganger.store.log_reader import ATTEMPT
from ganger.why.case.case import Case
from ganger.why.doors.audit import Release

_MAX_TESTS: Final = 24
"""Copies of the cluster that are checked for one wait."""

Placement = Mapping[str, Sequence[Pod]]
"""By node, the Pods that a job has there, as they were just before its start. Empty if that is not known."""


def placement_at(start: Moment, past: PastJob, *, since: int) -> Placement:
    """Return the nodes that a job got after the time `since`, and has with its `start`.

    A tree starts as a whole, so all its Pods count.
    """
    case = None if past.is_snapshot else past.case_at(start.position - 1)
    if case is None:
        return {}
    pods = {pod.uid: pod for pod in (*case.job.bound, *case.job.pending)}
    if case.unit is not None and case.unit.entity is not None:
        pods |= {pod.uid: pod for pod in case.state.pending_pods_of(case.unit.entity)}
    log = case.cluster.log
    # An attempt places its Pods at once. Another scheduler may need long to bind all Pods of a large gang.
    is_attempt = any(each.type == ATTEMPT for each in log.search_positions([start.position]))
    until = log.position_at(start.now) if is_attempt else log.head().position
    lives = lives_of_pods(case.cluster, (pod.key for pod in pods.values()), until)
    placement = defaultdict(list)
    for uid, pod in pods.items():
        life = lives.get(uid)
        had_node_before = pod.node and life and life.assigned is not None and life.assigned <= since
        node = pod.node or (life and life.node)
        if node and not had_node_before:
            placement[node].append(pod)
    return dict(placement)


def is_of_unused_node(change: Change, placement: Placement) -> bool:
    return bool(placement) and change.kind == NODE.name and change.ref.name not in placement


def needed_changes(
    doubtful: Sequence[Change], likely: Sequence[Change], is_blocked_without: Callable[[list[Change]], bool]
) -> list[Change] | None:
    """Return changes that are enough, and of which none is needless; None if the tests cannot tell.

    The `doubtful` changes are undone first, and earlier entries before later entries. A group that cannot be
    undone as a whole is halved. When the tests are used up, only the `likely` changes get the credit.
    """
    if not is_blocked_without([*doubtful, *likely]) or is_blocked_without([]):
        return None
    needless: list[Change] = []
    needed: list[Change] = []
    untested = [each for each in (likely, doubtful) if each]
    for _ in range(_MAX_TESTS):
        if not untested:
            break
        group = untested.pop()
        if not is_blocked_without([*needless, *group]):
            needless += group
        elif len(group) == 1:
            needed += group
        else:
            half = len(group) // 2
            untested += group[half:], group[:half]
    likely_ones = {each.identity for each in likely}
    return needed + [each for group in untested for each in group if each.identity in likely_ones]


def spare_room(case: Case, placement: Placement, resource: str) -> dict[str, int]:
    """Return by node how much of a resource is left over when the job's pending Pods are placed there."""
    nodes, spare = case.state.nodes, {}
    for name in placement.keys() & set(nodes.names()):
        free = int(nodes.facts(name).allocatable.get(resource, 0)) - nodes.used(name).get(resource, 0)
        spare[name] = free - sum(
            pod.spec.shape.requested(resource) for pod in placement[name] if not pod.node
        )
    return spare


def needed_freers(releases: Iterable[Release], spare: Mapping[str, int]) -> Collection[str]:
    """Return the jobs whose `releases` were needed, the largest first. `spare` is by node or flavor."""
    freed: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for each in releases:
        freed[each.job][each.place] += each.amount
    needed = dict.fromkeys(sorted(freed, key=lambda job: -freed[job].total()))
    left = Counter(spare)
    for job in reversed(list(needed)):
        is_left_over = all(amount <= left[place] for place, amount in freed[job].items())
        if is_left_over:
            left.subtract(freed[job])
            del needed[job]
    return needed
