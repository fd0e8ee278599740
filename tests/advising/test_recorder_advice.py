"""A recorder gives advice only while its log has the whole cluster."""

from collections.abc import Sequence

import pytest

from ganger.domain.state.state import State
from ganger.interpreting.observing.observer import Observation
from ganger.record.advising import PAUSE_AFTER_ERROR_US, RecorderAdvice
from ganger.record.arrivals import Arrival, ListEnded, ListPart, Scope, WatchBroke
from ganger.record.gaps import GapTracker
from ganger.store.engine import Store
from support.objects.build import node, pod
from support.running.advising import Advising, refused

NODES, EVENTS = Scope("nodes", "Node"), Scope("events", "Event")
GROUPS = Scope("podgroups.scheduling.k8s.io", "PodGroup")
LISTED = [ListEnded(NODES, "1"), ListEnded(GROUPS, "1")]


@pytest.fixture
def record(sqlite_store: Store) -> Advising:
    """A log with a refusal that has no advice yet."""
    record = Advising(sqlite_store, node("n1"))
    record.writer.write([Observation("ADDED", "", "Pod", refused(pod("a", cpu="9")))], {})
    return record


@pytest.mark.parametrize(
    ("arrivals", "expected"),
    [
        pytest.param(LISTED[:1], 0, id="a kind is missing"),
        pytest.param([*LISTED, ListPart(EVENTS, (), 0)], 1, id="Events are not waited for"),
        pytest.param([*LISTED, ListPart(GROUPS, (), 0)], 0, id="listed again"),
        pytest.param(
            [LISTED[0], WatchBroke(GROUPS, 1, "forbidden", "no rule")], 1, id="groups are forbidden"
        ),
        pytest.param([LISTED[1], WatchBroke(NODES, 1, "forbidden", "no rule")], 0, id="nodes are forbidden"),
        pytest.param([*LISTED, WatchBroke(NODES, 1, "unreachable", "cut")], 0, id="nodes are not watched"),
        pytest.param([*LISTED, WatchBroke(NODES, 1, "unreachable")], 1, id="between two watches"),
    ],
)
def test_advice_is_due_only_while_needed_kinds_are_listed_and_watched(
    record: Advising, arrivals: Sequence[Arrival], expected: int
) -> None:
    gaps = GapTracker()
    advice = RecorderAdvice(record.cluster, gaps, [NODES, GROUPS, EVENTS])
    for arrival in arrivals:
        advice.track_listed_scopes(arrival)
        if isinstance(arrival, WatchBroke):
            gaps.open_or_extend_gap(arrival)
    assert len(advice.compute_advice_if_current()) == expected


def test_adviser_error_is_logged_and_advice_resumes_after_a_pause(
    record: Advising, caplog: pytest.LogCaptureFixture
) -> None:
    advice = RecorderAdvice(record.cluster, GapTracker(), ())
    with pytest.MonkeyPatch.context() as patch:
        patch.delattr(State, "pending_pods_of")
        assert advice.compute_advice_if_current() == []
    assert "pending_pods_of" in caplog.text
    assert advice.compute_advice_if_current() == []
    record.clock.advance_to(record.clock.now() + PAUSE_AFTER_ERROR_US)
    assert len(advice.compute_advice_if_current()) == 1


def test_broken_job_watch_is_an_obstacle_to_binding_but_not_to_advice(record: Advising) -> None:
    """A kind that was never listed has no gap."""
    gaps, jobs = GapTracker(), Scope("jobs.batch", "Job")
    advice = RecorderAdvice(record.cluster, gaps, [jobs])
    advice.track_listed_scopes(broke := WatchBroke(jobs, 1, "unreachable", "internal error"))
    assert (advice.find_stale_log_obstacle() is None, len(advice.compute_advice_if_current())) == (False, 1)
    advice.track_listed_scopes(ListEnded(jobs, "1"))
    assert advice.find_stale_log_obstacle() is None
    advice.track_listed_scopes(broke)
    gaps.open_or_extend_gap(broke)
    assert advice.find_stale_log_obstacle() is not None
    gaps.end_gap_of_scope(jobs, 2)
    assert advice.find_stale_log_obstacle() is None
