"""Computes the shortage of a refused job: one value, from which all views word the cause and the holders."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import POD_GROUP, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.nominated_nodes import blocking_daemon_pods, blocking_preemptors
from ganger.domain.scheduling.policies import policy_of
from ganger.domain.state.state import State
from ganger.explaining.misfits.volumes import describe_place_of_disks
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding
from ganger.interpreting.findings.quota_shortage import QuotaShortage
from ganger.interpreting.findings.shortage import GangPart, Horizon, NodeShortage, NodesWithTrait, ShortageRow
from ganger.why.case.case import SCHEDULED_KINDS, Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.scheduling_unit import SchedulingState
from ganger.why.case.unhealthy_devices import count_unhealthy_devices
from ganger.why.checks.shortage.capacity import NodeCapacity, requests_of
from ganger.why.checks.shortage.demand import GroupDemand, demand_of_pods, demands_of_entity
from ganger.why.checks.shortage.gaps import Gap, GapFinder
from ganger.why.checks.shortage.holders import Occupants, find_holders, with_quota_holders_sorted
from ganger.why.checks.shortage.rows import RowMaker
from ganger.why.checks.shortage.unlisted import Supply, UnlistedResources, unlisted_supplies
lazy from ganger.why.case.planned_pods import plan_job_with_all_pods
lazy from ganger.why.checks.shortage.kueue_domains import first_refused_pod_set

_MAX_ROWS: Final = 3


class WaitingPods(NamedTuple):
    """The entity that was tried for a job, in the State on which it was tried."""

    state: State
    entity: Entity
    supplies: Mapping[str, Supply] = {}
    """The host ports and devices that its Pods request."""

    @property
    def pods(self) -> list[Pod]:
        return list(self.state.pending_pods_of(self.entity))


def with_holders(case: Case, finding: Finding, occupants: Occupants) -> Finding:
    """Return `finding` with the jobs that use the room which it lacks, if it has a shortage."""
    if finding.shortage is None:
        return finding
    if isinstance(finding.shortage, QuotaShortage):
        return finding.with_shortage(with_quota_holders_sorted(finding.shortage, occupants))
    if finding.code == Code.QUEUE_TOPOLOGY:
        shortage = find_kueue_domain_shortage(case, finding.shortage.horizon, occupants)
    else:
        shortage = find_shortage(case, [finding.shortage.horizon], occupants)
    return finding if shortage is None else finding.with_shortage(shortage)


def find_shortage(
    case: Case, horizons: Sequence[Horizon], occupants: Occupants | None = None
) -> NodeShortage | None:
    """Return the job's shortage at the first of `horizons` at which it has one; None if no count shows one.

    With `occupants`, the running Pods are looked at one by one, to count DaemonSets and to name holders.
    """
    if (waiting := _countable_pods(case)) is None:
        return None
    queue_needs_room_for_all = case.unit is not None and case.unit.reported.waits_for_capacity
    if case.job.pods_need_each_other is not None or queue_needs_room_for_all:
        demands = demands_of_entity(case, waiting.state, waiting.entity)
        return shortage_of_demands(case, waiting, demands, horizons, occupants)
    next_pod = demand_of_pods(case, waiting.pods[:1], 1)
    shortage = shortage_of_demands(case, waiting, [next_pod], horizons, occupants)
    if shortage is None and Horizon.NOW in horizons:
        all_pods = demands_of_entity(case, waiting.state, waiting.entity)
        shortage = shortage_of_demands(case, waiting, all_pods, [Horizon.NOW], occupants)
    if shortage is None or shortage.never:
        return shortage
    return replace(shortage, runs_in_turn=max(case.job.wanted or 0, len(case.job.pods)) > 1)


def depends_on_later_room(case: Case, shortage: NodeShortage) -> bool:
    """Whether the room after the end of other jobs decides which domain or group `shortage` is about."""
    if shortage.topology:
        return True
    waiting = _waiting_pods(case)
    return waiting is not None and len(demands_of_entity(case, waiting.state, waiting.entity)) > 1


def find_kueue_domain_shortage(
    case: Case, horizon: Horizon, occupants: Occupants | None = None
) -> NodeShortage | None:
    """Return the shortage for which Kueue finds no topology domain; None if Kueue counts differently."""
    if (queued := queued_workload(case)) is None or (refused := first_refused_pod_set(queued)) is None:
        return None
    if (waiting := _countable_pods(case)) is None:
        return None
    shortage = shortage_of_demands(case, waiting, [refused.demand], [horizon], occupants)
    return shortage if shortage is not None and refused.is_explained_by(shortage) else None


def exceeds_empty_nodes(state: State, demands: Sequence[GroupDemand]) -> bool:
    """Return True if none of the alternative `demands` would fit even if all other jobs ended."""
    usage = state.nodes.usage_for_cycle()
    finders = (GapFinder(NodeCapacity(usage, own=_running_members(demand))) for demand in demands)
    gaps = (
        finder.find_gap(demand, Horizon.IF_EMPTY) for finder, demand in zip(finders, demands, strict=True)
    )
    return bool(demands) and all(gaps)


def shortage_of_demands(
    case: Case,
    waiting: WaitingPods,
    demands: Sequence[GroupDemand],
    horizons: Sequence[Horizon],
    occupants: Occupants | None = None,
) -> NodeShortage | None:
    """Return the shortage of the alternative that is nearest to a start; None unless all have a shortage."""
    capacities = list(_capacities(case, waiting, demands, occupants))
    for horizon in horizons:
        gaps = []
        for demand, capacity in zip(demands, capacities, strict=True):
            awaited = capacity.columns.mask_of_names(occupants.awaited_nodes) if occupants else None
            finder = GapFinder(capacity, awaited)
            if (gap := finder.find_gap(demand, horizon)) is None:
                break
            is_hopeless = len(demands) > 1 and finder.find_gap(demand, Horizon.AT_BEST) is not None
            gaps.append(((is_hopeless, gap.size), gap, demand, capacity))
        if demands and len(gaps) == len(demands):
            _, gap, demand, capacity = min(gaps, key=lambda each: each[0])
            rows = tuple(_make_rows(gap, demand, capacity, horizon, occupants))
            elsewhere = _unusable_nodes_elsewhere(gap, capacity, horizon) if occupants else ()
            others = (each for each in zip(demands, capacities, strict=True) if each[0] is not demand)
            return NodeShortage(
                horizon=horizon,
                rows=rows,
                topology=gap.topology,
                choice=next((group.choice for group in demand.walk() if group.choice), None),
                runs_in_turn=rows[0].placed > 0 and _runs_with_minimum(waiting),
                nominated=_on_reserved_nodes(
                    rows, blocking_preemptors(waiting.state, waiting.entity.priority, waiting.pods)
                ),
                daemon_pods=_on_reserved_nodes(
                    rows, blocking_daemon_pods(waiting.state, waiting.entity.priority)
                ),
                enclosing_group=_enclosing_group(case, waiting.entity, demand),
                groups=_groups_starting_together(demand),
                unusable_elsewhere=elsewhere,
                domains_elsewhere=_domains_of_nodes(gap, capacity, elsewhere),
                ruled_out=tuple(_ruled_out_domains(gap, demand, capacity, horizon)) if occupants else (),
                hopeless=tuple(islice(_hopeless_groups(others), _MAX_ROWS)),
                disks=_places_of_disks(case.state, gap),
            )
    return None


def _places_of_disks(state: State, gap: Gap) -> tuple[str, ...]:
    users = filter(None, (need.disk_user for need in gap.needs[:_MAX_ROWS]))
    return tuple(dict.fromkeys(describe_place_of_disks(state, pod) for pod in users))


def _groups_starting_together(demand: GroupDemand) -> dict[GangPart, int]:
    while len(demand.children) == 1 and demand.choice is None:
        (demand,) = demand.children
    if demand.choice is not None:
        return {}
    return {child.part: sum(pods.number for pods in child.all_pod_sets) for child in demand.children}


def _unusable_nodes_elsewhere(
    gap: Gap, capacity: NodeCapacity, horizon: Horizon
) -> tuple[NodesWithTrait, ...]:
    """Return the unusable nodes of the other domains that might be enough with these nodes."""
    if len(gap.topology) != 1:
        return ()
    (topology,) = gap.topology
    if topology.domain is None or topology.is_pinned:
        return ()
    need = gap.needs[0]
    nodes = np.arange(len(capacity.columns))
    if_empty = need.room_per_node(capacity.without_own_pods, Horizon.IF_EMPTY, nodes)
    is_unusable = capacity.access(need.shape).selected & (if_empty == 0)
    domains = capacity.columns.domains(topology.key)
    room = domains.sum_by_domain(need.room_per_node(capacity, horizon, nodes))
    if horizon is Horizon.NOW:  # a busy node does not look free
        resource, request = next(iter(requests_of(need.shape).items()))
        is_unusable &= capacity.free(resource, horizon) >= request
    gain = domains.sum_by_domain(is_unusable * if_empty.max())
    sizes = [capacity.allocatable(name) >= amount for name, amount in requests_of(need.shape).items()]
    has_large_nodes = domains.sum_by_domain(if_empty + (is_unusable & np.logical_and.reduce(sizes))) > 0
    is_near = has_large_nodes & (room < need.number) & (room + gain >= need.number)
    is_near[domains.names.index(topology.domain)] = False
    near_nodes = nodes[np.isin(domains.of, np.flatnonzero(is_near))]
    return RowMaker(capacity, need, near_nodes, horizon).unusable_nodes()


def _domains_of_nodes(gap: Gap, capacity: NodeCapacity, nodes: Sequence[NodesWithTrait]) -> tuple[str, ...]:
    columns = capacity.columns
    facts = (columns.facts[columns.row[name]] for each in nodes for name in each.names)
    return tuple(sorted({node.labels[gap.topology[-1].key] for node in facts}))


def _ruled_out_domains(
    best: Gap, demand: GroupDemand, capacity: NodeCapacity, horizon: Horizon
) -> Iterator[NodeShortage]:
    for gap in best.ruled_out[:_MAX_ROWS]:
        rows = tuple(_make_rows(gap, demand, capacity, horizon, None))
        yield NodeShortage(horizon=horizon, rows=rows, topology=gap.topology)


def _hopeless_groups(
    alternatives: Iterable[tuple[GroupDemand, NodeCapacity]],
) -> Iterator[tuple[GangPart, NodeShortage]]:
    """Yield the groups that start by themselves, but lack room even on empty nodes, with that shortage."""
    for demand, capacity in alternatives:
        group = demand
        while len(group.children) == 1:
            (group,) = group.children
        if any(each.choice for each in group.walk()):
            continue  # it has other ways to start
        if (gap := GapFinder(capacity).find_gap(demand, Horizon.IF_EMPTY)) is None:
            continue
        rows = tuple(_make_rows(gap, demand, capacity, Horizon.IF_EMPTY, None))
        shortage = NodeShortage(horizon=Horizon.IF_EMPTY, rows=rows, topology=gap.topology)
        if shortage.never:
            yield group.part, shortage


def _runs_with_minimum(waiting: WaitingPods) -> bool:
    group = waiting.state.group_of(waiting.entity.name)
    return group is not None and group.kind == POD_GROUP and waiting.state.has_minimum(group)


def _enclosing_group(case: Case, entity: Entity, demand: GroupDemand) -> Ref | None:
    """Return the smallest group with the whole demand, if the question is about a Pod or another group."""
    root = case.state.group_of(entity.name)
    if root is None or root.foreign or case.ref.kind not in SCHEDULED_KINDS:
        return None
    while len(demand.children) == 1:
        (demand,) = demand.children
    group = demand.part.group or Ref.parse(root.subject)
    return None if group.subject == case.ref.subject else group


def _waiting_pods(case: Case) -> WaitingPods | None:
    """Return the Pods that a scheduler refuses, or else the Pods as they would come before the scheduler."""
    unit = case.unit
    if unit is None or unit.entity is None or unit.scheduling_state is not SchedulingState.REFUSED:
        plan = plan_job_with_all_pods(case)
        return None if plan.entity is None else WaitingPods(plan.trial.state, plan.entity)
    system = unit.reported.gang_system
    is_bound_singly = system is not None and not system.schedules  # but the job still needs all its Pods
    if unit.is_scheduled_by_ganger or is_bound_singly or unit.dry_run.opinion is None:
        return WaitingPods(unit.state, unit.entity)
    state = unit.dry_run.opinion.before
    return WaitingPods(state, state.queue.entities.get(unit.entity.name, unit.entity))


def _countable_pods(case: Case) -> WaitingPods | None:
    """Return the waiting Pods with their supplies; None without nodes, or if their devices have no count."""
    if (waiting := _waiting_pods(case)) is None:
        return None
    state = waiting.state
    pods = waiting.pods
    if not (pods and state.node_records and state.profile_for(pods).checks_resources):
        return None
    supplies = unlisted_supplies(state, pods)
    return None if supplies is None else waiting._replace(supplies=supplies)


def _capacities(
    case: Case, waiting: WaitingPods, demands: Sequence[GroupDemand], occupants: Occupants | None
) -> Iterator[NodeCapacity]:
    now = policy_of(waiting.state).node_usage_for(waiting.entity, waiting.pods, case.now)
    today = waiting.state
    at_best = None
    if occupants is not None and occupants.later is not None:
        at_best = occupants.later.nodes.usage_for_cycle()
        if occupants.case is not case:  # the job was tried on the later copy
            today = occupants.case.state
            now = today.nodes.usage_for_cycle(now.profile)
    unlisted = UnlistedResources(waiting.supplies, today, occupants.later if occupants else None)
    daemons = occupants.daemons if occupants else ()
    count_unhealthy = partial(count_unhealthy_devices, case)
    for demand in demands:
        yield NodeCapacity(now, at_best, _running_members(demand), daemons, count_unhealthy, unlisted)


def _running_members(demand: GroupDemand) -> list[Pod]:
    return list({pod.key: pod for group in demand.walk() for pod in group.running}.values())


def _make_rows(
    gap: Gap, demand: GroupDemand, capacity: NodeCapacity, horizon: Horizon, occupants: Occupants | None
) -> Iterator[ShortageRow]:
    has_spare_pods = any(group.has_spare_pods for group in demand.walk())
    for need in gap.needs[:_MAX_ROWS]:
        placed = {pod.key for pod_set in need.pod_sets for pod in pod_set.placed}
        has_other_pods = has_spare_pods or len(placed) < len(capacity.own)
        has_other_shapes = len(need.pod_sets) < len(demand.all_pod_sets)
        is_whole_job = not (has_other_shapes or has_other_pods)
        row = RowMaker(capacity, need, gap.nodes, horizon).make_row(is_whole_job=is_whole_job)
        row = replace(row, has_other_shapes=has_other_shapes)
        if gap.topology and gap.topology[-1].domain is None:
            nodes = (capacity.columns.facts[capacity.columns.row[name]] for name in row.usable)
            domains = {node.labels.get(gap.topology[-1].key) for node in nodes}
            row = replace(row, domains=tuple(sorted(filter(None, domains))))
        elif occupants is not None:
            row = replace(row, holders=find_holders(occupants, capacity, need, row, horizon))
        yield row


def _on_reserved_nodes(rows: Sequence[ShortageRow], nominated: Iterable[Pod]) -> tuple[Ref, ...]:
    if not (reserved := {node for row in rows for node in row.reserved}):
        return ()
    return tuple(sorted(Ref.parse(pod.subject) for pod in nominated if pod.nominated in reserved))
