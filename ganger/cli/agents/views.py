"""Converts the answers of the commands to the fields of the MCP tools' results. Nothing here judges."""

from collections.abc import Callable, Iterable, Iterator
from heapq import nlargest
from typing import Final

from msgspec import to_builtins
from msgspec.structs import replace

from ganger.audit.periods.items import Life
from ganger.audit.story.items import StoryItem
from ganger.changes.items import Changes, ListedOperation
from ganger.changes.wording import (
    EARLIER_HEADING,
    ChangesWording,
    group_by_cause,
    group_by_harm,
    in_listed_order,
)
from ganger.cli.agents.results import (
    ChangesAnswer,
    HistoryStep,
    PendingJob,
    QueuedJob,
    ReportAnswer,
    Said,
    ToolEffect,
    ToolLife,
    ToolOperation,
    ToolPeriod,
    ToolQueue,
    ToolSubmission,
    ToolVictims,
    ToolWarning,
    WhatIfAnswer,
    WhyAnswer,
)
from ganger.cli.agents.shared_fields import Fields
from ganger.cli.console import staleness_notes
from ganger.cli.text.stop_lines import all_stop_lines
from ganger.cli.text.whatif import describe_start_shift, kueue_admission_lines, warning_sentences
from ganger.cli.text.whatif_headline import summary_line
from ganger.domain import events as ev
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.interpreting.workloads.lives.activity import PeriodActivity
from ganger.quota.listing import QuotaJob, QuotaQueue
from ganger.report.summary import summary_sentences
from ganger.report.totals import Report, ReportGroup
from ganger.whatif.affected_jobs import JobDifference, largest_shift_first
from ganger.whatif.answer import WhatIf
from ganger.whatif.overall_result import effects_on_other_jobs
from ganger.why.answer.explanation import Explanation
from ganger.why.answer.headline import (
    describe_job_state,
    distinct_remedies,
    format_pod_counts,
    headline_of,
    no_remedy_message,
    remedies_of,
    untried_remedies_text,
    waits_or_may_not_run,
    warnings_not_yet_shown,
)
from ganger.why.answer.shown_changes import describe_search_limits
from ganger.why.waiting.overview_items import UnstartedJob

_MAX_CAPACITY_USERS: Final = 5
_MAX_STOPS: Final = 5
_MAX_WAITS: Final = 3
_QUOTING_EVENT_TYPES: Final = tuple(
    each.__name__ for each in (ev.BindingFailed, ev.NotUnderstood, ev.ObjectObserved, ev.VerdictObserved)
)
"""The types of events whose line in a story can repeat a message."""


def why_result_fields(told: Explanation) -> Fields:
    pods = format_pod_counts(told) if told.started else ""
    counts = f". Pods: {pods}" if pods else ""
    warnings = warnings_not_yet_shown(told, (each.said for each in told.findings if each.said))
    return WhyAnswer.fields_of(
        told,
        summary=headline_of(told).line + counts,
        warnings=[ToolWarning.fields_of(each, about=about) for about, each in warnings],
        stops=_stop_sentences(told),
        changes=[each for each in told.changes or () if not each.is_new_job],
        would_help=remedies_of(told),
        holders=told.holders[:_MAX_CAPACITY_USERS],
        notes=[*staleness_notes(told.not_watched), *_remedy_search_notes(told)],
    )


def _stop_sentences(explanation: Explanation) -> list[str]:
    if not explanation.stop_summary:
        return []
    how_often, *stops = all_stop_lines(explanation)
    cures = (f"to prevent: {cure.change}" for cure in explanation.stop_summary.cures)
    return [f"stopped {how_often}", *stops[-_MAX_STOPS:], *cures]


def _remedy_search_notes(explanation: Explanation) -> Iterator[str]:
    if waits_or_may_not_run(explanation) and not explanation.would_help:
        yield f"Would help: {no_remedy_message(explanation)}"
    elif explanation.would_help_cut_off:
        yield "The search for remedies reached its time limit"
    yield from explanation.would_help_failures or ()
    if left := untried_remedies_text(explanation):
        yield f"Remedies that were {left}"
    if limits := describe_search_limits(explanation.changes_limits or ()):
        yield limits


def pending_job_fields(each: UnstartedJob) -> Fields:
    return PendingJob.fields_of(each, cause=each.findings[0])


def life_fields(life: Life) -> Fields:
    """Keep the totals and the longest waits, so that the size does not depend on the job's age."""
    waits = [each for each in life.periods if each.activity is PeriodActivity.WAITING]
    ended = {each: parse_rfc3339(each.until) - parse_rfc3339(each.since) for each in waits if each.until}
    present = life.waited_seconds * SECOND - sum(ended.values())
    longest = [
        ToolPeriod.fields_of(
            each, blockers=each.blockers[:_MAX_CAPACITY_USERS], victims=each.victims[:_MAX_CAPACITY_USERS]
        )
        for each in nlargest(_MAX_WAITS, waits, key=lambda each: ended.get(each, present))
    ]
    return ToolLife.fields_of(life, longest_waits=longest)


def story_item_fields(item: StoryItem) -> Fields:
    cause = item.findings[0] if item.findings else None
    if item.type not in _QUOTING_EVENT_TYPES:
        return HistoryStep.fields_of(item, cause=cause)
    if cause is not None and cause.said is not None and cause.said.message in item.text:
        cause = replace(cause, said=None)
    return HistoryStep.fields_of(item, text="", said=Said(quoted=True, message=item.text), cause=cause)


def changes_result_fields(
    answer: Changes, is_wanted: Callable[[str], bool] | None, *, in_full: bool
) -> Fields:
    """With `is_wanted`, keep only the victims that it accepts, and the operations that hurt them."""
    words = ChangesWording(answer)
    operations = _select_operations(answer.operations, is_wanted)
    earlier = _select_operations(answer.earlier_operations, is_wanted)
    sentences = [words.headline(), words.period_line(), words.unexplained(), words.others()]
    if count := len(in_listed_order(answer.earlier_operations)):
        sentences.append(f"{EARLIER_HEADING}: {count}.")
    victims = [same for each in operations for same in group_by_cause(each)] if in_full else []
    return ChangesAnswer.fields_of(
        answer,
        summary=" ".join(filter(None, sentences)),
        notes=answer.notes,
        items=[
            *(_operation_fields(each, words) for each in operations),
            *(_operation_fields(each, words) | {"is_before_period": True} for each in earlier),
        ],
        possibly_hurt=[
            Said(quoted=True, message=f"{each.heading} {'; '.join(each.changes)}")
            for each in words.suspicions()
            if is_wanted is None or any(map(is_wanted, each.subjects))
        ],
        victims=[
            ToolVictims.fields_of(same.first, text=same.describe(), jobs=same.subjects) for same in victims
        ],
        changes=[change for each in operations for change in each.changes],
    )


def _select_operations(
    operations: Iterable[ListedOperation], is_wanted: Callable[[str], bool] | None
) -> list[ListedOperation]:
    if is_wanted is None:
        return in_listed_order(operations)
    narrowed = (
        replace(each, hurt=tuple(job for job in each.hurt if is_wanted(job.job))) for each in operations
    )
    return in_listed_order(each for each in narrowed if each.hurt)


def _operation_fields(operation: ListedOperation, words: ChangesWording) -> Fields:
    hurt = [same.describe() for same in group_by_harm(operation)]
    return ToolOperation.fields_of(operation, summary=words.what(operation), hurt=hurt)


def quota_queue_fields(queue: QuotaQueue) -> Fields:
    return ToolQueue.fields_of(
        queue,
        holders=[_queued_job_fields(job) for job in queue.holders],
        waiters=[_queued_job_fields(job) for job in queue.waiters],
    )


def _queued_job_fields(job: QuotaJob) -> Fields:
    return QueuedJob.fields_of(job, amounts=job.amounts_in_words())


def report_result_fields(report: Report, groups: list[ReportGroup]) -> Fields:
    """Convert a report, with `groups` as its items. The figures keep their whole JSON."""
    return ReportAnswer.fields_of(
        report,
        notes=report.notes,
        summary=summary_sentences(report),
        gpu_hours=to_builtins(report.gpu_hours),
        total=to_builtins(report.total),
        items=to_builtins(groups),
    )


def whatif_result_fields(found: WhatIf, about: Explanation | None) -> Fields:
    """Convert a what-if simulation to the fields of the MCP tool's result.

    `about` is the explanation, before the change, of the job that the agent asked about.
    """
    messages = {each.entity: "; ".join(each.said) for each in found.not_judged if each.said}
    affected = []
    for job in largest_shift_first(effects_on_other_jobs(found).jobs):
        message = next(filter(None, map(messages.get, job.entities)), None)
        said = Said(quoted=True, message=message) if message else None
        affected.append(ToolEffect.fields_of(job, said=said))
    return WhatIfAnswer.fields_of(
        found,
        notes=staleness_notes(found.not_watched),
        summary=summary_line(found),
        about="" if about is None else _describe_job_outcome(found, about),
        warnings=warning_sentences(found, quoting=False),
        submitted=[
            ToolSubmission.fields_of(job, would_help=distinct_remedies(job.would_help))
            for job in found.submitted
        ],
        admissions=[line.strip() for line in kueue_admission_lines(found, found.admissions)],
        affected=affected,
        still_waiting=found.waiting_by_cause,
    )


def _describe_job_outcome(result: WhatIf, about: Explanation) -> str:
    """Describe what the change does to one job, found by its own name or by that of its gang."""
    name = about.object.subject if about.job is None else about.job.subject
    names = {name, about.object.subject, about.entity, about.group}
    parts = [
        _describe_effect_on_job(each)
        for each in result.jobs
        if not names.isdisjoint((each.job, *each.entities))
    ]
    for same in result.waiting_by_cause:
        if same.jobs[0] in names:
            parts.append(f"it is still waiting: {same.because}")
        elif not names.isdisjoint(same.jobs):
            parts.append(f"it is still waiting, with the cause {same.code or 'not looked up'}")
    if not parts:
        parts = ["none of its Pods starts, stops or moves"]
        if not about.started:
            parts.append(f"it {describe_job_state(about)}")
    return f"{name}: {'; '.join(parts)}"


def _describe_effect_on_job(job: JobDifference) -> str:
    waits = f", and {job.waiting} of its Pods would have no node" if job.waiting else ""
    effect = f"the effect on it is `{job.effect}`{waits}"
    shift = describe_start_shift(job)
    return f"it starts {shift}; {effect}" if shift else effect
