"""Clients that stop reading are dropped: after a time, or when their answers are too large together."""

import asyncio
import socket
from contextlib import ExitStack, asynccontextmanager
from functools import partial

import pytest
import uvicorn
import uvloop
from uvicorn.server import ServerState

from ganger.api import unread_answers
from ganger.api.unread_answers import SendLimitedConnection, UnreadAnswers

BODY = bytes(range(251)) * 4_000


async def _app(scope, _receive, send):
    kind = b"application/x-ndjson" if scope["path"] == "/export" else b"application/json"
    body = BODY[:50_000] if scope["path"] == "/short" else BODY
    headers = [(b"content-type", kind), (b"content-length", b"%d" % len(body))]
    await send({"type": "http.response.start", "status": 200, "headers": headers})
    await send({"type": "http.response.body", "body": body})


@asynccontextmanager
async def _serving(most, send_buffer=4096):
    """Yield the server's open connections, and a function that sends a request and reads one byte."""
    loop, state = asyncio.get_running_loop(), ServerState()
    config = uvicorn.Config(_app, lifespan="off", log_config=None, ws="none")
    protocol = partial(
        SendLimitedConnection, unread=UnreadAnswers(most), config=config, server_state=state, app_state={}
    )
    listener = socket.create_server(("127.0.0.1", 0))
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, send_buffer)
    server = await loop.create_server(protocol, sock=listener)

    async def ask(path="/"):
        client = stack.enter_context(socket.socket())
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        client.setblocking(False)
        await loop.sock_connect(client, listener.getsockname())
        request = f"GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
        await loop.sock_sendall(client, request.encode())
        await loop.sock_recv(client, 1)
        return client

    with ExitStack() as stack:
        stack.callback(server.close)
        async with asyncio.timeout(60):
            yield state.connections, ask


async def _gets_whole_body(client):
    received = bytearray()
    try:
        while more := await asyncio.get_running_loop().sock_recv(client, 1 << 16):
            received += more
    except ConnectionResetError:
        return False
    return received.partition(b"\r\n\r\n")[2] == BODY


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


def test_clients_that_have_waited_longest_make_room_for_other_answers():
    async def run():
        async with _serving(4 * len(BODY)) as (_, ask):
            clients = [await ask() for _ in range(7)]
            return [await _gets_whole_body(each) for each in clients]

    assert uvloop.run(run()) == [False] * 3 + [True] * 4
