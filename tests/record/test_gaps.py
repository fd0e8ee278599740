"""The breaks of a watch that are logged as gaps."""

import pytest

from ganger.domain.events import GapCause, NotWatched
from ganger.domain.kube.times import SECOND
from ganger.record.arrivals import Scope, WatchBroke
from ganger.record.gaps import GapTracker

PODS = Scope("pods", "Pod")


def gap(cause: GapCause, since: int, until: int | None = None, *, lost: bool = False) -> NotWatched:
    return NotWatched(cause=cause, kinds=("pods",), lost=lost, since=since, until=until)


def broken(cause: GapCause, *scopes: Scope) -> GapTracker:
    gaps = GapTracker()
    for scope in scopes or [PODS]:
        gaps.open_or_extend_gap(WatchBroke(scope, 1, cause))
    return gaps


def test_quick_watch_reconnect_is_not_logged_as_a_gap() -> None:
    gaps = broken("unreachable")
    assert (gaps.take_gap_events_to_log(5), gaps.unwatched_since("pods")) == ([], None)
    gaps.end_gap_of_scope(PODS, 9)
    assert gaps.take_gap_events_to_log(9 * SECOND) == []


def test_a_gap_is_written_once_while_it_lasts_and_once_with_its_end() -> None:
    gaps = broken("silent")
    assert [gaps.take_gap_events_to_log(3 * SECOND), gaps.take_gap_events_to_log(4 * SECOND)] == [
        [gap("silent", 1)],
        [],
    ]
    gaps.end_gap_of_scope(PODS, 5 * SECOND)
    assert [gaps.take_gap_events_to_log(6 * SECOND), gaps.take_gap_events_to_log(7 * SECOND)] == [
        [gap("silent", 1, 5 * SECOND)],
        [],
    ]


def test_a_watch_that_is_accepted_and_then_expires_does_not_end_the_gap() -> None:
    gaps = GapTracker()
    gaps.restore_after_restart(["pods"], [gap("stopped", 1)], stopped_at=2)
    gaps.end_gap_of_scope(PODS, 10)
    assert gaps.take_gap_events_to_log(11) == []
    gaps.open_or_extend_gap(WatchBroke(PODS, 12, "expired"))
    gaps.mark_gap_relisted(PODS, 30)
    gaps.end_gap_of_scope(PODS, 20)
    assert gaps.take_gap_events_to_log(9 * SECOND) == [gap("stopped", 1, 30, lost=True)]


@pytest.mark.parametrize(
    ("scope", "cause", "expected"),
    [
        pytest.param(PODS, "expired", [gap("expired", 1, 3, lost=True)], id="changes were lost"),
        pytest.param(PODS, "listing", [], id="the first list"),
        pytest.param(Scope("events", "Event"), "expired", [], id="Events have no bookmarks"),
    ],
)
def test_short_relist_is_logged_as_gap_only_if_object_changes_were_lost(
    scope: Scope, cause: GapCause, expected: list[NotWatched]
) -> None:
    gaps = broken(cause, scope)
    gaps.mark_gap_relisted(scope, 2)
    gaps.end_gap_of_scope(scope, 3)
    assert gaps.take_gap_events_to_log(9 * SECOND) == expected


def test_gap_stays_open_until_kind_is_watched_in_all_its_namespaces() -> None:
    first, second = (PODS._replace(namespace=name) for name in "ab")
    gaps = broken("forbidden", first, second)
    gaps.end_gap_of_scope(first, 2)
    assert gaps.take_gap_events_to_log(9 * SECOND) == [gap("forbidden", 1)]


def test_forbidden_watch_after_restart_changes_gap_cause_to_forbidden() -> None:
    gaps = GapTracker()
    gaps.restore_after_restart(["pods"], [], stopped_at=2)
    assert gaps.take_gap_events_to_log(3) == [gap("stopped", 2)]
    gaps.open_or_extend_gap(WatchBroke(PODS, 4, "forbidden"))
    assert gaps.take_gap_events_to_log(5) == [gap("forbidden", 2)]


def test_the_gap_of_a_kind_that_is_not_served_any_more_ends() -> None:
    gaps = GapTracker()
    gaps.restore_after_restart([], [gap("forbidden", 1)], stopped_at=2)
    assert gaps.take_gap_events_to_log(9 * SECOND) == [gap("forbidden", 1, 2)]
