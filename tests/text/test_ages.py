"""Lengths of time are written as kubectl writes an age."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.kube.times import SECOND, rfc3339
from ganger.text.ages import format_age, format_duration


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (-5, "0s"),
        (0, "0s"),
        (119, "119s"),
        (120, "2m"),
        (150, "2m30s"),
        (599, "9m59s"),
        (600, "10m"),
        (3 * 3600 - 1, "179m"),
        (3 * 3600, "3h"),
        (3 * 3600 + 1260, "3h21m"),
        (8 * 3600, "8h"),
        (48 * 3600 - 1, "47h"),
        (48 * 3600, "2d"),
        (75 * 3600, "3d3h"),
        (8 * 86400, "8d"),
        (729 * 86400, "729d"),
        (730 * 86400, "2y"),
        (800 * 86400, "2y70d"),
        (8 * 365 * 86400, "8y"),
    ],
)
def test_durations_are_formatted_as_in_kubectl(seconds: int, text: str) -> None:
    assert (
        format_duration(seconds * SECOND + 999_999) == text
        if seconds >= 0
        else format_duration(seconds) == text
    )


@given(st.integers(0, 2**31), st.integers(0, 2**31))
def test_age_is_formatted_as_the_duration_since_the_timestamp(since: int, now: int) -> None:
    assert format_age(rfc3339(since * SECOND), now * SECOND) == format_duration((now - since) * SECOND)


def test_age_without_a_timestamp_prints_unknown() -> None:
    assert format_age(None, 0) == "<unknown>"
