"""The metrics of GPUs and waits."""

from unittest.mock import Mock

import pytest
from prometheus_client.parser import text_string_to_metric_families
from starlette.testclient import TestClient

from ganger.api.monitoring.metrics_port import metrics_app
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import SECOND
from ganger.exporting.retention import prune
from ganger.record.progress import RecorderProgress
from ganger.report.projection import build_projection
from ganger.report.report import build_report
from ganger.store.errors import StoreUnavailable
from ganger.worker.cycle_worker import Worker
from support.objects.build import group, node, pod
from support.stores.restoring import backed_up

AT_FIRST = {"allocatable": 8, "allocated a": 6, "waiting a": 0, "allocated b": 0, "waiting b": 8}
LATER = {"allocatable": 8, "allocated b": 8, "waiting b": 0}


@pytest.fixture
def busy(api):
    """For an hour, a Pod in `a` has had 6 of 8 GPUs, and a gang in `b` has waited for all."""
    api.clusters.metrics.jobs.patience_s, api.clusters.metrics.jobs.pause = 60, 0
    api.served.requests.cluster.apply([node("n", gpu=8), pod("first", gpu=6, namespace="a")])
    api.settle()
    members = [pod(f"gang-{number}", gpu=4, group="gang", namespace="b") for number in range(2)]
    api.served.requests.cluster.apply([group("gang", 2, namespace="b"), *members])
    _advance(api, 3600)
    return api


def _advance(api, seconds):
    Worker(api.served.requests.cluster).advance(api.clock, api.clock.now() + seconds * SECOND)


def _let_the_gang_start(api):
    api.served.requests.cluster.delete([(POD, "a/first")], grace=0)
    _advance(api, 60)


def _scrape(client):
    """The GPUs by kind and namespace, and the histogram by the limit of the bucket, `count` and `sum`."""
    gpus, waits = {}, {}
    for family in text_string_to_metric_families(client.get("/metrics").raise_for_status().text):
        for each in family.samples:
            if family.name == "ganger_job_wait_seconds":
                waits[each.labels.get("le", each.name.rpartition("_")[2])] = each.value
            elif family.name.endswith("_gpus"):
                gpus[f"{each.name.split('_')[1]} {each.labels.get('namespace', '')}".strip()] = each.value
    return gpus, waits


def test_gpu_and_wait_metrics_agree_with_the_usage_report(busy):
    assert _scrape(busy.client)[0] == AT_FIRST
    _let_the_gang_start(busy)
    gpus, waits = _scrape(busy.client)
    assert gpus == LATER
    assert [waits[limit] for limit in ("1.0", "1800.0", "3600.0", "604800.0", "+Inf")] == [1, 1, 2, 2, 2]
    since = busy.clock.now()
    _advance(busy, 3600)
    busy.served.requests.cluster.apply([node("last")])  # the log now reaches to the end of that hour
    assert _scrape(busy.client) == (gpus, waits)
    projection = build_projection(busy.served.cluster)
    total, hour = build_report(projection).total, build_report(projection, since=since)
    assert waits["count"] == total.jobs
    assert waits["sum"] == pytest.approx(total.jobs * total.wait_seconds.mean, abs=0.01)
    assert (hour.gpu_hours.allocatable, hour.gpu_hours.allocated) == (
        gpus["allocatable"],
        gpus["allocated b"],
    )


def test_metrics_port_sums_gpus_over_all_namespaces_by_default(busy):
    port = TestClient(metrics_app("default", RecorderProgress(), jobs=busy.clusters.metrics.jobs))
    assert _scrape(port)[0] == {"allocatable": 8, "allocated": 6, "waiting": 8}


def test_after_a_prune_gpu_gauges_are_right_and_waits_still_count(busy):
    _, waits = _scrape(busy.client)
    cluster = busy.served.requests.cluster
    _let_the_gang_start(busy)
    cluster.apply([node("last")])
    prune(cluster, cluster.position)
    gpus, later = _scrape(busy.client)
    assert (gpus, later["count"]) == (LATER, waits["count"] + 1), "the cache of reports has kept its start"
    cluster.apply([pod("next")])
    busy.settle()
    assert _scrape(busy.client)[1]["count"] == waits["count"] + 2


def test_job_starting_again_after_a_backup_restore_is_counted_once(busy, sqlite_path):
    with backed_up(str(sqlite_path)) as restore:
        _let_the_gang_start(busy)
        _, waits = _scrape(busy.client)
        restore()
    assert _scrape(busy.client) == (AT_FIRST, waits)
    _let_the_gang_start(busy)
    assert _scrape(busy.client) == (LATER, waits)


def test_unreadable_log_omits_gpu_gauges_but_loses_no_wait_sample(busy, monkeypatch):
    _, waits = _scrape(busy.client)
    _let_the_gang_start(busy)
    monkeypatch.setattr(busy.served.cluster.log, "read", Mock(side_effect=StoreUnavailable("it is away")))
    assert _scrape(busy.client) == ({}, waits)
    monkeypatch.undo()
    assert _scrape(busy.client)[1]["count"] == waits["count"] + 1
