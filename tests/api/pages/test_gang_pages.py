"""The list of gangs, and the marks and colours on the page of a tree."""

import json
import re
from html import unescape
from pathlib import Path

import pytest

from ganger.api.pages import routes
from ganger.api.pages.gang_states import GangStates
from ganger.testing.manifests import group_with_pods
from support.objects.build import composite, group, node, pod
from support.pages.html_pages import Page
from support.paths import REPO
from support.running.api_world import PODS, Api
from support.running.observed import added, observed
from support.running.tokens import bearer, require_tokens

ROWS = [
    ("c", "waiting", "none"),
    ("f", "waiting", "0 of 2 on nodes"),
    ("g", "waiting", "none"),
    ("e", "partly-scheduled", "1 of 1 on nodes, 1 failed"),
    ("d", "scheduled", "1 of 1 on nodes, 1 succeeded"),
    ("b", "failed", "1 succeeded, 1 failed"),
    ("a", "finished", "2 succeeded"),
]


@pytest.fixture
def gangs(api: Api) -> Api:
    api.served.requests.cluster.apply(
        [node("n0", cpu="10"), group("g", 2), *group_with_pods("f", 2, [20, 20])]
    )
    for name in "abcde":
        api.served.requests.cluster.apply(group_with_pods(name, 2, [1, 1]))
    api.settle()
    for phase, names in {"Succeeded": "a-0 a-1 b-0 d-0", "Failed": "b-1 e-0"}.items():
        for name in names.split():
            body = api.get(f"{PODS}/{name}") | {"status": {"phase": phase}}
            api.client.put(f"{PODS}/{name}/status", json=body).raise_for_status()
    for name in ("c-0", "c-1"):
        api.client.delete(f"{PODS}/{name}?gracePeriodSeconds=0").raise_for_status()
    return api


def _rows_of_all_pages(api: Api, path: str) -> list[tuple[str, str, str]]:
    html = api.client.get(path).raise_for_status().text
    rows = re.findall(r'/podgroups/(\w+)".*?class="state (.*?)".*?"Pods">(.*?)<', html, re.DOTALL)
    if more := re.search(r'rel="next" href="(.*?)"', html):
        rows += _rows_of_all_pages(api, unescape(more[1]))
    return rows


def test_a_tenant_pages_through_its_gangs_with_the_waiting_first(
    gangs: Api, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(routes, "ROWS_PER_PAGE", 1)
    gangs.served.requests.cluster.apply([group("secret", 1, namespace="other")])
    require_tokens(gangs, tmp_path, ada={"namespaces": ["default"]})
    gangs.client.headers.update(bearer("ada"))
    assert _rows_of_all_pages(gangs, "/ui/podgroups") == ROWS
    assert _rows_of_all_pages(gangs, "/ui/podgroups?state=waiting") == ROWS[:3]
    text = Page(gangs.client.get("/ui/podgroups?state=elsewhere").text).text
    assert "waiting 3 partly-scheduled 1" in text
    assert "No gang has the state elsewhere." in text


def _finished(reason: str) -> dict[str, object]:
    return {"conditions": [{"type": "Finished", "status": "True", "reason": reason}]}


@pytest.mark.parametrize(
    ("saved", "status", "expected"),
    [
        ("kueue", {}, "waiting"),
        ("kueue", _finished("Succeeded"), "finished"),
        ("kueue", _finished("Failed"), "failed"),
        ("kueue", {"clusterName": "worker-1"}, "elsewhere"),
        ("volcano", {}, "waiting"),
        ("volcano", {"phase": "Completed"}, "empty"),
    ],
)
def test_a_gang_without_pods_has_the_state_that_its_queue_reports(
    tmp_path: Path, saved: str, status: dict[str, object], expected: str
) -> None:
    objects = json.loads((REPO / "examples" / "clusters" / f"{saved}.json").read_text())["items"]
    (gang,) = (each for each in objects if each["kind"] in ("Workload", "PodGroup"))
    gang["status"] |= status
    with observed(tmp_path, added(*objects), listed=True) as cluster:
        states = GangStates(cluster, cluster.state, cluster.state.at)
        assert [states.state_of(each) for each in cluster.state.groups.values()] == [expected]


def test_an_unknown_state_is_refused(api: Api) -> None:
    reply = api.client.get("/ui/podgroups?state=done")
    assert reply.status_code == 400
    assert 'state: Invalid value: "done": must be one of waiting, ' in Page(reply.text).text


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("gpus", "outlook", "marked", "resource", "tone"),
    [(8, "Waiting", "a", "cpu", "held"), (16, "Cannot start", "b", "GPUs", "bad")],
)
def test_a_tree_has_the_group_resource_and_colour_of_its_headline(
    api: Api, gpus: int, outlook: str, marked: str, resource: str, tone: str
) -> None:
    """The scheduler stops at `a` in both cases, and never tries `b`."""
    busy = pod("busy", cpu="4", node="n0", restartPolicy="Never")
    api.served.requests.cluster.apply([node("n0", cpu="4", gpu=8), busy, composite("top", 2)])
    api.served.requests.cluster.apply(group_with_pods("a", 1, [2], parent="top"))
    api.served.requests.cluster.apply(group_with_pods("b", 1, [0], parent="top", pods={"gpu": gpus}))
    api.settle()
    html = api.client.get("/ui/namespaces/default/compositepodgroups/top").text
    assert f'<b class="{tone}">{outlook}:</b> PodGroup {marked} ' in html
    assert f'<li class="{tone}" aria-current="step">' in html
    (row,) = re.findall(rf'<div class="decided {tone}">.*?</div>', html, re.DOTALL)
    assert re.match(f"{marked} the cause .* cannot get enough {resource} ", Page(row).text)


@pytest.mark.slow(one_in=2)
def test_a_group_that_a_taint_keeps_out_is_not_said_to_lack_a_resource(api: Api) -> None:
    tainted = node("n0", cpu="4", gpu=8)
    tainted["spec"] = {"taints": [{"key": "reserved", "effect": "NoSchedule"}]}
    api.served.requests.cluster.apply([tainted, composite("top", 1)])
    api.served.requests.cluster.apply(group_with_pods("a", 1, [2], parent="top"))
    api.settle()
    html = api.client.get("/ui/namespaces/default/compositepodgroups/top").text
    (row,) = re.findall(r'<div class="decided bad">.*?</div>', html, re.DOTALL)
    assert Page(row).text.startswith("a the cause")
    assert "cannot get enough" not in row
