"""The policy of a State, and the policy `kube-scheduler`. The other policy is in `gpu/policy`."""

from collections.abc import Callable, Sequence
from functools import cache

from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.gang import Member
from ganger.domain.scheduling.gpu.reservation import Reservation
from ganger.domain.scheduling.group_to_try import GroupToTry, branch_of, members_of
from ganger.domain.scheduling.nominated_nodes import usage_with_nominated
from ganger.domain.scheduling.pod_rules import shaped
from ganger.domain.scheduling.policy import (
    Attempt,
    Candidates,
    ClearedGroup,
    Order,
    Policy,
    PreemptionResult,
    Units,
    VictimChoice,
)
from ganger.domain.scheduling.preemption import candidates_for_pod, reprieve_around, units_by_node
from ganger.domain.scheduling.victims import units_below
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import Pod
from ganger.domain.state.queue import Entity
from ganger.domain.state.state import State


def policy_of(state: State) -> Policy:
    return KubeSchedulerRules(state) if state.policy is None else _gpu_rules()(state)


@cache
def _gpu_rules() -> Callable[[State], Policy]:
    """Imported when it is first needed: most clusters that are asked about have another scheduler."""
    from ganger.domain.scheduling.gpu.policy import GpuRules

    return GpuRules


class KubeSchedulerRules(Policy):
    evicts_equal_priority = False
    reprieves = True

    def __init__(self, state: State) -> None:
        self.state = state

    def order(self, now: int) -> Order:
        return Entity.sort_key

    def next_decision(self, now: int, attempt: Attempt) -> Decision | None:
        entity = self.state.queue.first_due(now)
        return None if entity is None else attempt(entity)

    def next_due(self, now: int, attempt: Attempt) -> int | None:
        return self.state.queue.next_due_time()

    def to_try(self, tree: Tree, members: Sequence[Member]) -> GroupToTry:
        return branch_of(self.state, tree, members, lambda _, leaf: leaf)

    def reservations(self, now: int) -> Sequence[Reservation]:
        return ()

    def room_for(self, entity: Entity, own: Sequence[Pod], now: int) -> NodeUsage:
        return usage_with_nominated(self.state, entity.priority, own)

    def preferences(self, entity: Entity) -> Sequence[Policy]:
        return ()

    def unless_paused(self, entity: Entity, found: PreemptionResult, now: int) -> PreemptionResult:
        return found

    def evictable(self, entity: Entity, now: int, *, may_preempt: bool = True) -> Units:
        return units_below(self.state, entity.priority) if may_preempt else ()

    def victims_for_group(self, group: ClearedGroup, now: int) -> VictimChoice:
        return reprieve_around(self.state, group)

    def nodes_for_pod(self, entity: Entity, units: Units, nodes: frozenset[str], now: int) -> Candidates:
        return candidates_for_pod(self, entity, units_by_node(units, nodes), now)

    def is_released(self, victim: Pod, now: int) -> bool:
        return False


def branch_for(state: State, entity: Entity) -> GroupToTry:
    """What a scheduling cycle would try for the tree `entity`."""
    return policy_of(state).to_try(state.tree_of(entity), shaped(state, members_of(state, entity)))
