"""Uses the message of a scheduler or a warning as the cause where ganger itself cannot tell."""

from collections.abc import Sequence
from hashlib import sha1
from typing import Final

from msgspec.structs import replace

from ganger.advising.not_judged import RESOURCE_CLAIMS, UNREAD_NODES, UNREAD_PODS, VOLUMES
from ganger.advising.unmodelled_reasons import sanitized_reasons
from ganger.domain.kube.kinds import NODE
from ganger.domain.kube.phrase import Phrase, QuotedText
from ganger.domain.state.state import State
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.findings.codes import Code, Trait
from ganger.interpreting.findings.finding import SUBMIT_AGAIN, Effect, Finding, Fix, Remedy, Stage, Topic
from ganger.interpreting.findings.repeats import with_repeats
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT
from ganger.interpreting.workloads.read_scope import (
    ASK_A_SERVER,
    DUMP_COMMAND,
    describe_unreadable,
    forbidden_resources,
    is_listing_forbidden,
    may_be_excerpt,
    unreadable_kinds_affecting,
)
from ganger.why.case.case import Case
from ganger.why.case.message_causes import names_cause
from ganger.why.case.same_cause import causes_in_messages
from ganger.why.case.scheduler_messages import unmodelled_scheduler_message
from ganger.why.case.scheduling_unit import SchedulingState
from ganger.why.case.warnings import current_warnings
from ganger.why.checks.common.job_parts import describe_warning, local_queue_name
from ganger.why.checks.common.program_logs import (
    component_for_stage,
    heed_message_or_read_log,
    read_program_log_remedy,
)
from ganger.why.checks.scheduling.unplaced_pods import pods_summary_phrase
from ganger.why.checks.started import has_started

_NEXT_STEPS: Final = {
    CauseKind.RESOURCES: "request less of the insufficient resource, or ask your administrator for capacity",
    CauseKind.AFFINITY: "check the nodeSelector and the affinity of its Pods",
    CauseKind.VOLUMES: "check the PersistentVolumeClaims of its Pods",
    CauseKind.RESOURCE_CLAIMS: "check the ResourceClaims of its Pods",
    CauseKind.FEATURES: "compare the needs of its Pods with status.declaredFeatures of the nodes",
    CauseKind.TAINTS: "ask your administrator what the taints of the nodes mean",
    CauseKind.CORDONS: "ask your administrator why the nodes are cordoned",
}
"""The first cause that a scheduler names gives the step. Most clusters have taints and cordons."""

_POD_SLOTS_STEP: Final = "remove Pods that are not needed, or ask your administrator for more Pod slots"


def with_reported_cause(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    """Put the cause that a scheduler or a warning reports first, if ganger itself cannot tell.

    Tests of remedies skip this step, since a what-if never changes the reported messages.
    """
    if findings and findings[0].code == Code.CONTROLLER_NOT_RESUMED and not case.job.groups:
        return [_with_warning_of_workload(case, findings[0]), *findings[1:]]
    doubt = _main_unknown_finding(findings)
    if doubt is None or has_started(case, findings) is not False:
        return list(findings)
    others = [each for each in findings if each is not doubt]
    if (
        reported := _quoted_refusal_finding(case, doubt)
        or (_quoted_warning_finding(case, doubt) if doubt is findings[0] else None)
    ) is None:
        return list(findings)
    is_partly_read = any(each.has(Trait.PARTLY_READ) for each in others)
    if is_partly_read and forbidden_resources(case.state):
        ask = Remedy(kind=Fix.NEXT_STEP, phrase=(ASK_A_SERVER,))
        reported = replace(reported, remedies=(*reported.remedies, ask))
    elif is_partly_read and may_be_excerpt(case.state):
        phrase = ("save the rest of the job and the cluster, and ask again",)
        save = Remedy(kind=Fix.NEXT_STEP, phrase=phrase, commands=(DUMP_COMMAND,))
        reported = replace(reported, remedies=(*reported.remedies, save))
    if doubt.topic is Topic.NO_CAUSE:
        return [reported, *others]
    if doubt.code == Code.SCHEDULING_NOT_JUDGED:
        doubt = replace(doubt, summary=(_describe_unconfirmed(case, doubt),))
        # The note about missing rights says it.
        if _fits_with_no_specific_doubt(case) or is_listing_forbidden(case.state, NODE):
            doubt = replace(doubt, ends_with=(reported.code,))
    return with_repeats([reported, doubt, *others])


def _describe_unconfirmed(case: Case, doubt: Finding) -> str:
    unreadable = unreadable_kinds_affecting(case.state, case.ref.namespace)
    kinds = [kind for kind in unreadable if kind in doubt.not_judged]
    because = f", because {describe_unreadable(kinds)}" if kinds else ""
    return f"ganger cannot confirm the scheduler's reason{because}"


def with_scheduler_message(case: Case, findings: list[Finding]) -> list[Finding]:
    """Make the message of an unmodelled scheduler the cause; if ganger knows a cause, only quote it."""
    # A controller may create its other Pods only after these Pods run.
    main = next(
        (each for each in findings if (each.stage, each.status) != (Stage.CONTROLLER, Effect.WAITS)), None
    )
    if main is None or main.stage is not Stage.SCHEDULING:
        return findings
    if (message := unmodelled_scheduler_message(case)) is None:
        return findings
    said = message.said
    rest = findings[findings.index(main) :]
    lacks_cause = main.status is Effect.UNKNOWN or main.code == Code.SCHEDULING_NO_SCHEDULER
    # `with_reported_cause` quotes a refusal, and a warning beside it is shown as a warning.
    is_superseded = main.said is not None and (
        message.is_warning or main.said.since > said.last or main.said.message == said.message
    )
    if message.is_routine or is_superseded or not lacks_cause:
        is_quotable = main.said is None and not message.is_of_earlier_pod
        return [replace(main, said=said), *rest[1:]] if is_quotable else findings
    follow_up: Phrase = ()
    warned = (f"its scheduler {said.by} reported ", QuotedText(said.reason))
    if message.is_of_earlier_pod:
        summary = (*warned, ", and has not placed its new Pods")
        clause: Phrase = (
            f"{said.by}, which ganger does not model, gave that warning to the earlier ",
            message.pod,
        )
        follow_up = (SUBMIT_AGAIN,)
    else:
        summary = (*warned, ", and has not placed it")
        reason = "the reason" if names_cause(case, said) else "no reason"
        clause = (f"{said.by}, which ganger does not model, gives {reason} in an Event of ", message.pod)
    reported = _reported_cause_finding(Stage.SCHEDULING, summary, (clause,), follow_up=follow_up)
    remedy = heed_message_or_read_log(case, Stage.SCHEDULING, said, reported.remedies[0])
    reported = replace(reported, said=said, remedies=(remedy,))
    others = (each for each in rest if each.topic is not Topic.NO_CAUSE)
    return with_repeats([reported, *(_ending_with_message(each, reported) for each in others)])


def _ending_with_message(finding: Finding, reported: Finding) -> Finding:
    """A scheduler's silence adds nothing to its own message, unless it may have to be started."""
    may_be_down = any(each.kind is Fix.START_SCHEDULER for each in finding.remedies)
    if finding.code != Code.SCHEDULING_NO_SCHEDULER or may_be_down:
        return finding
    return replace(finding, ends_with=(*finding.ends_with, reported.code))


def _main_unknown_finding(findings: Sequence[Finding]) -> Finding | None:
    """Return the "cannot tell" finding that a reported cause should precede, or None.

    It is the first finding, or one about unread nodes or Pods with no blocker before it but a waiting
    controller.
    """
    for each in findings:
        if each.has(Trait.PARTLY_READ) and any(other.said for other in findings if other is not each):
            return _main_unknown_finding([other for other in findings if other is not each])
        is_unread = not {UNREAD_NODES, UNREAD_PODS}.isdisjoint(each.not_judged)
        if each.status is Effect.UNKNOWN and (each is findings[0] or (is_unread and each.said)):
            return each
        if each.is_blocking and (each.stage, each.status) != (Stage.CONTROLLER, Effect.WAITS):
            break
    return None


def _quoted_refusal_finding(case: Case, doubt: Finding) -> Finding | None:
    """Return a finding that quotes the scheduler, unless its messages are vague or out of date."""
    unit, quote = case.unit, doubt.said
    if unit is None or quote is None or quote != unit.reported.refusal_quote:
        return None
    origin: list[Phrase] = []
    if not names_cause(case, quote):
        # Only the member that has failed gets the reason. Its group and its peers get a count.
        telling = (each for each in unit.reported.quotes_of_gang if names_cause(case, each[1]))
        if (found := next(telling, None)) is None:
            return None
        member, quote = found
        origin = [("the scheduler gives the reason in its message about ", member)]
    if unit.scheduling_state is SchedulingState.FITS and unit.dry_run.refuses_at_refusal_time:
        return None
    reasons = sanitized_reasons(quote.message, unit.pods)
    rejected = (
        pods_summary_phrase(case, len(case.job.pending), "was rejected", "were rejected")
        if case.job.pending
        else ("it was rejected",)
    )
    summary, *clauses = _describe_rejection((*rejected, f" by {quote.by}"), reasons)
    finding = _reported_cause_finding(doubt.stage, summary, (*clauses, *origin), _next_step_text(reasons))
    finding = replace(finding, said=quote)
    opinion = unit.dry_run.opinion
    has_read_all = {UNREAD_NODES, UNREAD_PODS, VOLUMES, RESOURCE_CLAIMS}.isdisjoint(doubt.not_judged)
    if opinion is None or not has_read_all or not _fits_with_no_specific_doubt(case):
        return finding
    fit = (f"by the rules that ganger models, {opinion.fitting_pods_text}",)
    finding = replace(finding, clauses=(*finding.clauses, fit))
    if not reasons:
        return finding
    # The objects contradict its reasons, so advice that follows from these reasons would not help.
    scheduler = component_for_stage(case, Stage.SCHEDULING)
    read_log = read_program_log_remedy(
        case, scheduler, after=", and restart it if its view of the nodes is outdated"
    )
    return replace(finding, remedies=(read_log,))


def _describe_rejection(rejected: Phrase, reasons: Sequence[str]) -> list[Phrase]:
    """Return a summary with the reason that is most likely to matter, and a clause with the other reasons."""
    if not reasons:
        return [(*rejected, " for a reason that ganger cannot evaluate")]
    main = next(
        (each for cause in _NEXT_STEPS for each in reasons if cause in causes_in_messages([each])), reasons[0]
    )
    others = ", ".join(each for each in reasons if each != main)
    summary = (*rejected, f" with the reason '{main}'")
    return [summary, (f"the scheduler also reports {others}",)] if others else [summary]


def _next_step_text(reasons: Sequence[str]) -> str:
    """Return advice for the scheduler's refusal reasons, with separate advice for "Too many pods"."""
    others = [each for each in reasons if "Too many pods" not in each]
    causes = causes_in_messages(others)
    if len(others) < len(reasons) and CauseKind.RESOURCES not in causes:
        return _POD_SLOTS_STEP
    return next((step for cause, step in _NEXT_STEPS.items() if cause in causes), "")


def _quoted_warning_finding(case: Case, doubt: Finding) -> Finding | None:
    for about, said, may_be_cause, *_ in case.cached(current_warnings):
        if may_be_cause and names_cause(case, said):
            clause = ("it has made no progress since that warning",)
            found = _reported_cause_finding(doubt.stage, describe_warning(said, about), (clause,))
            return replace(found, said=said, members=(about,))
    return None


def _reported_cause_finding(
    stage: Stage, summary: Phrase, clauses: Sequence[Phrase], step: str = "", follow_up: Phrase = ()
) -> Finding:
    return Finding(
        code=f"{stage}.reported",
        status=Effect.BLOCKS,
        summary=summary,
        clauses=tuple(clauses),
        remedies=(
            Remedy(
                kind=Fix.READ_WARNING,
                action=step or "remove the cause that the message names",
                follow_up=follow_up,
            ),
        ),
        is_unmodelled=True,
    )


def _fits_with_no_specific_doubt(case: Case) -> bool:
    """Return True if the Pods fit in the dry run, and no specific reason or field puts that in doubt."""
    unit = case.unit
    if unit is None or unit.scheduling_state is not SchedulingState.FITS:
        return False
    return not (unit.reported.unmodelled_refusal_reasons or unit.dry_run.unmodelled_fields_reason)


def _with_warning_of_workload(case: Case, waiting: Finding) -> Finding:
    """Add the newest Event of the job's Workload to the finding that the job waits for Kueue.

    Kueue names a Workload by its job, and a hash of that job's kind, API group, name and uid.
    """
    top = case.job.parts[0]
    if top.declared is None:
        return waiting
    kind = top.declared.kind
    identity = "\n".join((kind.name, kind.group, top.ref.name, top.uid)).encode()
    name = f"{kind.name.lower()}-{top.ref.name}-{sha1(identity, usedforsecurity=False).hexdigest()[:5]}"
    uid = _workload_uid_by_name(case.state).get(name)
    if uid is None or not (said := case.kube_events_about(uid)) or not names_cause(case, said[0]):
        return waiting
    ask = Remedy(kind=Fix.READ_WARNING, phrase=("show Kueue's message to the administrator of the queue",))
    summary = ("Kueue has not admitted it, and gave its reason in an Event",)
    queue = local_queue_name(top)
    clauses = [(f"it is suspended in LocalQueue {queue}",)] if queue else []
    clauses.append(("its Workload was not read",))
    return replace(waiting, summary=summary, clauses=tuple(clauses), said=said[0], remedies=(ask,))


@once_per_state
def _workload_uid_by_name(state: State) -> dict[str, str]:
    """Return the uids of the Workloads that have an Event."""
    about = (each.manifest["about"] for each in state.read_objects.get(KUBE_EVENT.name, {}).values())
    return {each["name"]: each["uid"] for each in about if each["kind"] == "Workload"}
