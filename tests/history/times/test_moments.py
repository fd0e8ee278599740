"""Moments as people name them."""

import pytest

from ganger.domain.errors import Expired
from ganger.domain.kube.times import SECOND
from ganger.history.times.moments import resolve_moment
from ganger.store.engine import Store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.build import VIRTUAL_START_US, pod

HOUR = 3600 * SECOND


@pytest.fixture
def cluster(sqlite_store: Store) -> Cluster:
    """A Pod at each full hour from 2026-01-01T00:00:00Z on, three in all; now the third has come."""
    clock = VirtualClock(VIRTUAL_START_US)
    cluster = Cluster.open(sqlite_store, "c", clock=clock)
    for number in range(3):
        clock.advance_to(VIRTUAL_START_US + number * HOUR)
        cluster.apply([pod(f"p{number}")])
    return cluster


@pytest.mark.parametrize(
    ("text", "position", "now"),
    [
        pytest.param("2", 2, VIRTUAL_START_US + HOUR, id="a position"),
        pytest.param("0", 0, 0, id="before the first"),
        pytest.param("2026-01-01T00:00:00Z", 1, VIRTUAL_START_US, id="the time of the first"),
        pytest.param("2026-01-01T00:59:59Z", 1, VIRTUAL_START_US + HOUR - SECOND, id="between"),
        pytest.param("2026-01-01T01:00:00+00:00", 2, VIRTUAL_START_US + HOUR, id="the time of the second"),
        pytest.param("-1h", 2, VIRTUAL_START_US + HOUR, id="an age"),
        pytest.param("-61m", 1, VIRTUAL_START_US + HOUR - 60 * SECOND, id="an older one"),
        pytest.param("-3600s", 2, VIRTUAL_START_US + HOUR, id="in seconds"),
    ],
)
def test_position_timestamp_or_age_parses_to_log_position_and_time(
    text: str, position: int, now: int, cluster: Cluster
) -> None:
    assert resolve_moment(cluster, text) == (position, now)


def test_only_the_start_of_a_range_can_be_before_the_log_begins(cluster: Cluster) -> None:
    with pytest.raises(Expired, match="-1d is before the log begins, at 2026-01-01T00:00:00"):
        resolve_moment(cluster, "-1d")
    assert resolve_moment(cluster, "-1d", may_precede=True) == (0, VIRTUAL_START_US - 22 * HOUR)


@pytest.mark.parametrize("text", ["", "soon", "-2y", "-h", "2026-01", "2026-01-01T00", "1.5", "--2h"])
def test_malformed_point_in_time_raises_value_error(text: str, cluster: Cluster) -> None:
    with pytest.raises(ValueError, match=r"position \(120\)"):
        resolve_moment(cluster, text)


def test_position_beyond_end_of_log_is_rejected(cluster: Cluster) -> None:
    with pytest.raises(Expired, match=f"position {2**70} is in the future: the log ends at 3"):
        resolve_moment(cluster, str(2**70))
    with pytest.raises(Expired, match="position 4 is in the future: the log ends at 3"):
        resolve_moment(cluster, "4")
