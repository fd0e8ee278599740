"""A policy: the choices that the cycle and preemption leave open, and the types of these choices.

The implementations are `policies.KubeSchedulerRules` and `gpu.policy.GpuRules`. See `policies.policy_of`.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import Any, ClassVar, NamedTuple, Protocol

import msgspec

from ganger.domain.events.decision_events import PreemptionAnswer
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.gang import Member
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.group_tree import GroupOutcome
from ganger.domain.scheduling.homogeneity import Fault
from ganger.domain.scheduling.victims import DisruptionUnit
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.state import State

Attempt = Callable[[Entity], Decision]
"""Tries an entity, and leaves the State as it is."""
type Order = Callable[[Entity], tuple[Any, ...]]
Units = Sequence[DisruptionUnit]


_SHIFT = 2**31
"""Makes priorities positive before they are added up, so that fewer victims have a smaller sum."""


class PreemptionResult(msgspec.Struct, frozen=True):
    """The result of preemption for a refused entity.

    If the entity `waits_for_victims`, it fits once `victims` have ended; victims that are not being deleted
    yet must be evicted. `fault` is set if the rerun ended in an error. `nominations` are the new nominated
    nodes by Pod; None means that the nominations do not change. With `pauses_until`, a pause of preemption
    begins. `search_stopped`: the bound ended the search for a placement without the possible victims.
    """

    text: str
    answer: PreemptionAnswer = PreemptionAnswer.NONE
    fault: Fault | None = None
    victims: tuple[Pod, ...] = ()
    nominations: Mapping[str, str] | None = msgspec.field(default_factory=dict)
    pauses_until: int | None = None
    search_stopped: bool = False

    @property
    def waits_for_victims(self) -> bool:
        return self.answer in (PreemptionAnswer.VICTIMS, PreemptionAnswer.ONGOING)


class Rerun(msgspec.Struct, frozen=True):
    """The result of trying a group again without the units of lower priority.

    After a success, `placed` are Pods, their shapes and the rows of their nodes, in the order of the cycle.
    They are not assumed any more.
    """

    outcome: GroupOutcome
    placed: Sequence[tuple[Pod, PodShape, int]] = ()


class ClearedGroup(NamedTuple):
    """A group that fits once all possible victims are removed: the input for choosing the actual victims."""

    entity: Entity
    pods: Sequence[Pod]
    units: Units
    usage: NodeUsage
    rerun: Rerun
    try_again: Callable[[NodeUsage], Rerun]


class VictimChoice(NamedTuple):
    """The victims to evict for a group, most important first, and the node nominated for each of its Pods."""

    victims: Units
    nominations: Mapping[str, str]


class NodeWithVictims(msgspec.Struct, frozen=True):
    """A node on which a single Pod fits if it evicts `victims`, the most important first."""

    node: str
    victims: list[DisruptionUnit]
    violations: int
    """How many Pods of the victims violate a PodDisruptionBudget."""
    compared: ClassVar[tuple[str, ...]] = (
        "more victims violate a PodDisruptionBudget",
        "the most important victim has a higher priority",
        "the priorities of the victims have a higher sum",
        "there are more victims",
        "the most important victim started earlier",
        "the node comes later by name",
    )
    """For each part of `sort_key`: why a node is worse."""

    @classmethod
    def from_victims(
        cls, node: str, victims: list[DisruptionUnit], violators: Mapping[str, int]
    ) -> NodeWithVictims:
        """Build a node's preemption candidate, summing its victims' PodDisruptionBudget violations."""
        return cls(node, victims, sum(violators.get(unit.name, 0) for unit in victims))

    def sort_key(self) -> tuple[float | str, ...]:
        """Return the key that ranks nodes for preemption; the smallest is the best."""
        pods = [(unit.priority, pod) for unit in self.victims for pod in unit.pods]
        highest = max(unit.priority for unit in self.victims)
        first = min(unit.started_us for unit in self.victims if unit.priority == highest)
        return (
            self.violations,
            highest,
            sum(priority + _SHIFT for priority, _ in pods),
            len(pods),
            -first,
            self.node,
        )


type PreemptionCandidates = tuple[Sequence[NodeWithVictims], Counter[str]]
"""The nodes on which a single Pod fits if it evicts units, in any order, and how many of the other nodes are
refused for each reason."""


class Policy(Protocol):
    """A scheduling policy: queue order, reservations and victim choice. It never modifies `state`."""

    state: State
    evicts_equal_priority: bool
    """Whether a victim can have the priority of its preemptor."""
    reprieves: bool
    """Whether the victims are what remains after a reprieve of all units. If not, they are chosen first."""
    is_worth_victims: bool = True
    """As a preference: whether a preemptor may evict more Pods in order to follow it."""

    def queue_order(self, now: int) -> Order:
        """The sort key by which entities are tried."""

    def next_decision(self, now: int, attempt: Attempt) -> Decision | None:
        """Try the next job that is due, and return the decision to log; None if there is none now."""

    def next_decision_time(self, now: int, attempt: Attempt) -> int | None:
        """The earliest time at which there may be a decision without a new event. It can be in the past."""

    def prepare_tree(self, tree: Tree, members: Sequence[Member]) -> GroupToTry:
        """Build the input of a scheduling attempt from a group tree and all its pending Pods."""

    def node_usage_for(self, entity: Entity, own: Sequence[Pod], now: int) -> NodeUsage:
        """Build the node usage for trying a job's Pods. Capacity reserved for other jobs counts as used."""

    def variants_on_preferred_nodes(self, entity: Entity) -> Sequence[Policy]:
        """Return copies of this policy that limit `entity` to preferred nodes, the strictest first.

        The scheduler uses the first copy under which the job fits.
        """

    def apply_preemption_pause(self, entity: Entity, found: PreemptionResult, now: int) -> PreemptionResult:
        """Return the preemption result, or a pause if `entity` may not evict these victims at `now`."""

    def evictable_units(self, entity: Entity, now: int, *, may_preempt: bool = True) -> Units:
        """Return the possible victims of a job, as units of Pods that are evicted together, in any order."""

    def victims_for_group(self, group: ClearedGroup, now: int) -> VictimChoice:
        """Choose the units to evict for a group that fits once all evictable units are removed."""

    def preemption_nodes_for_pod(
        self, entity: Entity, units: Units, nodes: frozenset[str], now: int
    ) -> PreemptionCandidates:
        """The nodes among `nodes` on which a single Pod fits if it evicts some of `units`."""

    def is_evicted_as_incomplete_gang(self, victim: Pod, now: int) -> bool:
        """Whether `victim` is evicted because its gang is below its minimum, not for its priority alone."""
