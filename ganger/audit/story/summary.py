"""The sentences of a story on how long the job waited and ran. A wait lasts until its Pods run."""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from msgspec import structs

from ganger.audit.periods.periods import JobPeriods
from ganger.domain.kube.times import LATEST, SECOND
from ganger.interpreting.describing.stop_words import how_often
from ganger.interpreting.workloads.lives.activity import Activity, PeriodActivity
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.interpreting.workloads.lives.runs import JobLife, length_of
from ganger.interpreting.workloads.lives.standings import SteadyPeriod
from ganger.text.ages import format_two_units

_USUAL_STARTUP_US: Final = 10 * SECOND
_NOTABLE_US: Final = 60 * SECOND
"""The summary mentions so long a part of a life, however long the whole was."""


def summarize_life(job: JobPeriods, life: JobLife, *, known_since: int | None = None) -> Iterator[str]:
    """Yield sentences without their full stops, such as `It waited 9d19h, and ran for 3m5s`.

    The totals are those of the `job`'s periods, and its `life` tells what its Pods did in the waits. If the
    job may have had other Pods before the time `known_since`, only the time from then on counts.
    """
    if not job.periods:
        return
    begin = known_since or job.periods[0].since
    known = job._replace(known_since=begin)
    waited = known.length_of(PeriodActivity.WAITING)
    ran = known.length_of(PeriodActivity.RUNNING)
    if known_since is not None and waited + ran < SECOND:
        return
    runs = life._replace(counts=life.periods).runs() or life.runs()  # a run without a length is no period
    is_waiting = job.state is LifeState.WAITING
    if life.started is not None and not runs and not is_waiting:
        yield "It started, but the log shows no time in which all its Pods ran"
        return
    notable = max(SECOND, min((waited + ran) // 10, _NOTABLE_US))
    waits = [structs.replace(each, since=max(each.since, begin)) for each in life.periods if each.is_wait]
    wait = _describe_wait(waited, _parts_of_wait(life, waits, begin, job.now, notable), is_waiting=is_waiting)
    starts = sum(run.ended >= begin for run in runs)
    run = _describe_run(ran, starts, is_running=job.state is LifeState.RUNNING)
    first, last = job.periods[0], job.periods[-1]
    ends_in_wait = last.activity is PeriodActivity.WAITING and not last.is_teardown
    waited_after_run = first.activity is PeriodActivity.RUNNING or ends_in_wait
    if is_waiting or (run and wait and waited_after_run):
        clauses = [run, wait]
    elif known_since is not None:  # it may have waited and run before the log began
        clauses = [wait, run]
    else:
        clauses = [wait or "started at once", run] if starts else [wait, "never started"]
    if any(clauses):
        yield f"It {', and '.join(filter(None, clauses))}"
    partly = length_of((each for each in waits if each.is_partial), job.now)
    if partly >= notable and not any(life.waits_after_stops()):
        span = "During that wait" if partly == waited else f"For {format_two_units(partly)}"
        yield f"{span}, only some of its Pods had nodes"
    if job.teardown >= notable:
        yield f"It ended {format_two_units(job.teardown)} after it lost its Pods, which is no wait"
    suspended = known.length_of(PeriodActivity.SUSPENDED)
    if suspended >= SECOND and job.state is not LifeState.SUSPENDED:
        yield f"It was suspended for {format_two_units(suspended)}"
    if known_since is not None:
        yield f"The log does not cover its first {format_two_units(known_since - life.periods[0].since)}"


class _Part(NamedTuple):
    """A part of a job's wait, with the words after its length: as a part, and if it is the `whole` wait."""

    length: int
    words: str
    whole: str


def _parts_of_wait(
    life: JobLife, waits: Sequence[SteadyPeriod], begin: int, now: int, notable: int
) -> list[_Part]:
    """Return the parts of the wait that came after the job first had its nodes."""
    parts = []
    if life.bound is not None:
        startup = (life.started or life.over or now) - max(life.bound, begin)
        if startup >= max(notable, _USUAL_STARTUP_US):
            parts.append(_Part(startup, "of startup", "in startup"))
    after_stops = sum(max(min(end, now) - max(since, begin), 0) for since, end in life.waits_after_stops())
    if after_stops >= SECOND:
        parts.append(_Part(after_stops, "after it was stopped", "after it was stopped"))
    later = [each for each in waits if each.until > (life.started or LATEST)]
    again = length_of(later, now) - after_stops
    if again >= max(notable, _USUAL_STARTUP_US):
        words = "more after its first start" if after_stops >= SECOND else "after its first start"
        if after_stops < SECOND and all(each.activity is Activity.LACKS_PODS for each in later):
            words = "for missing Pods"
        parts.append(_Part(again, words, words))
    return parts


def _describe_wait(waited: int, parts: Sequence[_Part], *, is_waiting: bool) -> str:
    if waited < SECOND:
        return ""
    length = format_two_units(waited)
    wait = f"{'has waited at least' if is_waiting else 'waited'} {length}"
    if len(parts) == 1 and format_two_units(parts[0].length) == length:
        return f"{wait} {parts[0].whole}"
    named = " and ".join(f"{format_two_units(each.length)} {each.words}" for each in parts)
    return f"{wait} (including {named})" if parts else wait


def _describe_run(ran: int, starts: int, *, is_running: bool) -> str:
    if not starts or (is_running and ran < SECOND):
        return ""
    run = f"at least {format_two_units(ran)}" if is_running else format_two_units(ran)
    length = f"for {run}" if starts == 1 else f"{how_often(starts)}, for {run} in total"
    return f"{'has run' if is_running else 'ran'} {length}"
