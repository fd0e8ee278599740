"""Hold nodes: the oldest gang that has waited `holdAfter` keeps others off the nodes that it needs.

A gang that Kueue has admitted need not wait: it has its quota, and `waitForPodsReady` would evict it first.
The nodes are chosen anew in each cycle (`draining`), and nothing is evicted. A gang that would not fit even
if the others ended passes its turn on. A second gang holds only if no node is eligible for both.
"""

from collections import Counter
from collections.abc import Iterator, Sequence

import numpy as np
from msgspec.structs import replace

from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.nodes.eligibility import eligibility
from ganger.domain.nodes.node_columns import Mask
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.topology_counts import topology_counts
from ganger.domain.scheduling.branches import branch_of, members_of
from ganger.domain.scheduling.gpu.draining import Share, Wanted, soonest_for_shape, soonest_for_tree
from ganger.domain.scheduling.gpu.preparing import prepared
from ganger.domain.scheduling.gpu.reservation import Purpose, Reservation, reserve
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.nominated_nodes import usage_with_nominated
from ganger.domain.scheduling.pod_rules import pod_rules_apply, shaped
from ganger.domain.state.objects import PREEMPT_LOWER, Group, Pod
from ganger.domain.state.queue import Entity, LastOutcome
from ganger.domain.state.state import State


def holds(state: State, policy: GpuPolicy, now: int, kept: Sequence[Reservation]) -> list[Reservation]:
    """For the more important gangs first. None has any of the room that is `kept`."""
    overdue = [
        each for each in _oldest(state) if (at := begin_of_hold(policy, each)) is not None and at <= now
    ]
    found: list[Reservation] = []
    contested = np.zeros(len(state.nodes), dtype=np.bool_)
    for entity in sorted(overdue, key=lambda each: (-each.priority, each.timestamp, each.arrival)):
        pods = members_of(state, entity)
        if not pods or not len(contested) or any(each.entity == entity.name for each in kept):
            continue
        if not entity.is_pod and state.has_minimum(state.tree_of(entity).group):
            continue
        eligible = _eligible(state.nodes.for_cycle(state.profile_for(pods)), pods)
        if (eligible & contested).any() or not eligible.any():
            continue
        usage = usage_with_nominated(state, entity.priority, pods)
        reserve(usage, [share for each in kept for share in each.shares])
        if shares := _soonest(state, usage, entity, pods, begin_of_hold(policy, entity)):
            found.append(
                Reservation(entity.name, entity.priority, Purpose.LONG_WAIT, tuple(shares), entity.timestamp)
            )
            contested |= eligible
            if contested.all():
                break
    return found


def fits_when_others_end(state: State, entity: Entity) -> bool:
    """Whether there are nodes that `entity` could hold, were it the only one."""
    pods = members_of(state, entity)
    usage = usage_with_nominated(state, entity.priority, pods)
    return bool(pods and _eligible(usage, pods).any() and _soonest(state, usage, entity, pods, None))


def begin_of_hold(policy: GpuPolicy, entity: Entity) -> int | None:
    """From when on `entity` may hold nodes; None: never."""
    if policy.hold_after_us is None:
        return None
    overdue = entity.timestamp + policy.hold_after_us
    return overdue if entity.admitted_us is None else min(overdue, entity.admitted_us)


def begins_of_holds(state: State, policy: GpuPolicy) -> Iterator[int]:
    return (at for each in _oldest(state) if (at := begin_of_hold(policy, each)) is not None)


def _oldest(state: State) -> Iterator[Entity]:
    """Of the refused entities with one demand, only the first can hold. A preemptor has its room already."""
    entities = state.queue.entities
    for demand, line in state.queue.refused.lines.items():
        for _, name in line if demand is None else line[:1]:
            if entities[name].verdict is LastOutcome.REJECTED:
                yield entities[name]


def _eligible(usage: NodeUsage, pods: Sequence[Pod]) -> Mask:
    """The nodes on which one of `pods` could be if they were empty."""
    eligible = np.zeros(len(usage), dtype=np.bool_)
    for shape in {pod.spec.shape for pod in pods}:
        ask = usage.ask(shape)
        mask = eligibility(usage, shape).allowed & (not ask.unknown)
        for column, amount in ask.columns:
            mask &= usage.allocatable[column] >= amount
        eligible |= mask
    return eligible


def _to_try(state: State, entity: Entity, pods: Sequence[Pod]) -> GroupToTry:
    """The least with which `entity` starts. A lone Pod is a gang of one."""
    members = shaped(state, pods)
    if not entity.is_pod:
        root = branch_of(state, state.tree_of(entity), members, prepared)
        return root.least()._replace(prefers=None)
    alone = Group(entity.key, entity.uid, "gang", 1, entity.priority, PREEMPT_LOWER, None, None, 0, 0, 0, 0)
    return GroupToTry(alone, members=tuple(members))


def _will_lack_pods(state: State, root: Group, pending: Sequence[Pod]) -> bool:
    """Whether it is complete only with members that are being deleted."""
    bound = state.bound_below(root.kind, root.key)
    leaving = Counter(str(pod.group) for pod in bound if pod.deletion is not None)
    if not leaving:
        return False
    more = Counter(str(pod.group) for pod in pending)
    more.subtract(leaving)
    return not state.has_minimum(root, more)


def _soonest(
    state: State, usage: NodeUsage, entity: Entity, pods: Sequence[Pod], begin: int | None
) -> list[Share]:
    """By numbers where resources alone decide, which is far faster than by trying."""
    if not entity.is_pod and _will_lack_pods(state, state.tree_of(entity).group, pods):
        return []
    root = _to_try(state, entity, pods)
    shapes = {shape for _, shape in root.all_members()}
    plain, key = {pod.spec.shape for pod in pods}, root.group.topology_key
    is_plain = root.is_leaf and len(plain) == 1 and not root.crews and not (key and root.bound)
    if not is_plain or any(
        each.claimant or each.host_ports or topology_counts(usage, each) for each in shapes
    ):
        return soonest_for_tree(state, usage, entity.name, root, begin, rules=pod_rules_apply(state, pods))
    domains = None if key is None else usage.columns.domains(key)
    missing = root.group.min_count - root.bound
    wanted = Wanted(entity.name, replace(plain.pop(), peer=None), missing, entity.timestamp, begin)
    return soonest_for_shape(
        state, usage, wanted, None if domains is None else map(domains.rows_of, range(len(domains)))
    )
