"""The one headline and the one list of remedies, which the terminal, the page and the agent show."""

import re
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.wording import LONGEST_TEXT, shorten_message
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.describing.shown_stop import ShownStop
from ganger.interpreting.findings.codes import Code, Trait
from ganger.interpreting.findings.finding import Effect, Fix, Outlook, Stage, Topic
from ganger.interpreting.findings.shown import ShownFinding, ShownQuote, ShownWarning
from ganger.interpreting.findings.stops import StopCause
from ganger.interpreting.workloads.read_kinds.events import is_eviction_event
from ganger.why.answer.explanation import Brief, Explanation, HelpfulChange

_HAS_FAILED: Final = "has failed"
_BECAUSE: Final = "Because"
_LABELS: Final = {
    Effect.BLOCKS: "Also",
    Effect.WAITS: "Also",
    Effect.WOULD_BLOCK: "After that",
    Effect.CLEARED: "After that",
    Effect.UNKNOWN: "Not checked",
}

_SIDE_REMARKS: Final = re.compile(
    r"(?<=\.) no new claims to deallocate.*|(?:(?<=\.)|, pod group) preemption: .*"
)

_WAITING_VERDICTS: Final = (VerdictKind.UNSCHEDULABLE, VerdictKind.GATED, VerdictKind.PENDING)
"""The verdicts that add nothing to `is waiting` or `cannot start`."""

_CODES_OF_AUTOSCALER: Final = (Code.SCHEDULING_NO_SCALE_UP, Code.SCHEDULING_NODE_COMING)
_REASONS_OF_SCHEDULERS: Final = ("Unschedulable", "Schedulable")
"""Volcano calls a Pod `Schedulable` if it only waits for the rest of its gang."""
_CONDITIONS_OF_WAITING: Final = ("Available=False", "PodsReady=False")
_CONDITIONS_OF_FAILURE: Final = ("Failed=True", "FailureTarget=True")

_MAX_OFFERED_REMEDIES: Final = 3
_TELLING_END: Final = 80
"""A condition repeats a quoted message that has so many of its last characters. Their leads often differ."""

_AFTER_START: Final = (Topic.NOTE, Topic.FINISHED)
"""The findings that still matter for a job that has started."""


class Headline(NamedTuple):
    """The parts of an answer's first line, such as `Job ml/train cannot start: Secret hub does not exist`.

    `summary` and `clauses` come from the main finding, if any. `status` is None if no start is in question.
    """

    name: str
    state: str
    summary: str
    clauses: tuple[str, ...]
    status: Effect | None
    label: str = "Details"
    """The word before the clauses. It is `Because` if they are the figures behind a count."""

    @property
    def line(self) -> str:
        return ": ".join(filter(None, (f"{self.name} {self.state}", self.summary)))


def with_headline(answer: Explanation) -> Explanation:
    """Return the answer with its field `headline` filled in."""
    return replace(answer, headline=headline_of(answer).line)


def headline_of(answer: Brief) -> Headline:
    job, findings = answer.job, findings_to_show(answer)
    title = answer.title_of(answer.object.subject, answer.object.title)
    name = title if job is None else f"{job.kind} {job.namespace}/{job.name}"
    state = _describe_object_state(answer) if job is None else describe_job_state(answer)
    if findings:
        main = findings[0]
        if answer.verdict is not VerdictKind.DELETED:
            state = _state_with_outlook(answer, main, state)
        summary = "" if main.summary == f"it {state}" else main.summary
        headline = Headline(name, state, summary, _headline_clauses(answer, main), main.status)
        return headline._replace(label=_BECAUSE) if main.shortage else headline
    if waits_or_may_not_run(answer):  # the last wait of a deleted object can lack findings
        return Headline(name, state, "", (_fallback_reason_text(answer),), Effect.WAITS, _BECAUSE)
    if job is not None and (success := _success_of(answer)):
        return Headline(name, state, "", tuple(success.further_clauses), Effect.CLEARED)
    has_started = answer.started if job else answer.verdict is VerdictKind.SCHEDULED
    has_ended = isinstance(answer, Explanation) and job is None and answer.all_ended  # well or not
    is_well = has_started and not (has_ended or answer.is_terminating)
    return Headline(name, state, "", (), Effect.CLEARED if is_well else None)


def _state_with_outlook(answer: Brief, main: ShownFinding, state: str) -> str:
    """Return the words after the name that say whether to wait, and which stop the wait follows."""
    is_stuck = answer.outlook is Outlook.STUCK and main.is_blocking
    if answer.stop_summary and (stop := answer.stop_summary.waits_after):
        return f"{stop}, and {'cannot start again' if is_stuck else main.standing or 'is waiting again'}"
    outlook = main.standing or ("cannot start" if is_stuck else "")
    if state == _HAS_FAILED and not outlook and main.stage is Stage.SCHEDULING:
        return f"{state} while a Pod was waiting"
    if not outlook or (is_stuck and answer.job is None and answer.placed):
        return state
    return outlook if answer.job or answer.verdict in _WAITING_VERDICTS else f"{state}, and {outlook}"


def _headline_clauses(answer: Brief, main: ShownFinding) -> tuple[str, ...]:
    """Return the facts to show below the headline. While victims end, the note says until when."""
    awaits_victims = isinstance(answer, Explanation) and answer.waits_for_victims
    note = answer.note if awaits_victims and answer.note not in main.clauses else ""
    return tuple(filter(None, (*main.further_clauses, note, main.overtaking or "")))


def findings_to_show(answer: Brief) -> tuple[ShownFinding, ...]:
    """Return the findings, the headline first; none if nothing blocks the object that was asked about."""
    if answer.job is not None:
        return () if answer.started else answer.findings
    is_held = any(each.is_blocking or each.doubts_start for each in answer.findings)
    return answer.findings if is_held or _is_object_waiting(answer) else ()


def secondary_findings(answer: Brief) -> list[tuple[str, ShownFinding]]:
    """The findings below the headline, each with its label, without those that repeat another."""
    if answer.job is not None and answer.started:
        return [
            (_label_for_started_job_finding(each), each)
            for each in answer.findings
            if each.topic in _AFTER_START
        ]
    return [(_LABELS[each.status], each) for each in findings_to_show(answer)[1:] if not each.repeats]


def could_change_answer(finding: ShownFinding, answer: Brief) -> bool:
    """Return False for unread kinds that cannot lift the known cause of a job that cannot start.

    A cause at the controller's stage can be the symptom of any later stage, so there all kinds matter.
    That the Pods would fit is no news either, if they fail on their nodes.
    """
    if finding.status is Effect.CLEARED and not finding.topic:
        return answer.findings[0].stage is not Stage.STARTUP
    if not finding.is_about_unread or answer.outlook is not Outlook.STUCK:
        return True
    main = answer.findings[0]
    return main.status is not Effect.BLOCKS or main.stage in (Stage.CONTROLLER, finding.stage)


def _label_for_started_job_finding(finding: ShownFinding) -> str:
    if finding.topic is not Topic.NOTE:
        return "Ended"
    return _LABELS[Effect.UNKNOWN] if finding.status is Effect.UNKNOWN else "Note"


def _fallback_reason_text(answer: Brief) -> str:
    if not isinstance(answer, Explanation):
        return answer.note or answer.summary
    if answer.cause is not None and not answer.waits_for_victims:
        return answer.cause.text
    return answer.note or answer.summary or "ganger found no cause"


def waits_or_may_not_run(answer: Brief) -> bool:
    if answer.job is not None:
        return not answer.started
    return bool(findings_to_show(answer)) or _is_object_waiting(answer)


def needs_remedies(answer: Brief) -> bool:
    """Return True if the answer has the part "Would help", even if no remedy is found."""
    return waits_or_may_not_run(answer) and answer.verdict is not VerdictKind.DELETED


def _is_object_waiting(answer: Brief) -> bool:
    has_no_wait = answer.placed or answer.verdict in (VerdictKind.DELETED, VerdictKind.PRESENT)
    return not (has_no_wait or answer.object.kind == "Node")


def describe_job_state(answer: Brief) -> str:
    """Return the words that follow the name of a job, such as `has not started`."""
    is_deletion_the_cause = any(each.code == Code.CONTROLLER_DELETED for each in answer.findings[:1])
    if (answer.verdict is VerdictKind.DELETED or is_deletion_the_cause) and not answer.started:
        return "is deleted"
    if _success_of(answer):
        return "has succeeded"
    if answer.started and any(each.topic is Topic.FINISHED for each in answer.findings):
        return "has finished"
    if answer.started and answer.next_run_can_start is not UNSET:
        doubt = "" if answer.next_run_can_start else ", and ganger cannot tell whether its next run can start"
        return f"has no active run{doubt}"
    if any(map(_says_job_has_failed, answer.findings)):
        return _HAS_FAILED
    has_ended_parts = any(each.has(Trait.SUGGESTS_A_RUN) for each in answer.findings)
    may_have_run = answer.stop_summary or answer.was_interrupted or has_ended_parts
    if may_have_run and not answer.started:
        return "may not be running" if answer.started is None else "is not running"
    return {True: "has started", False: "has not started", None: "may not have started"}[answer.started]


def _success_of(answer: Brief) -> ShownFinding | None:
    return next((each for each in answer.findings if answer.started and each.topic is Topic.SUCCEEDED), None)


def is_stop_told(answer: Brief) -> bool:
    """Return True if the job has failed by its only stop, which the headline and its details describe."""
    stops = answer.stop_summary
    is_only_stop = bool(stops and stops.is_last_told and stops.count == 1 and not stops.cures)
    return is_only_stop and any(map(_says_job_has_failed, answer.findings[:1]))


def _says_job_has_failed(finding: ShownFinding) -> bool:
    is_past_deadline = finding.code == Code.CONTROLLER_DEADLINE_EXCEEDED and finding.said is not None
    return is_past_deadline or finding.code == Code.CONTROLLER_FAILED


def _describe_object_state(answer: Brief) -> str:
    """Return the words after the name of a Pod or group, such as `is Scheduled, but not running`."""
    if answer.is_terminating:
        return "is terminating"
    if isinstance(answer, Explanation) and answer.placed and answer.phase == "Failed":
        return _HAS_FAILED
    state = f"is {answer.verdict.value}"
    if answer.verdict is VerdictKind.DELETED and findings_to_show(answer):
        return f"{state}, and could not start"
    if any(each.code == Code.CONTROLLER_PODS_FAILED for each in answer.findings):
        return "is not running"
    is_on_node = any(each.stage is Stage.STARTUP or each.topic is Topic.NO_CAUSE for each in answer.findings)
    if not answer.placed or answer.started or not is_on_node:
        return state
    return state + (", but may not be running" if answer.started is None else ", but not running")


def note_not_yet_shown(answer: Brief) -> str:
    """Return the answer's note; empty if it only repeats the finding that the job is deleted."""
    deletions = (each.text for each in answer.findings if each.code == Code.CONTROLLER_DELETED)
    return "" if answer.note in deletions else answer.note


def format_pod_counts(answer: Brief) -> str:
    """Return text like `4 wanted, 2 created, 2 bound, 2 running`; empty for no job or unread Pods."""
    job = answer.job
    if job is None or any(each.topic is Topic.PODS_NOT_READ for each in answer.findings):
        return ""
    if _success_of(answer):
        return ""  # it wants none, and those that have succeeded are not counted
    if answer.verdict is VerdictKind.DELETED and not (job.created or job.failed):
        return ""  # Pods that it has orphaned may still run
    wanted = "" if job.wanted is None else f"{job.wanted} wanted, "
    failed = f"{job.failed} failed, " if job.failed else ""
    return f"{wanted}{job.created + job.failed} created, {failed}{job.bound} bound, {job.running} running"


def remedies_of(answer: Explanation) -> list[HelpfulChange]:
    return distinct_remedies(answer.would_help)


def offered_remedies(changes: Iterable[HelpfulChange]) -> list[HelpfulChange]:
    """Return the remedies that a short answer offers, in the terminal and on a page.

    A command that deletes running work is given only with the first remedy.
    """
    offered = [each for each in distinct_remedies(changes) if each.level == 1][:_MAX_OFFERED_REMEDIES]
    return [
        replace(each, commands=()) if place and each.loses and each.kind == Fix.DELETE.json_name else each
        for place, each in enumerate(offered)
    ]


def distinct_remedies(changes: Iterable[HelpfulChange]) -> list[HelpfulChange]:
    """Return the remedies without duplicates, and without commands for those that do not suffice."""
    first: dict[str, HelpfulChange] = {}
    for each in changes:
        first.setdefault(each.change, replace(each, commands=()) if each.is_not_enough else each)
    return list(first.values())


def describe_remedy(change: HelpfulChange) -> str:
    """Return the instruction with the result of its test, as in `add a node like n1 (tested)`."""
    return f"{change.change} ({result})" if (result := describe_remedy_test_result(change)) else change.change


def describe_remedy_test_result(change: HelpfulChange) -> str:
    """Return text such as `tested` or `not enough: …`, with the effects on other jobs.

    It is empty for a wait among other waiting jobs, since no test shows when that ends.
    """
    if change.is_not_enough:
        return f"not enough: {change.remains}"
    result = "tested without other waiting jobs" if change.caveat else "tested"
    if not change.proved:
        result = "tested, but it must then wait" if change.then_waits else "not tested"
    if change.is_wait_for_jobs and (result != "tested" or change.open_ended is True):
        result = ""
    return "; ".join(filter(None, (result, change.others)))


def rival_jobs_caveat(changes: Iterable[HelpfulChange]) -> str:
    """Return the warning that other waiting jobs may take what a remedy frees, unless the wait says so."""
    warned = [each for each in changes if each.caveat]
    first = next((each for each in warned if not each.is_wait_for_jobs), None)
    is_said = any(each.is_wait_for_jobs for each in warned)
    return "" if first is None or (is_said and first.proved) else first.caveat


def no_remedy_message(answer: Explanation) -> str:
    if isinstance(answer.plugin_error, str):
        return f"ganger cannot tell, because {answer.plugin_error}"
    if answer.would_help:
        return "ganger found only remedies that stop other jobs, and another waiting job may take their place"
    if answer.would_help_cut_off:
        return "ganger found no remedy before the search reached its limit"
    if answer.findings and answer.findings[0].status is Effect.WAITS:
        return "ganger found no remedy, but waiting may be enough"
    return "ganger found no remedy"


def untried_remedies_text(answer: Explanation) -> str:
    """Return `not tested: …` for the remedies skipped at the search limit; empty if there are none."""
    return f"not tested: {', '.join(names)}" if (names := answer.would_help_not_tried) else ""


def agreement_text_by_quote(answer: Explanation) -> dict[ShownQuote, str]:
    """Map each distinct message quoted from the cluster to text like `ganger agrees`, or to ""."""
    quoted = [(each.said, each.agrees, each.status) for each in findings_to_show(answer) if each.said]
    if (own := answer.scheduler) is not None and not answer.placed:
        message = shorten_message(own.message, LONGEST_TEXT)
        quote = ShownQuote(by=own.name, reason=own.reason, message=message, since=own.since)
        quoted.append((quote, answer.agrees, answer.findings[0].status if answer.findings else Effect.BLOCKS))
    first: dict[ShownQuote, str] = {}
    for quote, agrees, status in quoted:
        if not any(quote.message in each.message for each in first):
            is_own = agrees and quote.by == "ganger"  # that ganger agrees with itself means nothing
            first[quote] = "" if is_own else _agreement_text(agrees, status)
    return first


def without_side_remarks(message: str, answer: Brief) -> str:
    """Return a scheduler's message without remarks on claims and preemption, unless that is the cause."""
    is_cause = any("preempt" in each.code.lower() for each in answer.findings[:1])
    return message if is_cause else _SIDE_REMARKS.sub("", message)


def warnings_not_yet_shown(
    answer: Explanation, quotes: Iterable[ShownQuote], message: str = "", *, is_whole: bool = False
) -> list[tuple[str, ShownWarning]]:
    """Return the newest warning per reason whose text is not shown yet, labelled like `Pod a and 2 more`.

    Text counts as shown if it is in `quotes`, in `message`, or in an eviction that a finding quotes.
    Warnings that only repeat a stop or the headline are left out.
    With `is_whole`, they stay, and so does each other message.
    """
    said = (each.said for each in findings_to_show(answer) if each.said)
    quotes = (*quotes, *(each for each in said if is_eviction_event(each.reason, each.message)))
    shown_texts = [
        text for each in (message, *(quote.message for quote in quotes)) if (text := _normalize_message(each))
    ]
    by_reason: dict[tuple[str, str], list[ShownWarning]] = {}
    for each in answer.warnings or ():
        is_of_stop = any(_reports_stop(each, stop) for stop in answer.stops)
        if is_whole or not (is_of_stop or _repeats_headline(each, answer, quotes)):
            by_reason.setdefault((each.title, each.message if is_whole else ""), []).append(each)
    warnings = []
    for same in by_reason.values():
        newest, text = same[0], _normalize_message(same[0].message)
        telling = text[-_TELLING_END:] if newest.condition else text
        if not any(text and (telling in each or text.endswith(each)) for each in shown_texts):
            first, more = (
                Ref.parse(newest.objects[0]),
                len({ref for each in same for ref in each.objects}) - 1,
            )
            warnings.append((f"{first.kind} {first.name}" + (f" and {more} more" if more else ""), newest))
            shown_texts.append(text or newest.reason)
    return warnings


def _repeats_headline(warning: ShownWarning, answer: Brief, quotes: Sequence[ShownQuote]) -> bool:
    """Return True if a warning only says that the job waits or has failed, and the headline says why."""
    main = next(iter(findings_to_show(answer)), None)
    if main is None or not main.is_blocking or main.topic is Topic.NO_CAUSE:
        return False
    if warning.condition in _CONDITIONS_OF_FAILURE:
        return any(map(_says_job_has_failed, answer.findings))
    if main.code in _CODES_OF_AUTOSCALER and warning.reason == VerdictKind.UNSCHEDULABLE:
        return True
    is_of_scheduling = warning.reason in _REASONS_OF_SCHEDULERS
    is_quoted_rejection = any(
        each.by == warning.by and (is_of_scheduling or each.reason == warning.reason) for each in quotes
    )
    is_counted = bool(main.shortage) and main.stage is Stage.SCHEDULING and main.agrees is not False
    return warning.condition in _CONDITIONS_OF_WAITING or (is_quoted_rejection and is_counted)


def _reports_stop(warning: ShownWarning, stop: ShownStop) -> bool:
    if stop.cause is StopCause.EVICTED:  # only the message can say why
        return False
    if stop.said is not None and _normalize_message(stop.said.message) == _normalize_message(warning.message):
        return True
    if warning.last != stop.time:
        return False
    return is_eviction_event(warning.reason, warning.message) or stop.pod in warning.message.split()


def _normalize_message(message: str) -> str:
    """Strip extra spaces and full stops, so that repeats of a message compare equal."""
    return " ".join(word for each in message.split() if (word := each.rstrip(".")))


def _agreement_text(agrees: bool | None, status: Effect) -> str:
    if agrees is None:
        return ""
    if not agrees:
        return "ganger disagrees"
    return "ganger agrees" if status is Effect.BLOCKS else "ganger agreed at that time"
