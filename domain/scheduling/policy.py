"""A policy: the choices that the cycle and preemption leave open.

The implementations are `policies.KubeSchedulerRules` and `gpu.policy.GpuRules`. See `policies.policy_of`.
"""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, Protocol, TypeAlias

from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.gang import Member
from ganger.domain.scheduling.gpu.reservation import Reservation
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.victims import DisruptionUnit
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import Pod
from ganger.domain.state.queue import Entity
from ganger.domain.state.state import State

if TYPE_CHECKING:
    from ganger.domain.scheduling.preemption import Candidates, ClearedGroup, PreemptionResult, VictimChoice

Attempt: TypeAlias = Callable[[Entity], Decision]
"""Tries an entity, and leaves the State as it is."""
Order: TypeAlias = Callable[[Entity], tuple[Any, ...]]
Units: TypeAlias = Sequence[DisruptionUnit]


class Policy(Protocol):
    """The rules for one `state`. No method changes it."""

    state: State
    evicts_equal_priority: bool
    """Whether a victim can have the priority of its preemptor."""
    reprieves: bool
    """Whether the victims are what remains after a reprieve of all units. If not, they are chosen first."""
    is_worth_victims: bool = True
    """As a preference: whether a preemptor may evict more Pods in order to follow it."""

    def order(self, now: int) -> Order:
        """The sort key by which entities are tried."""

    def next_decision(self, now: int, attempt: Attempt) -> Decision | None:
        """The attempt to log next; None if there is none at `now`."""

    def next_due(self, now: int, attempt: Attempt) -> int | None:
        """The earliest time at which there may be a decision without a new event. It can be in the past."""

    def to_try(self, tree: Tree, members: Sequence[Member]) -> GroupToTry:
        """`tree`, prepared for an attempt. `members` are the pending Pods of all its PodGroups."""

    def reservations(self, now: int) -> Sequence[Reservation]:
        """All capacity that is reserved for gangs, apart from nominated nodes."""

    def room_for(self, entity: Entity, own: Sequence[Pod], now: int) -> NodeUsage:
        """The node usage for `entity` and its `own` Pods. Capacity reserved for others counts as used."""

    def preferences(self, entity: Entity) -> "Sequence[Policy]":
        """These rules with fewer nodes for `entity`, the fewest first. The first that has room decides."""

    def unless_paused(self, entity: Entity, found: "PreemptionResult", now: int) -> "PreemptionResult":
        """`found`, or a pause in its place if `entity` may not evict these victims at `now`."""

    def evictable(self, entity: Entity, now: int, *, may_preempt: bool = True) -> Units:
        """The units that `entity` may evict, in any order."""

    def victims_for_group(self, group: "ClearedGroup", now: int) -> "VictimChoice":
        """Which of the units to evict for a group that fits once all evictable units are removed."""

    def nodes_for_pod(self, entity: Entity, units: Units, nodes: frozenset[str], now: int) -> "Candidates":
        """The nodes among `nodes` on which a single Pod fits if it evicts some of `units`."""

    def is_released(self, victim: Pod, now: int) -> bool:
        """Whether `victim` is evicted because its gang is below its minimum, not for its priority alone."""
