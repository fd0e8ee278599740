"""The list of nodes: their states, the bars of their GPUs, the filter and the order."""

import re
from html import unescape

import msgspec
import pytest

from ganger.api.pages import nodes
from ganger.domain.events import ClusterObserved, NodeAdded
from ganger.domain.events.envelope import canonical_json
from support.objects.build import GPU, node, pod
from support.pages.html_pages import Page
from support.running.api_world import Api
from support.running.tokens import bearer, require_tokens

MODEL = "nvidia.com/gpu.product"


@pytest.fixture
def mixed(api: Api) -> Api:
    failing = node("n2", gpu=6, labels={MODEL: "H100", "zone": "a"})
    failing["status"]["capacity"] = {**failing["status"]["allocatable"], GPU: "8"}
    lost = [{"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}]
    api.served.requests.cluster.apply(
        [
            node("n1", gpu=8, labels={MODEL: "H100"}, unschedulable=True),
            failing,
            node("n3", gpu=8, labels={MODEL: "H100"}, taints=lost),
            node("n10", gpu=16, labels={MODEL: "L4-SHARED", f"{GPU}.replicas": "4", "zone": "a"}),
            node("plain", cpu="64"),
        ]
    )
    on_nodes = (("n1", 2), ("n2", 4), ("n10", 2))
    api.served.requests.cluster.apply(
        [pod(f"on-{name}", gpu=gpus, node=name, namespace="zz") for name, gpus in on_nodes]
    )
    return api


def _names(api: Api, path: str) -> list[str]:
    return re.findall(r'href="/ui/nodes/(\w+)"', api.client.get(path).raise_for_status().text)


def test_gpu_bars_share_one_scale_and_count_physical_cards(mixed: Api) -> None:
    text = mixed.client.get("/ui/nodes").text
    rows = re.findall(r'<svg aria-hidden="true">(.*?)</svg> <span>([^<]*)', text)
    bars = {use: dict(re.findall(r'class="(\w+)" x="[^"]*" width="([\d.]+)%', bar)) for bar, use in rows}
    assert bars == {
        "2 of 8": {"used": "25.0", "closed": "75.0"},
        "4 of 6, 2 failed": {"used": "50.0", "free": "25.0", "failed": "25.0"},
        "0 of 8": {"closed": "100.0"},
        "0.5 of 4": {"used": "6.25", "free": "43.75"},
    }
    assert "6.5 of 26 GPUs in use 5.5 free 0 nodes have all GPUs free 14 idle on nodes" in Page(text).text


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("query", "names"),
    [
        ("", "n1 n2 n3 n10 plain"),
        ("sort=-name", "plain n10 n3 n2 n1"),
        ("sort=free", "n10 n2 n1 n3 plain"),
        ("sort=used", "n2 n1 n10 n3 plain"),
        ("sort=state", "n3 n1 n2 n10 plain"),
        ("sort=cpu", "plain n1 n2 n3 n10"),
        ("state=cordoned", "n1"),
        ("model=L4", "n10"),
        ("model=H100&state=open", "n2"),
        ("search=N1", "n1 n10"),
        ("search=zone%3Da", "n2 n10"),
        ("search=!zone", "n1 n3 plain"),
        ("search=nothing", ""),
    ],
)
def test_node_list_is_filtered_and_sorted_by_query_parameters(mixed: Api, query: str, names: str) -> None:
    assert _names(mixed, f"/ui/nodes?{query}") == names.split()


def test_the_next_page_keeps_filter_and_order(mixed: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(nodes, "NODES_PER_PAGE", 2)
    (later,) = re.findall(
        r'rel="next" href="([^"]+)', mixed.client.get("/ui/nodes?model=H100&sort=-name").text
    )
    assert _names(mixed, unescape(later)) == ["n1"]


@pytest.mark.parametrize("query", ["sort=size", "state=up", "after=-1", "after=x", "search=a%3D("])
def test_invalid_query_parameter_returns_400_naming_the_parameter(mixed: Api, query: str) -> None:
    reply = mixed.client.get(f"/ui/nodes?{query}")
    assert reply.status_code == 400
    assert f"{query.partition('=')[0]}: Invalid value" in Page(reply.text).text


def test_tenant_sees_node_gpu_usage_but_no_other_namespace_name(mixed: Api, tmp_path) -> None:
    require_tokens(mixed, tmp_path, ada={"namespaces": ["default"]})
    text = mixed.client.get("/ui/nodes", headers=bearer("ada")).text
    assert ("4 of 6, 2 failed" in text, "H100" in text, "zz" in text) == (True, True, False)


@pytest.mark.parametrize("lacks", [(), ("pods were read in namespace default only",)])
def test_node_shows_not_ready_and_free_as_upper_bound_if_pods_are_unread(
    api: Api, lacks: tuple[str, ...]
) -> None:
    down = node("n1", gpu=8)
    down["status"]["conditions"] = [{"type": "Ready", "status": "Unknown"}]
    added = NodeAdded(key="n1", object=msgspec.Raw(canonical_json(down)))
    api.served.requests.cluster.append_observed([ClusterObserved(source="api", lacks=lacks), added])
    text = Page(api.client.get("/ui/nodes").text).text
    assert "n1 NotReady" in text
    assert ("less may be free" in text, "free, at most" in text) == (bool(lacks),) * 2


def test_a_node_shows_its_labels_of_that_time_as_links_to_the_nodes_with_them(mixed: Api) -> None:
    before = mixed.served.log.head().position
    mixed.served.requests.cluster.apply([node("n2", gpu=6, labels={"zone": "b"})])
    now = Page(mixed.client.get("/ui/nodes/n2").text)
    assert _names(mixed, next(link for link in now.links if "zone" in link)) == ["n2"]
    then = Page(mixed.client.get(f"/ui/nodes/n2?at={before}").text)
    assert f"{MODEL}=H100 zone=a" in then.text
    assert f"/ui/nodes?at={before}&search=zone%3Da" in then.links
