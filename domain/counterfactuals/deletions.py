"""Delete other Pods and groups that run, and that have something which the waiting Pods lack."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice

import msgspec

from ganger.domain.counterfactuals.search_context import SearchContext
from ganger.domain.counterfactuals.trials import Prover
from ganger.domain.findings.edits import DeleteObject, Edit
from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import Ref, few_of
from ganger.domain.kube.resources import PODS
from ganger.domain.state.objects import Pod

_MOST = 64
"""No more of them are tried."""


class _Unit(msgspec.Struct, frozen=True):
    """Pods that are deleted together, of which some are `running`. They have `claimed` devices or volumes
    that the waiting Pods may need."""

    subject: str
    priority: int
    pods: tuple[Pod, ...]
    running: int
    claimed: bool


class _Units:
    """The units of running Pods. Each is made once, when it is first needed."""

    def __init__(self, context: SearchContext) -> None:
        self._context = context
        self._made: dict[str, _Unit] = {}

    def of(self, pods: Iterable[Pod]) -> Iterator[_Unit]:
        """The units of those of `pods` that may be deleted, each once."""
        seen: set[str] = set()
        for pod in filter(self._context.may_delete, pods):
            subject = self._context.state.entity_name(pod)
            if subject not in self._made:
                self._made[subject] = _unit_of(self._context, pod)
            if subject not in seen:
                seen.add(subject)
                yield self._made[subject]

    def wherever(self, matches: Callable[[Pod], object]) -> Iterator[_Unit]:
        """The units with a Pod that `matches`: lower priorities first, and single Pods before groups."""
        pods = (pod for on_node in self._context.pods_by_node.values() for pod in on_node if matches(pod))
        return self.of(sorted(pods, key=lambda pod: (pod.spec.priority, pod.group is not None, pod.key)))


def remove_others(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Delete as few others as are enough; lower priorities and fewer Pods come first.

    If the claims of some are in the way, those come before all others.
    """
    units = _Units(context)
    for_room, guess = _for_room(context, units)
    candidates = _distinct([*for_room, *islice(_against_rules(context, units), _MOST)])
    if holders := _holders(context, units):
        rest = [unit for unit in candidates if not unit.claimed]
        if not rest or not prover.starts_with(_remove(context, rest).edits):
            candidates, guess = [*holders, *rest], 0
    proved = prover.fewest(
        candidates,
        lambda chosen: _remove(context, sorted(chosen, key=_harm)),
        guess=guess,
        size=lambda chosen: sum(unit.running for unit in chosen),
    )
    if proved is not None:
        yield proved


def _harm(unit: _Unit) -> tuple[int, int, str]:
    return unit.priority, unit.running, unit.subject


def _distinct(units: Iterable[_Unit]) -> list[_Unit]:
    return list({unit.subject: unit for unit in units}.values())


def _for_room(context: SearchContext, units: _Units) -> tuple[list[_Unit], int]:
    """The units that use a lacking resource on the nodes that nearly fit, and how many seem to be enough.

    First come those that make room for one more Pod on a node, node by node. The others of these nodes
    follow.
    """
    shortfall = context.shortfall
    users = ((node, _users(context, units, node)) for node in shortfall.nearest())
    near = list(islice(((node, found) for node, found in users if found), _MOST + shortfall.missing))
    plans = [(node, found[:count]) for node, found in near if (count := _enough(context, found, 1, node))]
    plans.sort(
        key=lambda plan: (
            not shortfall.is_preferred(plan[0]),
            plan[1][-1].priority,
            sum(unit.running for unit in plan[1]),
        )
    )
    ordered = _distinct(unit for _, found in (*plans, *near) for unit in found)
    enough = _enough(context, ordered, shortfall.missing)
    return ordered[: max(_MOST, enough)], enough


def _users(context: SearchContext, units: _Units, node: str) -> list[_Unit]:
    lacking = context.shortfall.lacking_on(node)
    pods = (
        pod
        for pod in context.pods_by_node.get(node, ())
        if PODS in lacking or any(map(pod.spec.shape.requested, lacking))
    )
    return sorted(units.of(pods), key=_harm)


def _enough(context: SearchContext, units: Sequence[_Unit], missing: int, node: str | None = None) -> int:
    """How many of the first `units` make room for `missing` Pods, on `node` if given; 0 if all do not."""
    freed: dict[str, Counter[str]] = {}
    for count, unit in enumerate(units, 1):
        for pod in unit.pods:
            if pod.node is not None and pod.node in context.state.nodes and node in (None, pod.node):
                there = freed.setdefault(pod.node, Counter())
                missing += context.shortfall.room_on(pod.node, there)
                there.update({PODS: 1} | {name: int(amount) for name, amount in pod.spec.shape.requests})
                missing -= context.shortfall.room_on(pod.node, there)
        if missing <= 0:
            return count
    return 0


def _against_rules(context: SearchContext, units: _Units) -> Iterator[_Unit]:
    """The units that can be in the way by a host port, an attached volume, anti-affinity or their spread."""
    ports, volumes = any(shape.host_ports for shape in context.shapes), context.claims.any_volumes
    counts_others = any(
        _repels(pod) or any(each.hard for each in pod.spec.shape.spread) for pod in context.waiting
    )
    if not (ports or volumes or counts_others or context.state.has_terms):
        return iter(())
    return units.wherever(
        lambda pod: (
            (ports and pod.spec.shape.host_ports)
            or (volumes and pod.spec.volumes)
            or counts_others
            or _repels(pod)
        )
    )


def _repels(pod: Pod) -> bool:
    return pod.spec.peer.terms is not None and bool(pod.spec.peer.terms.anti_affinity)


def _holders(context: SearchContext, units: _Units) -> list[_Unit]:
    """The units with devices or volumes that the waiting Pods may need."""
    if not (context.claims.any_devices or context.claims.any_volumes):
        return []
    found = units.wherever(lambda pod: context.claims.held_by([pod]))
    return sorted(found, key=lambda unit: (not _is_on_useful_node(context, unit), _harm(unit)))[:_MOST]


def _is_on_useful_node(context: SearchContext, unit: _Unit) -> bool:
    nodes = (pod.node for pod in unit.pods if pod.node is not None and pod.node in context.state.nodes)
    return any(map(context.claims.could_be_served_on, nodes))


def delete_owners(context: SearchContext, pods: Iterable[Pod]) -> Remedy:
    """The change that deletes `pods`, each with the whole group that it is in."""
    return _remove(context, sorted(_Units(context).of(pods), key=lambda unit: unit.pods[0].arrival))


def _unit_of(context: SearchContext, pod: Pod) -> _Unit:
    """The unit of `pod`, which runs. It lacks the Pods that are being deleted already."""
    state, subject = context.state, context.state.entity_name(pod)
    kind, _, key = subject.partition("/")
    members = () if kind == "Pod" else map(state.members_of, state.leaves_of(kind, key))
    keys = {pod.key, *(key for each in members for key in (*each.bound, *each.pending, *each.foreign))}
    left = (each for each in map(state.pods.__getitem__, keys) if each.deletion is None)
    pods = sorted(left, key=lambda each: (each.arrival, each.key))
    running = [each for each in pods if each.node is not None]
    priority = max(each.spec.priority for each in running)
    return _Unit(subject, priority, tuple(pods), len(running), context.claims.held_by(running))


def _remove(context: SearchContext, units: Sequence[_Unit]) -> Remedy:
    edits: list[Edit] = []
    for unit in units:
        edits += [DeleteObject("Pod", pod.key) for pod in unit.pods]
        edits += [DeleteObject(group.kind, group.key) for group in reversed(context.groups_as(unit.subject))]
    return deletion_of([Ref.of(unit.subject) for unit in units], edits)


def deletion_of(others: Sequence[Ref], edits: Iterable[Edit]) -> Remedy:
    """The remedy to delete `others`: Pods, groups or jobs."""
    phrase = ("delete ", *few_of((ref,) for ref in others))
    return Remedy(
        kind="delete", phrase=phrase, edits=tuple(edits), subjects=tuple(ref.subject for ref in others)
    )
