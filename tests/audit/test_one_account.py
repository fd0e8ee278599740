"""The report, the periods and the story count the same seconds for a job, which are known by hand."""

from datetime import datetime

import pytest

import ganger
from ganger.exporting.retention import prune
from ganger.store.engine import open_store
from ganger.store.log import EventLog
from ganger.testing import MemoryCluster
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.build import group, node, pod

COLUMNS = "wait_queue_hours", "wait_scheduling_hours", "wait_startup_hours", "wait_after_stops_hours"


def member(number, seconds=None, gpu=4, **fields):
    annotations = seconds and {"ganger.dev/run-seconds": str(seconds)}
    return pod(f"g-{number}", gpu=gpu, group="g", annotations=annotations, **fields)


def without(cluster, *numbers):
    for number in numbers:
        cluster.delete("Pod", f"g-{number}", grace=0)
    return cluster


def gang(*members):
    return MemoryCluster(node("n", gpu=8), group("g", 2), *members)


def spare_pod_is_left():
    return gang(member(0, 600), member(1, 600), member(2, nodeSelector={"no": "node"})).run(7200)


def taken_down(minutes):
    cluster = without(gang(member(0), member(1)).run(600), 0, 1)
    cluster.apply([member(2, gpu=9), member(3, gpu=9)])
    without(cluster.run(60 * minutes), 2, 3).delete("PodGroup", "g")
    return cluster


def group_comes_with_the_second_try():
    cluster = without(MemoryCluster(node("n", gpu=8), member(0), member(1)).run(1200), 0, 1).run(1200)
    cluster.apply([group("g", 2), member(0), member(1)])
    return cluster.run(600)


def seconds_in_periods(opened):
    waits = {}
    for item in opened.periods().to_dict()["items"]:
        period = item["period"]
        if period and period["activity"] == "waiting":
            since, until = (datetime.fromisoformat(period[edge]) for edge in ("since", "until"))
            waits[period["since"]] = (until - since).total_seconds()
        elif item["teardownSince"]:
            waits = {since: seconds for since, seconds in waits.items() if since < item["teardownSince"]}
    return sum(waits.values())


@pytest.mark.parametrize(
    ("play", "waited", "in_story"),
    [
        pytest.param(spare_pod_is_left, 0, 0, id="a spare Pod is left"),
        pytest.param(lambda: taken_down(10), 0, 0, id="it ends 10 minutes after its run"),
        pytest.param(lambda: taken_down(12), 720, 720, id="it ends 12 minutes after its run"),
        pytest.param(group_comes_with_the_second_try, 1200, 0, id="a missing group, and a later job"),
    ],
)
def test_every_view_counts_the_same_wait(tmp_path, play, waited, in_story):
    cluster = play()
    cluster.apply(node("last", gpu=0))
    with ganger.open(cluster.export(tmp_path / "log.jsonl")) as opened:
        report = opened.report(by="job")
        assert 3600 * sum(row[each] for row in report.rows() for each in COLUMNS) == pytest.approx(
            waited, abs=0.1
        )
        assert seconds_in_periods(opened) == waited
        assert opened.story("podgroup/g").life.waited_seconds == in_story
        assert waited or not report.gpu_hours.idle_while_jobs_waited


def test_a_run_whose_pods_were_pruned_is_not_told_as_a_wait(tmp_path):
    cluster = without(gang(member(0), member(1)).run(3600), 0, 1)
    cluster.apply([member(2, gpu=9), member(3, gpu=9)])
    cluster.run(900).apply(node("cut", gpu=0))
    cut = cluster.state.position
    cluster.run(1800).apply(node("large", gpu=18))
    cluster.run(60).apply(node("last", gpu=0))
    store = open_store(tmp_path / "log.db", create=True)
    EventLog(store, "default").append_all(cluster.encode_batches())
    prune(Cluster.open(store, "default", clock=VirtualClock(0)), cut)
    store.close()
    with ganger.open(tmp_path / "log.db") as opened:
        assert seconds_in_periods(opened) == opened.story("podgroup/g").life.waited_seconds == 1800


def test_why_still_explains_spare_pods_that_could_run():
    spares = [member(number, nodeSelector={"no": "node"}) for number in (2, 3)]
    cluster = gang(member(0, 600), member(1, 600), *spares).run(7200)
    assert cluster.story("podgroup/g").life.state == "succeeded"
    assert cluster.why("podgroup/g").findings[0].code.startswith("scheduling.")
