"""The ticks of an axis of time."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.api.pages.time_axis import MAX_TICKS, time_ticks
from ganger.domain.kube.times import SECOND, parse_rfc3339


@pytest.mark.parametrize(
    ("end", "labels"),
    [
        pytest.param("2026-01-14T22:00:00Z", "22:00:00", id="no time at all"),
        pytest.param("2026-01-14T22:00:02Z", "22:00:00, 22:00:01, 22:00:02", id="seconds"),
        pytest.param("2026-01-15T01:40:00Z", "22:00, 23:00, 15 Jan, 01:00", id="midnight"),
        pytest.param("2026-01-18T20:00:00Z", "15 Jan, 16 Jan, 17 Jan, 18 Jan", id="days"),
        pytest.param("2026-05-20T00:00:00Z", "Feb 2026, Mar 2026, Apr 2026, May 2026", id="months"),
    ],
)
def test_tick_labels_fall_on_round_seconds_hours_days_or_months(end: str, labels: str) -> None:
    found = time_ticks(parse_rfc3339("2026-01-14T22:00:00Z"), parse_rfc3339(end))
    assert ", ".join(each.label for each in found) == labels


@given(st.integers(0, 2 * 10**9 * SECOND), st.integers(2, 20), st.integers(0, 8))
def test_every_span_has_a_few_ticks_in_order(begin: int, factor: int, power: int) -> None:
    places = [each.percent for each in time_ticks(begin, begin + factor * 10**power * SECOND)]
    assert 2 <= len(places) <= MAX_TICKS
    assert [0, *places, 100] == sorted([0, *set(places), 100])
