"""The rejections by Kueue and the API server on a server: their links, their page, and tenants."""

from random import Random

import pytest

from support.running.api_world import GANGER_V1
from support.running.tokens import bearer, require_tokens
from support.stopped_jobs.cluster import timestamp
from support.week.jobs import Job, QueuedJob
from support.week.script import Week

ROUTE = f"{GANGER_V1}/rejections"
RIVAL = "moonshot-lab/moonshot-v2"


@pytest.fixture(autouse=True)
def played(sqlite_store, api):
    cluster = Week(sqlite_store, Random(0)).cluster
    namespace, name = RIVAL.split("/")
    cluster.add_namespace(namespace)
    QueuedJob(cluster, name, 1, namespace=namespace).refuse_quota()
    queued = QueuedJob(cluster, "train", 99)
    cluster.set_condition(queued.workload, "QuotaReserved", False, "Pending", f"it is behind {RIVAL}")
    denial = f'Error creating: admission webhook "ports.example.com" denied the request: {RIVAL} has the port'
    cluster.emit(Job(cluster, "tune", 1).job, "job-controller", "FailedCreate", denial, level="Warning")
    cluster.wait(600)
    cluster.record_until_now()
    api.served.cluster.refresh()
    return cluster


def test_each_item_links_to_a_history_that_has_it(api):
    items = api.get(ROUTE)["items"]
    assert [(each["stage"], each["scheduler"], each["until"]) for each in items] == [
        ("queue", "kueue", None),
        ("queue", "kueue", None),
        ("creation", "kube-apiserver", None),
    ]
    for item in items:
        assert item["position"] in [each["event"]["position"] for each in api.get(item["history"])["items"]]


def test_each_history_that_an_item_links_to_has_its_rejections_beside_it(api):
    for item in api.get(ROUTE)["items"]:
        assert api.get(item["history"].removesuffix("history") + "rejections")["items"] == [item]


def test_a_tenant_gets_the_rejections_of_its_own_gang_without_the_names_of_others(api, tmp_path):
    own, other = (
        api.get(f"{ROUTE}?stage=queue&namespace={each}")["items"][0]["history"].replace(
            "/history", "/rejections"
        )
        for each in ("team", "moonshot-lab")
    )
    assert RIVAL in api.client.get(own).text
    require_tokens(api, tmp_path, ada={"namespaces": ["team"]})
    ada = bearer("ada")
    for query in ("", "explain=true", "by=reason", "by=cause"):
        answer = api.get(f"{own}?{query}", **ada)
        assert len(answer["items"]) == 1
        assert "moonshot" not in str(answer)
    assert api.client.get(other, headers=ada).status_code == 403


def test_the_page_explains_a_refusal_that_precedes_its_period(api, played):
    page = api.client.get(f"/ui/decisions?stage=creation&since={timestamp(played.now - 60)}").text
    assert page.count("by kube-apiserver, ongoing") == 1
    assert "by kueue" not in page
    assert "not examined" not in page


@pytest.mark.slow
def test_a_tenant_learns_no_more_than_from_why(api, tmp_path):
    assert all(RIVAL in each["message"] for each in api.get(f"{ROUTE}?namespace=team")["items"])
    require_tokens(api, tmp_path, ada={"namespaces": ["team"]})
    ada = bearer("ada")
    for url in ("/ui/decisions", *(f"{ROUTE}?{each}" for each in ("explain=true", "by=cause", "by=reason"))):
        reply = api.client.get(url, headers=ada)
        assert reply.is_success
        assert "moonshot" not in reply.text
    items = api.get(f"{ROUTE}?explain=true", **ada)["items"]
    for name, item in zip(("train", "tune"), items, strict=True):
        cause = item["cause"]
        why = api.get(f"{GANGER_V1}/namespaces/team/jobs/{name}/why?at={cause['position']}&deadline=0", **ada)
        assert cause["summary"] == why["findings"][0]["summary"]
        assert item["message"] in str(why)
