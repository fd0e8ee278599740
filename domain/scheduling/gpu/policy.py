"""The policy `gpu`: where each of its rules enters the cycle."""

from collections.abc import Sequence

from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.gang import Member
from ganger.domain.scheduling.gpu.avoided_nodes import exclude_nodes, last_resort_nodes, node_refusals_of_job
from ganger.domain.scheduling.gpu.cheapest_victims import preemption_nodes_for_pod, victims_for_group
from ganger.domain.scheduling.gpu.group_preparation import prepare_group_for_attempt
from ganger.domain.scheduling.gpu.holds import next_hold_decision, next_hold_review_time
from ganger.domain.scheduling.gpu.kept_capacity import nodes_to_return_to
from ganger.domain.scheduling.gpu.order import GpuOrder
from ganger.domain.scheduling.gpu.preemption_pauses import apply_preemption_pause
from ganger.domain.scheduling.gpu.release import is_evicted_as_incomplete_gang
from ganger.domain.scheduling.gpu.reservations import next_policy_deadline, node_usage_for_attempt
from ganger.domain.scheduling.gpu.retry import next_decision
from ganger.domain.scheduling.gpu.whole_gangs import evictable_units
from ganger.domain.scheduling.group_to_try import GroupToTry, build_group_to_try
from ganger.domain.scheduling.nominated_nodes import blocking_preemptors
from ganger.domain.scheduling.nominee_rules import units_that_nominees_can_spare
from ganger.domain.scheduling.placements import RunningMember
from ganger.domain.scheduling.policy import (
    Attempt,
    ClearedGroup,
    Order,
    Policy,
    PreemptionCandidates,
    PreemptionResult,
    Units,
    VictimChoice,
)
from ganger.domain.state.gpu.pauses import preemption_pause
from ganger.domain.state.gpu.refusals import is_refused_on_several_nodes
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.state import State


class GpuRules(Policy):
    evicts_equal_priority = True  # see `release`
    reprieves = False

    def __init__(self, state: State, avoided: Sequence[str] = (), *, is_worth_victims: bool = True) -> None:
        self.state, self._avoided, self.is_worth_victims = state, avoided, is_worth_victims

    def queue_order(self, now: int) -> Order:
        return GpuOrder(self.state, now)

    def next_decision(self, now: int, attempt: Attempt) -> Decision | None:
        decision = next_hold_decision(self.state, now, attempt)
        if decision is None:
            decision = next_decision(self.state, now, attempt)
        elif decision.bindings or decision.victims:  # an overdue gang must not overtake those ahead of it
            overdue = self.state.queue.entities[decision.attempt.entity]
            decision = next_decision(self.state, now, attempt, ahead_of=overdue) or decision
        if decision is None:
            self._cached_time_without_decision()[:] = [now]
        return decision

    def next_decision_time(self, now: int, attempt: Attempt) -> int | None:
        due = self.state.queue.next_due_time()
        if not self.state.gpu.backlog.has_refused or (due is not None and due <= now):
            return due
        if now not in self._cached_time_without_decision() and self.next_decision(now, attempt) is not None:
            return 0
        timers = due, next_policy_deadline(self.state, now), next_hold_review_time(self.state, now)
        return min((at for at in timers if at is not None), default=None)

    def _cached_time_without_decision(self) -> list[int]:
        """Return a mutable cache cell with the last time at which there was nothing to schedule.

        It saves repeating the search when a worker then calls `next_decision_time` with the same time.
        """
        return self.state.cached(GpuRules, self.state.position, list)

    def prepare_tree(self, tree: Tree, members: Sequence[Member]) -> GroupToTry:
        return _pin_domains_while_victims_end(
            self.state, build_group_to_try(self.state, tree, members, prepare_group_for_attempt)
        )

    def node_usage_for(self, entity: Entity, own: Sequence[Pod], now: int) -> NodeUsage:
        usage = node_usage_for_attempt(self.state, entity, own, now)
        if self._avoided:
            exclude_nodes(usage, self._avoided)
        return usage

    def variants_on_preferred_nodes(self, entity: Entity) -> Sequence[Policy]:
        state, setbacks = self.state, self.state.gpu.setbacks
        own = nodes_to_return_to(state, entity)
        if not (own or setbacks.refusals or preemption_pause(state, entity)):
            return ()
        last = last_resort_nodes(state, entity)
        avoided = [last[best:] for best in range(len(last))]
        is_nominated = any(pod.nominated for pod in state.pending_pods_of(entity))  # it has chosen its nodes
        if not is_nominated and (own := own.difference(last)):
            avoided.insert(0, [node for node in state.nodes.names() if node not in own])
        blames_nodes = not is_refused_on_several_nodes(node_refusals_of_job(state, entity))
        return [GpuRules(state, nodes, is_worth_victims=blames_nodes) for nodes in avoided]

    def apply_preemption_pause(self, entity: Entity, found: PreemptionResult, now: int) -> PreemptionResult:
        return apply_preemption_pause(self.state, entity, found, now)

    def evictable_units(self, entity: Entity, now: int, *, may_preempt: bool = True) -> Units:
        state = self.state
        units = evictable_units(state, entity.name, entity.priority, now, may_preempt=may_preempt)
        if not (units and any(state.pods[key].spec.shape.spread for key in state.nominated)):
            return units
        own = list(state.pending_pods_of(entity))
        nominees = list(blocking_preemptors(state, entity.priority, own))
        return units_that_nominees_can_spare(state, units, nominees, own)

    def victims_for_group(self, group: ClearedGroup, now: int) -> VictimChoice:
        return victims_for_group(self, group, now)

    def preemption_nodes_for_pod(
        self, entity: Entity, units: Units, nodes: frozenset[str], now: int
    ) -> PreemptionCandidates:
        return preemption_nodes_for_pod(self, entity, units, nodes, now)

    def is_evicted_as_incomplete_gang(self, victim: Pod, now: int) -> bool:
        return is_evicted_as_incomplete_gang(self.state, victim, now)


# While its victims end, each PodGroup of a tree stays in the topology domain of its nominated nodes.
#
# A tree that needs only some of its groups starts as soon as these fit. Its first group would take whichever
# domain is cleared first. The group that this domain was cleared for would then have to evict again.


def _pin_domains_while_victims_end(state: State, root: GroupToTry) -> GroupToTry:
    if all(each.group.min_count >= len(each.children) for each in root.walk_groups() if each.children):
        return root
    nominated = {pod.nominated for pod, _ in root.all_members() if pod.nominated is not None}
    if nominated and any(pod.deletion is not None and pod.node in nominated for pod in state.pods.values()):
        return _pin_to_nominated_domain(state, root)
    return root


def _pin_to_nominated_domain(state: State, group: GroupToTry) -> GroupToTry:
    """Count a nominated member of each PodGroup as running, which fixes the group's domain."""
    if group.children or group.running:
        return group._replace(
            children=tuple(_pin_to_nominated_domain(state, child) for child in group.children)
        )
    for pod, _ in group.members:
        if pod.nominated is not None and pod.nominated in state.node_records:
            return group._replace(running=(RunningMember(pod.name, state.nodes.facts(pod.nominated).labels),))
    return group
