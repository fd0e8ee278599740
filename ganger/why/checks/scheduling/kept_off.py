"""Under the policy `gpu`: room that the job could use is held or kept for another gang."""

from collections.abc import Iterable, Iterator

from ganger.domain.describing.avoided_nodes import avoided_nodes, leave_out_avoided
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding
from ganger.domain.findings.phrase import Phrase, Ref
from ganger.domain.kube.ages import duration
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.kube.wording import compressed, named, number_of, so_many
from ganger.domain.log.scheduler_version import has_earlier_rules
from ganger.domain.nodes.eligibility import eligibility
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.place import place
from ganger.domain.scheduling.gpu.followers import with_stand_ins
from ganger.domain.scheduling.gpu.reservation import Reservation, ReservationPurpose
from ganger.domain.scheduling.gpu.reservations import reservations_for_others
from ganger.domain.scheduling.group_to_try import pods_to_try
from ganger.domain.scheduling.group_tree import schedule_tree
from ganger.domain.scheduling.nominated_nodes import usage_with_nominated
from ganger.domain.scheduling.pod_rules import pods_with_shapes
from ganger.domain.scheduling.policies import group_to_try_for, policy_of
from ganger.domain.state.gpu.part import DeviceErrors, NodeRefusal
from ganger.domain.state.objects import Pod
from ganger.domain.state.queue import Entity
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.owners import owner_of
from ganger.why.case.case import Case
from ganger.why.case.scheduling_unit import Standing
from ganger.why.checks.check import Check
from ganger.why.checks.scheduling.unplaced_pods import its_pods

UNLOGGED = "the release of ganger that refused it did not log its reservations"

_SAID = 2
_MANY = 2**31


class KeptOff(Check):
    codes = (Code.SCHEDULING_HELD_FOR_ANOTHER,)

    def run(self, case: Case) -> Iterator[Finding]:
        if not (taken := case.once(_taken)):
            yield from _as_reported(case)
            yield from _in_an_earlier_log(case)
            return
        clauses = [_clause(case, *each) for each in taken[:_SAID]]
        if len(taken) > _SAID:
            clauses.append((f"nodes are also reserved for {so_many(len(taken) - _SAID, 'more gang')}",))
        is_cause = case.once(is_kept_off)
        if is_cause and (end := _end_of_holds(case)) is not None:
            clauses.append((f"it could start now if its deadline were {rfc3339(end)} or earlier",))
        ends = all(each.until_us is not None for each, _ in taken)
        yield Finding(
            code=self.codes[0],
            status=Effect.BLOCKS if is_cause and not ends else Effect.WAITS,
            summary=_kept_off(case) if is_cause else ("some nodes are reserved for another gang",),
            clauses=tuple(clauses),
            objects=tuple(Ref("Node", "", node) for _, nodes in taken[:_SAID] for node in nodes[:_SAID]),
            is_used_by_others=True,
        )


def _kept_off(case: Case) -> Phrase:
    return its_pods(case, len(case.job.pending), "cannot use reserved nodes", "cannot use reserved nodes")


def _end_of_holds(case: Case) -> int | None:
    """The latest deadline with which the job may use all the room that it is kept off; None: no deadline."""
    ends = [each.expected_end_us or 0 for each, _ in case.once(_taken)]
    return min(ends) if min(ends) > case.now + SECOND else None


def has_unlogged_holds(case: Case) -> bool:
    """Whether the job was last refused by a release that held nodes without logging that."""
    state, unit = case.state, case.unit
    if state.policy is None or state.policy.hold_after_us is None or state.gpu.holds or unit is None:
        return False
    return unit.analysis.attempt is not None and has_earlier_rules(unit.analysis.attempt.scheduler)


def _in_an_earlier_log(case: Case) -> Iterator[Finding]:
    state, entity = case.state, refused_entity(case)
    if entity is None or not has_unlogged_holds(case):
        return
    if fits_in(state, entity, usage_with_nominated(state, entity.priority, pods_to_try(state, entity))):
        yield Finding(
            code=KeptOff.codes[0],
            status=Effect.UNKNOWN,
            summary=("there is free capacity, but it may be reserved for another job",),
            clauses=((UNLOGGED,),),
        )


def _as_reported(case: Case) -> Iterator[Finding]:
    """Without the store of `ganger schedule`, only the condition of a Pod tells of held room."""
    unit = case.unit
    if unit is not None and unit.reported.names_held_room and unit.standing is Standing.FITS:
        yield Finding(
            code=KeptOff.codes[0],
            status=Effect.WAITS,
            summary=_kept_off(case),
            clauses=(
                ("there is free capacity, but ganger schedule has reserved some for another job",),
                ("`ganger why` on its store names that job",),
            ),
            said=unit.reported.said,
            is_used_by_others=True,
        )


def refused_entity(case: Case) -> Entity | None:
    """What waits for room under the policy `gpu`. A preemptor has its room already."""
    if case.state.policy is None or (unit := case.unit) is None:
        return None
    if unit.standing is not Standing.REFUSED or unit.entity is None:
        return None
    told = unit.analysis
    has_victims = told.preemption is not None and told.preemption.victims
    return None if has_victims or told.plugin_error or not told.refused else unit.entity


def is_kept_off(case: Case) -> bool:
    """Whether it would start if no room were held for others, and only then."""
    state, entity = case.state, refused_entity(case)
    if entity is None or not case.once(_taken):
        return False
    pods = pods_to_try(state, entity)
    return fits_in(state, entity, usage_without_reservations(case, entity)) and not fits_in(
        state, entity, policy_of(state).node_usage_for(entity, pods, case.now)
    )


def avoided_by(case: Case) -> dict[str, NodeRefusal | DeviceErrors]:
    """The nodes that count as full for the refused job, because they have refused Pods."""
    entity = refused_entity(case)
    return (
        {} if entity is None else avoided_nodes(case.state, entity, case.state.pending_of(entity), case.now)
    )


def usage_without_reservations(case: Case, entity: Entity) -> NodeUsage:
    """The node usage for `entity` if nothing were reserved. Avoided nodes still count as full."""
    usage = usage_with_nominated(case.state, entity.priority, pods_to_try(case.state, entity))
    leave_out_avoided(usage, case.once(avoided_by))
    return usage


def fits_in(state: State, entity: Entity, usage: NodeUsage) -> bool:
    if entity.is_pod:
        return all(place(usage, shape, 1) for _, shape in pods_with_shapes(state, pods_to_try(state, entity)))
    outcome = schedule_tree(group_to_try_for(state, entity), usage, lean=state.config.siblings == "lean")
    return outcome.succeeded and bool(outcome.placed)


def _taken(case: Case) -> list[tuple[Reservation, list[str]]]:
    """The reservations of others, each with the nodes on which it leaves fewer places to the job."""
    state, entity = case.state, refused_entity(case)
    if entity is None or not (others := reservations_for_others(state, entity, case.now)):
        return []
    pods = pods_to_try(state, entity)
    without, beside = (
        usage_without_reservations(case, entity),
        policy_of(state).node_usage_for(entity, pods, case.now),
    )
    fewer: set[str] = set()
    for shape in {pod.spec.shape for pod in with_stand_ins(state, state.group_of(entity.name), pods)}:
        before, after = (each.capacity(shape, slice(None), limit=_MANY) for each in (without, beside))
        rows = (eligibility(without, shape).allowed & (after < before)).nonzero()[0]
        fewer.update(without.names[row] for row in rows)
    found = ((each, [node for node in each.nodes if node in fewer]) for each in others)
    return [(each, nodes) for each, nodes in found if nodes]


def _clause(case: Case, held: Reservation, nodes: list[str]) -> Phrase:
    state, where = case.state, named(compressed(nodes))
    if held.purpose is ReservationPurpose.LONG_WAIT:
        job = waiting_job(case, held.entity)
        verb, waited = number_of(len(nodes), "is", "are"), duration(case.now - held.since_us)
        return (f"{where} {verb} reserved for ", job, f", which has waited {waited}")
    if held.entity in state.gpu.lost_replicas:
        return (
            f"capacity on {where} is reserved for the next Pod of ",
            Ref.of(held.entity),
            f", {until(held)}",
        )
    job = next(iter(jobs_of(case, state.bound_below(*held.entity.split("/", 1))[:1])), Ref.of(held.entity))
    return (f"capacity on {where} is reserved for {expected(held)} of ", job, f", {until(held)}")


def expected(kept: Reservation) -> str:
    if kept.purpose is ReservationPurpose.FOLLOWERS:
        return "the Pods that follow the leader"
    return number_of(kept.expected_pods, "a lost member", f"{kept.expected_pods} lost members")


def until(kept: Reservation) -> str:
    if kept.until_us is None:
        return "until the gang is whole"
    later = kept.return_end_us if (kept.return_end_us or 0) > kept.until_us else None
    return f"until {rfc3339(kept.until_us)}" + (
        f", or until {rfc3339(later)} if its new Pods wait" if later else ""
    )


def waiting_job(case: Case, entity: str) -> Ref:
    pods = case.state.pending_of(case.state.queue.entities[entity])
    return case.once_for_all(lambda _: jobs_of(case, [next(pods)])[0], (waiting_job, entity))


def jobs_of(case: Case, pods: Iterable[Pod]) -> list[Ref]:
    """What has made each of `pods`; else its gang, or the Pod itself. Each comes once."""
    by_entity = {case.state.entity_name(pod): pod.manifest for pod in pods}
    manifests = case.manifests_at(list(by_entity.values()))
    subjects = (owner_of(manifests[at]["metadata"]) or name for name, at in by_entity.items())
    return list(map(Ref.of, dict.fromkeys(subjects)))
