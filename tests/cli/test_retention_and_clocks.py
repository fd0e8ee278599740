"""No history is deleted because a clock has jumped."""

import pytest

from ganger.domain.kube.times import SECOND
from ganger.exporting.retention import prune_in_background
from ganger.worker.clocks import SystemClock, wall_us
from ganger.worker.cluster import Cluster
from support.objects.build import node
from support.stores.waiting import wait_for

DAY = 86_400 * SECOND


@pytest.fixture
def jumped(sqlite_store):
    """A cluster with two events of 35 days ago, three of today, and two from a jump of 40 days."""
    off = [-35 * DAY]
    old = Cluster.open(sqlite_store, "default", clock=SystemClock(wall=lambda: wall_us() + off[0]))
    for name in "ab":
        old.apply([node(name)])
    off[0] = 0
    cluster = Cluster.open(sqlite_store, "default", clock=SystemClock(wall=lambda: wall_us() + off[0]))
    for name, error in zip("cdefg", (0, 0, 0, 40 * DAY, 40 * DAY), strict=True):
        off[0] = error
        cluster.apply([node(name)])
    return cluster


@pytest.mark.parametrize("has_restarted", [False, True], ids=["during the jump", "after a restart"])
def test_retention_removes_only_really_old_events_after_a_clock_jump(jumped, has_restarted):
    cluster = Cluster.open(jumped.log.store, "default", clock=SystemClock()) if has_restarted else jumped
    with prune_in_background(cluster, 30 * DAY, print):
        wait_for(cluster.log.position_before_start)
    assert cluster.log.position_before_start() == 2


def test_log_prune_age_counts_from_today_despite_a_clock_jump(jumped, ganger, sqlite_path):
    ganger.out("--store", str(sqlite_path), "log", "prune", "--before", "30d")
    assert jumped.log.position_before_start() == 2


def test_each_forward_clock_jump_is_logged_once(jumped, caplog):
    first, second = (each.message for each in caplog.get_records("setup"))
    assert "jumped forward by 35d" in first
    assert "jumped forward by 40d" in second
