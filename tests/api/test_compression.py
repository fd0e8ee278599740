"""What is compressed, and what is sent as it is."""

import asyncio
import gzip
import zlib

import pytest
from starlette.responses import StreamingResponse
from starlette.types import Message

from ganger.api.compression import MIN_GZIP_BYTES, GzipMiddleware, accepts_gzip
from support.objects.build import node
from support.running.api_world import NODES, PODS, Api


@pytest.mark.parametrize(
    ("accepted", "expected"),
    [
        (["gzip"], True),
        (["deflate, gzip;q=1.0, *;q=0.5"], True),
        (["br", "GZIP"], True),
        (["gzip;q=0"], False),
        (["gzip; q=0.000"], False),
        (["identity"], False),
        ([], False),
    ],
)
def test_accepts_gzip_only_if_header_lists_it_with_nonzero_quality(
    accepted: list[str], expected: bool
) -> None:
    assert accepts_gzip(accepted) is expected


def test_long_lists_and_pages_are_compressed_for_those_who_accept_it(api: Api) -> None:
    api.served.requests.cluster.apply([node(f"n{number:03}") for number in range(200)])
    for path in (NODES, "/ui/nodes"):
        plain = api.client.get(path, headers={"Accept-Encoding": "identity"})
        short = api.client.get(path, headers={"Accept-Encoding": "gzip"})
        assert len(plain.content) >= MIN_GZIP_BYTES
        assert "content-encoding" not in plain.headers
        assert short.headers["content-encoding"] == "gzip"
        assert short.headers["vary"] == "Accept-Encoding"
        assert short.content == plain.content
        assert "content-length" in plain.headers
        assert "content-length" not in short.headers


def test_short_responses_are_not_compressed(api: Api) -> None:
    reply = api.client.get(PODS, headers={"Accept-Encoding": "gzip"})
    assert "content-encoding" not in reply.headers


async def _parts(media_type: str) -> list[Message]:
    """Return the ASGI messages that are sent for a response of two chunks."""
    sent: list[Message] = []

    async def send(message: Message) -> None:
        sent.append(message)

    async def receive() -> Message:
        await asyncio.Event().wait()
        raise AssertionError

    answer = StreamingResponse(iter([b"first", b"second"]), media_type=media_type)
    scope = {"type": "http", "headers": [(b"accept-encoding", b"gzip")]}
    await GzipMiddleware(answer)(scope, receive, send)
    return sent


@pytest.mark.parametrize("media_type", ["application/json", "text/event-stream"])
def test_watch_and_event_stream_chunks_are_not_compressed(media_type: str) -> None:
    _, *parts = asyncio.run(_parts(media_type))
    assert [part["body"] for part in parts] == [b"first", b"second", b""]


def test_each_gzip_chunk_of_a_page_can_be_decompressed_on_arrival() -> None:
    head, *parts = asyncio.run(_parts("text/html"))
    assert (b"content-encoding", b"gzip") in head["headers"]
    reader = zlib.decompressobj(wbits=16 + zlib.MAX_WBITS)
    assert [reader.decompress(part["body"]) for part in parts] == [b"first", b"second", b""]
    assert gzip.decompress(b"".join(part["body"] for part in parts)) == b"firstsecond"
