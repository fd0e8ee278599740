"""The first page: its counts, its filter, its order and its pages."""

import re
from collections import Counter
from pathlib import Path

import msgspec
import pytest
from prometheus_client.parser import text_string_to_metric_families

from ganger.api.pages.formatting import shorten_gpu_amounts
from ganger.api.pages.job_list import JOBS_PER_PAGE
from ganger.domain.events import ClusterObserved, NodeAdded
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.times import SECOND
from ganger.interpreting.findings.cause_titles import cause_title
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from support.objects.build import group, node, pod
from support.pages.html_pages import Page
from support.paths import REPO
from support.running.api_world import GANGER_V1, Api

CLUSTERS = REPO / "examples" / "clusters"
NAMES = ("kueue-lent", "jobset", "kai", "kueue", "leaderworkerset", "native", "volcano")
DUMPS = [CLUSTERS / f"{name}.json" for name in NAMES]


def _page(api: Api, path: str) -> Page:
    return Page(api.client.get(path).raise_for_status().text)


def _names(page: Page) -> list[str]:
    return [link.partition("?")[0].rpartition("/")[2] for link in page.links if "/namespaces/" in link]


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("dump", DUMPS, ids=lambda each: each.stem)
def test_job_list_counts_match_the_why_route_and_the_metrics(api: Api, dump: Path) -> None:
    with open_file_source(dump, dump.name, ReadTally()) as source:
        assert write_sources_to_log(api.served.requests.cluster, api.clock, [source]) == []
    api.clusters.metrics.jobs.patience_s, api.clusters.metrics.jobs.pause = 60, 0
    told, html = api.get(f"{GANGER_V1}/why")["items"], api.client.get("/ui").text
    page = Page(html)
    jobs, gpus = Counter[str](), 0
    for family in text_string_to_metric_families(api.client.get("/metrics").text):
        for each in family.samples:
            if each.name == "ganger_unstarted_jobs":
                jobs[each.labels["code"]] += int(each.value)
            gpus += int(each.value) if each.name == "ganger_unstarted_gpus" else 0
    filters = re.findall(r'<a id="([\w.]+)" class="cause".*?>(\d+) jobs?<', html)
    shown = {code: int(count) for code, count in filters}
    assert all(f"{cause_title(code)} {count} job" in page.text for code, count in filters)
    assert told
    assert shown == +jobs == Counter(each["findings"][0]["code"] for each in told)
    assert re.search(rf" {len(told)} jobs? (has not|have not|may not have) started", page.text)
    assert gpus == sum(each["exactGpus"] for each in told)
    waiting = api.get(f"{GANGER_V1}/timeline?gpus=true")["moments"][-1]["gpus"]["waiting"]
    assert re.findall(r"(\d+) GPUs? requested and waiting", page.text) == ([str(waiting)] if waiting else [])
    assert sorted(_names(page)[: len(told)]) == sorted(each["job"]["name"] for each in told)


@pytest.fixture
def busy(api: Api) -> Api:
    """`runs` has the node. `old`, `gated` and the gang `big` come after it, an hour apart."""
    gated = pod("gated", gpu=1, namespace="team", schedulingGates=[{"name": "example.com/wait"}])
    gang = [group("big", 2), *(pod(name, gpu=8, group="big") for name in "ab")]
    for objects in ([node("n", gpu=8), pod("runs", gpu=8)], [pod("old", gpu=4)], [gated], gang):
        api.served.requests.cluster.apply(objects)
        api.settle()
        api.clock.advance_to(api.clock.now() + 3_600 * SECOND)
    return api


def test_node_list_marks_nodes_not_ready_tainted_open_or_cordoned(api: Api) -> None:
    def tainted(name: str, key: str, effect: str = "NoSchedule") -> dict:
        return node(name, taints=[{"key": key, "effect": effect}])

    lost = tainted("a", "node.kubernetes.io/unreachable")
    others = tainted("b", "spare"), tainted("c", "spare", "PreferNoSchedule"), node("d", unschedulable=True)
    api.served.requests.cluster.apply([lost, *others])
    states = re.findall(r'class="state (\w+)"', api.client.get("/ui/nodes").text)
    assert states == ["NotReady", "tainted", "open", "cordoned"]


def test_a_row_has_age_gpus_outlook_stage_and_cause(busy: Api) -> None:
    text = _page(busy, "/ui").text
    cause = busy.get(f"{GANGER_V1}/namespaces/default/pods/old/why")["findings"][0]["summary"]
    assert f"old Pod in default 3h 4 stuck scheduling {shorten_gpu_amounts(cause)}" in text
    assert "runs Pod in default 4h 8 1 of 1 running" in text
    assert "21 GPUs requested and waiting 3h is the longest wait 1 job is running 8 of 8 GPUs in use" in text


def test_job_list_distinguishes_waiting_jobs_from_stuck_jobs(api: Api) -> None:
    runs = pod("runs", gpu=8, node="n", restartPolicy="Never")
    api.served.requests.cluster.apply([node("n", gpu=8), runs, pod("small", gpu=8), pod("wide", gpu=16)])
    api.settle()
    text = _page(api, "/ui").text
    assert re.search(r"small Pod in default \w+ 8 waiting scheduling", text)
    assert re.search(r"wide Pod in default \w+ 16 stuck scheduling", text)
    assert _names(_page(api, "/ui?sort=outlook")) == ["wide", "small", "runs"]


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    ("query", "names"),
    [
        ("", "old gated big runs"),
        ("sort=-age", "big gated old runs"),
        ("sort=gpus", "big old gated runs"),
        ("sort=job", "big old gated runs"),
        ("sort=-cause", "gated big old runs"),
        ("namespace=team", "gated"),
        ("cause=scheduling.resources", "old big"),
        ("cause=scheduling.resources&namespace=team", ""),
        ("at=2", "runs"),
    ],
)
def test_job_list_is_filtered_and_sorted_by_query_parameters(busy: Api, query: str, names: str) -> None:
    assert _names(_page(busy, f"/ui?{query}")) == names.split()


def test_sort_by_stage_follows_the_order_in_which_a_job_starts(busy: Api) -> None:
    busy.served.requests.cluster.apply([pod("awakes", node="n")])
    assert _names(_page(busy, "/ui?sort=stage"))[-2:] == ["awakes", "runs"]
    assert _names(_page(busy, "/ui?sort=-stage"))[0] == "awakes"


def test_cluster_without_nodes_shows_no_usage_total(api: Api) -> None:
    api.served.requests.cluster.apply([pod("a", cpu="1")])
    assert "in use in the cluster" not in _page(api, "/ui").text


@pytest.mark.parametrize("lacks", [(), ("pods were read in namespace default only",)])
def test_cluster_usage_is_hidden_if_pods_of_only_one_namespace_were_read(api: Api, lacks) -> None:
    added = NodeAdded(key="n1", object=msgspec.Raw(canonical_json(node("n1"))))
    api.served.requests.cluster.append_observed([ClusterObserved(source="api", lacks=lacks), added])
    assert ("in use in the cluster" in _page(api, "/ui").text) is not bool(lacks)


def test_next_page_of_job_list_preserves_filter_and_sort_order(api: Api) -> None:
    names = [f"p{number:03}" for number in range(JOBS_PER_PAGE + 1)]
    api.served.requests.cluster.apply([*(pod(name, cpu="1") for name in names), pod("a", namespace="a")])
    first = _page(api, "/ui?namespace=default&sort=-job")
    assert f"1 to {JOBS_PER_PAGE} of {JOBS_PER_PAGE + 1} jobs" in first.text
    (more,) = {link for link in first.links if "after=" in link}
    assert _names(first) + _names(_page(api, more)) == names[::-1]
