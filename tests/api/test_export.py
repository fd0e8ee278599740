"""`GET /ganger/v1/export`."""

import asyncio
import io

import pytest
from starlette.types import Message

from ganger.api import line_streams
from ganger.api.concurrency_limits import ConcurrencyLimit
from ganger.store.files.archive import export_log
from support.objects.build import pod
from support.running.api_world import GANGER_V1, PODS, Api

EXPORT = f"{GANGER_V1}/export"
SCOPE = {
    "type": "http",
    "method": "GET",
    "path": EXPORT,
    "query_string": b"",
    "headers": [(b"host", b"localhost")],
}


def test_export_streams_in_chunks_and_concurrent_exports_get_429(
    api_on_both: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    api = api_on_both
    monkeypatch.setattr(line_streams, "CHUNK_BYTES", 1)
    api.post(PODS, pod("a"), pod("b"), pod("c"))
    export_log(api.served.cluster.log, expected := io.BytesIO())
    api.app.state.slots.exports = ConcurrencyLimit(made=1, waiting=0)
    pieces: list[bytes] = []
    meanwhile: list[int] = []

    async def note_status(message: Message) -> None:
        meanwhile.extend([message["status"]] if "status" in message else [])

    async def send(message: Message) -> None:
        if message.get("body"):
            pieces.append(message["body"])
            api.served.requests.cluster.apply([pod(f"late-{len(pieces)}")])
            await api.app(dict(SCOPE), asyncio.Queue[Message]().get, note_status)

    asyncio.run(api.app(dict(SCOPE), asyncio.Queue[Message]().get, send))
    assert pieces == expected.getvalue().splitlines(keepends=True)
    assert meanwhile == [429] * len(pieces)
    assert api.client.get(EXPORT).status_code == 200


def test_disconnected_client_frees_its_export_slot(api: Api) -> None:
    api.post(PODS, pod("a"))
    api.app.state.slots.exports = ConcurrencyLimit(made=1, waiting=0)

    async def ask() -> None:
        has_left = asyncio.Event()

        async def receive() -> Message:
            await has_left.wait()
            return {"type": "http.disconnect"}

        async def send(message: Message) -> None:
            if message.get("body"):
                has_left.set()
                await asyncio.Event().wait()

        await asyncio.wait_for(api.app(dict(SCOPE), receive, send), 30)

    asyncio.run(ask())
    assert api.client.get(EXPORT).status_code == 200


@pytest.mark.parametrize(
    ("query", "code", "said"),
    [
        ("since=soon", 400, 'since: Invalid value: "soon": must be a position'),
        ("since=3&until=1", 400, 'until: Invalid value: "1": must not be before since, 3'),
        ("until=99", 410, "position 99 is in the future"),
        ("redact=true", 400, "redact: unknown parameter"),
    ],
)
def test_export_rejects_invalid_ranges_and_unknown_parameters(
    api: Api, query: str, code: int, said: str
) -> None:
    api.post(PODS, pod("a"), pod("b"), pod("c"))
    refusal = api.refused("GET", f"{EXPORT}?{query}")
    assert (refusal[0], said in refusal[2]) == (code, True)


def test_a_cluster_without_events_has_no_export(api: Api) -> None:
    assert api.refused("GET", EXPORT) == (404, "NotFound", 'cluster "default" has no events')
