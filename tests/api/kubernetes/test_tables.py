import json
from typing import Any

import pytest

from ganger.api.kubernetes.resource import stored_and_event_resources
from ganger.tables.printer_columns import build_table
from ganger.tables.table_facts import TableFacts
from support.objects.build import composite, group, node, pod
from support.running.api_world import CORE, GROUPS, NODES, PODS, Api

TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"
ACCEPT = f"{TABLE},application/json;as=Table;v=v1beta1;g=meta.k8s.io,application/json"
SCHEDULING = "/apis/scheduling.k8s.io"
SCHEDULED = (
    "60s|Normal|Scheduled|pod/p|<none>|default-scheduler, default-scheduler-ganger"
    "|Successfully assigned default/p to n|60s|1|p.000000000000000c"
)


@pytest.fixture
def full(api: Api) -> Api:
    """Something of every kind; a minute has passed."""
    api.post(NODES, node("n", cpu="1", taints=[{"key": "k", "value": "v", "effect": "PreferNoSchedule"}]))
    api.post(GROUPS, group("g", 1))
    api.post(PODS, pod("p", cpu="1", group="g"), pod("q", cpu="1"), pod("r", gates=["a/b"]))
    api.post(f"{SCHEDULING}/v1alpha3/namespaces/default/compositepodgroups", composite("c", 2))
    api.post(f"{CORE}/namespaces", {"metadata": {"name": "team"}})
    api.post(f"{SCHEDULING}/v1/priorityclasses", {"metadata": {"name": "high"}, "value": 5})
    templates = [{"name": "a", "schedulingPolicy": {"gang": {"minCount": 1}}}]
    api.post(
        f"{SCHEDULING}/v1beta1/namespaces/default/workloads",
        {"metadata": {"name": "w"}, "spec": {"podGroupTemplates": templates}},
    )
    spec = {"minAvailable": 1, "selector": {"matchLabels": {"a": "b"}}}
    api.post(
        "/apis/policy/v1/namespaces/default/poddisruptionbudgets", {"metadata": {"name": "b"}, "spec": spec}
    )
    api.settle()
    api.clock.advance_to(api.clock.now() + 60_000_000)
    return api


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    ("path", "rows"),
    [
        pytest.param(
            PODS,
            [
                "p|Running|g|n|60s|<none>|<none>|0",
                "q|Pending|<none>|<none>|60s|Unschedulable|<none>|0",
                "r|SchedulingGated|<none>|<none>|60s|SchedulingGated|<none>|0",
            ],
            id="Pod",
        ),
        pytest.param(NODES, ["n|Ready|1/110|1/1|0/32Gi|60s|k=v:PreferNoSchedule"], id="Node"),
        pytest.param(f"{CORE}/namespaces", ["default|Active|<unknown>", "team|Active|60s"], id="Namespace"),
        pytest.param(GROUPS, ["g|Gang|1|1|1|Scheduled|<none>|60s|0|<none>"], id="PodGroup"),
        pytest.param(
            f"{SCHEDULING}/v1alpha3/namespaces/default/compositepodgroups",
            ["c|Gang|2|0|0|0|Gated|<none>|60s|0|<none>"],
            id="CompositePodGroup",
        ),
        pytest.param(f"{SCHEDULING}/v1beta1/namespaces/default/workloads", ["w|1|60s"], id="Workload"),
        pytest.param(
            f"{SCHEDULING}/v1/priorityclasses",
            [
                "high|5|false|60s|PreemptLowerPriority",
                "system-cluster-critical|2000000000|false|<unknown>|PreemptLowerPriority",
                "system-node-critical|2000001000|false|<unknown>|PreemptLowerPriority",
            ],
            id="PriorityClass",
        ),
        pytest.param(
            "/apis/policy/v1/namespaces/default/poddisruptionbudgets",
            ["b|1|N/A|0|60s"],
            id="PodDisruptionBudget",
        ),
        pytest.param(
            f"{CORE}/events?fieldSelector=reason%3DScheduled",
            [SCHEDULED],
            id="Event",
        ),
        pytest.param(
            "/apis/events.k8s.io/v1/events?fieldSelector=reason%3DScheduled",
            [SCHEDULED],
            id="Event of the newer API",
        ),
    ],
)
def test_table_response_has_the_expected_cells_for_each_kind(full: Api, path: str, rows: list[str]) -> None:
    listed = full.get(path)
    found = full.get(path, Accept=ACCEPT)
    assert ["|".join(row["cells"]) for row in found["rows"]] == rows
    assert all(len(row["cells"]) == len(found["columnDefinitions"]) for row in found["rows"])
    assert (found["kind"], found["apiVersion"], found["metadata"]) == (
        "Table",
        "meta.k8s.io/v1",
        listed["metadata"],
    )
    beside = [row["object"]["metadata"] for row in found["rows"]]
    assert beside == [item["metadata"] for item in listed["items"]]


def test_every_kind_has_columns() -> None:
    for resource in stored_and_event_resources():
        assert build_table(resource.kind.name, (), TableFacts(now=0)).headers


def test_get_as_table_returns_one_row_and_honours_include_object(full: Api) -> None:
    shown = full.get(f"{PODS}/p")
    found = full.get(f"{PODS}/p", Accept=ACCEPT)
    assert [row["cells"][0] for row in found["rows"]] == ["p"]
    assert found["metadata"] == {"resourceVersion": shown["metadata"]["resourceVersion"]}
    whole = full.get(f"{PODS}/p?includeObject=Object", Accept=ACCEPT)
    assert whole["rows"][0]["object"] == shown
    bare = full.get(f"{PODS}/p?includeObject=None", Accept=ACCEPT)
    assert set(bare["rows"][0]) == {"cells"}


def test_table_is_paginated_with_limit_and_continue(full: Api) -> None:
    first = full.get(f"{PODS}?limit=2", Accept=ACCEPT)
    second = full.get(f"{PODS}?limit=2&continue={first['metadata']['continue']}", Accept=ACCEPT)
    assert [[row["cells"][0] for row in page["rows"]] for page in (first, second)] == [["p", "q"], ["r"]]


def test_watch_with_table_accept_header_streams_tables(full: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ganger.api.kubernetes.watch_start.DEFAULT_TIMEOUT_S", 0.0)
    text = full.client.get(f"{NODES}?watch=true", headers={"Accept": ACCEPT}).text
    line: dict[str, Any] = json.loads(text)
    assert (line["type"], line["object"]["kind"]) == ("ADDED", "Table")
    assert [row["cells"][0] for row in line["object"]["rows"]] == ["n"]


def test_table_watch_of_pod_groups_shows_pod_counts_and_status(
    full: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ganger.api.kubernetes.watch_start.DEFAULT_TIMEOUT_S", 0.0)
    text = full.client.get(f"{GROUPS}?watch=true&resourceVersion=1", headers={"Accept": ACCEPT}).text
    rows = [json.loads(line)["object"]["rows"] for line in text.splitlines()]
    assert {"|".join(row["cells"][:6]) for (row,) in rows} == {"g|Gang|1|1|1|Scheduled"}


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    "accept", ["*/*", "application/json", "application/json;as=Table,*/*", f"application/json,{TABLE}"]
)
def test_accept_header_not_preferring_a_table_gets_plain_objects(full: Api, accept: str) -> None:
    assert full.get(f"{PODS}/p", Accept=accept)["kind"] == "Pod"
    assert full.get(PODS, Accept=accept)["kind"] == "PodList"


def test_table_request_for_a_missing_object_returns_a_404_status(full: Api) -> None:
    assert full.refused("GET", f"{PODS}/absent", headers={"Accept": ACCEPT})[0] == 404
