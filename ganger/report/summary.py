"""A report in a few sentences, and its figures as people read them."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import astuple

from ganger.domain.kube.wording import by_count, count_noun
from ganger.interpreting.describing.stop_words import cause_name, describe_causes
from ganger.interpreting.findings.stops import StopCause
from ganger.report.totals import GpuHours, Report, ReportGroup
from ganger.text.ages import format_seconds

_PHASES: Final = ("in a queue", "in scheduling", "in startup")
_PREEMPTIONS: Final = (StopCause.PREEMPTED_BY_SCHEDULER, StopCause.PREEMPTED_BY_QUEUE)


def summary_sentences(report: Report, *, beside_total: bool = False) -> list[str]:
    """Describe how many GPU-hours jobs got, how long they waited, and what was wasted. The first leads.

    With `beside_total`, the sentences that would only repeat a table's total row are left out.
    """
    hours, period = report.gpu_hours, f"from {report.since} to {report.until}"
    jobs = [] if beside_total and report.total.jobs else [_describe_waits(report.total)]
    jobs += _describe_stops(report, beside_total=beside_total)
    if not report.knows_free_gpus:
        got = f"{format_hours(hours.allocated)} GPU-hours" if hours.allocated else "no GPUs"
        return [
            f"The jobs that were read got {got} {period}.",
            *jobs,
            "ganger cannot tell how many of the cluster's GPUs were idle.",
        ]
    share = f" ({format_percent(hours.allocated, hours.allocatable)})" if hours.allocatable else ""
    got = f"{format_hours(hours.allocated)} of the cluster's {format_hours(hours.allocatable)} GPU-hours"
    has_gpus = hours.allocatable or hours.allocated
    return [
        f"Jobs got {got}{share} {period}." if has_gpus else f"Jobs got no GPUs {period}.",
        *jobs,
        *_describe_wasted_gpu_hours(report),
        *_describe_unavailable_gpu_hours(hours),
    ]


def format_hours(hours: float) -> str:
    """Format hours as `15,200`, `41.5`, `0.07`, `<0.01` or `0`."""
    if 0 < hours < 0.005:
        return "<0.01"
    return f"{hours:,.{0 if hours >= 100 or not hours else 1 if hours >= 10 else 2}f}"


def format_percent(part: float, whole: float) -> str:
    """Format a share as `72%`; `-` if `whole` is 0."""
    return f"{part / whole:.0%}" if whole else "-"


def mark_lower_bound(figure: str, group: ReportGroup) -> str:
    """Return a formatted wait or count, with `>=` if the group lacks the past of a job."""
    return f">={figure}" if group.at_least and group.jobs else figure


def mark_wait_part(length: str, group: ReportGroup) -> str:
    """Return a formatted part of a wait, with `~` if it is an estimate; `-` if no wait is known."""
    if not group.jobs or (group.at_least and not group.wait_seconds.max):
        return "-"
    return f"~{length}" if group.at_least else length


def _describe_waits(total: ReportGroup) -> str:
    if not total.jobs:
        return "No job was created in that time."
    at_least = "at least " if total.at_least else ""
    mean, longest = map(format_seconds, (total.wait_seconds.mean, total.wait_seconds.max))
    created = f"{total.jobs:,} {by_count(total.jobs, 'job was', 'jobs were')} created"
    if total.not_started == total.jobs == 1:
        created += " and has not started"
    elif total.not_started:
        have = by_count(total.not_started, "has", "have")
        created += f", of which {at_least}{total.not_started:,} {have} not started"
    parts = astuple(total.wait_hours)
    if not (waited := sum(parts)):
        if total.at_least:
            return f"{created}. ganger cannot tell how long {by_count(total.jobs, 'it', 'they')} waited."
        return f"{created}." if total.not_started else f"{created} and started immediately."
    waits = f"The mean wait was {at_least}{mean} and the longest {at_least}{longest}"
    if total.jobs == 1:
        waits = f"It waited {at_least}{longest}"
    shares = [(format_percent(part, waited), phase) for part, phase in zip(parts, _PHASES, strict=True)]
    phases = ", ".join(f"{share} {phase}" for share, phase in shares if share != "0%")
    return f"{created}. {waits} ({phases})."


def _describe_stops(report: Report, *, beside_total: bool) -> Iterator[str]:
    """Describe the stops in the window, and then those in the table, which are of the jobs created in it."""
    total = report.total
    is_lower_bound = report.stops_at_least or total.at_least
    in_window = Counter({StopCause(each.cause): each.stops for each in report.stops_in_window if each.stops})
    in_table = Counter({StopCause(cause): count for cause, count in total.stops_by_cause.items()})
    waited = ""
    if (seconds := total.wait_after_stops_hours * 3600) >= 1:
        at_least = "at least " if total.at_least else ""
        waited = f"waited {at_least}{format_seconds(seconds)} in total to run again"
    if in_window and in_window != in_table:
        yield f"Jobs, including older ones, were {describe_causes(in_window, at_least=is_lower_bound)}."
    is_in_total = in_window == in_table == Counter({StopCause.PREEMPTED_BY_SCHEDULER: total.preemptions})
    if in_table and not (beside_total and is_in_total):
        jobs = "Jobs" if in_window == in_table else "So far, the jobs created in that time"
        causes = describe_causes(in_table, at_least=is_lower_bound)
        yield f"{jobs} were {causes}{f', and {waited}' if waited else ''}."
    elif waited and not beside_total:
        yield f"After their first start, jobs {waited}."
    yield from _describe_lost_work(report, is_lower_bound=is_lower_bound)
    if undated := sum(each.undated for each in report.stops_in_window):
        stops = count_noun(undated, "further stop" if in_window else "stop")
        yield f"{stops} without a known time may have been in that period."


def _describe_lost_work(report: Report, *, is_lower_bound: bool) -> Iterator[str]:
    costly = (each for each in report.stops_in_window if each.gpu_hours_lost)
    causes = sorted(costly, key=lambda each: -each.gpu_hours_lost)
    if not causes:
        return
    is_lower_bound |= any(each.at_least for each in report.stops_in_window)
    at_least = "at least " if is_lower_bound else ""
    hours = format_hours(sum(each.gpu_hours_lost for each in causes))
    parts = (f"{cause_name(StopCause(each.cause))}: {format_hours(each.gpu_hours_lost)}" for each in causes)
    by_cause = f" ({', '.join(parts)})" if len(report.stops_in_window) > 1 else ""
    lost = f"{at_least}{hours} GPU-hours of earlier work{by_cause}"
    yield f"Stopped jobs lost {lost}, unless they had checkpoints."


def _describe_wasted_gpu_hours(report: Report) -> list[str]:
    hours = report.gpu_hours
    before_start = _hours_if_any(hours.allocated_before_start)
    if report.allocated_before_start_at_least:
        before_start = f"at least {before_start}" if before_start else "an unknown number of"
    is_in_lost_work = any(
        each.gpu_hours_lost and each.cause in _PREEMPTIONS for each in report.stops_in_window
    )
    preempted = "" if is_in_lost_work else _hours_if_any(hours.lost_to_preemption)
    return _describe_gpu_hours(
        (
            (_hours_if_any(hours.idle_while_jobs_waited), "were idle while jobs waited"),
            (before_start, "went to jobs that had not started yet"),
            (preempted, "went to Pods that were later preempted"),
        )
    )


def _describe_unavailable_gpu_hours(hours: GpuHours) -> list[str]:
    return _describe_gpu_hours(
        (
            (_hours_if_any(hours.on_nodes_not_ready), "were on nodes that were not ready"),
            (_hours_if_any(hours.on_cordoned_nodes), "were on cordoned nodes"),
        )
    )


def _hours_if_any(hours: float) -> str:
    return format_hours(hours) if hours else ""


def _describe_gpu_hours(parts: Sequence[tuple[str, str]]) -> list[str]:
    """Return one sentence of the (amount, predicate) that have an amount; no sentence if none has."""
    clauses = [f"{amount} GPU-hours {what}" for amount, what in parts if amount]
    if not clauses:
        return []
    *first, last = clauses
    sentence = f"{', '.join(first)}, and {last}." if first else f"{last}."
    return [sentence[0].upper() + sentence[1:]]
