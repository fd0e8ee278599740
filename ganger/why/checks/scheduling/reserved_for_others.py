"""Room that the job could use is held, kept or nominated for another gang."""

from collections.abc import Iterable, Iterator

from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.kube.wording import by_count, compress_names, count_noun, first_few
from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.place import place_pods
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduler_version import predates_logged_holds
from ganger.domain.scheduling.gpu.followers import with_follower_placeholders
from ganger.domain.scheduling.gpu.reservation import Reservation, ReservationPurpose
from ganger.domain.scheduling.gpu.reservations import reservations_for_others
from ganger.domain.scheduling.group_to_try import pods_to_try
from ganger.domain.scheduling.nominated_nodes import usage_with_nominated
from ganger.domain.scheduling.pod_rules import pods_with_shapes
from ganger.domain.scheduling.policies import group_to_try_for, policy_of
from ganger.domain.scheduling.tree_fit import fit_tree
from ganger.domain.state.gpu.policy_state import DeviceErrors, NodeRefusal
from ganger.domain.state.state import State
from ganger.interpreting.describing.avoided_nodes import avoided_nodes, exclude_avoided_nodes
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Refusal
from ganger.interpreting.findings.shortage_words.node_details import describe_nominated_pods
from ganger.interpreting.workloads.jobs.owners import owning_job_of
from ganger.text.ages import format_duration
from ganger.why.case.case import Case
from ganger.why.case.scheduling_unit import SchedulingState
from ganger.why.checks.check import Check
from ganger.why.checks.scheduling.daemon_set_pods import daemon_pods_in_the_way
from ganger.why.checks.scheduling.idle_nominations import idle_nominated_pods, idle_nomination_finding

UNLOGGED_HOLDS_MESSAGE = "the release of ganger that rejected it did not log its reservations"

_MAX_DESCRIBED = 2
_NO_LIMIT = 2**31


class ReservedForOthersCheck(Check):
    """Nodes that the Pods could use are reserved for another gang, or for the pending Pod of a DaemonSet.

    The finding says if an `activeDeadlineSeconds` would let the job start now. Naming the other gang needs
    the store of `ganger schedule`. In a log from before reservations were logged, the status is `unknown`.
    A gang that has preempted and is then gated keeps its nominated nodes: under kube-scheduler until it is
    complete or deleted, and under the policy `gpu` for `holdForLostMember`.
    See docs/reference/gpu-policy.md#holds.
    """

    codes = (Code.SCHEDULING_HELD_FOR_ANOTHER,)

    def run(self, case: Case) -> Iterator[Finding]:
        if not (taken := case.cached(_blocking_reservations)):
            if idle := case.cached(idle_nominations_in_the_way):
                yield idle_nomination_finding(case, idle, jobs_owning_pods(case, idle))
            yield from _daemon_pod_findings(case)
            yield from _reported_reservation_findings(case)
            yield from _unlogged_reservation_findings(case)
            return
        summary, end_of_first = _describe_reservation(case, *taken[0])
        clauses = [end_of_first]
        clauses += (fact for each in taken[1:_MAX_DESCRIBED] for fact in _describe_reservation(case, *each))
        if len(taken) > _MAX_DESCRIBED:
            clauses.append(
                (f"nodes are also reserved for {count_noun(len(taken) - _MAX_DESCRIBED, 'more gang')}",)
            )
        is_cause = case.cached(is_blocked_by_reservations)
        if is_cause and (end := _latest_backfill_deadline(case)) is not None:
            clauses.append((f"it could start now if its deadline were {rfc3339(end)} or earlier",))
        ends = all(each.until_us is not None for each, _ in taken)
        yield Finding(
            code=self.codes[0],
            status=Effect.BLOCKS if is_cause and not ends else Effect.WAITS,
            refusal=Refusal.BY_NODES,
            summary=summary,
            clauses=tuple(clauses),
            objects=tuple(
                Ref("Node", "", node)
                for _, nodes in taken[:_MAX_DESCRIBED]
                for node in nodes[:_MAX_DESCRIBED]
            ),
        )


def _latest_backfill_deadline(case: Case) -> int | None:
    """Return the latest deadline that would let the job backfill the reserved nodes; None if none would."""
    ends = [each.expected_end_us or 0 for each, _ in case.cached(_blocking_reservations)]
    return min(ends) if min(ends) > case.now + SECOND else None


def may_have_unlogged_reservations(case: Case) -> bool:
    """Return True if an earlier ganger release, which did not log its reservations, last refused the job."""
    state, unit = case.state, case.unit
    if state.policy is None or state.policy.hold_after_us is None or state.gpu.holds or unit is None:
        return False
    return unit.analysis.attempt is not None and predates_logged_holds(unit.analysis.attempt.scheduler)


def _unlogged_reservation_findings(case: Case) -> Iterator[Finding]:
    state, entity = case.state, entity_refused_by_gpu_policy(case)
    if entity is None or not may_have_unlogged_reservations(case):
        return
    if entity_fits_with_node_usage(
        state, entity, usage_with_nominated(state, entity.priority, pods_to_try(state, entity))
    ):
        yield Finding(
            code=ReservedForOthersCheck.codes[0],
            status=Effect.UNKNOWN,
            summary=("there is free capacity, but it may be reserved for another job",),
            clauses=((UNLOGGED_HOLDS_MESSAGE,),),
        )


def _daemon_pod_findings(case: Case) -> Iterator[Finding]:
    if case.unit is None or not (pods := case.cached(daemon_pods_in_the_way)):
        return
    where = first_few(compress_names(sorted({str(pod.nominated) for pod in pods})))
    which = describe_nominated_pods((), [Ref.parse(pod.subject) for pod in pods])
    yield Finding(
        code=ReservedForOthersCheck.codes[0],
        status=Effect.BLOCKS,
        refusal=Refusal.BY_NODES,
        summary=(f"the capacity that it needs on {where} is reserved for ", *which),
        said=case.unit.reported.refusal_quote,
    )


def _reported_reservation_findings(case: Case) -> Iterator[Finding]:
    """Yield a finding if a Pod's condition reports that nodes are reserved for another job."""
    unit = case.unit
    if (
        unit is not None
        and unit.reported.mentions_held_nodes
        and unit.scheduling_state is SchedulingState.FITS
    ):
        yield Finding(
            code=ReservedForOthersCheck.codes[0],
            status=Effect.WAITS,
            summary=("ganger schedule has reserved the free capacity that it needs for another job",),
            clauses=(
                ("to see which job, repeat this command with the --store that ganger schedule writes",),
            ),
            said=unit.reported.refusal_quote,
        )


def entity_refused_by_gpu_policy(case: Case) -> Entity | None:
    """Return the job's queue entry if the policy `gpu` found no room, even by preemption; else None."""
    if case.state.policy is None or (unit := case.unit) is None:
        return None
    if unit.scheduling_state is not SchedulingState.REFUSED or unit.entity is None:
        return None
    analysis = unit.analysis
    has_victims = analysis.preemption is not None and analysis.preemption.victims
    return None if has_victims or analysis.plugin_error or not analysis.refused else unit.entity


def is_blocked_by_reservations(case: Case) -> bool:
    """Return True if the job does not fit now, but would fit without the reservations for other jobs."""
    state, entity = case.state, entity_refused_by_gpu_policy(case)
    if entity is None or not case.cached(_blocking_reservations):
        return False
    pods = pods_to_try(state, entity)
    return entity_fits_with_node_usage(
        state, entity, node_usage_without_reservations(case, entity)
    ) and not entity_fits_with_node_usage(
        state, entity, policy_of(state).node_usage_for(entity, pods, case.now)
    )


def idle_nominations_in_the_way(case: Case) -> list[Pod]:
    """Return the nominated Pods that cannot start, if the refused job fits only without them."""
    state, unit = case.state, case.unit
    if not state.nominated or unit is None or unit.scheduling_state is not SchedulingState.REFUSED:
        return []
    entity, preemption = unit.entity, unit.analysis.preemption
    if entity is None or entity.gate is not None or (preemption is not None and preemption.victims):
        return []
    pods = pods_to_try(state, entity)
    if not (idle := idle_nominated_pods(state, entity.priority, pods)):
        return []

    def fits_without(ignored: list[Pod]) -> bool:
        usage = usage_with_nominated(state, entity.priority, [*pods, *ignored])
        exclude_avoided_nodes(usage, case.cached(nodes_avoided_by_job))
        return entity_fits_with_node_usage(state, entity, usage)

    return idle if fits_without(idle) and not fits_without([]) else []


def nodes_avoided_by_job(case: Case) -> dict[str, NodeRefusal | DeviceErrors]:
    """The nodes that count as full for the refused job, because they have refused Pods."""
    entity = entity_refused_by_gpu_policy(case)
    return (
        {}
        if entity is None
        else avoided_nodes(case.state, entity, case.state.pending_pods_of(entity), case.now)
    )


def node_usage_without_reservations(case: Case, entity: Entity) -> NodeUsage:
    """The node usage for `entity` if nothing were reserved. Avoided nodes still count as full."""
    usage = usage_with_nominated(case.state, entity.priority, pods_to_try(case.state, entity))
    exclude_avoided_nodes(usage, case.cached(nodes_avoided_by_job))
    return usage


def entity_fits_with_node_usage(state: State, entity: Entity, usage: NodeUsage) -> bool:
    if entity.is_pod:
        return all(
            place_pods(usage, shape, 1) for _, shape in pods_with_shapes(state, pods_to_try(state, entity))
        )
    outcome = fit_tree(state, group_to_try_for(state, entity), usage)
    return outcome.succeeded and bool(outcome.placed)


def _blocking_reservations(case: Case) -> list[tuple[Reservation, list[str]]]:
    """Return other jobs' reservations, each with the nodes where it lets fewer of this job's Pods fit."""
    state, entity = case.state, entity_refused_by_gpu_policy(case)
    if entity is None or not (others := reservations_for_others(state, entity, case.now)):
        return []
    pods = pods_to_try(state, entity)
    without, beside = (
        node_usage_without_reservations(case, entity),
        policy_of(state).node_usage_for(entity, pods, case.now),
    )
    fewer: set[str] = set()
    for shape in {
        pod.spec.shape for pod in with_follower_placeholders(state, state.group_of(entity.name), pods)
    }:
        before, after = (
            each.count_fitting_pods(shape, slice(None), limit=_NO_LIMIT) for each in (without, beside)
        )
        rows = (node_eligibility(without, shape).allowed & (after < before)).nonzero()[0]
        fewer.update(without.names[row] for row in rows)
    found = ((each, [node for node in each.nodes if node in fewer]) for each in others)
    return [(each, nodes) for each, nodes in found if nodes]


def _describe_reservation(case: Case, reservation: Reservation, nodes: list[str]) -> tuple[Phrase, Phrase]:
    """Say for whom `nodes` are reserved, and then since or until when."""
    state, where = case.state, first_few(compress_names(nodes))
    if reservation.purpose is ReservationPurpose.LONG_WAIT:
        job = job_of_waiting_entity(case, reservation.entity)
        verb, waited = by_count(len(nodes), "is", "are"), format_duration(case.now - reservation.since_us)
        return (f"{where} {verb} reserved for ", job), (f"that job has waited {waited}",)
    job, pods = Ref.parse(reservation.entity), "the next Pod"
    if reservation.entity not in state.gpu.lost_replicas:
        members = state.bound_pods_below(*reservation.entity.split("/", 1))
        job, pods = next(iter(jobs_owning_pods(case, members[:1])), job), describe_expected_pods(reservation)
    end = (f"that reservation lasts {describe_reservation_end(reservation)}",)
    return (f"capacity on {where} is reserved for {pods} of ", job), end


def describe_expected_pods(reservation: Reservation) -> str:
    if reservation.purpose is ReservationPurpose.FOLLOWERS:
        return "the Pods that follow the leader"
    return by_count(reservation.expected_pods, "a lost member", f"{reservation.expected_pods} lost members")


def describe_reservation_end(reservation: Reservation) -> str:
    if reservation.until_us is None:
        return "until the gang is complete"
    later = reservation.return_end_us if (reservation.return_end_us or 0) > reservation.until_us else None
    return f"until {rfc3339(reservation.until_us)}" + (
        f", or at most until {rfc3339(later)} if its new Pods wait" if later else ""
    )


def job_of_waiting_entity(case: Case, entity: str) -> Ref:
    pods = case.state.pending_pods_of(case.state.queue.entities[entity])
    return case.cached_for_all_jobs(
        lambda _: jobs_owning_pods(case, [next(pods)])[0], (job_of_waiting_entity, entity)
    )


def jobs_owning_pods(case: Case, pods: Iterable[Pod]) -> list[Ref]:
    """Return the distinct jobs that own `pods`. A Pod without an owner counts as its gang, or itself."""
    by_entity = {case.state.entity_name(pod): pod.manifest for pod in pods}
    manifests = case.manifests_at(list(by_entity.values()))
    subjects = (owning_job_of(manifests[at]["metadata"]) or name for name, at in by_entity.items())
    return list(map(Ref.parse, dict.fromkeys(subjects)))
