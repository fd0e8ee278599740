import asyncio
import json
from collections.abc import AsyncIterator
from io import BytesIO
from urllib.parse import urlencode

import psycopg
import pytest
from sqlalchemy import make_url

from ganger.api.clusters import Clusters
from ganger.api.log_stream import LogGrowthWaiter, stream_sse_events
from ganger.exporting.log_window import build_start_with_older_events
from ganger.history.cursors import make_cursor
from ganger.store.engine import Store, open_store
from ganger.store.files.archive import export_log
from ganger.store.files.importing import import_log
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from support.objects.build import group, node, pod
from support.running.api_world import GANGER_V1, NODES, Api
from support.stores.postgres import Postgres
from support.stores.waiting import wait_for


async def _positions(frames: AsyncIterator[bytes], count: int) -> list[int]:
    """The positions of the next `count` events."""
    found: list[int] = []
    while len(found) < count:
        chunk = await asyncio.wait_for(anext(frames), 30)
        found += [
            json.loads(line[6:])["event"]["position"]
            for line in chunk.splitlines()
            if line.startswith(b"data: ")
        ]
    return found


def test_log_stream_sends_stored_events_then_new_ones_until_shutdown(store: Store) -> None:
    clusters = Clusters(store, "default", clock=SystemClock, work=False)
    served = clusters.open("default")
    cluster = served.requests.cluster

    async def run() -> None:
        cluster.apply([node("n1"), node("n2")])
        frames = stream_sse_events(cluster.log, served.tail, 0)
        resumed = stream_sse_events(cluster.log, served.tail, 1)
        assert await _positions(frames, 2) == [1, 2]
        assert await _positions(resumed, 1) == [2]
        waiting = [asyncio.ensure_future(_positions(each, 1)) for each in (frames, resumed)]
        await asyncio.to_thread(cluster.apply, [node("n3")])
        assert await asyncio.gather(*waiting) == [[3], [3]]
        ending = asyncio.ensure_future(anext(frames, None))
        await asyncio.to_thread(clusters.end_watches)
        assert await asyncio.wait_for(ending, 30) is None

    asyncio.run(run())
    clusters.close()


@pytest.mark.slow(one_in=2)
def test_stream_filtered_by_subjects_sends_each_matching_event_once(
    api_on_both: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ganger.api.log_stream.PAGE", 2)
    cluster, tail = api_on_both.served.requests.cluster, api_on_both.served.tail
    for each in (group("g", min_count=9), pod("a", group="g"), pod("b", group="g"), node("x"), node("n")):
        cluster.apply([each])

    async def run() -> None:
        frames = stream_sse_events(cluster.log, tail, 0, ["Node/n", "Pod/default/a", "PodGroup/default/g"])
        assert await _positions(frames, 4) == [1, 2, 3, 5]
        coming = asyncio.ensure_future(_positions(frames, 1))
        for later in (pod("other"), pod("c", group="g")):
            await asyncio.to_thread(cluster.apply, [later])
        assert await coming == [7]

    asyncio.run(run())


def test_log_route_filters_by_subject_and_rejects_a_malformed_one(api: Api) -> None:
    api.post(NODES, *map(node, "abcd"))
    page = api.get(f"{GANGER_V1}/log?subject=node/d&subject=no/b&limit=1")
    assert ([each["event"]["position"] for each in page["items"]], page["next"]) == ([2], 2)
    assert api.refused("GET", f"{GANGER_V1}/log?subject=node")[2].startswith('subject: Invalid value: "node"')


@pytest.mark.slow(one_in=12)
@pytest.mark.parametrize("subjects", [(), ("Pod/default/a", "PodGroup/default/g", "Node/y")])
@pytest.mark.parametrize("types", [("PodAdded",), ("NodeAdded", "PodAdded", "NodeAdded"), ("PodEvicted",)])
def test_log_pages_filtered_by_type_have_each_matching_event_once(
    api_on_both: Api, monkeypatch: pytest.MonkeyPatch, subjects: tuple[str, ...], types: tuple[str, ...]
) -> None:
    monkeypatch.setattr("ganger.api.log_stream.TYPE_SCAN_RANGE", 3)
    members = [pod(name, group="g") for name in "abc"]
    for each in (node("x"), group("g", min_count=9), *members, pod("d"), node("y"), group("h"), pod("e")):
        api_on_both.served.requests.cluster.apply([each])
    wanted = [
        each
        for each in api_on_both.get(f"{GANGER_V1}/log")["items"]
        if each["event"]["type"] in types and (not subjects or set(subjects) & set(each["event"]["subjects"]))
    ]
    query = urlencode({"type": types, "subject": subjects}, doseq=True)
    for limit in (1, 2, 100):
        pages = [api_on_both.get(f"{GANGER_V1}/log?{query}&limit={limit}")]
        while pages[-1]["next"] is not None:
            pages.append(api_on_both.get(f"{GANGER_V1}/log?{query}&limit={limit}&after={pages[-1]['next']}"))
        full = [wanted[first : first + limit] for first in range(0, len(wanted), limit)]
        assert [page["items"] for page in pages] == (full or [[]])


def test_stream_filtered_by_type_sends_only_events_of_that_type(api: Api) -> None:
    cluster = api.served.requests.cluster
    api.post(NODES, node("a"))

    async def run() -> None:
        frames = stream_sse_events(cluster.log, api.served.tail, 0, types=["NodeAdded"])
        assert await _positions(frames, 1) == [1]
        coming = asyncio.ensure_future(_positions(frames, 1))
        for later in (pod("other"), node("b")):
            await asyncio.to_thread(cluster.apply, [later])
        assert await coming == [3]

    asyncio.run(run())


def test_unknown_event_type_returns_400_listing_the_valid_types(api: Api) -> None:
    api.post(NODES, node("a"))
    code, _, message = api.refused("GET", f"{GANGER_V1}/log?type=NodeAdded&type=PodBund")
    assert code == 400
    assert message.startswith('type: Invalid value: "PodBund": must be one of ')
    assert "PodBound" in message


def test_idle_log_stream_sends_a_heartbeat(sqlite_store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ganger.api.log_stream.HEARTBEAT_S", 0.01)
    clusters = Clusters(sqlite_store, "default", clock=SystemClock, work=False)
    served = clusters.open("default")

    async def first_two() -> list[bytes]:
        frames = stream_sse_events(served.cluster.log, served.tail, 0)
        return [await anext(frames), await anext(frames)]

    assert asyncio.run(first_two()) == [b"id: %b\n\n" % make_cursor(served.cluster.log, 0).encode()] * 2
    clusters.close()


def test_log_stream_resumes_after_a_database_outage(
    postgres: Postgres, postgres_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """All connections of the server are ended, and it gets no new ones for a while."""
    monkeypatch.setattr("ganger.api.log_stream.HEARTBEAT_S", 0.01)
    monkeypatch.setattr("ganger.api.log_stream.RETRY_S", 0.01)
    serving, writing = (
        open_store(f"{postgres_url}&application_name={name}", create=False) for name in ("serving", "writing")
    )
    clusters = Clusters(serving, "default", clock=SystemClock, work=False)
    elsewhere = Cluster.open(writing, "default", clock=SystemClock())
    database = make_url(postgres_url).database

    async def run(admin: psycopg.Connection) -> None:
        for name in "abc":  # as often as it takes until the writer has all connections that it needs
            elsewhere.apply([node(name)])
        frames = stream_sse_events(clusters.open("default").cluster.log, clusters.open("default").tail, 0)
        assert await _positions(frames, 3) == [1, 2, 3]
        coming = asyncio.ensure_future(_positions(frames, 1))
        await asyncio.to_thread(wait_for, lambda: serving.change_feed.last_reported_position("default") == 3)
        admin.execute(f"ALTER DATABASE {database} ALLOW_CONNECTIONS false")
        admin.execute(
            "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE application_name = 'serving'"
        )
        await asyncio.to_thread(elsewhere.apply, [node("d")])
        await asyncio.to_thread(wait_for, lambda: serving.change_feed.failure is not None)
        assert not coming.done()
        admin.execute(f"ALTER DATABASE {database} ALLOW_CONNECTIONS true")
        assert await coming == [4]

    with psycopg.connect(postgres.uri, autocommit=True) as admin:
        asyncio.run(run(admin))
    clusters.close()
    serving.close()
    writing.close()


def test_stream_frame_has_the_stored_event_bytes_and_hash(api: Api) -> None:
    api.post(NODES, node("n"))
    log, tail = api.served.cluster.log, LogGrowthWaiter(api.clusters.store, "default")

    async def first() -> bytes:
        return await anext(stream_sse_events(log, tail, 0))

    (event,) = log.read()
    expected = b'id: %b\ndata: {"hash":"%b","event":%b}\n\n'
    assert asyncio.run(first()) == expected % (
        make_cursor(log, 1).encode(),
        event.hash.hex().encode(),
        event.line,
    )


def test_position_with_thousands_of_digits_returns_400(api: Api) -> None:
    headers = {"Accept": "text/event-stream", "Last-Event-ID": "9" * 4301}
    assert api.refused("GET", f"{GANGER_V1}/log", headers=headers)[0] == 400
    for query in ("resourceVersion", "watch=true&resourceVersion", "at"):
        assert api.refused("GET", f"/api/v1/pods?{query}={'9' * 4301}")[0] == 400


def test_last_event_id_that_is_no_cursor_or_position_returns_400(api: Api) -> None:
    headers = {"Accept": "text/event-stream", "Last-Event-ID": "x"}
    assert api.refused("GET", f"{GANGER_V1}/log", headers=headers) == (
        400,
        "BadRequest",
        'Last-Event-ID: Invalid value: "x": must be a cursor from an earlier answer',
    )


@pytest.mark.parametrize(
    ("query", "headers", "field"),
    [("", {"Last-Event-ID": "2"}, "Last-Event-ID"), ("?after=2", {}, "after")],
)
def test_stream_from_a_future_position_returns_410(
    api: Api, query: str, headers: dict[str, str], field: str
) -> None:
    """Such a position comes from another log, whose next events differ."""
    api.post(NODES, node("n"))
    accept = {"Accept": "text/event-stream"}
    refused = api.refused("GET", f"{GANGER_V1}/log{query}", headers=accept | headers)
    assert refused == (410, "Expired", f"{field} 2 is in the future: the log ends at 1")


def test_imported_partial_log_is_served_from_its_first_position(api: Api) -> None:
    api.post(NODES, *(node(f"n{number}") for number in range(6)))
    window = BytesIO()
    export_log(api.served.cluster.log, window, beginning=build_start_with_older_events(api.served.cluster, 4))
    window.seek(0)
    import_log(api.clusters.store, "w", window)
    served = api.clusters.open("w")

    async def first() -> bytes:
        async with asyncio.timeout(9):
            return await anext(stream_sse_events(served.cluster.log, served.tail, 0))

    page = api.get(f"/clusters/w{GANGER_V1}/log?limit=1")
    rest = api.get(f"/clusters/w{GANGER_V1}/log?after={page['next']}")
    told = [item["event"]["position"] for item in page["items"] + rest["items"]]
    assert (told, rest["next"]) == ([5, 6], None)
    assert asyncio.run(first()).startswith(b"id: %b\n" % make_cursor(served.cluster.log, 5).encode())
