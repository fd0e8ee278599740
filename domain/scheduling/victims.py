"""Disruption units: Pods that preemption evicts together or not at all, and their order.

Source: kube-scheduler 1.37, framework/preemption; KEP-5710.
"""

import enum
from collections.abc import Iterable, Iterator, Sequence
from collections.abc import Set as AbstractSet
from operator import attrgetter
from typing import NamedTuple

from ganger.domain.kube.times import LATEST
from ganger.domain.objects import POD_GROUP, TERMINAL_PHASES, Group, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.state.budgets import DisruptionBudget, allowed_disruptions
from ganger.domain.state.gating import has_rules_of_ganger_schedule
from ganger.domain.state.state import State

type Allowances = Sequence[tuple[DisruptionBudget, int]]
"""Budgets, each with how many more disruptions it allows."""


_node = attrgetter("node")


class UnitKind(enum.IntEnum):
    """The kind of owner of a unit. Between units of equal priority, the smaller is more important."""

    COMPOSITE = 0
    GROUP = 1
    POD = 2


class DisruptionUnit(NamedTuple):
    """Bound Pods that preemption evicts together, oldest first. Members have their root group's priority."""

    kind: UnitKind
    priority: int
    pods: tuple[Pod, ...]

    @property
    def name(self) -> str:
        """The key of its first Pod, which no other unit has."""
        return self.pods[0].key

    @property
    def started_us(self) -> int:
        """When the first of its Pods started; later than any real time if no Pod has started."""
        return min(map(_start_time_or_latest, self.pods))

    def has_pod_on(self, nodes: AbstractSet[str]) -> bool:
        return not nodes.isdisjoint(map(_node, self.pods))

    def importance_key(self) -> tuple[int, int, int, int, str]:
        """Return the key that sorts victims from most to least important, starting with priority."""
        return (-self.priority, self.kind, -len(self.pods), self.started_us, self.pods[0].uid)


def units_below_priority(state: State, priority: int) -> list[DisruptionUnit]:
    """All units that a preemptor of `priority` may evict, in any order.

    Pods that are being deleted are included: they free their nodes in any case. Left out are Pods on nodes
    that do not exist, and units with another scheduler's Pod that ganger may not evict.
    """
    lowest = min((*state.bound_priorities, *state.group_priorities), default=priority)
    if lowest >= priority:
        return []
    units = _disruption_units(state, priority)
    return (
        [unit for unit in units if all(map(state.may_evict, unit.pods))] if state.schedules else list(units)
    )


def never_preempts(state: State, entity: Entity, pods: Iterable[Pod]) -> bool:
    """Whether the preemption policy of `entity`, with its pending `pods`, is Never.

    In a real cluster, a gang of another system has no such policy of its own, and a native group may lack it.
    Then each of its Pods decides. Source: kube-scheduler 1.37, resolvePreemptionPolicy.
    """
    root = state.group_of(entity.name)
    if root is not None and root.preemption_policy == "Never":
        return True
    pods_decide = (
        root is None
        or root.lacks_preemption_policy
        or (root.foreign and has_rules_of_ganger_schedule(state, root))
    )
    return pods_decide and any(pod.spec.preemption_policy == "Never" for pod in pods)


def priority_as_victim(state: State, pod: Pod) -> int:
    """Return the priority of the root group of `pod`, or its own if it has no group."""
    rank = None if pod.group is None else _root_priority_and_whole_group(state, pod.group)
    return pod.spec.priority if rank is None else rank.priority


def pod_or_group_subject_of(state: State, unit: DisruptionUnit) -> str:
    first = unit.pods[0]
    rank = None if first.group is None else _root_priority_and_whole_group(state, first.group)
    if rank is not None and rank.whole is not None:
        return rank.whole.subject
    return first.subject if len(unit.pods) == 1 else state.entity_name(first)


def budget_allowances(state: State) -> Allowances:
    """Each PodDisruptionBudget that preemption respects, with the disruptions that it still allows."""
    counts_empty = state.kubernetes_version.preemption_respects_empty_selector
    budgets = (each for each in state.budgets.values() if each.selector or counts_empty)
    return [(budget, allowed_disruptions(budget, state.pods)) for budget in budgets]


def count_budget_violations(allowed: Allowances, units: Iterable[DisruptionUnit]) -> dict[str, int]:
    """For each unit, by name: how many of its Pods would violate a budget if all `units` were evicted.

    Units without a violation are left out. The most important unit is evicted first. Each Pod takes one
    disruption from every budget that protects it and does not count it as disrupted yet.
    """
    if not allowed:
        return {}
    budgets = [budget for budget, _ in allowed]
    disruptions_left = {budget.key: disruptions for budget, disruptions in allowed}
    broken: dict[str, int] = {}
    for unit in sorted(units, key=DisruptionUnit.importance_key):
        for pod in unit.pods:
            charged = [budget.key for budget in budgets_charged_by_eviction(budgets, pod)]
            for key in charged:
                disruptions_left[key] -= 1
            if any(disruptions_left[key] < 0 for key in charged):
                broken[unit.name] = broken.get(unit.name, 0) + 1
    return broken


def budgets_charged_by_eviction(budgets: Sequence[DisruptionBudget], pod: Pod) -> Iterator[DisruptionBudget]:
    for budget in budgets:
        counted = budget.observed is not None and pod.name in budget.observed.disrupted
        if not counted and budget.protects(pod):
            yield budget


class _GroupRank(NamedTuple):
    """The `priority` of a Pod's root group, and the highest group above the Pod in disruption mode `all`."""

    priority: int
    whole: Group | None


def _root_priority_and_whole_group(state: State, group: str) -> _GroupRank | None:
    """Return a PodGroup's root priority and its highest group that is evicted whole; None if not found.

    If an ancestor is missing, the highest group below the gap counts as the root.
    """
    groups = state.chain_to_root(group).groups
    if not groups:
        return None
    whole = [above for above in groups if above.disrupted_whole]
    return _GroupRank(groups[-1].priority, whole[-1] if whole else None)


def _disruption_units(state: State, below: int) -> Iterator[DisruptionUnit]:
    """The units with a priority less than `below`. A group in disruption mode `all` is one unit."""
    nodes = state.node_records
    ranks: dict[str | None, _GroupRank | None] = {None: None}
    whole_groups: dict[str, tuple[Group, int]] = {}
    for pod in state.pods.values():
        if pod.node not in nodes or pod.phase in TERMINAL_PHASES:
            continue
        if pod.group is not None and pod.group not in ranks:
            ranks[pod.group] = _root_priority_and_whole_group(state, pod.group)
        rank = ranks[pod.group]
        priority = pod.spec.priority if rank is None else rank.priority
        if priority >= below:
            continue
        if rank is not None and rank.whole is not None:
            whole_groups[rank.whole.subject] = (rank.whole, priority)
        else:
            yield DisruptionUnit(UnitKind.POD if pod.group is None else UnitKind.GROUP, priority, (pod,))
    yield from (whole_group_unit(state, group, priority) for group, priority in whole_groups.values())


def whole_group_unit(state: State, group: Group, priority: int) -> DisruptionUnit:
    kind = UnitKind.GROUP if group.kind == POD_GROUP else UnitKind.COMPOSITE
    return DisruptionUnit(kind, priority, tuple(state.bound_pods_below(group.kind, group.key)))


def _start_time_or_latest(pod: Pod) -> int:
    return LATEST + 1 if pod.started_us is None else pod.started_us
