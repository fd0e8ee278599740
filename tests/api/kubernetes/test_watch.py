import asyncio
import json
import threading
from collections.abc import AsyncIterator, Callable
from itertools import pairwise
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from ganger.api.clusters import Clusters
from ganger.api.kubernetes.list_cache import ListCache
from ganger.api.kubernetes.listing import Lister, Selection, parse_field_selector, parse_label_selector
from ganger.api.kubernetes.resource import Resource, stored_resources
from ganger.api.kubernetes.watch_stream import Watch, WatchBroadcaster, watch_event_lines
from ganger.api.log_stream import LogGrowthWaiter
from ganger.api.served_cluster import ServedCluster
from ganger.domain.events.upcasters import encode_event_for_append
from ganger.domain.kube.kinds import KINDS, POD
from ganger.domain.state.conditions import with_current_condition
from ganger.domain.state.state import State
from ganger.exporting.retention import prune
from ganger.history.changes import ChangeReader, ObjectVersions
from ganger.store.engine import Store
from ganger.store.errors import StoreLocked, StoreUnavailable
from ganger.store.log_reader import LogReader
from ganger.testing.strategies import memory_clusters
from ganger.worker.clocks import SystemClock, VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.build import group, node, pod
from support.objects.memory_clusters import MemoryCluster
from support.running.api_world import CORE, GROUPS, NODES, PODS, Api

SINCE_1 = "watch=true&resourceVersion=1"
FRESH = "resourceVersionMatch=NotOlderThan"


@pytest.fixture
def hasty(api: Api, monkeypatch: pytest.MonkeyPatch) -> Api:
    """A watch ends here as soon as it has told all there is."""
    monkeypatch.setattr("ganger.api.kubernetes.watch_start.DEFAULT_TIMEOUT_S", 0.0)
    return api


def _watch_events(api: Api, path: str) -> list[dict[str, Any]]:
    reply = api.client.get(path)
    assert (reply.status_code, reply.headers["content-type"]) == (200, "application/json"), reply.text
    return [json.loads(line) for line in reply.text.splitlines()]


def _watch_summary(api: Api, path: str) -> list[tuple[str, str, int]]:
    """Return the type, name and version of each event of a watch."""
    return [_brief(line) for line in _watch_events(api, path)]


def _brief(line: dict[str, Any]) -> tuple[str, str, int]:
    metadata = line["object"]["metadata"]
    return line["type"], metadata.get("name", ""), _version(line["object"])


@pytest.fixture
def history(hasty: Api) -> Api:
    """Position 1: Node n; 2: Pod a; 3: which gets a label; 4: Pod b elsewhere. Then both are bound and run;
    at last Pod a loses its label and is deleted, and there is a PodGroup g."""
    api = hasty
    api.post(NODES, node("n"))
    (created,) = api.post(PODS, pod("a"))
    labelled = created | {"metadata": created["metadata"] | {"labels": {"app": "x"}}}
    assert api.client.put(f"{PODS}/a", json=labelled).status_code == 200
    api.post(f"{CORE}/namespaces/team/pods", pod("b", namespace="team"))
    api.settle()
    head = api.served.cluster.log.head().position
    bare = api.get(f"{PODS}/a")
    del bare["metadata"]["labels"]
    assert api.client.put(f"{PODS}/a", json=bare).status_code == 200
    assert api.client.delete(f"{PODS}/a?gracePeriodSeconds=0").status_code == 200
    api.post(GROUPS, group("g", 1))
    assert api.get(PODS)["metadata"]["resourceVersion"] == str(head + 3)
    return api


def _types(api: Api) -> list[str]:
    return [event.type for event in api.served.cluster.log.read()]


@pytest.mark.slow(one_in=6)
@pytest.mark.parametrize(
    ("path", "expected"),
    [
        pytest.param(f"{NODES}?watch=true&resourceVersion=1", "", id="nothing new"),
        pytest.param(f"{PODS}?{SINCE_1}", "A a, M a, M a, M a, M a, D a", id="a Pod's life"),
        pytest.param(f"{PODS}?watch=1&resourceVersion=3", "M a, M a, M a, D a", id="from the middle on"),
        pytest.param(
            f"{PODS}?watch=True&resourceVersion=1&labelSelector=app", "A a, M a, M a, D a", id="by label"
        ),
        pytest.param(
            f"{PODS}?{SINCE_1}&fieldSelector=spec.nodeName%3D",
            "A a, M a, D a",
            id="unbound",
        ),
        pytest.param(
            f"{PODS}?{SINCE_1}&fieldSelector=spec.nodeName%3Dn",
            "A a, M a, M a, D a",
            id="bound",
        ),
        pytest.param(
            f"{CORE}/namespaces/team/pods?watch=true&resourceVersion=1", "A b, M b, M b", id="a namespace"
        ),
        pytest.param(
            f"{CORE}/pods?{SINCE_1}&fieldSelector=metadata.name%3Db",
            "A b, M b, M b",
            id="a name",
        ),
        pytest.param(f"{CORE}/pods?watch=true", "A b", id="what there is"),
        pytest.param(f"{CORE}/pods?watch=true&resourceVersion=0", "A b", id="what there is, in any version"),
        pytest.param(
            f"{CORE}/pods?watch=true&sendInitialEvents=false&{FRESH}",
            "",
            id="from now",
        ),
        pytest.param(
            f"{CORE}/pods?watch=true&sendInitialEvents=true&{FRESH}&resourceVersion=2&allowWatchBookmarks=true",
            "A b, B ",
            id="what there is, then a bookmark",
        ),
    ],
)
def test_watch_streams_events_in_order_by_selector_and_start_version(
    history: Api, path: str, expected: str
) -> None:
    told = _watch_summary(history, path)
    assert ", ".join(f"{kind[0]} {name}" for kind, name, _ in told) == expected
    assert all(before[2] <= after[2] for before, after in pairwise(told))


def test_watch_event_has_the_object_as_of_its_resource_version(history: Api) -> None:
    told = _watch_events(history, f"{CORE}/pods?watch=true&resourceVersion=1")
    assert {line["type"] for line in told} == {"ADDED", "MODIFIED", "DELETED"}
    for line in told:
        metadata = line["object"]["metadata"]
        path = f"{CORE}/namespaces/{metadata['namespace']}/pods/{metadata['name']}"
        if line["type"] != "DELETED":
            assert line["object"] == history.get(f"{path}?at={metadata['resourceVersion']}")
        else:
            before = history.get(f"{path}?at={int(metadata['resourceVersion']) - 1}")
            assert line["object"] == before | {"metadata": before["metadata"] | metadata}


def test_object_leaving_the_selector_has_old_labels_and_new_version(history: Api) -> None:
    *_, last = _watch_events(history, f"{PODS}?{SINCE_1}&labelSelector=app")
    position = _types(history).index("PodDeleted")
    assert (last["object"]["metadata"]["labels"], int(last["object"]["metadata"]["resourceVersion"])) == (
        {"app": "x"},
        position,
    )


def test_watch_returns_objects_in_the_requested_api_version(history: Api) -> None:
    head = int(history.get(GROUPS)["metadata"]["resourceVersion"])
    for version in ("v1beta1", "v1alpha3"):
        path = GROUPS.replace("v1beta1", version)
        (line,) = _watch_events(history, f"{path}?watch=true&resourceVersion={head - 1}")
        assert (line["type"], line["object"]) == ("ADDED", history.get(f"{path}/g"))


def test_bookmark_has_the_log_position_and_is_sent_only_on_request(
    history: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ganger.api.kubernetes.watch_stream.BOOKMARK_S", 0.0)
    head = int(history.get(PODS)["metadata"]["resourceVersion"])
    (line,) = _watch_events(history, f"{NODES}?watch=true&resourceVersion=1&allowWatchBookmarks=true")
    assert line == {
        "type": "BOOKMARK",
        "object": {
            "kind": "Node",
            "apiVersion": "v1",
            "metadata": {"resourceVersion": str(head), "creationTimestamp": None},
        },
    }
    assert _watch_events(history, f"{NODES}?watch=true&resourceVersion=1") == []


def test_initial_events_end_with_an_annotated_bookmark(history: Api) -> None:
    path = f"{NODES}?watch=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan"
    added, marked = _watch_events(history, f"{path}&allowWatchBookmarks=true")
    assert added["object"] == history.get(f"{NODES}/n")
    assert marked["object"]["metadata"]["annotations"] == {"k8s.io/initial-events-end": "true"}
    assert [line["type"] for line in _watch_events(history, path)] == ["ADDED"]


def test_watch_from_a_future_version_streams_a_410_error(hasty: Api) -> None:
    hasty.post(NODES, node("n"))
    (line,) = _watch_events(hasty, f"{NODES}?watch=true&resourceVersion=9")
    assert line["type"] == "ERROR"
    assert {name: line["object"][name] for name in ("kind", "code", "reason", "message")} == {
        "kind": "Status",
        "code": 410,
        "reason": "Expired",
        "message": "resourceVersion 9 is in the future: the log ends at 1",
    }


def test_watch_from_a_compacted_version_streams_a_410_error(hasty: Api) -> None:
    hasty.post(NODES, node("n"), node("m"), node("o"))
    prune(hasty.served.requests.cluster, 2)
    (line,) = _watch_events(hasty, f"{NODES}?watch=true&resourceVersion=1")
    assert (line["type"], line["object"]["code"]) == ("ERROR", 410)
    assert line["object"]["message"] == "too old resource version: 1 (2)"


OPTIONS = 'ListOptions.meta.k8s.io "" is invalid:'
NEEDS_MATCH = (
    "resourceVersionMatch: Forbidden: sendInitialEvents requires setting resourceVersionMatch to NotOlderThan"
)
NEEDS_INITIAL = (
    "resourceVersionMatch: Forbidden: resourceVersionMatch is forbidden for watch unless sendInitialEvents is"
    " provided"
)
NOT_EXACT = 'resourceVersionMatch: Unsupported value: "Exact": supported values: "NotOlderThan"'


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("query", "expected"),
    [
        pytest.param(
            "resourceVersion=new",
            (400, 'resourceVersion: Invalid value: "new": must be a position of the event log'),
            id="no version",
        ),
        pytest.param(
            "at=-5m",
            (400, 'at: Invalid value: "-5m": a watch cannot show the past: use resourceVersion'),
            id="the past",
        ),
        pytest.param(
            "labelSelector=a+b",
            (400, "labelSelector: Invalid value: \"a b\": unable to parse requirement 'a b'"),
            id="no labels",
        ),
        pytest.param(
            "timeoutSeconds=-1",
            (400, 'timeoutSeconds: Invalid value: "-1": must be greater than or equal to 0'),
            id="less than no time",
        ),
        pytest.param(
            "sendInitialEvents=true",
            (422, f"{OPTIONS} {NEEDS_MATCH}"),
            id="initial events without a match",
        ),
        pytest.param(
            "resourceVersionMatch=NotOlderThan",
            (422, f"{OPTIONS} {NEEDS_INITIAL}"),
            id="a match without initial events",
        ),
        pytest.param(
            "resourceVersionMatch=Exact&sendInitialEvents=true",
            (422, f"{OPTIONS} [{NEEDS_MATCH}, {NOT_EXACT}]"),
            id="an exact version",
        ),
    ],
)
def test_watch_rejects_invalid_query_options(hasty: Api, query: str, expected: tuple[int, str]) -> None:
    hasty.post(NODES, node("n"))
    code, _, message = hasty.refused("GET", f"{NODES}?watch=true&{query}")
    assert (code, message) == expected


def test_watch_of_an_unknown_cluster_returns_404(hasty: Api) -> None:
    assert hasty.refused("GET", f"/clusters/absent{NODES}?watch=true")[0] == 404


NODE = next(resource for resource in stored_resources() if resource.kind.name == "Node")
ALL_NODES = Watch(resource=NODE, selection=Selection(NODE.kind), bookmarks=False, timeout_s=60.0)


class Live:
    """A served cluster, and watches of it, on an event loop of their own."""

    def __init__(self, store: Store) -> None:
        self.clusters = Clusters(store, "default", clock=SystemClock, work=False)
        self.served: ServedCluster = self.clusters.open("default")
        self.broadcast: WatchBroadcaster = self.served.broadcast

    async def add(self, *names: str) -> None:
        await asyncio.to_thread(self.served.requests.cluster.apply, [node(name) for name in names])

    def watch(self, position: int) -> AsyncIterator[bytes]:
        return watch_event_lines(self.broadcast, ALL_NODES, position)


async def _names(lines: AsyncIterator[bytes], count: int) -> str:
    """The names of the next `count` objects."""
    found: list[str] = []
    while len(found) < count:
        chunk = await asyncio.wait_for(anext(lines), 30)
        found += [json.loads(line)["object"]["metadata"]["name"] for line in chunk.splitlines()]
    return "".join(found)


@pytest.fixture
def live(store: Store) -> Live:
    return Live(store)


def test_all_watchers_receive_new_objects_and_end_at_shutdown(live: Live) -> None:
    async def run() -> None:
        await live.add("a", "b")
        first, second = live.watch(0), live.watch(1)
        assert await _names(first, 2) == "ab"
        assert await _names(second, 1) == "b"
        waiting = [asyncio.ensure_future(_names(each, 1)) for each in (first, second)]
        await live.add("c")
        assert await asyncio.gather(*waiting) == ["c", "c"]
        ending = asyncio.ensure_future(anext(first, None))
        await asyncio.to_thread(live.clusters.end_watches)
        assert await asyncio.wait_for(ending, 30) is None
        assert await anext(second, None) is None
        assert live.broadcast._changes is None

    asyncio.run(run())
    live.clusters.close()


def test_watcher_joining_while_the_last_one_leaves_misses_no_event(
    live: Live, monkeypatch: pytest.MonkeyPatch
) -> None:
    held, go_on = threading.Event(), threading.Event()
    read = ChangeReader.read

    def held_up(changes: ChangeReader, limit: int) -> list[ObjectVersions]:
        if changes.position > 0:
            held.set()
            assert go_on.wait(30)
        return read(changes, limit)

    async def run() -> None:
        await live.add("a")
        leaving = live.watch(0)
        assert await _names(leaving, 1) == "a"
        monkeypatch.setattr(ChangeReader, "read", held_up)
        last = asyncio.ensure_future(_names(leaving, 1))
        await live.add("b")
        assert await asyncio.to_thread(held.wait, 30)
        last.cancel()
        await asyncio.gather(last, return_exceptions=True)
        coming = asyncio.ensure_future(_names(live.watch(0), 2))
        await asyncio.sleep(0)
        go_on.set()
        assert await coming == "ab"

    asyncio.run(run())
    live.clusters.close()


def test_a_watch_loses_nothing_while_the_store_cannot_be_read(
    live: Live, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each read fails twice, after it has advanced in the log but before it has returned the changes."""
    monkeypatch.setattr("ganger.api.kubernetes.watch_stream.RETRY_S", 0.0)
    read, outages = ChangeReader.read, [StoreUnavailable("lost"), StoreLocked("held")]

    def fail(changes: ChangeReader, limit: int) -> list[ObjectVersions]:
        found = read(changes, limit)
        if found and failures:
            raise failures.pop()
        return found

    failures = outages.copy()
    monkeypatch.setattr(ChangeReader, "read", fail)

    async def run() -> None:
        await live.add("a", "b")
        first, second = live.watch(0), live.watch(1)
        assert await _names(first, 2) == "ab"
        assert await _names(second, 1) == "b"
        waiting = [asyncio.ensure_future(_names(each, 1)) for each in (first, second)]
        await asyncio.sleep(0)
        failures.extend(outages)
        await live.add("c")
        assert await asyncio.gather(*waiting) == ["c", "c"]
        assert await _names(live.watch(0), 3) == "abc"
        assert not failures

    asyncio.run(run())
    live.clusters.close()


@pytest.fixture
def narrow(monkeypatch: pytest.MonkeyPatch) -> None:
    """Pages of two events, and no more than two changes kept."""
    monkeypatch.setattr("ganger.api.kubernetes.watch_stream.PAGE", 2)
    monkeypatch.setattr("ganger.api.kubernetes.change_buffer.BUFFERED_CHANGES", 2)


@pytest.mark.slow(one_in=2)
@pytest.mark.usefixtures("narrow")
def test_slow_watcher_misses_no_event_and_blocks_no_other_watcher(live: Live) -> None:
    async def run() -> None:
        await live.add("a")
        slow, quick = live.watch(0), live.watch(0)
        assert await _names(slow, 1) == "a"
        assert await _names(quick, 1) == "a"
        for name in "bcdefghijk":
            await live.add(name)
            assert await _names(quick, 1) == name
        assert await _names(slow, 10) == "bcdefghijk"
        assert await _names(live.watch(3), 8) == "defghijk"
        assert live.broadcast._behind == 0

    asyncio.run(run())
    live.clusters.close()


@pytest.mark.usefixtures("narrow")
def test_watcher_too_far_behind_gets_a_410_error(live: Live, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ganger.api.kubernetes.watch_stream.MAX_LAGGING_CLIENTS", 0)

    async def run() -> None:
        await live.add(*"abcdefgh")
        chunk = await asyncio.wait_for(anext(live.watch(1)), 30)
        line = json.loads(chunk)
        assert (line["type"], line["object"]["code"], line["object"]["message"]) == (
            "ERROR",
            410,
            "too old resource version: 1 (6)",
        )

    asyncio.run(run())
    live.clusters.close()


def _stored_cluster(store: Store, log: LogReader, memory_cluster: MemoryCluster) -> Cluster:
    """The history of `memory_cluster` as a cluster of `store`."""
    firsts = [*memory_cluster.batches, len(memory_cluster.events) + 1]
    for first, after in pairwise(firsts):
        batch = memory_cluster.events[first - 1 : after - 1]
        log.append(
            [encode_event_for_append(event.payload, actor="test") for event in batch],
            at=batch[0].at,
            expected=first - 1,
        )
    return Cluster.open(store, log.stream, clock=VirtualClock(memory_cluster.now))


async def _read_all(lines: AsyncIterator[bytes]) -> list[dict[str, Any]]:
    return [json.loads(line) async for chunk in lines for line in chunk.splitlines()]


def _objects(cluster: Cluster, selection: Selection, state: State) -> dict[str, Any]:
    lister = Lister(cluster, selection, ListCache())
    return {_key(shown): shown for shown in lister.page(lister.copy_candidates(state, None)).items}


def _key(shown: dict[str, Any]) -> str:
    metadata = shown["metadata"]
    return f"{metadata['namespace']}/{metadata['name']}" if "namespace" in metadata else metadata["name"]


def _without_derived(state: State, shown: dict[str, Any]) -> dict[str, Any]:
    """Drop what changes without an event: a budget's status, the conditions of an incomplete tree's Pods."""
    status = shown.get("status", {})
    if shown["kind"] == "PodDisruptionBudget":
        return {**shown, "status": None}
    if shown["kind"] == "Pod":
        pod = state.pods[_key(shown)]
        if with_current_condition(state, pod, LATE) is not pod:
            return {**shown, "status": {**status, "conditions": None}}
    return shown


LATE = 10**18
SELECTIONS = [
    *(Selection(kind) for kind in KINDS),
    Selection(POD, namespace="default"),
    Selection(POD, labels=parse_label_selector("app=x")),
    Selection(POD, fields=parse_field_selector("spec.nodeName=", "Pod")),
    Selection(POD, fields=parse_field_selector("status.phase=Running", "Pod")),
    Selection(NODE.kind, fields=parse_field_selector("spec.unschedulable=true", "Node")),
]


@pytest.mark.slow
@settings(suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(memory_cluster=memory_clusters(min_size=5), data=st.data())
def test_list_followed_by_watch_yields_same_objects_as_a_later_list(
    new_log: Callable[[], LogReader],
    monkeypatch: pytest.MonkeyPatch,
    memory_cluster: MemoryCluster,
    data: st.DataObject,
) -> None:
    monkeypatch.setattr("ganger.api.kubernetes.watch_stream.BOOKMARK_S", 0.0)
    log = new_log()
    cluster = _stored_cluster(log.store, log, memory_cluster)
    broadcast = WatchBroadcaster(cluster, LogGrowthWaiter(log.store, log.stream))
    begin, end = data.draw(st.integers(0, len(memory_cluster.events))), len(memory_cluster.events)
    before, now = cluster.state_at(begin), cluster.state_at(end)
    for selection in data.draw(st.lists(st.sampled_from(SELECTIONS), min_size=1, max_size=3)):
        resource = Resource(selection.kind, selection.kind.version)
        asked = Watch(resource=resource, selection=selection, bookmarks=True, timeout_s=0.0)
        seen, position = _objects(cluster, selection, before), begin
        while position < end:
            for line in asyncio.run(_read_all(watch_event_lines(broadcast, asked, position))):
                position = _apply_event(seen, line)
        assert {key: _without_derived(now, each) for key, each in seen.items()} == {
            key: _without_derived(now, each) for key, each in _objects(cluster, selection, now).items()
        }


def _apply_event(seen: dict[str, Any], line: dict[str, Any]) -> int:
    """Apply a watch event to `seen` as a client would, and return its position."""
    shown = line["object"]
    match line["type"]:
        case "ADDED":
            assert _key(shown) not in seen
            seen[_key(shown)] = shown
        case "MODIFIED":
            assert int(seen[_key(shown)]["metadata"]["resourceVersion"]) < int(
                shown["metadata"]["resourceVersion"]
            )
            seen[_key(shown)] = shown
        case "DELETED":
            gone = seen.pop(_key(shown))
            assert gone["metadata"]["uid"] == shown["metadata"]["uid"]
        case other:
            assert other == "BOOKMARK"
    return _version(shown)


def _version(shown: dict[str, Any]) -> int:
    return int(shown["metadata"]["resourceVersion"])
