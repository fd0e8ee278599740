"""Gang scheduling: try the members of one PodGroup, all or nothing.

A member that fits is *assumed*: it counts in a scratch copy of the node usage, so that later members see less
room. As in kube-scheduler, no member is moved afterwards. So a gang can be refused although another choice of
nodes would fit. Members beyond minCount take what fits, and do no harm if they do not fit.

Source: kube-scheduler 1.37, PodGroup scheduling cycle and GangScheduling's PlacementFeasible; KEP-4671.
"""

from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from itertools import groupby

import msgspec

from ganger.domain.kube import messages as texts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.place import place_pods
from ganger.domain.objects import Pod
from ganger.domain.quorum import QuorumCheck, check_quorum
from ganger.domain.scheduling.diagnosis import Diagnosis, diagnose_unschedulable
from ganger.domain.scheduling.nominated_nodes import nominated_row_if_fits

Member = tuple[Pod, PodShape]
"""A Pod, and the fields of it that filters and scores read. Members with equal shapes share one object."""


class UnfitMembers(msgspec.Struct):
    """Members of one shape that did not fit, and why. `after` counts the members placed before them."""

    shape: PodShape
    diagnosis: Diagnosis
    pods: list[Pod]
    after: int = 0


class LeafResult(msgspec.Struct):
    """The result for a PodGroup, which is a leaf of its tree of groups.

    `text` is its message without the part about preemption; empty on success. `placed` are members with the
    rows of their nodes in the node table, in the order of the cycle; after a refusal they are not assumed any
    more. `untried` are the members that were not reached.
    """

    succeeded: bool
    text: str = ""
    scheduled: int = 0
    remaining: int = 0
    placed: list[tuple[Pod, int]] = msgspec.field(default_factory=list)
    misfits: list[UnfitMembers] = msgspec.field(default_factory=list)
    untried: list[Pod] = msgspec.field(default_factory=list)


def try_pod_group(
    usage: NodeUsage,
    members: Sequence[Member],
    *,
    minimum: int,
    bound: int,
    most: int | None = None,
    needed: AbstractSet[str] = frozenset(),
) -> LeafResult:
    """Try to place a PodGroup's pending members in order; `bound` counts those already on nodes.

    Fails as soon as `minimum` is out of reach, or a Pod whose key is in `needed` does not fit. Otherwise
    continues until `most` Pods are placed, or all were tried. On success, the placed Pods stay assumed in
    `usage`.
    """
    result = LeafResult(succeeded=False, scheduled=bound, remaining=len(members))
    # 1. With too few Pods, the gang is refused before any node is evaluated.
    if check_quorum(minimum, bound, len(members)) is QuorumCheck.IMPOSSIBLE:
        result.text = texts.group_unschedulable_text(texts.min_count_unmet_text(minimum, bound, len(members)))
        result.untried = [pod for pod, _ in members]
        return result
    start = 0
    while start < len(members) and (most is None or len(result.placed) < most):
        # 2. A member takes its nominated node if it fits there, since preemption has made room for it there.
        if _try_nominated_node(usage, members[start], result):
            start += 1
            continue
        # 3. Consecutive members of one shape are placed together. This is the fast path for large gangs: they
        # get the same nodes as one by one, but the nodes are not filtered and scored anew for each.
        _, shape = members[start]
        end = _end_of_run(members, start, shape)
        if most is not None:
            end = min(end, start + most - len(result.placed))
        failed_after = _try_members_of_shape(usage, members[start:end], shape, minimum, needed, result)
        # 4. If the gang has failed, forget all assumed members: a part of a gang would only block nodes.
        if failed_after is not None:
            result.text = _refusal_text(result, minimum, needed)
            result.untried = [pod for pod, _ in members[start + failed_after :]]
            _undo_placements(usage, members, result)
            return result
        start = end
    # Only a member that does not fit can put the minimum out of reach, and each such member was checked.
    result.untried = [pod for pod, _ in members[start:]]
    result.succeeded = True
    return result


def _end_of_run(members: Sequence[Member], start: int, shape: PodShape) -> int:
    """Return the index after the last member that can be placed together with the member at `start`."""
    for index in range(start + 1, len(members)):
        pod, its_shape = members[index]
        if its_shape is not shape:
            return index
        if pod.nominated is not None:  # it must try its nominated node first, which a run does not do
            return index
    return len(members)


def _refusal_text(result: LeafResult, minimum: int, needed: AbstractSet[str]) -> str:
    is_out_of_reach = check_quorum(minimum, result.scheduled, result.remaining) is QuorumCheck.IMPOSSIBLE
    if needed and not is_out_of_reach:  # enough members might fit, so the text about minCount would be wrong
        return texts.NEEDED_MEMBER
    return texts.min_count_unmet_text(minimum, result.scheduled, result.remaining)


def _try_nominated_node(usage: NodeUsage, member: Member, result: LeafResult) -> bool:
    """Assume a member on its nominated node if it fits there, whatever the scores are."""
    pod, shape = member
    row = nominated_row_if_fits(usage, pod, shape)
    if row is None:
        return False
    usage.assume(row, shape)
    result.placed.append((pod, row))
    result.scheduled += 1
    result.remaining -= 1
    return True


def _try_members_of_shape(
    usage: NodeUsage,
    run: Sequence[Member],
    shape: PodShape,
    minimum: int,
    needed: AbstractSet[str],
    result: LeafResult,
) -> int | None:
    """Place identical Pods, updating `result`. Return how many were tried if the gang fails, else None.

    A member that does not fit leaves the nodes unchanged, so the members after it do not fit either.
    """
    rows = place_pods(usage, shape, len(run))
    result.placed.extend((pod, row) for (pod, _), row in zip(run, rows, strict=False))
    result.scheduled += len(rows)
    result.remaining -= len(rows)
    if len(rows) == len(run):
        return None
    misfit = UnfitMembers(shape, diagnose_unschedulable(usage, shape), [], after=len(result.placed))
    result.misfits.append(misfit)
    # They are counted one by one, since kube-scheduler stops at the member with which the gang fails. Its
    # message has the counts of that moment, and the later members have the condition of untried Pods.
    for tried, (pod, _) in enumerate(run[len(rows) :], start=len(rows) + 1):
        misfit.pods.append(pod)
        result.remaining -= 1
        if misfit.diagnosis.failed:  # an error of a filter ends the attempt, even if the minimum is met
            return tried
        if pod.key in needed:  # no other member can stand in for it
            return tried
        if check_quorum(minimum, result.scheduled, result.remaining) is QuorumCheck.IMPOSSIBLE:
            return tried
    return None


def _undo_placements(usage: NodeUsage, members: Sequence[Member], result: LeafResult) -> None:
    """Take the placed members out of `usage`, which the other groups of a tree go on to use."""
    shapes = {pod.key: shape for pod, shape in members}

    def shape_of(placement: tuple[Pod, int]) -> PodShape:
        pod, _ = placement
        return shapes[pod.key]

    for shape, alike in groupby(reversed(result.placed), key=shape_of):
        usage.unassume_all([row for _, row in alike], shape)
