from types import SimpleNamespace

import pytest
from prometheus_client.parser import text_string_to_metric_families

from ganger.domain.errors import CorruptLog
from ganger.store.errors import StoreFull, StoreUnavailable
from support.objects.build import group, node, pod
from support.running.api_world import CORE, GROUPS, NODES, PODS, Api


@pytest.mark.parametrize("path", ["/livez", "/readyz", "/healthz"])
def test_health_endpoints_return_ok_for_get_and_head(api: Api, path: str) -> None:
    reply = api.client.get(path)
    assert (reply.status_code, reply.text) == (200, "ok")
    probe = api.client.head(path)
    assert (probe.status_code, probe.headers["content-length"]) == (200, "2")


def test_unavailable_store_fails_readyz_but_not_livez(api: Api) -> None:
    health = api.clusters.health
    api.clusters.health = SimpleNamespace(current_error=StoreUnavailable("the store x cannot be reached"))
    reply = api.client.get("/readyz")
    api.clusters.health = health
    assert (reply.status_code, reply.text) == (
        503,
        "[-]the store cannot be used: the store x cannot be reached",
    )
    assert api.client.get("/livez").status_code == 200


def test_ended_scheduler_fails_livez_and_paused_one_only_readyz(api: Api) -> None:
    paused, ended = {"a": StoreFull("the disk is full")}, {"b": CorruptLog("wrong hash", position=7)}
    api.clusters.workers = SimpleNamespace(paused=paused, ended=ended, stop=lambda: None)
    reply = api.client.get("/livez")
    gone = f"[-]the scheduler of cluster 'b' has ended: {ended['b']}"
    assert (reply.status_code, reply.text) == (500, gone)
    reply = api.client.get("/readyz")
    assert (reply.status_code, reply.text) == (
        503,
        f"{gone}\n[-]the scheduler of cluster 'a' pauses: the disk is full",
    )
    ended.clear()
    assert api.client.get("/livez").status_code == 200


def test_failed_change_feed_of_the_store_fails_readyz(api: Api) -> None:
    api.clusters.store.change_feed.failure = StoreUnavailable("the store x cannot be reached")
    reply = api.client.get("/readyz")
    assert (reply.status_code, reply.text) == (
        503,
        "[-]what other processes append cannot be followed: the store x cannot be reached",
    )


def _samples(api: Api) -> dict[str, float]:
    """Every sample that is not zero, by name and labels, those of the server's own cluster."""
    reply = api.client.get("/metrics")
    assert reply.headers["content-type"] == "text/plain; version=0.0.4; charset=utf-8"
    found = {}
    for family in text_string_to_metric_families(reply.text):
        for sample in family.samples:
            labels = {
                name: value for name, value in sample.labels.items() if name not in ("cluster", "profile")
            }
            if sample.value:
                found[" ".join((sample.name, *labels.values()))] = sample.value
    return found


def test_metrics_count_scheduling_attempts_and_pending_pods_by_queue(api: Api) -> None:
    api.post(NODES, node("n", cpu="2"))
    api.post(GROUPS, group("g", min_count=2), group("fits", min_count=1))
    api.post(
        PODS, pod("a", cpu="2", group="g"), pod("b", cpu="2", group="g"), pod("c", cpu="1", group="fits")
    )
    api.post(PODS, pod("single", cpu="9"), pod("gated", gates=["example.com/hold"]))
    api.settle()
    api.post(f"{CORE}/namespaces/team/pods", pod("early", namespace="team", group="late"))
    api.clusters.metrics.jobs.patience_s = 60
    limits = (1, 5, 15, 60, 300, 900, 1800, 3600, 10_800, 21_600, 43_200, 86_400, 259_200, 604_800)
    assert _samples(api) == {
        **{f"ganger_job_wait_seconds_bucket {limit}": 1 for limit in (*map(float, limits), "+Inf")},
        "ganger_job_wait_seconds_count": 1,
        "scheduler_podgroup_schedule_attempts_total unschedulable": 1,
        "scheduler_podgroup_schedule_attempts_total scheduled": 1,
        "scheduler_schedule_attempts_total unschedulable": 1,
        "scheduler_pending_pods backoff": 2,
        "scheduler_pending_pods unschedulable": 1,
        "scheduler_pending_pods gated": 1,
        "scheduler_pending_pods incomplete": 1,
        "scheduler_queued_entities backoff podgroup": 1,
        "scheduler_queued_entities unschedulable pod": 1,
        "scheduler_queued_entities gated pod": 1,
        "scheduler_queued_entities incomplete podgroup": 1,
        "scheduler_cache_size nodes": 1,
        "scheduler_cache_size pods": 6,
        "ganger_log_position": api.served.cluster.log.head().position,
        "ganger_build_info 0.10.0": 1,
        "ganger_policy_info kube-scheduler": 1,
    }


def test_preemptor_pod_counts_as_unschedulable_and_group_as_waiting(api: Api) -> None:
    """As in kube-scheduler 1.37, which has a result of its own for groups alone."""
    api.post("/apis/scheduling.k8s.io/v1/priorityclasses", {"metadata": {"name": "high"}, "value": 9})
    api.post(NODES, node("a", cpu="1", labels={"for": "pod"}), node("b", cpu="1", labels={"for": "group"}))
    for place in ("pod", "group"):
        api.post(PODS, pod(f"low-{place}", cpu="1", nodeSelector={"for": place}))
    api.settle()
    high = {"cpu": "1", "priorityClassName": "high"}
    api.post(GROUPS, group("g", min_count=1, priorityClassName="high"))
    api.post(PODS, pod("p", nodeSelector={"for": "pod"}, **high))
    api.post(PODS, pod("g-0", group="g", nodeSelector={"for": "group"}, **high))
    api.settle()
    assert {name for name in _samples(api) if "attempts_total" in name} == {
        "scheduler_schedule_attempts_total scheduled",
        "scheduler_schedule_attempts_total unschedulable",
        "scheduler_podgroup_schedule_attempts_total waiting_on_preemption",
        "scheduler_podgroup_schedule_attempts_total scheduled",
    }


def test_metrics_are_served_from_cache_while_the_cluster_is_locked(api: Api) -> None:
    """The first scrape finds no cache, and gets 503."""
    api.clusters.metrics.patience_s = 0
    with api.served.cluster.lock:
        assert api.refused("GET", "/metrics")[:2] == (503, "ServiceUnavailable")
    api.clusters.metrics.patience_s = 60
    before = api.client.get("/metrics").text
    with api.served.cluster.lock:
        api.served.requests.cluster.apply([node("n")])
        api.clusters.metrics.patience_s = 0
        assert api.client.get("/metrics").text == before
    api.clusters.metrics.patience_s = 60
    api.client.get("/metrics")
    assert 'ganger_log_position{cluster="default"} 1.0' in api.client.get("/metrics").text


def test_metrics_are_served_while_the_store_is_unavailable(api: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    def gone(*_: object) -> None:
        raise StoreUnavailable("the store x cannot be reached")

    api.post(NODES, node("n"))
    last_read = _samples(api)["scheduler_cache_size nodes"]
    monkeypatch.setattr(type(api.served.cluster), "refresh", gone)
    assert _samples(api)["scheduler_cache_size nodes"] == last_read == 1
