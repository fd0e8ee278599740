"""The log stores a Workload of Kueue as a PodGroup. No page and no answer calls it so."""

import html
import json
import re

import pytest

from ganger.domain.kube.phrase import Audience
from ganger.history.group_origins import GroupOrigins
from support.objects.saved import saved_cluster
from support.pages.served_examples import serve_saved, walk_pages
from support.running.api_world import GANGER_V1

CLUSTERS = ["advice/cases.json.gz:kueue-one-host-required", "said_once/cases.json.gz:reclaim-before-buying"]
EVENTS_OF_GROUPS = ("PodGroupAdded", "VerdictObserved")
QUESTIONS = ("why", "history?view=entries", "history?view=story")


def serve_and_list_workloads(api, tmp_path, name):
    objects = saved_cluster(name)
    assert not any(each["kind"] == "PodGroup" for each in objects)
    file = tmp_path / "cluster.json"
    file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    serve_saved(api, file)
    return [each["metadata"] for each in objects if each["kind"] == "Workload"]


def mentions_of(kind, workloads, texts):
    names = "|".join(re.escape(each["name"]) for each in workloads)
    return [each for text in texts for each in re.findall(rf".{{,50}}{kind} (?:[\w-]+/)?(?:{names})", text)]


@pytest.mark.slow
@pytest.mark.parametrize("name", CLUSTERS)
def test_pages_name_the_kind_that_the_cluster_has(api, tmp_path, name):
    workloads = serve_and_list_workloads(api, tmp_path, name)
    pages = [page for _, page in walk_pages(api, "/ui")]
    events = [each for each in api.served.cluster.log.read() if each.type in EVENTS_OF_GROUPS]
    pages += [api.client.get(f"/ui/log/{each.position}").raise_for_status().text for each in events]
    texts = list(map(html.unescape, pages))
    assert mentions_of("PodGroup", workloads, texts) == []
    assert mentions_of("Workload", workloads, texts)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("name", CLUSTERS)
def test_answers_name_the_kind_that_the_cluster_has(api, tmp_path, name):
    workloads = serve_and_list_workloads(api, tmp_path, name)
    texts = []
    for workload in workloads:
        for owner in (each for each in workload["ownerReferences"] if each["kind"] == "Job"):
            job = f"{GANGER_V1}/namespaces/{workload['namespace']}/jobs/{owner['name']}"
            texts += [api.client.get(f"{job}/{each}").raise_for_status().text for each in QUESTIONS]
    assert mentions_of("PodGroup", workloads, texts) == []
    assert mentions_of("Workload", workloads, texts)


def test_a_tenant_does_not_learn_the_kind_of_another_tenants_gang(api, tmp_path):
    workload, *_ = serve_and_list_workloads(api, tmp_path, CLUSTERS[0])
    api.served.cluster.refresh()
    key = f"{workload['namespace']}/{workload['name']}"
    for namespace, kind in ((workload["namespace"], "Workload"), ("others", "PodGroup")):
        origins = GroupOrigins(api.served.cluster, Audience.for_tenant(namespace).sees)
        assert origins.real_subject(f"PodGroup/{key}") == f"{kind}/{key}"
