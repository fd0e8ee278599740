"""Large answers wait until there is memory for them. Only clients that stop reading are dropped."""

import asyncio
import socket
from contextlib import ExitStack, asynccontextmanager
from functools import partial

import pytest
import uvicorn
import uvloop
from uvicorn.server import ServerState

from ganger.api import unread_answers
from ganger.api.answer_room import AnswerRoom
from ganger.api.unread_answers import SendLimitedConnection

BODY = bytes(range(251)) * 4_000
PARTS = {"/short": [BODY[:50_000]], "/parts": [BODY[:500_000], BODY[500_000:]], "/late": [b"", BODY]}
ROOM_FOR_FOUR = 4 * len(BODY)


async def _app(requests, scope, _receive, send):
    requests.append(scope["path"])
    kind = b"application/x-ndjson" if scope["path"] == "/export" else b"application/json"
    parts = PARTS.get(scope["path"], [BODY])
    headers = [(b"content-type", kind), (b"content-length", b"%d" % sum(map(len, parts)))]
    await send({"type": "http.response.start", "status": 200, "headers": headers})
    for part in parts:
        await send({"type": "http.response.body", "body": part, "more_body": True})
        await asyncio.sleep(0)
    await send({"type": "http.response.body"})


@asynccontextmanager
async def _serving(most, send_buffer=4096, requests=None):
    """Yield the server's open connections, and a function that sends a request and reads one byte.

    `requests` gets the path each time that the application begins an answer.
    """
    loop, state = asyncio.get_running_loop(), ServerState()
    app = partial(_app, [] if requests is None else requests)
    config = uvicorn.Config(app, interface="asgi3", lifespan="off", log_config=None, ws="none")
    protocol = partial(
        SendLimitedConnection, room=AnswerRoom(most), config=config, server_state=state, app_state={}
    )
    listener = socket.create_server(("127.0.0.1", 0))
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, send_buffer)
    server = await loop.create_server(protocol, sock=listener)

    async def ask(path="/", method="GET", *, waits=False):
        client = stack.enter_context(socket.socket())
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        client.setblocking(False)
        await loop.sock_connect(client, listener.getsockname())
        request = f"{method} {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
        await loop.sock_sendall(client, request.encode())
        if not waits:
            await loop.sock_recv(client, 1)
        return client

    with ExitStack() as stack:
        stack.callback(server.close)
        async with asyncio.timeout(60):
            yield state.connections, ask


async def _gets_whole_body(client, body=BODY):
    received = bytearray()
    try:
        while more := await asyncio.get_running_loop().sock_recv(client, 1 << 16):
            received += more
    except ConnectionResetError:
        return False
    return received.partition(b"\r\n\r\n")[2] == body


@pytest.mark.parametrize("path", ["/", "/short"], ids=["being sent", "handed over and closed"])
def test_client_that_does_not_read_is_dropped_but_that_of_an_export_later(monkeypatch, caplog, path):
    monkeypatch.setattr(unread_answers, "_CHECK_S", 0.01)
    monkeypatch.setattr(unread_answers, "STALLED_S", 0.03)

    async def run():
        async with _serving(10**9) as (connections, ask):
            export, _ = await ask("/export"), await ask(path)
            while len(connections) > 1:
                await asyncio.sleep(0.01)
            assert await _gets_whole_body(export)

    uvloop.run(run())
    assert caplog.text.count("was dropped: it has read nothing") == 1


def test_client_that_reads_is_kept_while_only_the_kernels_buffer_shrinks(monkeypatch):
    """Linux takes no more from the server until a third of that buffer is free."""
    monkeypatch.setattr(unread_answers, "_CHECK_S", 0.02)
    monkeypatch.setattr(unread_answers, "STALLED_S", 0.1)
    check = SendLimitedConnection._check_reading

    async def run():
        async with _serving(10**9, send_buffer=200_000) as (connections, ask):
            checked = asyncio.Event()
            monkeypatch.setattr(
                SendLimitedConnection, "_check_reading", lambda *given: (check(*given), checked.set())
            )
            client = await ask()
            for _ in range(15):
                await asyncio.get_running_loop().sock_recv(client, 8192)
                checked.clear()
                await checked.wait()
                assert [each.transport.is_closing() for each in connections] == [False]

    uvloop.run(run())


@pytest.mark.parametrize("path", ["/", "/parts"])
def test_all_clients_that_read_get_their_answers(caplog, path):
    async def run():
        async with _serving(ROOM_FOR_FOUR) as (_, ask):
            clients = [await ask(path, waits=True) for _ in range(30)]
            return await asyncio.gather(*map(_gets_whole_body, clients))

    assert uvloop.run(run()) == [True] * 30
    assert "was dropped" not in caplog.text


def test_large_answer_waits_for_room_but_no_small_one_and_no_write():
    async def run():
        requests = []
        async with _serving(ROOM_FOR_FOUR, requests=requests) as (connections, ask):
            early = [await ask() for _ in range(4)]
            leaving, waiting = await ask("/leaves", waits=True), await ask("/waits", waits=True)
            assert await _gets_whole_body(await ask("/short"), PARTS["/short"][0])
            assert await _gets_whole_body(await ask("/write", "POST"))
            with pytest.raises(BlockingIOError):
                waiting.recv(1)
            leaving.close()
            while len(connections) > 5:
                await asyncio.sleep(0.01)
            assert [await _gets_whole_body(each) for each in (early[0], waiting, *early[1:])] == [True] * 5
        return requests[4:]

    assert uvloop.run(run()) == ["/leaves", "/waits", "/short", "/write", "/waits"]


def test_client_that_does_not_read_makes_room_for_a_waiting_answer(monkeypatch, caplog):
    monkeypatch.setattr(unread_answers, "_CHECK_S", 0.01)
    monkeypatch.setattr(unread_answers, "STALLED_IF_FULL_S", 0.03)

    async def run():
        async with _serving(ROOM_FOR_FOUR) as (_, ask):
            clients = [await ask() for _ in range(5)]
            return [await _gets_whole_body(each) for each in clients]

    assert sorted(uvloop.run(run())) == [False] + [True] * 4
    assert caplog.text.count("was dropped: it has read nothing") == 1


@pytest.mark.parametrize(("path", "method"), [("/", "POST"), ("/late", "GET")], ids=["write", "stream"])
def test_answers_that_cannot_wait_have_twice_the_room(path, method):
    async def run():
        async with _serving(ROOM_FOR_FOUR) as (_, ask):
            clients = [await ask(path, method) for _ in range(11)]
            return [await _gets_whole_body(each) for each in clients]

    assert uvloop.run(run()) == [False] * 3 + [True] * 8
