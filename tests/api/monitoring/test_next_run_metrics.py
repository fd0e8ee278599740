"""The metrics of the next runs of CronJobs."""

import asyncio

import pytest
from prometheus_client.parser import text_string_to_metric_families

from ganger.api.monitoring import job_metrics
from ganger.api.monitoring.job_metrics import JobMetrics
from ganger.domain.kube.times import SECOND
from ganger.store.errors import StoreUnavailable
from ganger.testing.manifests import node
from ganger.why.next_runs import cron_jobs
from support.objects.submitted_jobs import cron_job_of, job
from support.running.changing_cluster import ChangingCluster

NO_ROOM = ("scheduling", "scheduling.room")
BLOCKED, UNTESTED, TESTED_AT = "blocked", "untested", "tested_timestamp_seconds"


@pytest.fixture
def world(sqlite_store):
    """Three namespaces have a CronJob that is too large. Another CronJob fits, and one is in doubt."""
    too_large = [cron_job_of(job(1, 16), f"of-{place}", place) for place in ("own", "zzone", "zztwo")]
    in_doubt = cron_job_of(job(1, 8, schedulerName="never-seen"), "in-doubt")
    return ChangingCluster(
        sqlite_store, node("n", gpu=8), *too_large, in_doubt, cron_job_of(job(1, 8), "fits")
    )


@pytest.fixture
def metrics(world, monkeypatch):
    monkeypatch.setattr(job_metrics, "_NEXT_RUNS_CPU_S", 60)
    made = JobMetrics([world.cluster])
    made.patience_s, made.pause = 60, 0
    return made


def scrape(metrics, is_named=lambda _cluster, _namespace: True):
    """Return the samples about next runs by the end of their name, and their labels but for the cluster."""
    text = asyncio.run(metrics.prometheus_text(is_named)).decode()
    found = {}
    for family in text_string_to_metric_families(text):
        for sample in family.samples if family.name.startswith("ganger_next_runs_") else ():
            assert sample.labels.pop("cluster") == "default"
            labels = [sample.labels[each] for each in ("namespace", "stage", "code") if each in sample.labels]
            found[sample.name.removeprefix("ganger_next_runs_"), *labels] = sample.value
    return found


def test_blocked_runs_are_counted_by_cause_and_hidden_namespaces_share_a_label(world, metrics):
    assert scrape(metrics, lambda _cluster, namespace: namespace == "own") == {
        (BLOCKED, "own", *NO_ROOM): 1,
        (BLOCKED, "", *NO_ROOM): 2,
        (UNTESTED,): 1,
        (TESTED_AT,): world.clock.now() / SECOND,
    }


def test_scrapes_go_on_with_a_pass_that_does_not_fit_into_one_round(world, metrics, monkeypatch):
    monkeypatch.setattr(job_metrics, "_NEXT_RUNS_CPU_S", 0)
    assert scrape(metrics) == {(UNTESTED,): 4, (TESTED_AT,): 0}
    *_, last = (scrape(metrics) for _ in range(4))
    assert (last[UNTESTED,], last[TESTED_AT,]) == (1, world.clock.now() / SECOND)


def test_an_outage_of_the_store_leaves_the_metrics_and_their_time_unchanged(
    world, metrics, monkeypatch, caplog
):
    def gone(*_):
        raise StoreUnavailable("the store x cannot be reached")

    before = scrape(metrics)
    monkeypatch.setattr(cron_jobs, "judge_next_run", gone)
    world.wait(900 * SECOND)
    assert scrape(metrics) == before
    assert "the next runs of cluster 'default' were not tested: the store x cannot be reached" in caplog.text
