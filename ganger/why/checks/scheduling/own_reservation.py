"""Under the policy `gpu`: the room that is held or kept for the job itself, or why it holds none."""

from collections.abc import Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, RefList, phrase
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import by_count, compress_names, count_noun, first_few
from ganger.domain.objects import COMPOSITE, Group, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.gpu.draining import blocking_pods_by_node
from ganger.domain.scheduling.gpu.followers import with_follower_placeholders
from ganger.domain.scheduling.gpu.holds import NoHold, NoHoldReason, explain_no_hold
from ganger.domain.scheduling.gpu.reservation import Reservation, ReservationPurpose
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.state.deadlines import latest_deadline
from ganger.domain.state.gpu.job_records import PROPER_RUN_US, RETURN_US, return_window_end
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy, Topic
from ganger.interpreting.workloads.controllers.free_room import FreeRoom
from ganger.text.ages import format_duration
from ganger.why.case.case import Case
from ganger.why.case.due_releases import pods_to_be_released
from ganger.why.case.equal_jobs import representative_case
from ganger.why.checks.check import Check
from ganger.why.checks.common.job_parts import unfinished_job_objects
from ganger.why.checks.scheduling.reserved_for_others import (
    UNLOGGED_HOLDS_MESSAGE,
    describe_expected_pods,
    describe_reservation_end,
    entity_refused_by_gpu_policy,
    job_of_waiting_entity,
    jobs_owning_pods,
    may_have_unlogged_reservations,
)
from ganger.why.checks.scheduling.unsupported_claims import unsupported_claims_reason
from ganger.why.checks.shortage.demand import demands_of_entity
from ganger.why.checks.shortage.record import exceeds_empty_nodes
lazy from ganger.why.case.planned_pods import gpu_policy_job_subject

_LOST_NODES_MESSAGE: Final = (
    "it has lost Pods, and its old nodes are reserved for other gangs or no longer accept its Pods"
)


class OwnReservationCheck(Check):
    """Reports whether the policy `gpu` reserves nodes for the job.

    - `scheduling.holdsNodes`: ganger reserves nodes for this gang.
      `it has reserved 16 nodes, 12 of them free` means that 12 nodes already have enough free capacity.
      See docs/reference/gpu-policy.md#holds.
    - `scheduling.holdsLater`: No nodes are reserved for the gang. It has waited less than `holdAfter`, the
      jobs in its way are expected to run too long (`holdFactor`), another gang comes first, Pods of higher
      priority kept taking its nodes, it needs capacity that is kept for another job's Pods, or it would not
      fit even after the other jobs have finished. It is not reported if no node would accept the Pods, as
      with a missing StorageClass.
    - `scheduling.roomKept`: Capacity is reserved for the replacement of a lost member, for the next Pod of a
      Deployment or StatefulSet, or for the Pods that follow a leader. A gang that has lost Pods keeps its
      place. See docs/reference/gpu-policy.md#a-job-keeps-its-place.
    - `scheduling.placeLost`: A gang lost Pods over an hour ago, and has not run for 10 minutes since, so it
      does not keep its nodes. Its earlier waiting time still counts only if it was evicted or drained.
    """

    codes = (
        "scheduling.holdsNodes",
        Code.SCHEDULING_ROOM_KEPT,
        "scheduling.holdsLater",
        "scheduling.placeLost",
    )
    tells_equal_jobs_apart = True
    only_waits = True

    def run(self, case: Case) -> Iterator[Finding]:
        state = case.state
        if state.policy is None or (name := _gpu_policy_job_name(case)) is None:
            return
        reservation = next(
            (each for each in active_reservations(state, case.now) if name in each.entities), None
        )
        if reservation is None:
            yield from _expired_reservation_findings(case, name)
            yield from _why_no_reservation_findings(case)
        elif reservation.purpose is ReservationPurpose.LONG_WAIT:
            yield _held_nodes_finding(case, reservation)
        elif not reservation.shares:
            yield _reservation_finding(
                Code.SCHEDULING_ROOM_KEPT,
                f"it goes first within its priority {describe_reservation_end(reservation)}",
                (_LOST_NODES_MESSAGE,),
            )
        elif reservation.replaced_us is not None and case.now < reservation.replaced_us and case.job.missing:
            yield _replacement_backoff_finding(case, reservation, reservation.replaced_us)
        else:
            nodes, end = first_few(compress_names(reservation.nodes)), describe_reservation_end(reservation)
            rules = [(facts.order.rule,) for _, facts in unfinished_job_objects(case) if facts.order]
            why = rules[:1] if reservation.purpose is ReservationPurpose.FOLLOWERS else []
            yield _reservation_finding(
                Code.SCHEDULING_ROOM_KEPT,
                f"capacity on {nodes} is reserved for {describe_expected_pods(reservation)}",
                (f"the reservation lasts {end}",),
                *why,
                *_blocking_job_clauses(case, _blocking_pods_by_node(case, reservation)),
            )


def _replacement_backoff_finding(case: Case, reservation: Reservation, replaced_us: int) -> Finding:
    # With a limit for each index, the backoff is for each index, too. The policy knows only its upper bound.
    # An older log does not have that limit, so any Indexed Job may have one.
    specs = ((part.manifest or {}).get("spec", {}) for part in case.job.parts)
    per_index = any(each.get("completionMode") == "Indexed" for each in specs)
    when = f"{rfc3339(replaced_us)}, {'by when' if per_index else 'when'}"
    lost = f"it has lost {count_noun(reservation.expected_pods, 'Pod')} since {rfc3339(reservation.since_us)}"
    nodes = first_few(compress_names(reservation.nodes))
    found = _reservation_finding(
        Code.SCHEDULING_ROOM_KEPT,
        f"its nodes are reserved until {when} the Job controller replaces its Pods",
        (lost,),
        (f"capacity on {nodes} is reserved {describe_reservation_end(reservation)}",),
    )
    wait = Remedy(kind=Fix.WAIT, phrase=("wait for the backoff of the Job controller",))
    is_only_delay = not any(pod.deletion for pod in case.job.bound)  # else it may wait for that Pod, too
    return replace(found, remedies=(wait,) if case.level and is_only_delay else ())


def _gpu_policy_job_name(case: Case) -> str | None:
    """Return the name under which the policy `gpu` tracks the job, even one without Pods; else None."""
    state, record = case.state, case.record
    if isinstance(record, Group):
        return state.forest.root_entity_name(record.key, record.kind)
    if record is not None and not record.terminal:
        return None if record.node is not None and case.ref.kind == "Pod" else state.entity_name(record)
    return gpu_policy_job_subject(case)


def _expired_reservation_findings(case: Case, name: str) -> Iterator[Finding]:
    """Yield a finding if a gang lost Pods, and the one-hour reservation of its nodes has expired."""
    record = case.state.gpu.jobs.get(name)
    if record is None or record.owner == name or not record.lacking or record.whole_us is not None:
        return
    if (end := return_window_end(record)) is not None and end <= case.now:
        run = (
            f"it has not run for {format_duration(PROPER_RUN_US)} "
            f"since it lost Pods at {rfc3339(end - RETURN_US)}"
        )
        kept = "its nodes" if record.is_disrupted else "its nodes and its place in the queue"
        rule = f"without such a run, a gang keeps {kept} for {format_duration(RETURN_US)}"
        yield _reservation_finding(
            "scheduling.placeLost", "its nodes are no longer reserved", (run,), (rule,)
        )


def _blocking_pods_by_node(case: Case, reservation: Reservation) -> dict[str, list[Pod]]:
    """Return by reserved node the Pods that must end before the job has room there."""
    return {
        node: pods
        for node, pods in blocking_pods_by_node(case.state, reservation.entity, reservation.shares).items()
        if pods
    }


def _blocking_job_clauses(case: Case, left: Mapping[str, list[Pod]]) -> Iterator[Phrase]:
    """Yield clauses naming the jobs still on the reserved nodes, and their last deadline if all have one."""
    pods = [pod for on_node in left.values() for pod in on_node]
    if jobs := jobs_owning_pods(case, pods):
        doing = "terminating" if all(pod.deletion is not None for pod in pods) else "running"
        where = first_few(compress_names(sorted(left)))
        yield RefList(tuple(jobs)), f" {by_count(len(jobs), 'is', 'are')} still {doing} on {where}"
    if (end := latest_deadline(case.state, pods, case.now)) is not None:
        whose = by_count(len(jobs), "the deadline of that job is", "the last deadline of these jobs is")
        yield (f"{whose} {rfc3339(end)}",)


def _held_nodes_finding(case: Case, reservation: Reservation) -> Finding:
    left, needed = _blocking_pods_by_node(case, reservation), count_noun(len(reservation.nodes), "node")
    since = (
        []
        if reservation.held_since_us is None
        else [(f"the reservation began at {rfc3339(reservation.held_since_us)}",)]
    )
    if not left:
        return _reservation_finding(
            "scheduling.holdsNodes",
            f"it has reserved {needed} ({first_few(compress_names(reservation.nodes))})",
            *since,
        )
    ready = len(reservation.nodes) - len(left)
    summary = f"it has reserved {needed}, " + (f"{ready} of them free" if ready else "still in use")
    return _reservation_finding("scheduling.holdsNodes", summary, *_blocking_job_clauses(case, left), *since)


def _why_no_reservation_findings(case: Case) -> Iterator[Finding]:
    """Yield a finding on why no nodes are reserved for the job."""
    first, entity = representative_case(case), None if case.unit is None else case.unit.entity
    if entity is None or (like := first.cached(_entity_to_reserve_nodes_for)) is None:
        return
    if first.cached(unsupported_claims_reason):
        return
    no_hold = explain_no_hold(case.state, entity, case.now, like=like)
    if may_have_unlogged_reservations(first) and (
        no_hold is None or no_hold.reason is not NoHoldReason.TOO_YOUNG
    ):
        yield _reservation_finding(
            "scheduling.holdsLater",
            "ganger cannot tell whether nodes are reserved for it",
            (UNLOGGED_HOLDS_MESSAGE,),
        )
    elif no_hold is not None:
        yield _no_reservation_finding(case, entity, no_hold)


def _entity_to_reserve_nodes_for(case: Case) -> Entity | None:
    """Return the job's entry in the queue; None unless the job is below its minimum and could fit."""
    state, entity = case.state, entity_refused_by_gpu_policy(case)
    if state.policy is None or state.policy.hold_after_us is None or entity is None:
        return None
    if case.placement is not None and (cause := case.placement.cause) is not None and cause.is_outright:
        return None
    root, pods = state.group_of(entity.name), list(state.pending_pods_of(entity))
    if root is not None and state.has_lasting_minimum(root):
        return None
    every = with_follower_placeholders(state, root, pods)
    needed = min(1 if root is None or root.kind != "PodGroup" else root.min_count, len(every))
    if FreeRoom(state, is_empty=True).count_fitting_pods(every) < needed:
        return None
    return (
        None
        if root is not None and exceeds_empty_nodes(state, demands_of_entity(case, state, entity))
        else entity
    )


def _no_reservation_finding(case: Case, entity: Entity, no_hold: NoHold) -> Finding:
    """Say why no nodes are reserved. That is a detail if no reservation could make the job fit."""
    state, clauses, is_futile = case.state, list[Phrase](), False
    why: Phrase = (" yet",)
    if no_hold.holder is not None:
        holder = job_of_waiting_entity(case, no_hold.holder)
        why = " because ", holder, " comes first and needs the same nodes"
    elif no_hold.reason is NoHoldReason.TOO_LONG:
        why = (" because the jobs in its way are expected to run too long",)
        waited = format_duration(case.now - entity.timestamp)
        clauses.append((f"ganger compares their remaining time with its wait of {waited}",))
    elif no_hold.reason is NoHoldReason.PASSED:
        whose = "it" if entity.name in state.gpu.setbacks.holds else "an equal gang"
        why = (f" because jobs of a higher priority kept taking the nodes that {whose} had reserved",)
    elif no_hold.reason is NoHoldReason.KEPT_CAPACITY:
        why = (" because it needs capacity that is reserved for another job's next Pods",)
    elif no_hold.reason is NoHoldReason.NEVER_FITS and case.cached(pods_to_be_released):
        why, is_futile = (" while a gang that is below its minimum uses them",), True
    elif no_hold.reason is NoHoldReason.NEVER_FITS:
        # The limit can end a search for members that differ. The outlook says whether there is a proof.
        shapes = set(map(state.shape_of, state.pending_pods_of(entity)))
        are_equal = len(shapes) == 1 and entity.kind != COMPOSITE
        result = "it will not fit" if are_equal else "ganger finds no placement for it"
        why, is_futile = (f" because {result} even when the running jobs finish",), True
    if no_hold.until_us is not None:
        clauses.append((f"ganger can reserve nodes for it from {rfc3339(no_hold.until_us)} at the earliest",))
    summary = phrase("no nodes are reserved for it", why)
    return replace(_reservation_finding("scheduling.holdsLater", summary, *clauses), is_detail=is_futile)


def _reservation_finding(code: str, summary: str | Phrase, *clauses: Phrase) -> Finding:
    return Finding(
        code=code,
        status=Effect.WAITS,
        summary=phrase(summary),
        clauses=clauses,
        results_from=(Code.BINDING_FAILED, "binding.short"),
        topic=Topic.NOTE if code == Code.SCHEDULING_ROOM_KEPT else None,
    )
