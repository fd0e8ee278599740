"""The axis of a chart over time: round times in UTC, with their labels. `axis.html` draws it."""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, timedelta
from itertools import chain, count
from typing import Final, NamedTuple

from ganger.domain.kube.times import SECOND, format_day
from ganger.text.ages import format_seconds

MAX_TICKS: Final = 7

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_DAY: Final = 86_400 * SECOND
_STEPS: Final = (
    (SECOND, (1, 2, 5, 10, 15, 30), "{0:%H:%M:%S}"),
    (60 * SECOND, (1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720), "{0:%H:%M}"),
    (_DAY, (1, 2, 4, 7, 14), "{0.day} {0:%b}"),
)
"""Distances below a month: a unit, its round multiples, and the format of a label."""


class Tick(NamedTuple):
    """A labelled mark on a chart axis, with its position in percent."""

    percent: float
    label: str
    is_midnight: bool = False


def time_ticks(begin_us: int, end_us: int) -> list[Tick]:
    """Return up to `MAX_TICKS` axis marks at round times. Midnight is labelled with its date."""
    times, label = next(each for each in _tick_candidates(begin_us, end_us) if len(each[0]) <= MAX_TICKS)
    return [_time_tick(time, label, axis_percent(time, begin_us, end_us)) for time in times]


def duration_ticks(seconds: float) -> list[Tick]:
    """Return up to `MAX_TICKS` axis marks at round durations, for an axis from 0 to `seconds`."""
    end = round(seconds * SECOND)
    short = (unit * factor for unit, factors, _ in _STEPS for factor in factors)
    steps = chain(short, (30 * _DAY * 2**power for power in count()))
    step = next(each for each in steps if end // each < MAX_TICKS)
    marks = range(0, end + 1, step) if end >= step else (0, end)
    return [Tick(axis_percent(each, 0, end), format_seconds(each / SECOND)) for each in marks]


def axis_percent(time_us: int, begin_us: int, end_us: int) -> float:
    """Return the place of a time on an axis: 0 at its begin, 100 at its end."""
    return round(100 * (time_us - begin_us) / max(end_us - begin_us, 1), 2)


def _tick_candidates(begin: int, end: int) -> Iterator[tuple[Sequence[int], str]]:
    """Yield lists of round times, each with its label format, for ever larger steps."""
    for unit, factors, label in _STEPS:
        for factor in factors:
            yield _multiples_in_range(unit * factor, begin, end), label
    before, last = (12 * each.year + each.month - 1 for each in (_to_datetime(begin - 1), _to_datetime(end)))
    years = (12 * factor * 10**power for power in count() for factor in (1, 2, 5))
    for step in chain((1, 2, 3, 6), years):
        yield [_month_start_us(month) for month in _multiples_in_range(step, before + 1, last)], "{0:%b %Y}"


def _multiples_in_range(step: int, least: int, most: int) -> range:
    return range(least + -least % step, most + 1, step)


def _month_start_us(month: int) -> int:
    """The time when a month begins. Months are counted from the year 0."""
    return (datetime(month // 12, month % 12 + 1, 1, tzinfo=UTC) - _EPOCH).days * _DAY


def _to_datetime(time: int) -> datetime:
    return _EPOCH + timedelta(microseconds=time)


def _time_tick(time: int, label: str, percent: float) -> Tick:
    date = _to_datetime(time)
    text = label.format(date)
    return Tick(percent, format_day(date), is_midnight=True) if text == "00:00" else Tick(percent, text)
