"""A report of the past is the report that was made at that time."""

from ganger.domain.kube.times import SECOND
from ganger.report.projection import build_projection
from ganger.report.report import build_report
from ganger.testing.manifests import priority_class
from ganger.worker.clocks import VIRTUAL_START_US, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.gpu_cluster import job, nodes


def test_later_starts_preemptions_and_ends_change_no_figure_of_the_past(sqlite_store):
    clock = VirtualClock(VIRTUAL_START_US)
    cluster = Cluster.open(sqlite_store, "default", clock=clock)
    cluster.apply([priority_class("high", 100), *nodes(2)])
    low = job("low", 8, 2, runs=400, terminationGracePeriodSeconds=0)
    high = job("high", 8, 2, runs=50, priorityClassName="high")
    made = {}
    for submitted in (low, job("next", 8, runs=30), high, job("huge", 9)):
        clock.advance_to(clock.now() + SECOND)
        cluster.apply(submitted)
        for _ in range(4):
            Worker(cluster).advance(clock, clock.now() + 31 * SECOND)
            made[clock.now()] = build_report(build_projection(cluster), by="job")
    total = made[clock.now()].total
    assert (total.preemptions, total.stops, total.not_started) == (1, 1, 1)
    for at, report in made.items():
        assert build_report(build_projection(cluster, at=at), by="job") == report
