"""Who wins and who loses by a change, as text: the namespaces, the worst jobs, and the verdict of a gate."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, zip_longest
from typing import Final

from ganger.cli.text.lines import Cell, TextLines, join_truncated
from ganger.cli.text.tables import add_table
from ganger.domain.kube.times import parse_rfc3339, rfc3339, truncate_to_seconds
from ganger.domain.kube.wording import by_count, count_noun
from ganger.interpreting.describing.figures.references import format_subject
from ganger.text.ages import format_two_units
from ganger.whatif.affected_jobs import JobDifference, notable_shift_us
from ganger.whatif.answer import WhatIf
from ganger.whatif.harm_gate import Harm, HarmKind, is_verdict_certain
from ganger.whatif.namespace_totals import NamespaceTotals

MOST_LISTED: Final = 5
"""For a change in the past that affects more jobs, only so many are listed."""

_MOST_NAMESPACES: Final = 20


def add_namespace_totals(page: TextLines, namespaces: Sequence[NamespaceTotals]) -> None:
    """Add a row for each namespace whose figures differ. The one that waits most longer comes first."""
    differing = [each for each in namespaces if len(set(_figures_of(each))) > 1]
    differing.sort(key=lambda each: each.without.waiting_hours - each.changed.waiting_hours)
    if not differing:
        return
    rows: list[list[Cell]] = [
        [each.namespace, *map(_describe_step, *_figures_of(each), strict=True)]
        for each in differing[:_MOST_NAMESPACES]
    ]
    add_table(
        page, ("NAMESPACE", "HOURS OF WAITING", "STOPS", "LOST GPU-HOURS"), rows, align="<<<<", indent=0
    )
    if rest := len(differing) - len(rows):
        page.add_line(f"The totals of {count_noun(rest, 'more namespace')} differ (-o json lists all)")
    page.add_blank_line()


def _figures_of(namespace: NamespaceTotals) -> list[tuple[str, str, str]]:
    sides = namespace.without, namespace.changed
    return [(f"{each.waiting_hours:,.1f}", str(each.stops), f"{each.lost_gpu_hours:,.1f}") for each in sides]


def _describe_step(without: str, changed: str) -> str:
    return without if without == changed else f"{without} -> {changed}"


def add_worst_jobs(page: TextLines, jobs: Sequence[JobDifference]) -> None:
    """Add the jobs that lose most, and count the others."""
    losers = _worst_first(filter(_loses, jobs))
    if losers:
        rows: list[list[Cell]] = [
            [name_in_table(job), ", ".join(_effects_on(job))] for job in losers[:MOST_LISTED]
        ]
        add_table(page, ("JOB THAT LOSES", "WITH THE CHANGE, IT"), rows, align="<~", indent=0)
    others = [job for job in jobs if not _loses(job)]
    winners = sum(map(_gains, others))
    counts = (
        (len(losers[MOST_LISTED:]), "more job", "loses", "lose"),
        (winners, "job", "gains", "gain"),
        (len(others) - winners, "job", "only moves", "only move"),
    )
    parts = [
        f"{count_noun(count, noun)} {by_count(count, one, many)}"
        for count, noun, one, many in counts
        if count
    ]
    if parts:
        page.add_line(f"{', '.join(parts)} (-o json lists all)", hang=4)
    page.add_blank_line()


def name_in_table(job: JobDifference) -> str:
    return f"{job.job} (before {rfc3339(parse_rfc3339(job.superseded))})" if job.superseded else job.job


def _worst_first(losers: Iterable[JobDifference]) -> list[JobDifference]:
    """Sort by the size of the loss. Missed starts, delays and stops cannot be weighed, so they take turns."""
    ranked = sorted(losers, key=_size_of_loss, reverse=True)
    by_kind = (
        [job for job in ranked if job.misses_start],
        [job for job in ranked if notable_shift_us(job) > 0],
        sorted((job for job in ranked if job.added_stops > 0), key=lambda job: -job.added_stops),
    )
    in_turns = filter(None, chain.from_iterable(zip_longest(*by_kind)))
    listed = [*dict.fromkeys(in_turns)][:MOST_LISTED]
    return sorted(ranked, key=lambda job: job not in listed)


def _loses(job: JobDifference) -> bool:
    return any(_size_of_loss(job))


def _size_of_loss(job: JobDifference) -> tuple[bool, int, int, bool]:
    return job.misses_start, max(notable_shift_us(job), 0), max(job.added_stops, 0), _has_fewer_pods(job)


def _has_fewer_pods(job: JobDifference) -> bool:
    return not job.misses_start and job.added_stops <= 0 and job.effect in ("stops", "waits")


def _gains(job: JobDifference) -> bool:
    return notable_shift_us(job) < 0 or job.added_stops < 0 or job.effect in ("spared", "starts")


def _effects_on(job: JobDifference) -> Iterator[str]:
    if job.misses_start:
        yield "does not start" if job.start_shift_us is None else "does not start again"
    if shift := notable_shift_us(job):
        yield f"starts {format_two_units(abs(shift))} {'earlier' if shift < 0 else 'later'}"
    if stops := abs(job.added_stops):
        times = by_count(stops, "once", f"{stops} times")
        yield f"is stopped {times} {'less' if job.added_stops < 0 else 'more'}"
    if _has_fewer_pods(job):
        yield "runs fewer Pods"


def describe_gate(result: WhatIf, harms: Sequence[Harm], max_delay: str) -> Iterator[str]:
    """Yield the verdict of `--max-delay`: a sentence for each kind of harm, or one without harm."""
    phrases = {
        HarmKind.NO_START: "would not start",
        HarmKind.MORE_STOPS: "would be stopped more often",
        HarmKind.DELAY: f"would start more than {max_delay} later",
    }
    for kind, phrase in phrases.items():
        if jobs := [format_subject(each.job) for each in harms if each.kind is kind]:
            yield f"--max-delay fails: {join_truncated(jobs, what='jobs')} {phrase}"
    if harms:
        return
    if is_verdict_certain(result):
        yield f"--max-delay passes: no job would start over {max_delay} later, not start, or be stopped more"
    elif result.configured_until:
        end = truncate_to_seconds(result.configured_until)
        yield f"Cannot tell whether --max-delay passes: the log's own configuration ends this one at {end}"
    else:
        yield "Cannot tell whether --max-delay passes, because the result is not known for all jobs"
