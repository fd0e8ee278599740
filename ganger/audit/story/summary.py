"""The sentences of a story on how long the job waited and ran. A wait lasts until its Pods run."""

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.ages import format_two_units
from ganger.domain.kube.times import LATEST, SECOND
from ganger.interpreting.describing.stop_words import how_often
from ganger.interpreting.workloads.lives.runs import Activity, JobLife, SteadyPeriod, length_of

_USUAL_STARTUP_US: Final = 10 * SECOND
_NOTABLE_US: Final = 60 * SECOND
"""The summary mentions so long a part of a life, however long the whole was."""


def summarize_life(life: JobLife, now: int, *, known_since: int | None = None) -> Iterator[str]:
    """Yield sentences without their full stops, such as `It waited 9d19h, and ran for 3m5s`.

    If the job may have had other Pods before the time `known_since`, only the time from then on counts.
    """
    if not life.periods:
        return
    last = life.periods[-1]
    begin = known_since or life.periods[0].since
    periods = [replace(each, since=max(each.since, begin)) for each in life.periods]
    waited = length_of((each for each in periods if each.is_wait), now)
    ran = length_of((each for each in periods if each.activity is Activity.RUNS), now)
    if known_since is not None and waited + ran < SECOND:
        return
    runs = life.runs()
    if life.started is not None and not runs and not last.is_wait:
        yield "It started, but the log shows no time in which all its Pods ran"
        return
    notable = max(SECOND, min((waited + ran) // 10, _NOTABLE_US))
    parts = _name_parts_of_wait(life, periods, now, notable)
    wait = _describe_wait(waited, parts, is_waiting=last.is_wait)
    starts = sum(run.ended >= begin for run in runs)
    run = _describe_run(ran, starts, is_running=last.activity is Activity.RUNS)
    if last.is_wait:
        clauses = [run, wait]
    elif known_since is not None:  # it may have waited and run before the log began
        clauses = [wait, run]
    else:
        clauses = [wait or "started at once", run] if starts else [wait, "never started"]
    if any(clauses):
        yield f"It {', and '.join(filter(None, clauses))}"
    partly = length_of((each for each in periods if each.is_partial), now)
    if partly >= notable and not any(life.waits_after_stops()):
        yield f"For {format_two_units(partly)}, only some of its Pods had nodes"
    suspended = length_of((each for each in periods if each.activity is Activity.SUSPENDED), now)
    if suspended >= SECOND and last.activity is not Activity.SUSPENDED:
        yield f"It was suspended for {format_two_units(suspended)}"
    if known_since is not None:
        yield f"The log does not cover its first {format_two_units(known_since - life.periods[0].since)}"


def _name_parts_of_wait(life: JobLife, periods: Sequence[SteadyPeriod], now: int, notable: int) -> list[str]:
    """Name the parts of the wait that came after the job first had its nodes."""
    begin = periods[0].since
    parts = []
    if life.bound is not None:
        startup = (life.started or life.over or now) - max(life.bound, begin)
        if startup >= max(notable, _USUAL_STARTUP_US):
            parts.append(f"{format_two_units(startup)} of startup")
    after_stops = sum(max(min(end, now) - max(since, begin), 0) for since, end in life.waits_after_stops())
    if after_stops >= SECOND:
        parts.append(f"{format_two_units(after_stops)} after it was stopped")
    again = length_of(
        (each for each in periods if each.is_wait and each.until > (life.started or LATEST)), now
    )
    if again - after_stops >= max(notable, _USUAL_STARTUP_US):
        another = "another " if after_stops >= SECOND else ""
        parts.append(f"{another}{format_two_units(again - after_stops)} after its first start")
    return parts


def _describe_wait(waited: int, parts: Sequence[str], *, is_waiting: bool) -> str:
    if waited < SECOND:
        return ""
    including = f" (including {' and '.join(parts)})" if parts else ""
    return f"{'has waited at least' if is_waiting else 'waited'} {format_two_units(waited)}{including}"


def _describe_run(ran: int, starts: int, *, is_running: bool) -> str:
    if not starts or (is_running and ran < SECOND):
        return ""
    run = f"at least {format_two_units(ran)}" if is_running else format_two_units(ran)
    length = f"for {run}" if starts == 1 else f"{how_often(starts)}, for {run} in total"
    return f"{'has run' if is_running else 'ran'} {length}"
