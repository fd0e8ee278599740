"""A list reads only the objects that it sends, and its later pages load no State."""

from collections.abc import Callable, Collection, Iterator
from contextlib import closing
from typing import Any
from urllib.parse import urlencode

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.api.kubernetes import list_cache
from ganger.store.engine import open_store
from ganger.worker.cycle_worker import Worker
from support.objects.build import group, node, pod
from support.running.api_world import CORE, GROUPS, NODES, PODS, Api

CLASSES = "/apis/scheduling.k8s.io/v1/priorityclasses"
CLAIMS = f"{CORE}/namespaces/default/persistentvolumeclaims"
TABLE = "application/json;as=Table;g=meta.k8s.io;v=v1"
MERGE = {"Content-Type": "application/merge-patch+json"}

CLAIM_SPEC = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
MANIFESTS: dict[str, Callable[[str], dict[str, Any]]] = {
    PODS: lambda name: pod(name, cpu="1"),
    NODES: lambda name: node(name, cpu="1"),
    GROUPS: lambda name: group(name, min_count=1),
    CLASSES: lambda name: {"metadata": {"name": name}, "value": 1},
    CLAIMS: lambda name: {"metadata": {"name": name}, "spec": CLAIM_SPEC},
}


def _create(api: Api, path: str, names: str) -> None:
    for name in names:
        manifest = MANIFESTS[path](name)
        manifest["metadata"]["labels"] = {"name": name}
        api.post(path, manifest)


def _pages(api: Api, path: str, **headers: str) -> Iterator[Any]:
    page = api.get(path, **headers)
    yield page
    while token := page["metadata"].get("continue"):
        page = api.get(f"{path}&continue={token}", **headers)
        yield page


def _names(body: Any) -> str:
    return "".join(item["metadata"]["name"] for item in body["items"])


@pytest.fixture
def read_manifests(api: Api, monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """The positions of the manifests that lists have read."""
    positions: list[int] = []
    read = api.served.cluster.manifests_at

    def note_and_read(wanted: Collection[int], *how: Any) -> Any:
        positions.extend(wanted)
        return read(wanted, *how)

    monkeypatch.setattr(api.served.cluster, "manifests_at", note_and_read)
    return positions


@pytest.fixture
def loaded_states(api: Api, monkeypatch: pytest.MonkeyPatch) -> list[int]:
    positions: list[int] = []
    load = api.served.cluster.state_at
    monkeypatch.setattr(api.served.cluster, "state_at", lambda at: positions.append(at) or load(at))
    return positions


@pytest.mark.parametrize("path", [PODS, NODES, GROUPS, CLAIMS])
@pytest.mark.parametrize(("accept", "rows"), [("application/json", "items"), (TABLE, "rows")])
def test_later_pages_show_the_first_state_without_loading_it(
    api: Api, loaded_states: list[int], path: str, accept: str, rows: str
) -> None:
    _create(api, path, "abcde")
    whole = api.get(path, accept=accept)[rows]
    paged = []
    for page, name in zip(_pages(api, f"{path}?limit=2", accept=accept), "ecd", strict=True):
        paged += page[rows]
        api.client.delete(f"{path}/{name}").raise_for_status()
        api.post(PODS, pod(f"new-{name}", cpu="1", node="e", group="e"))
    assert paged == whole
    assert loaded_states == []


def test_later_pages_of_events_load_no_state(api: Api, loaded_states: list[int]) -> None:
    _create(api, PODS, "abc")
    api.settle()
    whole = api.get(f"{CORE}/events")["items"]
    loaded_states.clear()
    pages = list(_pages(api, f"{CORE}/events?limit=1"))
    assert [page["items"] for page in pages] == [[each] for each in whole]
    assert (len(pages), len(loaded_states)) == (3, 1)


def test_page_reads_its_own_manifests_and_one_more(api: Api, read_manifests: list[int]) -> None:
    _create(api, PODS, "abcde")
    api.get(f"{PODS}?limit=2")
    assert len(read_manifests) == 3


def test_list_that_has_made_room_for_others_is_loaded_once(api: Api, loaded_states: list[int]) -> None:
    _create(api, PODS, "abcde")
    pages = _pages(api, f"{PODS}?limit=1")
    next(pages)
    for _ in range(list_cache.MAX_PAGED_LISTS):
        api.clock.advance_to(api.clock.now() + 1)
        api.get(f"{PODS}?limit=1")
    assert "".join(map(_names, pages)) == "bcde"
    assert loaded_states == [5]


def test_token_with_another_selection_gets_no_object_of_the_first(api: Api) -> None:
    _create(api, PODS, "abc")
    api.post(f"{CORE}/namespaces/team/pods", pod("t", namespace="team"))
    token = api.get(f"{CORE}/pods?limit=1&labelSelector=name!%3Db")["metadata"]["continue"]
    assert _names(api.get(f"{CORE}/namespaces/team/pods?labelSelector=name!%3Db&continue={token}")) == "t"
    assert _names(api.get(f"{CORE}/pods?continue={token}")) == "bct"


def test_page_can_be_asked_for_again(api: Api) -> None:
    _create(api, PODS, "abc")
    first, *later = _pages(api, f"{PODS}?limit=1")
    for _ in range(2):
        assert api.get(f"{PODS}?limit=1&continue={first['metadata']['continue']}") == later[0]


@pytest.mark.parametrize("path", [PODS, NODES])
def test_labels_in_the_state_select_before_a_manifest_is_read(
    api: Api, read_manifests: list[int], path: str
) -> None:
    _create(api, path, "abc")
    assert _names(api.get(f"{path}?labelSelector=name%3Db")) == "b"
    assert read_manifests == [2]


@pytest.mark.parametrize("path", [GROUPS, CLASSES, CLAIMS])
def test_other_labels_are_read_once(api: Api, read_manifests: list[int], path: str) -> None:
    _create(api, path, "abc")
    api.get(f"{path}?labelSelector=name%3Da")
    read_manifests.clear()
    assert _names(api.get(f"{path}?labelSelector=name%3Db")) == "b"
    assert read_manifests == [2]


def test_field_of_the_manifest_is_read_once(api: Api, read_manifests: list[int]) -> None:
    _create(api, PODS, "abc")
    for _ in range(2):
        assert _names(api.get(f"{PODS}?fieldSelector=spec.schedulerName%3Dother")) == ""
    assert read_manifests == [1, 2, 3]


LABEL_TESTS: dict[str, Callable[[dict[str, str]], bool]] = {
    "": lambda _: True,
    "app": lambda labels: "app" in labels,
    "!app": lambda labels: "app" not in labels,
    "app=x": lambda labels: labels.get("app") == "x",
    "app!=x,name": lambda labels: labels.get("app") != "x" and "name" in labels,
    "app in (,y)": lambda labels: labels.get("app") in ("", "y"),
}
COMMON_FIELDS = [("metadata.name", "a"), ("metadata.namespace", "default"), ("metadata.namespace", "")]
FIELDS = dict.fromkeys(MANIFESTS, COMMON_FIELDS) | {
    NODES: [("metadata.name", "a"), ("spec.unschedulable", "true")],
    PODS: [
        *COMMON_FIELDS,
        ("spec.nodeName", "a"),
        ("spec.nodeName", ""),
        ("spec.schedulerName", "default-scheduler"),
        ("spec.restartPolicy", "Always"),
        ("status.phase", "Running"),
        ("status.nominatedNodeName", "a"),
        ("status.nominatedNodeName", ""),
    ],
}
CHANGES = ["create", "delete", "cordon", "preempt", "settle", "x", "y", "", None]
"""The last four are new values of the label `app`."""


def _change(api: Api, path: str, name: str, change: str | None) -> None:
    """Try a change. The server refuses some, such as that of an object which does not exist."""
    match change:
        case "create":
            api.client.post(path, json=MANIFESTS[path](name))
        case "delete":
            api.client.delete(f"{path}/{name}")
        case "cordon":
            api.client.patch(f"{NODES}/{name}", json={"spec": {"unschedulable": True}}, headers=MERGE)
        case "preempt":
            urgent = pod(f"urgent-{name}", cpu="1")
            urgent["spec"]["priorityClassName"] = "system-node-critical"
            api.client.post(PODS, json=urgent)
            Worker(api.served.requests.cluster).step()
        case "settle":
            api.settle()
        case value:
            api.client.patch(f"{path}/{name}", json={"metadata": {"labels": {"app": value}}}, headers=MERGE)


def _has_value(item: Any, field: str, value: str) -> bool:
    part, name = field.split(".")
    return str(item.get(part, {}).get(name, "")).lower() == value.lower()


@pytest.mark.slow
@given(st.sampled_from(list(MANIFESTS)), st.data())
def test_selected_pages_equal_the_filtered_whole_list(
    tmp_path_factory: pytest.TempPathFactory, path: str, data: st.DataObject
) -> None:
    file = tmp_path_factory.mktemp("lists") / "log.db"
    with closing(open_store(str(file), create=True, durable=False)) as store:
        api = Api(store)
        with closing(api.clusters), api.client:
            for each in dict.fromkeys((NODES, path)):
                _create(api, each, "ab")
            selector = data.draw(st.sampled_from(list(LABEL_TESTS)))
            for change in data.draw(st.lists(st.sampled_from(CHANGES), min_size=2, max_size=8)):
                _change(api, path, data.draw(st.sampled_from("abc")), change)
                field, value = data.draw(st.sampled_from(FIELDS[path]))
                is_equal, limit = data.draw(st.booleans()), data.draw(st.integers(0, 2))
                expected = [
                    item
                    for item in api.get(path)["items"]
                    if LABEL_TESTS[selector](item["metadata"].get("labels") or {})
                    and _has_value(item, field, value) == is_equal
                ]
                fields = f"{field}{'=' if is_equal else '!='}{value}"
                query = urlencode({"labelSelector": selector, "fieldSelector": fields, "limit": limit})
                assert [item for page in _pages(api, f"{path}?{query}") for item in page["items"]] == expected
