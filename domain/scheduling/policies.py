"""The policy of a State, and the policy `kube-scheduler`. The other policy is in `gpu/policy`."""

from collections.abc import Callable, Sequence
from functools import cache

from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.gang import Member
from ganger.domain.scheduling.group_to_try import GroupToTry, build_group_to_try, pods_to_try
from ganger.domain.scheduling.nominated_nodes import usage_with_nominated
from ganger.domain.scheduling.pod_rules import pods_with_shapes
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
from ganger.domain.scheduling.preemption import (
    choose_victims_by_reprieve,
    preemption_candidates_for_pod,
    units_by_node,
)
from ganger.domain.scheduling.victims import units_below_priority
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.state import State
lazy from ganger.domain.scheduling.gpu.policy import GpuRules


def policy_of(state: State) -> Policy:
    return KubeSchedulerRules(state) if state.policy is None else _import_gpu_rules()(state)


@cache
def _import_gpu_rules() -> Callable[[State], Policy]:
    """Import `GpuRules` lazily, since most inspected clusters run another scheduler and never need it."""
    return GpuRules


class KubeSchedulerRules(Policy):
    evicts_equal_priority = False
    reprieves = True

    def __init__(self, state: State) -> None:
        self.state = state

    def queue_order(self, now: int) -> Order:
        return Entity.sort_key

    def next_decision(self, now: int, attempt: Attempt) -> Decision | None:
        entity = self.state.queue.next_entity_to_try(now)
        return None if entity is None else attempt(entity)

    def next_decision_time(self, now: int, attempt: Attempt) -> int | None:
        return self.state.queue.next_due_time()

    def prepare_tree(self, tree: Tree, members: Sequence[Member]) -> GroupToTry:
        return build_group_to_try(self.state, tree, members, _with_rules_of_version)

    def node_usage_for(self, entity: Entity, own: Sequence[Pod], now: int) -> NodeUsage:
        return usage_with_nominated(self.state, entity.priority, own)

    def variants_on_preferred_nodes(self, entity: Entity) -> Sequence[Policy]:
        return ()

    def apply_preemption_pause(self, entity: Entity, found: PreemptionResult, now: int) -> PreemptionResult:
        return found

    def evictable_units(self, entity: Entity, now: int, *, may_preempt: bool = True) -> Units:
        return units_below_priority(self.state, entity.priority) if may_preempt else ()

    def victims_for_group(self, group: ClearedGroup, now: int) -> VictimChoice:
        return choose_victims_by_reprieve(self.state, group)

    def preemption_nodes_for_pod(
        self, entity: Entity, units: Units, nodes: frozenset[str], now: int
    ) -> PreemptionCandidates:
        return preemption_candidates_for_pod(self, entity, units_by_node(units, nodes), now)

    def is_evicted_as_incomplete_gang(self, victim: Pod, now: int) -> bool:
        return False


def _with_rules_of_version(state: State, branch: GroupToTry) -> GroupToTry:
    return branch._replace(prefers_nominated_domain=state.kubernetes_version.prefers_nominated_domain)


def group_to_try_for(state: State, entity: Entity) -> GroupToTry:
    return policy_of(state).prepare_tree(
        state.tree_of(entity), pods_with_shapes(state, pods_to_try(state, entity))
    )
