"""Reprieve: which units can stay although they were removed for a preemptor. The others are its victims.

Units are added again one by one, the most important first. Each stays if all Pods of the preemptor still fit
on their nodes. There is no need to run the filters for that. Without rules about other Pods, only two things
count: what is free on the preemptor's nodes, of the resources that its Pods request there (`PreemptorNodes`),
and host ports. With such rules, the topology counts of its Pods are checked, too (`PreemptorPods`), but only
for units that change one of these counts. If the preemptor has claims, the plugins about those are asked
again for each unit with volumes (`PreemptorClaims`).

The preemptor's Pods never move here, and no decision about a unit is revised. After each step, those Pods fit
beside all units that have stayed so far. So each victim was in the way when its turn came, but the victims
need not be few. Units whose eviction would violate a PodDisruptionBudget get their chance before all others.
For a single Pod, the policy `gpu` passes its own order, the most costly unit first.

For example, a node of 8 cpu runs Pods of 4, 2 and 2 cpu, in falling order of priority. A preemptor of 3 cpu
leaves 5 for them. The Pod of 4 stays, which leaves 1. So both Pods of 2 are victims, although the eviction of
the Pod of 4 alone would have been enough.

Source: kube-scheduler 1.37, framework/preemption.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import partial
from itertools import takewhile

from ganger.domain.kube.host_ports import HostPort, ports_conflict
from ganger.domain.kube.pod_affinity import Peer
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import PODS
from ganger.domain.nodes.claim_usage import ClaimUsage
from ganger.domain.nodes.filter import passes_pod_rules_at
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.topology_counts import topology_counts_of
from ganger.domain.objects import Pod, SchedulingSpec
from ganger.domain.scheduling.pod_rules import current_shape
from ganger.domain.scheduling.victims import DisruptionUnit
from ganger.domain.state.state import State

type ShapesOnRows = Sequence[tuple[PodShape, int]]
"""Shapes of Pods with the rows of their nodes, in the order of the cycle if they were placed in one."""
type SparingOrder = Callable[[Collection[DisruptionUnit]], Sequence[DisruptionUnit]]
"""Sorts units into the order in which they get their chance to stay."""


def remove_victims_from_usage(
    state: State, usage: NodeUsage, units: Collection[DisruptionUnit], *, rules: bool
) -> None:
    """Subtract the victims' Pods from the node usage; also from inter-Pod rule counts if `rules` is set."""
    for shape, by_row in _count_by_shape_and_row(state, usage, units, rules=rules):
        usage.forget_all(by_row, shape)
    if usage.claims is not None:
        for pod, row in _pods_with_volumes(usage, units):
            usage.claims.remove_pod(pod, row)


def restore_victims_to_usage(
    state: State, usage: NodeUsage, units: Collection[DisruptionUnit], *, rules: bool
) -> None:
    for shape, by_row in _count_by_shape_and_row(state, usage, units, rules=rules):
        usage.assume_all(list(by_row.elements()), shape)
    if usage.claims is not None:
        for pod, row in _pods_with_volumes(usage, units):
            usage.claims.add_pod(pod, row)


def _pods_with_volumes(usage: NodeUsage, units: Iterable[DisruptionUnit]) -> list[tuple[str, int]]:
    """The keys of the Pods of `units` that have volumes, with the rows of their nodes."""
    rows = usage.columns.row
    pods = (pod for unit in units for pod in unit.pods if pod.spec.volumes is not None)
    return [(pod.key, rows[pod.node]) for pod in pods if pod.node in rows]


def _count_by_shape_and_row(
    state: State, usage: NodeUsage, units: Iterable[DisruptionUnit], *, rules: bool
) -> list[tuple[PodShape, Counter[int]]]:
    """Return the shapes of the units' Pods, each with how many such Pods are on each node, by its row.

    With `rules`, a shape includes what rules about other Pods see of it, such as that it is terminating.
    """
    rows = usage.columns.row
    alike: dict[SchedulingSpec | tuple[SchedulingSpec, bool], list[Pod]] = {}
    for unit in units:
        for pod in unit.pods:
            if pod.node in rows:
                likeness = (pod.spec, pod.deletion is None) if rules else pod.spec
                alike.setdefault(likeness, []).append(pod)
    counted = []
    for pods in alike.values():
        shape = current_shape(state, pods[0], rules=rules)
        pods_by_row = Counter([rows[str(pod.node)] for pod in pods])
        counted.append((shape, pods_by_row))
    return counted


class PreemptorNodes:
    """Tracks the resources and host ports left on the preemptor's nodes while victims are reprieved.

    Only resources that the preemptor requests count: it still fits if a node is short of another resource.
    """

    def __init__(self, usage: NodeUsage, placed: ShapesOnRows) -> None:
        self._usage = usage
        self._left: dict[int, dict[int, int]] = {}
        """By row, then by column of a resource."""
        self._ports: dict[int, list[HostPort]] = {}
        self._clash = False
        self._asked: dict[PodShape, list[tuple[int, int]]] = {}
        free: dict[int, list[int]] = {}
        for shape, row in placed:
            spare = self._left.setdefault(row, {})
            for column, amount in self._requests_if_filter_enabled(shape):
                if shape.from_devices and not usage.is_resource_enforced_at(shape, column, row):
                    continue
                if column not in free:
                    free[column] = usage.free(column).tolist()
                spare[column] = spare.get(column, free[column][row]) - amount
            if ports := self._host_ports_if_filter_enabled(shape):
                taken = self._ports.setdefault(row, [])
                self._clash |= ports_conflict(ports, taken)
                taken.extend(ports)
        self._names = {usage.names[row] for row in self._left}

    def all_preemptor_pods_fit(self) -> bool:
        return not self._clash and all(left >= 0 for spare in self._left.values() for left in spare.values())

    def hosts_pod_of_unit(self, unit: DisruptionUnit) -> bool:
        return unit.has_pod_on(self._names)

    def reprieve_if_preemptor_fits(self, pods: ShapesOnRows) -> bool:
        # A unit stays whole or not at all, so its Pods are subtracted from copies first.
        left: dict[int, dict[int, int]] = {}
        for shape, row in pods:
            if row not in self._left:
                continue
            if (ports := self._host_ports_if_filter_enabled(shape)) and ports_conflict(
                ports, self._ports.get(row, ())
            ):
                return False
            spare = left.get(row)
            if spare is None:
                spare = left[row] = self._left[row].copy()
            for column, amount in self._requests_if_filter_enabled(shape):
                if column in spare:
                    spare[column] -= amount
                    if spare[column] < 0:
                        return False
        self._left.update(left)
        return True

    def undo_reprieve(self, pods: ShapesOnRows) -> None:
        for shape, row in pods:
            spare = self._left.get(row, {})
            for column, amount in self._requests_if_filter_enabled(shape):
                if column in spare:
                    spare[column] += amount

    def _requests_if_filter_enabled(self, shape: PodShape) -> list[tuple[int, int]]:
        """Return a Pod's requests as (resource column, amount); empty if the resource filter is disabled."""
        requests = self._asked.get(shape)
        if requests is None:
            usage, requests = self._usage, []
            if usage.profile.checks_resources:
                ask = usage.request_vector(shape)
                requests = [(usage.columns.column[PODS], 1), *ask.columns, *ask.if_offered]
            self._asked[shape] = requests
        return requests

    def _host_ports_if_filter_enabled(self, shape: PodShape) -> Sequence[HostPort]:
        return shape.host_ports if self._usage.profile.checks_ports else ()


class PreemptorPods:
    """Checks that the preemptor's Pods still pass affinity and spread rules while victims are reprieved.

    Between calls, `usage` contains the reprieved Pods, but not the preemptor's.
    """

    def __init__(self, usage: NodeUsage, placed: ShapesOnRows) -> None:
        self._usage = usage
        self._placed = placed
        self._counts = {shape: topology_counts_of(usage, shape) for shape, _ in placed}
        self._added: list[tuple[PodShape, int]] = []

    def is_affected_by(self, peer: Peer) -> bool:
        return any(topology_counts.is_affected_by(peer) for topology_counts in self._counts.values())

    def reprieve_if_preemptor_fits(self, pods: ShapesOnRows) -> bool:
        for shape, row in pods:
            self._usage.assume(row, shape)
        if self.all_preemptor_pods_fit():
            self._added += pods
            return True
        for shape, row in pods:
            self._usage.forget(row, shape)
        return False

    def remove_reprieved_pods(self) -> None:
        for shape, row in self._added:
            self._usage.forget(row, shape)
        self._added.clear()

    def all_preemptor_pods_fit(self) -> bool:
        """Whether the preemptor's Pods fit, each beside those placed before it."""
        fitting = list(takewhile(self._assume_if_fits, self._placed))
        for shape, row in fitting:
            self._usage.forget(row, shape)
        return len(fitting) == len(self._placed)

    def _assume_if_fits(self, one: tuple[PodShape, int]) -> bool:
        shape, row = one
        fits = passes_pod_rules_at(self._counts[shape], self._usage, row)
        if fits:
            self._usage.assume(row, shape)
        return fits


class PreemptorClaims:
    """Checks that the preemptor's Pods still pass the volume plugins while victims are reprieved.

    The volumes of another Pod matter only to the preemptor's Pods on the same node, unless a claim is
    ReadWriteOncePod.
    """

    def __init__(self, state: State, usage: NodeUsage, claims: ClaimUsage, placed: ShapesOnRows) -> None:
        self._usage = usage
        self._claims = claims.copy_for_nodes(usage.columns)
        self._on_row: dict[int, list[str]] = {}
        """The keys of the preemptor's Pods that have volumes, by the row of their node."""
        self._rivals: dict[str, list[int]] = {}
        """For each Pod that uses a ReadWriteOncePod claim, the rows of the preemptor's Pods that need it."""
        for shape, row in placed:
            if shape.claimant and (volumes := claims.claimant(shape.claimant).volumes):
                self._on_row.setdefault(row, []).append(shape.claimant)
                for rival in _exclusive_claim_users(state, volumes.claim_keys(shape.claimant)):
                    self._rivals.setdefault(rival, []).append(row)

    def pods_affected_by(self, unit: DisruptionUnit) -> list[tuple[str, int]]:
        """Return (Pod key, node row) for the preemptor's Pods whose volumes may conflict with a victim's."""
        pods = _pods_with_volumes(self._usage, [unit])
        rows = {each for pod, row in pods for each in (row, *self._rivals.get(pod, ()))}
        return [(pod, row) for row in sorted(rows) for pod in self._on_row.get(row, ())]

    def reprieve_if_preemptor_fits(
        self, unit: DisruptionUnit, other_checks: Callable[[DisruptionUnit], bool]
    ) -> bool:
        """Reprieve a victim and return True if the preemptor's volumes fit and `other_checks` passes."""
        affected, pods = self.pods_affected_by(unit), _pods_with_volumes(self._usage, [unit])
        before = self._count_fitting(affected)  # not always all: Pods of a PodGroup that failed count, too
        for pod, row in pods:
            self._claims.add_pod(pod, row)
        if self._count_fitting(affected) >= before and other_checks(unit):
            return True
        for pod, row in pods:
            self._claims.remove_pod(pod, row)
        return False

    def _count_fitting(self, pods: Sequence[tuple[str, int]]) -> int:
        """Count the Pods whose volumes fit on their nodes when added in order. Leaves nothing reserved."""
        fitting = []
        for pod, row in pods[:-1]:
            if self._claims.fits(pod, row):
                self._claims.reserve(pod, row)
                fitting.append((pod, row))
        last_fits = bool(pods) and self._claims.fits(*pods[-1])
        for pod, row in reversed(fitting):
            self._claims.unreserve(pod, row)
        return len(fitting) + last_fits


def _exclusive_claim_users(state: State, claims: Iterable[str]) -> Iterator[str]:
    """The Pods on nodes that use one of the `claims` with the access mode ReadWriteOncePod."""
    for key in claims:
        if key in state.volumes.claims and state.volumes.claims[key].is_read_write_once_pod:
            yield from state.claims.cluster.users.get(key, ())


def find_victims(
    state: State,
    usage: NodeUsage,
    units: Collection[DisruptionUnit],
    violators: Collection[str],
    placed: ShapesOnRows,
    *,
    rules: bool,
    order: SparingOrder | None = None,
) -> list[DisruptionUnit]:
    """Return the `units` that cannot stay beside the preemptor's `placed` Pods, the most important first.

    `usage` has neither the units nor these Pods, and is unchanged afterwards. `violators` names the units
    that would violate a budget. `rules` is whether rules about other Pods apply.
    """
    claims = None
    if usage.claims is not None:
        claims = PreemptorClaims(state, usage, usage.claims, placed)
        placed = [(shape.without_claims, row) for shape, row in placed]
    nodes = PreemptorNodes(usage, placed)
    peers = PreemptorPods(usage, placed) if rules else None
    # 1. No unit can stay if the preemptor's Pods do not fit all at once. That can happen, since the Pods of a
    # PodGroup that failed count as placed, too.
    if not nodes.all_preemptor_pods_fit() or (peers is not None and not peers.all_preemptor_pods_fit()):
        return sorted(units, key=DisruptionUnit.importance_key)
    affected = set() if peers is None else _units_affecting_pod_rules(state, units, peers)

    def can_stay(unit: DisruptionUnit) -> bool:
        pods = _shapes_and_rows(state, usage, unit, rules=rules)
        if not nodes.reprieve_if_preemptor_fits(pods):
            return False
        if peers is None or unit.name not in affected or peers.reprieve_if_preemptor_fits(pods):
            return True
        nodes.undo_reprieve(pods)
        return False

    # 2. Only units that share a node, a rule or a volume with the preemptor can be in its way.
    relevant = [
        unit
        for unit in units
        if nodes.hosts_pod_of_unit(unit)
        or (affected and unit.name in affected)
        or (claims and claims.pods_affected_by(unit))
    ]
    # 3. Add these units back one by one. A unit is a victim if the preemptor would not fit beside it.
    victims = victims_left_after_reprieve(
        relevant,
        violators,
        partial(claims.reprieve_if_preemptor_fits, other_checks=can_stay) if claims else can_stay,
        order,
    )
    if peers is not None:
        peers.remove_reprieved_pods()
    return victims


def _units_affecting_pod_rules(
    state: State, units: Iterable[DisruptionUnit], peers: PreemptorPods
) -> set[str]:
    return {
        unit.name
        for unit in units
        if any(peers.is_affected_by(state.affinity_peer_of(pod)) for pod in unit.pods)
    }


def victims_left_after_reprieve(
    units: Iterable[DisruptionUnit],
    violators: Collection[str],
    can_stay: Callable[[DisruptionUnit], bool],
    order: SparingOrder | None = None,
) -> list[DisruptionUnit]:
    """Return the `units` that cannot stay, the most important first.

    `can_stay` is called once for each unit, and an earlier unit has the better chance. The calls follow
    `order`. Without one, they begin with the `violators` of a budget, and otherwise go by importance.
    """
    ranked = sorted(units, key=DisruptionUnit.importance_key)
    in_turn: Iterable[DisruptionUnit] = ranked
    if order:
        in_turn = order(ranked)
    elif violators:  # the sort is stable, so the violators and the others each keep the order of importance
        in_turn = sorted(ranked, key=lambda unit: unit.name not in violators)
    victims = {unit.name for unit in in_turn if not can_stay(unit)}
    return [unit for unit in ranked if unit.name in victims]


def _shapes_and_rows(
    state: State, usage: NodeUsage, unit: DisruptionUnit, *, rules: bool = False
) -> ShapesOnRows:
    rows = usage.columns.row
    return [
        (current_shape(state, pod, rules=rules), rows[pod.node])
        for pod in unit.pods
        if pod.node is not None and pod.node in rows
    ]
