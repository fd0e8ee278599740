"""Other jobs that run, and have something which the waiting Pods lack: wait for them, or delete them."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import islice

import msgspec

from ganger.domain.findings.edits import DeleteObject, Edit
from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import Ref, few_of
from ganger.domain.kube.resources import PODS
from ganger.domain.state.deadlines import deadline_sort_key
from ganger.domain.state.objects import Pod
from ganger.why.counterfactuals.search_context import SearchContext
from ganger.why.counterfactuals.trials import Prover

_MOST = 64
"""So many jobs of each sort are tried first."""


class _Unit(msgspec.Struct, frozen=True, eq=False):
    """The Pods of one job, of which some are `running`. They have `claimed` devices or volumes that the
    waiting Pods may need. `end` is the sort key of a job to wait for."""

    subject: str
    priority: int
    pods: tuple[Pod, ...]
    running: int
    claimed: bool
    end: tuple[int, ...]


class _Units:
    """The units of running Pods, or with `only_ending` those that can end. Each is made when it is needed."""

    def __init__(self, context: SearchContext, *, only_ending: bool = False) -> None:
        self._context, self._only_ending = context, only_ending
        self._of_pod: dict[str, _Unit | None] = {}

    def of(self, pods: Iterable[Pod]) -> Iterator[_Unit]:
        """The units of those of `pods` that may be deleted, each once."""
        seen: set[str] = set()
        for pod in pods:
            if pod.key not in self._of_pod and self._context.may_delete(pod):
                self._add_job_of(pod)
            if (unit := self._of_pod.get(pod.key)) is not None and unit.subject not in seen:
                seen.add(unit.subject)
                yield unit

    def wherever(self, matches: Callable[[Pod], object]) -> Iterator[_Unit]:
        """The units with a Pod that `matches`: lower priorities first, and single Pods before groups."""
        pods = (pod for on_node in self._context.pods_by_node.values() for pod in on_node if matches(pod))
        return self.of(sorted(pods, key=lambda pod: (pod.spec.priority, pod.group is not None, pod.key)))

    def _add_job_of(self, pod: Pod) -> None:
        """The unit lacks the Pods that are being deleted already."""
        context, job = self._context, self._context.job_of(pod)
        keys = dict.fromkeys(each.key for each in (pod, *job.pods) if each.key in context.state.pods)
        left = (each for each in map(context.state.pods.__getitem__, keys) if each.deletion is None)
        pods = tuple(sorted(left, key=lambda each: (each.arrival, each.key)))
        running = [each for each in pods if each.node is not None and not each.terminal]
        unit = None
        if running and not any(map(context.is_own, pods)) and (not self._only_ending or job.can_end()):
            priority = max(each.spec.priority for each in running)
            end = deadline_sort_key(context.state, pods) if self._only_ending else ()
            unit = _Unit(job.subject, priority, pods, len(running), context.claims.held_by(running), end)
        self._of_pod |= dict.fromkeys(keys, unit)


def remove_others(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Delete other jobs, of which none could be spared; lower priorities and fewer Pods come first.

    If the claims of some are in the way, those come before all others.
    """
    if (proved := _fewest_jobs(context, prover, *_candidates(context, prover, _Units(context)))) is not None:
        yield proved


def end_others(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """As `remove_others`, for the jobs that can end by themselves. All of them are tried, if need be."""
    units = _Units(context, only_ending=True)
    nearest, guess = _candidates(context, prover, units)
    proved = _fewest_jobs(context, prover, nearest, guess)
    if proved is None:
        pods = (pod for node in context.shortfall.nearest() for pod in context.pods_by_node.get(node, ()))
        if len(every := _distinct([*nearest, *units.of(pods)])) > len(nearest):
            proved = _fewest_jobs(context, prover, every, 0)
    if proved is not None:
        yield proved


def _candidates(context: SearchContext, prover: Prover, units: _Units) -> tuple[list[_Unit], int]:
    """Return the units that may be in the way, the likeliest first, and how many seem to be enough."""
    for_room, guess = _for_room(context, units)
    candidates = _distinct([*for_room, *islice(_against_rules(context, units), _MOST)])
    if holders := _holders(context, units):
        rest = [unit for unit in candidates if not unit.claimed]
        if not rest or not prover.starts_with(_remove(context, rest).edits):
            return [*holders, *rest], 0
    return candidates, guess


def _fewest_jobs(context: SearchContext, prover: Prover, units: Sequence[_Unit], guess: int) -> Remedy | None:
    return prover.fewest(
        units,
        lambda chosen: _remove(context, sorted(chosen, key=_harm)),
        guess=guess,
        surely_needed=partial(_surely_needed, context),
    )


def _surely_needed(context: SearchContext, units: Sequence[_Unit]) -> set[_Unit]:
    """Return the units that a count shows to be needed. It knows no preemption or terminating Pod."""
    state = context.state
    lowest = min((*state.bound_priorities, *state.group_priorities), default=context.entity.priority)
    on_nodes = (pod for pods in context.pods_by_node.values() for pod in pods)
    if lowest < context.entity.priority or any(pod.deletion for pod in on_nodes):
        return set()
    is_needed = context.shortfall.surely_needed([unit.pods for unit in units])
    return {unit for unit, needed in zip(units, is_needed, strict=True) if needed}


def _harm(unit: _Unit) -> tuple[tuple[int, ...], int, int, str]:
    return unit.end, unit.priority, unit.running, unit.subject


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
            plan[1][-1].end,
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
        missing -= context.shortfall.add_freed(freed, (pod for pod in unit.pods if node in (None, pod.node)))
        if missing <= 0:
            return count
    return 0


def _against_rules(context: SearchContext, units: _Units) -> Iterator[_Unit]:
    """The units that can be in the way by a host port, an attached volume, anti-affinity or their spread."""
    ports, volumes = any(shape.host_ports for shape in context.shapes), context.claims.any_volumes
    counts_others = any(
        _repels(pod) or any(each.hard for each in pod.spec.shape.spread) for pod in context.waiting
    )
    if not (ports or volumes or counts_others or context.state.has_affinity_terms):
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


def _remove(context: SearchContext, units: Sequence[_Unit]) -> Remedy:
    """A tree of groups goes with its Pods, unless another job has Pods in it."""
    state, edits = context.state, list[Edit]()
    keys = {pod.key for unit in units for pod in unit.pods}
    edits += (DeleteObject("Pod", pod.key) for unit in units for pod in unit.pods)
    for root in dict.fromkeys(state.entity_name(pod) for unit in units for pod in unit.pods if pod.group):
        if all(pod.key in keys or pod.deletion for pod in state.bound_below(*root.split("/", 1))):
            edits += (DeleteObject(group.kind, group.key) for group in reversed(context.groups_as(root)))
    return deletion_of([Ref.of(unit.subject) for unit in units], edits)


def deletion_of(others: Sequence[Ref], edits: Iterable[Edit]) -> Remedy:
    """The remedy to delete `others`: Pods, groups or jobs."""
    phrase = ("delete ", *few_of((ref,) for ref in others))
    return Remedy(
        kind="delete", phrase=phrase, edits=tuple(edits), subjects=tuple(ref.subject for ref in others)
    )
