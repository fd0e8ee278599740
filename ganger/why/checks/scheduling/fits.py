"""Pods that wait although ganger finds room for them, and what may decide that ganger does not judge."""

from collections.abc import Iterator

from ganger.advising.not_judged import UNREAD_NODES, unmodelled_factors, unmodelled_factors_clause
from ganger.advising.unmodelled_reasons import (
    are_known_scheduler_phrases,
    classify_reason,
    unread_kinds_for_reason,
)
from ganger.advising.unread_kinds import describe_unread_kinds, unread_kinds_needed_by
from ganger.advising.unread_objects import find_unread_nodes
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP
from ganger.domain.kube.phrase import Phrase
from ganger.domain.kube.wording import by_count, first_few
from ganger.domain.objects import Pod
from ganger.domain.state.conditions import SCHEDULER_ERROR, was_binding_refused
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.describing.figures.verdicts import FITS_NOW
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Quoted, Stage
from ganger.interpreting.workloads.reporters.binder import parse_bind_failure
from ganger.why.case.case import Case
from ganger.why.case.dry_run import UnknownReason
from ganger.why.case.scheduling_unit import SchedulingState, SchedulingUnit
from ganger.why.checks.binding.kai_binder import waits_for_kai_binder
from ganger.why.checks.check import Check
from ganger.why.checks.common.program_logs import (
    component_for_stage,
    read_program_log_remedy,
    remedy_prefix_unless_stalled,
    time_without_progress_us,
)
from ganger.why.checks.queue.gang_queue_verdicts import is_blocked_by_gang_queue
from ganger.why.checks.scheduling.daemon_set_pods import daemon_pods_in_the_way
from ganger.why.checks.scheduling.scheduler_rules import scheduler_rule_findings
from ganger.why.checks.scheduling.unplaced_pods import pods_summary_phrase
from ganger.why.checks.scheduling.unsupported_claims import unsupported_claims_reason


class FitsOrCannotTellCheck(Check):
    """The Pods are not bound, although they fit or may fit.

    - `scheduling.neededMember`: `minCount` Pods fit, but a member that the policy `gpu` needs is missing or
      does not fit. See docs/reference/gpu-policy.md#members-that-the-minimum-needs.
    - `scheduling.fits`: The Pods fit, but are not bound yet.
    - `scheduling.fitsNow`: The Pods did not fit when the scheduler last tried them, but they fit now.
    - `scheduling.nodesChosen`: The Pods fit, but the chosen volumes or devices are not ready yet.
    - `scheduling.notJudged`: The outcome may depend on something that ganger has not read or does not model,
      such as a scheduler's plugins or extenders. `notJudged` names it.
      See docs/reference/other-schedulers.md#limits.
    """

    codes = (
        Code.SCHEDULING_FITS_NOW,
        Code.SCHEDULING_FITS,
        Code.SCHEDULING_NODES_CHOSEN,
        Code.SCHEDULING_NOT_JUDGED,
        Code.SCHEDULING_NEEDED_MEMBER,
        Code.SCHEDULING_ERROR,
    )

    def run(self, case: Case) -> Iterator[Finding]:
        unit = case.unit
        if unit is None or unit.is_scheduled_by_ganger or waits_for_kai_binder(case):
            return
        if case.cached(unsupported_claims_reason):
            return
        if unit.lacks_needed_member:
            yield _lacks_needed_member_finding(unit)
        elif unit.scheduling_state is SchedulingState.FITS:
            is_led = case.state.policy is None and unit.group is not None and unit.group.followers
            is_untried = is_led or (case.job.missing and unit.reported.awaits_members)
            has_rule_of_ganger = unit.reported.mentions_ganger_only_rule or case.cached(
                daemon_pods_in_the_way
            )
            has_other_cause = is_blocked_by_gang_queue(case) or scheduler_rule_findings(case)
            if not (is_untried or has_rule_of_ganger or has_other_cause):
                yield _fits_but_unbound_finding(case, unit)
        elif (
            unit.scheduling_state is SchedulingState.UNKNOWN and unit.dry_run.unread_input_reason is not None
        ):
            yield _cannot_tell_finding(case, unit, unit.dry_run.unread_input_reason)
        elif (
            unit.scheduling_state is SchedulingState.REFUSED
            and (doubt := _reason_to_doubt_refusal(unit)) is not None
        ):
            yield _cannot_tell_finding(case, unit, doubt)


def _lacks_needed_member_finding(unit: SchedulingUnit) -> Finding:
    return Finding(
        code=Code.SCHEDULING_NEEDED_MEMBER,
        status=Effect.BLOCKS,
        summary=("a member that the gang cannot start without is missing or does not fit",),
        clauses=(
            ("under the policy gpu, no other member can replace the head, index 0 or the minimum of a task",),
            ("`ganger why` on the store of ganger schedule names that member",),
        ),
        said=unit.reported.refusal_quote,
        is_unmodelled=True,
    )


def _fits_but_unbound_finding(case: Case, unit: SchedulingUnit) -> Finding:
    """Return the finding for Pods that ganger would start, but their scheduler refused or has not retried."""
    assert unit.dry_run.opinion is not None
    room, number, agrees = (
        unit.dry_run.opinion.fitting_pods_text,
        len(case.job.pending),
        unit.dry_run.agrees_with_scheduler,
    )
    if len(unit.pods) == 1 < number and (places := unit.dry_run.opinion.decision.bindings):
        room = f"the first Pod fits on {places[0].node}"
    code, clauses = Code.SCHEDULING_FITS, [room]
    summary: Phrase = (f"{unit.scheduler} has not bound it yet, although it fits",)
    if (
        (said := unit.reported.refusal_quote)
        and said.reason == SCHEDULER_ERROR
        and not any(_failed_to_bind(pod) for pod in unit.pods)
    ):
        return _scheduler_error_finding(case, said, room)
    if awaited := unit.dry_run.opinion.awaited_claim_text:
        code, clauses, agrees = Code.SCHEDULING_NODES_CHOSEN, [awaited, room], agrees or None
        summary = ("it fits, but its volumes or devices are not ready yet",)
    elif (doubt := _reason_to_doubt_fit(unit, room)) is not None:
        return _cannot_tell_finding(
            case, unit, doubt, agrees=None if unit.dry_run.unmodelled_fields_reason else agrees or None
        )
    elif unit.dry_run.refuses_at_refusal_time:
        code = Code.SCHEDULING_FITS_NOW
        left_out = {pod.key for pod in unit.pods} - {
            each.pod for each in unit.dry_run.opinion.decision.bindings
        }
        is_tree = unit.entity is not None and unit.entity.kind == COMPOSITE_POD_GROUP.name
        fitting = sum(pod.key not in left_out for pod in case.job.pending) if is_tree else number
        if fitting == number:
            summary = (f"{FITS_NOW}, but {unit.scheduler} has not tried it again since rejecting it",)
        else:
            rejected = pods_summary_phrase(case, number, "was rejected", "were rejected")
            who = (
                f"{fitting} of these {by_count(fitting, 'fits', 'fit')}"
                if fitting
                else "other Pods of its tree fit"
            )
            summary = (*rejected, f", and only {who} now")
            clauses.append(f"{unit.scheduler} has not tried it since")
    return Finding(
        code=code,
        status=Effect.WAITS,
        summary=summary,
        clauses=tuple((each,) for each in clauses),
        said=unit.reported.refusal_quote,
        agrees=agrees,
    )


def _failed_to_bind(pod: Pod) -> bool:
    return bool(
        pod.condition and parse_bind_failure(pod.condition.message, is_known=was_binding_refused(pod))
    )


def _scheduler_error_finding(case: Case, said: Quoted, room: str) -> Finding:
    """Return the finding for a scheduler error.

    The scheduler retries and a new error may pass, so it counts as blocking only once the job is stalled.
    """
    log = read_program_log_remedy(
        case, component_for_stage(case, Stage.SCHEDULING), remedy_prefix_unless_stalled(case, said)
    )
    return Finding(
        code=Code.SCHEDULING_ERROR,
        status=Effect.BLOCKS if time_without_progress_us(case, said) else Effect.WAITS,
        summary=("its scheduler fails with an error when it tries to schedule it",),
        clauses=((f"there is enough free capacity ({room})",),),
        said=said,
        remedies=(log,),
    )


def _reason_to_doubt_fit(unit: SchedulingUnit, room: str) -> UnknownReason | None:
    state, pods, reasons = unit.state, unit.pods, unit.reported.unmodelled_refusal_reasons
    if not state.is_observe_only:
        return None
    names = tuple(
        unmodelled_factors(
            unit.cluster,
            state,
            pods,
            unit.group,
            refused_then=unit.dry_run.refuses_at_refusal_time,
            copy=unit.trial,
        )
    )
    unread = [*unread_kinds_needed_by(state, pods), *unread_kinds_for_reason(state, ", ".join(reasons))]
    fits, to_read = (
        f"{room} by the rules that ganger models",
        f". {describe_unread_kinds(state, unread)}" if unread else "",
    )
    if fields := unit.dry_run.unmodelled_fields_reason:
        return UnknownReason(f"{fits}, but {fields.text}{to_read}", (*fields.names, *names))
    if reasons:
        names = tuple(dict.fromkeys((classify_reason(reasons[0]).value, *names)))
        says = (
            f"says: {', '.join(reasons)}"
            if are_known_scheduler_phrases(reasons)
            else "gives a reason of its own"
        )
        return UnknownReason(f"{fits}, but its scheduler {says}{to_read}", names)
    return UnknownReason(f"{fits}, but {unmodelled_factors_clause(names)}{to_read}", names) if names else None


def _reason_to_doubt_refusal(unit: SchedulingUnit) -> UnknownReason | None:
    if not unit.state.is_observe_only:
        return None
    if (nodes := find_unread_nodes(unit.cluster, unit.state)) is not None:
        return UnknownReason(nodes.text, (UNREAD_NODES,))
    if unlisted := unit.reported.resources_left_to_extender:
        text = f"an extender of {unit.scheduler} seems to manage {first_few(unlisted)}, which no node lists"
        return UnknownReason(f"{text}, so ganger cannot see how much is free", (CauseKind.PLUGIN.value,))
    names_plugin = CauseKind.PLUGIN in map(classify_reason, unit.reported.unmodelled_refusal_reasons)
    if names_plugin and not unit.dry_run.agrees_with_scheduler:  # the comparison loads an earlier State
        text = "its scheduler names a plugin or an extender that ganger does not model"
        return UnknownReason(text, (CauseKind.PLUGIN.value,))
    return None


def _cannot_tell_finding(
    case: Case, unit: SchedulingUnit, doubt: UnknownReason, *, agrees: bool | None = None
) -> Finding:
    pods = pods_summary_phrase(case, len(case.job.pending), "has no node", "have no node")
    is_untried = unit.reported.refusal is None and unit.scheduling_state is SchedulingState.FITS
    return Finding(
        code=Code.SCHEDULING_NOT_JUDGED,
        status=Effect.UNKNOWN,
        summary=(
            *pods,
            " yet, and ganger cannot tell whether it fits" if is_untried else ", and ganger cannot tell why",
        ),
        clauses=((doubt.text,),),
        said=unit.reported.refusal_quote,
        agrees=agrees,
        not_judged=doubt.names,
        ends_with=("scheduling.gpuMemory", *([Code.SCHEDULING_NO_SCHEDULER] if is_untried else [])),
    )
