"""The sentence that opens a story: how long the job waited and ran. A wait lasts until its Pods run."""

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.ages import format_two_units
from ganger.domain.kube.times import LATEST, SECOND
from ganger.interpreting.workloads.lives.runs import Activity, JobLife, SteadyPeriod, length_of

_IDLE: Final = "is neither waiting nor running"
_USUAL_STARTUP_US: Final = 10 * SECOND
_NOTABLE_US: Final = 60 * SECOND
"""The summary mentions so long a part of a life, however long the whole was."""


def summarize_life(life: JobLife, now: int, *, known_since: int | None = None) -> str:
    """Return the words that follow `It`, such as `waited 9d19h, and ran for 3m5s`, and further sentences.

    If the job may have had other Pods before the time `known_since`, only the time from then on counts.
    """
    if not life.periods:
        return _IDLE
    last = life.periods[-1]
    begin = known_since or life.periods[0].since
    periods = [replace(each, since=max(each.since, begin)) for each in life.periods]
    waited = length_of((each for each in periods if each.is_wait), now)
    ran = length_of((each for each in periods if each.activity is Activity.RUNS), now)
    is_running = last.activity is Activity.RUNS
    if known_since is not None and waited + ran < SECOND:
        return "is waiting" if last.is_wait else "is running" if is_running else _IDLE
    runs = life.runs()
    starts = sum(run.ended >= begin for run in runs)
    if life.started is not None and not runs and not last.is_wait:
        return "has started, but the log shows no time in which all its Pods ran"
    first = _describe_wait_and_run(
        waited, ran, starts, is_running=is_running, is_waiting=last.is_wait, is_seen_late=bool(known_since)
    )
    notable = max(SECOND, min((waited + ran) // 10, _NOTABLE_US))
    clauses = [first, *_name_parts_of_wait(life, periods, now, notable), *_other_times(periods, now, notable)]
    if known_since is not None:
        clauses.append(
            f"The log does not cover its first {format_two_units(known_since - life.periods[0].since)}"
        )
    return ". ".join(clauses)


def _name_parts_of_wait(
    life: JobLife, periods: Sequence[SteadyPeriod], now: int, notable: int
) -> Iterator[str]:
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
    if parts:
        yield f"The wait includes {' and '.join(parts)}"


def _other_times(periods: Sequence[SteadyPeriod], now: int, notable: int) -> Iterator[str]:
    partly = length_of((each for each in periods if each.is_partial), now)
    if partly >= notable:
        yield f"For {format_two_units(partly)}, only some of its Pods had nodes"
    suspended = length_of((each for each in periods if each.activity is Activity.SUSPENDED), now)
    if periods[-1].activity is Activity.SUSPENDED:
        yield "It is suspended"
    elif suspended >= SECOND:
        yield f"It was suspended for {format_two_units(suspended)}"


def _describe_wait_and_run(
    waited: int, ran: int, starts: int, *, is_running: bool, is_waiting: bool, is_seen_late: bool
) -> str:
    wait, run = format_two_units(waited), format_two_units(ran)
    if not starts:
        if is_waiting:
            return f"has waited at least {wait}" if waited >= SECOND else "is waiting"
        outcome = "finished" if is_seen_late else "never started"
        return f"waited {wait}, and {outcome}" if waited >= SECOND else outcome
    if waited >= SECOND:
        first = f"waited {wait}, and "
    elif is_seen_late:
        first = ""  # it may have waited before the log began
    else:
        first = "started at once, and "
    if is_running and ran < SECOND:
        return f"{first}is running"
    run = f"at least {run}" if is_running else run
    length = f"for {run}" if starts == 1 else f"{starts} times, for {run} in total"
    if is_waiting:
        in_all = f". It has waited at least {wait} in total" if waited >= SECOND else ""
        return f"ran {length}, and is waiting again{in_all}"
    return f"{first}{'has run' if is_running else 'ran'} {length}"
