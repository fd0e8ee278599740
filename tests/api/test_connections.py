"""Half a request is not waited for, and idle connections are bounded, by timers that the test lets run."""

import asyncio
import re
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest
import uvicorn
from uvicorn.server import ServerState

from ganger.api.answer_room import AnswerRoom
from ganger.api.header_limit import MAX_HEADER_BYTES
from ganger.api.idle_connections import (
    MIN_BODY_BYTES,
    REQUEST_TIMEOUT_S,
    IdleConnections,
    TimeLimitedConnection,
)

HEAD = b"GET / HTTP/1.1\r\nHost: localhost\r\n"
BODY = b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 99999\r\n\r\n"


class FakeTransport(asyncio.Transport):
    """The other end of a connection: what was written to it, and whether it was closed."""

    def __init__(self) -> None:
        super().__init__()
        self.written = b""
        self.closed = False
        self.paused = False

    def write(self, data: Any) -> None:
        self.written += data

    def close(self) -> None:
        self.closed = True

    def is_closing(self) -> bool:
        return self.closed

    def pause_reading(self) -> None:
        self.paused = True

    def resume_reading(self) -> None:
        self.paused = False


class Clients:
    """Clients of a server whose time passes when the test says so; `hosts` are those that were asked for."""

    def __init__(self, most_idle: int = 99) -> None:
        self.answer = asyncio.Event()
        self.hosts: list[bytes] = []
        self._idle = IdleConnections(most_idle)
        self._timers: dict[object, Callable[[], None]] = {}
        self._config = uvicorn.Config(
            self._app, interface="asgi3", lifespan="off", log_config=None, ws="none"
        )

    def connect(self) -> tuple[TimeLimitedConnection, FakeTransport]:
        wire = FakeTransport()
        connection = TimeLimitedConnection(
            idle=self._idle,
            room=AnswerRoom(),
            later=self._put_off,
            config=self._config,
            server_state=ServerState(),
            app_state={},
        )
        connection.connection_made(wire)
        return connection, wire

    async def pass_time(self) -> None:
        """Let `REQUEST_TIMEOUT_S` seconds pass."""
        await settled()
        due, self._timers = self._timers, {}
        for each in due.values():
            each()

    def _put_off(self, seconds: float, what: Callable[[], None]) -> Any:
        assert seconds == REQUEST_TIMEOUT_S
        key = object()
        self._timers[key] = what
        return SimpleNamespace(cancel=lambda: self._timers.pop(key, None))

    async def _app(self, scope: Any, receive: Any, send: Any) -> None:
        self.hosts += [value for name, value in scope["headers"] if name == b"host"]
        while (message := await receive())["type"] == "http.request" and message["more_body"]:
            pass
        await self.answer.wait()
        await send({"type": "http.response.start", "status": 200, "headers": [(b"content-length", b"0")]})
        await send({"type": "http.response.body"})


async def settled() -> None:
    for _ in range(10):
        await asyncio.sleep(0)


@pytest.mark.parametrize(
    "sent",
    [
        pytest.param([b""], id="nothing"),
        pytest.param([HEAD], id="half the headers"),
        pytest.param([b"\r\n"], id="empty lines"),
        pytest.param([BODY, b""], id="no body"),
        pytest.param(
            [BODY, b"a" * MIN_BODY_BYTES, b"a" * (MIN_BODY_BYTES - 1)], id="a body that hardly goes on"
        ),
    ],
)
def test_connection_with_an_incomplete_request_is_closed_on_timeout(sent: list[bytes]) -> None:
    """Each part is followed by as much time as a client may take."""

    async def play() -> list[bool]:
        clients = Clients()
        connection, wire = clients.connect()
        closed = []
        for data in sent:
            connection.data_received(data)
            await clients.pass_time()
            closed.append(wire.closed)
        return closed

    assert asyncio.run(play()) == [False] * (len(sent) - 1) + [True]


@pytest.mark.parametrize(
    "sent",
    [
        pytest.param([HEAD + b"\r\n"], id="a request"),
        pytest.param([BODY, *[b"a" * 3333] * 30, b"a" * 9], id="a large body that comes slowly"),
        pytest.param([HEAD + b"\r\n" + HEAD], id="half of the next request"),
    ],
)
def test_connection_stays_open_while_its_response_is_pending(sent: list[bytes]) -> None:
    async def play() -> None:
        clients = Clients()
        connection, wire = clients.connect()
        for data in sent:
            connection.data_received(data)
            await clients.pass_time()
        for _ in range(5):
            await clients.pass_time()
        assert not wire.closed
        clients.answer.set()
        await clients.pass_time()
        assert wire.written.startswith(b"HTTP/1.1 200")
        assert not wire.closed
        await clients.pass_time()
        assert wire.closed, "no further request came"

    asyncio.run(play())


def test_oldest_idle_connection_is_closed_when_over_the_limit() -> None:
    async def play() -> None:
        clients = Clients(most_idle=2)
        (asking, first), (_, second), (_, third) = (clients.connect() for _ in range(3))
        assert (first.closed, second.closed, third.closed) == (True, False, False)
        asking.connection_lost(None)

        asking, asked = clients.connect()
        assert second.closed
        asking.data_received(HEAD + b"\r\n")
        for _ in range(3):
            _, newest = clients.connect()
        await settled()
        assert third.closed
        assert not asked.closed, "it has a request under way"
        clients.answer.set()
        await settled()
        clients.connect()
        assert not asked.closed
        clients.connect()
        assert newest.closed
        clients.connect()
        assert asked.closed

    asyncio.run(play())


@pytest.mark.parametrize(
    ("target", "hosts"),
    [
        pytest.param(b"/path?a=http://b/c", [b"localhost"], id="a path"),
        pytest.param(b"http://localhost/path", [b"localhost"], id="the same"),
        pytest.param(b"http://evil.example:80/path", [], id="another"),
        pytest.param(b"http://a@[::1]/", [], id="odd"),
    ],
)
def test_request_whose_url_and_header_name_two_hosts_is_refused(target: bytes, hosts: list[bytes]) -> None:
    async def play() -> list[bytes]:
        clients = Clients()
        connection, wire = clients.connect()
        connection.data_received(b"GET %b HTTP/1.1\r\nHost: localhost\r\n\r\n" % target)
        await settled()
        assert wire.written.startswith(b"HTTP/1.1 400") == (not hosts)
        return clients.hosts

    assert asyncio.run(play()) == hosts


CHUNKED = b"POST / HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n"
TOO_LONG = b"a" * 2 * MAX_HEADER_BYTES


def send_in_pieces(request: bytes, piece_bytes: int = 1 << 30) -> tuple[list[bytes], bool]:
    """Return the codes of the answers to `request`, and whether the connection is closed after a while."""

    async def play() -> tuple[list[bytes], bool]:
        clients = Clients()
        clients.answer.set()
        connection, wire = clients.connect()
        for start in range(0, len(request), piece_bytes):
            connection.data_received(request[start : start + piece_bytes])
            await settled()
        await clients.pass_time()
        await clients.pass_time()
        return re.findall(rb"HTTP/1\.1 (\d+)", wire.written), wire.closed

    return asyncio.run(play())


@pytest.mark.parametrize("piece_bytes", [1000, 1 << 30])
@pytest.mark.parametrize(
    "sent",
    [
        pytest.param(HEAD + b"a: b\r\n" * MAX_HEADER_BYTES + b"\r\n", id="many headers"),
        pytest.param(HEAD + b"a: " + TOO_LONG, id="one header without an end"),
        pytest.param(b"GET /" + TOO_LONG, id="the request line"),
        pytest.param(b"\r\n" * MAX_HEADER_BYTES, id="empty lines"),
        pytest.param(CHUNKED + b"0\r\na: " + TOO_LONG + b"\r\n\r\n", id="trailers"),
        pytest.param(CHUNKED + b"1;" + TOO_LONG, id="the extension of a chunk"),
    ],
)
def test_headers_beyond_the_limit_get_431(sent: bytes, piece_bytes: int) -> None:
    assert send_in_pieces(sent, piece_bytes) == ([b"431"], True)


@pytest.mark.parametrize(("excess", "code"), [(0, b"200"), (1, b"431")])
def test_the_limit_on_headers_is_exact(excess: int, code: bytes) -> None:
    sent = (HEAD + b"a: ").ljust(MAX_HEADER_BYTES - 4 + excess, b"a") + b"\r\n\r\n"
    assert send_in_pieces(sent)[0] == [code]


def test_bodies_and_earlier_requests_do_not_count_as_headers() -> None:
    head = HEAD + b"a: " + b"a" * (MAX_HEADER_BYTES // 2) + b"\r\nContent-Length: %d\r\n\r\n" % len(TOO_LONG)
    assert send_in_pieces((head + TOO_LONG) * 3, 50_000)[0] == [b"200"] * 3


def test_431_is_not_sent_as_the_answer_to_an_earlier_request() -> None:
    codes, is_closed = send_in_pieces(HEAD + b"\r\nGET /" + TOO_LONG)
    assert codes[:1] != [b"431"]
    assert is_closed
