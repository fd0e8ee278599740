"""What all clients share: redirects, a pool for threads, and an end from another thread."""

import ssl
from base64 import b64decode
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from threading import Barrier, Event
from urllib.parse import urlsplit

import pytest

from ganger.sources.http_client.transport import NoAnswer, NoRoute, Transport, read_body, stream_body
from support.api_servers.mock_proxy import proxy
from support.api_servers.scripted_api_server import (
    Reply,
    Request,
    ScriptedApiServer,
    ca_entry,
    http_reply,
    serving_tls,
)

TOKEN = [("Authorization", "Bearer t")]


def _tls() -> ssl.SSLContext:
    return ssl.create_default_context(cadata=b64decode(ca_entry()["certificate-authority-data"]).decode())


@contextmanager
def _transport(url: str, through: str | None = None, connections: int = 1) -> Iterator[Transport]:
    by = urlsplit(through) if through else None
    with closing(Transport(urlsplit(url), proxy=by, tls=_tls, connections=connections)) as transport:
        yield transport


def _ask(transport: Transport, method: str = "GET", body: bytes | None = None) -> bytes:
    return read_body(transport.request(method, "/a", TOKEN, body, patience_s=10))


def _redirect_to(location: str, status: int = 307) -> Reply:
    return http_reply(b"moved", f"{status} Moved", Location=location)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("method", "status"), [*(("GET", each) for each in (301, 302, 303, 307, 308)), ("POST", 307)]
)
def test_a_redirect_on_the_same_host_is_followed(
    tls_server: ScriptedApiServer, method: str, status: int
) -> None:
    tls_server.answer("/a", _redirect_to("b?by=a@b", status)).answer("/b", http_reply(b"here"))
    with _transport(tls_server.url) as transport:
        assert _ask(transport, method, b"{}") == b"here"
    last = tls_server.requests[-1]
    assert (last.query, last.body, last.headers["authorization"]) == ({"by": "a@b"}, b"{}", "Bearer t")


@pytest.mark.parametrize("secured", [True, False])
def test_redirect_to_another_port_forwards_the_token_only_over_tls(
    server: ScriptedApiServer, secured: bool
) -> None:
    with (
        ScriptedApiServer(serving_tls() if secured else None)
        .answer("/b", http_reply(b"here"))
        .running() as other
    ):
        server.answer("/a", _redirect_to(f"{other.url}/b"))
        with _transport(server.url) as transport:
            assert _ask(transport) == b"here"
    assert ("authorization" in other.requests[0].headers) == secured


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("method", "location", "status", "told"),
    [
        ("GET", "https://u:SECRET@localhost:{port}/b?state=SECRET", 307, "only redirects on the same host"),
        ("GET", "//localhost:{port}/b", 302, "only redirects on the same host"),
        ("GET", "http://127.0.0.1:{port}/b", 307, "from https to http"),
        ("POST", "/b", 302, "a POST does not follow the status 302"),
        ("GET", "/a", 307, "more than 10 times"),
        ("GET", "https://[", 307, "something else than a URL"),
        ("GET", "ftp://127.0.0.1:{port}", 307, "something else than a URL"),
    ],
)
def test_cross_host_downgrading_looping_or_invalid_redirects_are_refused(
    tls_server: ScriptedApiServer,
    server: ScriptedApiServer,
    method: str,
    location: str,
    status: int,
    told: str,
) -> None:
    tls_server.answer("/a", _redirect_to(location.format(port=server.port), status))
    with _transport(tls_server.url) as transport, pytest.raises(NoRoute, match=told) as raised:
        _ask(transport, method)
    assert "SECRET" not in str(raised.value)
    assert server.requests == tls_server.asked("/b") == []


def test_concurrent_threads_reuse_a_bounded_connection_pool(tls_server: ScriptedApiServer) -> None:
    together = Barrier(16, timeout=30)

    def answer(request: Request) -> Reply:
        together.wait()
        return http_reply(request.body)

    tls_server.answer("/a", answer)
    bodies = [b"%d" % number for number in range(48)]
    with (
        proxy("socks5", tls_server.port) as counting,
        _transport(tls_server.url, f"socks5://u:p@{counting.address}", connections=16) as transport,
        ThreadPoolExecutor(16) as threads,
    ):
        assert list(threads.map(lambda body: _ask(transport, "PATCH", body), bodies)) == bodies
    assert len(counting.asked) == 16


def test_delete_is_not_retried_when_connection_closes_without_response(server: ScriptedApiServer) -> None:
    server.answer("/a", http_reply(b""), Reply(b"", ends=True), http_reply(b""))
    with _transport(server.url) as transport:
        _ask(transport)
        with pytest.raises(NoAnswer):
            _ask(transport, "DELETE")
    assert len(server.requests) == 2


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("scheme", [None, "http", "https", "socks5"])
@pytest.mark.parametrize("connection", [b"keep-alive", b"close"])
def test_abort_from_another_thread_ends_stream_and_blocks_new_requests(
    tls_server: ScriptedApiServer, scheme: str | None, connection: bytes
) -> None:
    head = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nConnection: %s\r\n\r\n" % connection
    tls_server.answer("/a", Reply(head + b"2\r\na\n\r\n"))
    has_read = Event()

    def read(transport: Transport) -> None:
        for piece in stream_body(transport.request("GET", "/a", [], patience_s=600), burst_s=0.04):
            assert piece == b"a\n"
            has_read.set()

    with (
        proxy(scheme or "http", tls_server.port) as running,
        _transport(tls_server.url, scheme and f"{scheme}://u:p@{running.address}") as transport,
        ThreadPoolExecutor() as threads,
    ):
        reading = threads.submit(read, transport)
        assert has_read.wait(10)
        transport.abort()
        assert isinstance(reading.exception(10), NoAnswer)
        with pytest.raises(NoRoute, match="not asked any more"):
            _ask(transport)
