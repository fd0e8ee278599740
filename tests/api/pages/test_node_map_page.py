"""The map of nodes as JSON and on the page."""

import gzip
import hashlib
import re

import pytest
from starlette.requests import Request

from ganger.api.pages.links import Links
from ganger.api.pages.node_map import map_template_values
from ganger.api.pages.templating import render_template
from ganger.domain.kube.times import SECOND
from ganger.explaining.map_of_nodes import build_node_map
from ganger.testing.manifests import configuration
from support.objects.build import MemoryLog, group, node, pod
from support.running.api_world import CORE, GROUPS, PODS, Api

GANG = "/namespaces/default/podgroups/g"


@pytest.mark.slow
def test_node_map_shows_a_gang_pending_then_placed_then_is_empty(api: Api) -> None:
    api.post(f"{CORE}/nodes", node("a", gpu=8), node("b", gpu=8))
    api.post(GROUPS, group("g", 2))
    api.post(PODS, pod("other", node="a", gpu=1), pod("g0", group="g", gpu=8), pod("g1", group="g", gpu=8))
    api.settle()
    waiting = api.get(f"/ganger/v1{GANG}/map")
    then = waiting["at"]["position"]
    assert (waiting["fit"], waiting["needed"], waiting["asked"]) == (1, 2, "8")

    api.client.delete(f"{PODS}/other?gracePeriodSeconds=0")
    api.settle()
    assert "2 with its Pods" in api.client.get(f"/ui{GANG}").text
    assert api.get(f"/ganger/v1{GANG}/map?at={then}")["domains"] == waiting["domains"]
    past = api.client.get(f"/ui{GANG}?at={then}").text
    assert re.search(rf'href="/ui/nodes/a\?at={then}".*too full.*7 of 8 GPUs free.*used by other', past)

    for name in ("g0", "g1"):
        api.client.delete(f"{PODS}/{name}?gracePeriodSeconds=0")
    assert api.get(f"/ganger/v1{GANG}/map")["domains"] == []
    assert re.search(r'<section slot="map"[^>]*>\s*</section>', api.client.get(f"/ui{GANG}").text)


@pytest.mark.slow
def test_node_map_marks_nodes_reserved_for_a_long_waiting_pod(api: Api) -> None:
    api.served.requests.cluster.configure(
        configuration(ganger={"policy": "gpu", "holdAfter": "1m", "holdFactor": 0})
    )
    api.post(f"{CORE}/nodes", node("a", gpu=8))
    api.post(PODS, pod("other", node="a", gpu=1, restartPolicy="Never"), pod("big", gpu=8))
    api.settle()
    api.clock.advance_to(api.clock.now() + 60 * SECOND)
    own = api.client.get("/ui/namespaces/default/pods/big").text
    assert re.search(r'node-full reserved".*reserved for it', own)
    api.post(PODS, pod("small", gpu=1))
    api.settle()
    page = api.client.get("/ui/namespaces/default/pods/small").text
    assert re.search(
        r'node-held reserved".*not available.*reserved for Pod default/big.*7 of 8 GPUs unused', page
    )
    (domain,) = api.get("/ganger/v1/namespaces/default/pods/small/map")["domains"]
    assert [(each["finding"], each["heldFor"]) for each in domain["nodes"]] == [("held", ["Pod/default/big"])]


def test_map_route_returns_404_for_an_unknown_gang(api: Api) -> None:
    api.post(f"{CORE}/nodes", node("a"))
    assert api.refused("GET", f"/ganger/v1{GANG}/map")[0] == 404


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(("per_rack", "opened", "drawn"), [(2, 16, 400), (8, 64, 1000), (1200, 160, 1000)])
def test_map_of_1200_nodes_is_collapsed_truncated_and_under_35_kb(
    per_rack: int, opened: int, drawn: int
) -> None:
    names = [hashlib.sha256(str(index).encode()).hexdigest()[:17] for index in range(1200)]
    nodes = [node(name, labels={"rack": f"r{index // per_rack}"}) for index, name in enumerate(names)]
    log = MemoryLog(*nodes, pod("p", cpu="9"))
    values = map_template_values(build_node_map(log.state, log.why("Pod/default/p")))
    text = render_template(
        "map.html", values | {"error": "", "links": Links(Request({"type": "http"}), None)}
    )
    assert text.partition("<details>")[0].count("/ui/nodes/") == opened
    assert len(set(re.findall(r"/ui/nodes/\w+", text))) == drawn
    assert "1200 too small" in text
    assert f"Not drawn: {1200 - drawn} nodes" in text
    assert len(gzip.compress(text.encode())) < 35_000
