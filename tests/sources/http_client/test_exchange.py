"""`Transport.exchange` must behave like `Transport.request`, which urllib3 sends, so most tests run both."""

import gzip
import socket
import ssl
import zlib
from base64 import b64decode
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from select import select
from threading import Event
from urllib.parse import urlsplit

import pytest
import trustme
from urllib3 import BaseHTTPResponse

from ganger.sources.http_client.exchange import (
    MAX_HEAD_BYTES,
    WholeResponse,
    host_header_value,
    read_response,
)
from ganger.sources.http_client.transport import NoAnswer, NoRoute, Transport, read_body
from support.api_servers.mock_proxy import proxy
from support.api_servers.scripted_api_server import (
    Reply,
    Request,
    ScriptedApiServer,
    Silence,
    ca_entry,
    http_reply,
    serving_tls,
)

OK = b"HTTP/1.1 200 OK\r\n"
CHUNKED = OK + b"Transfer-Encoding: chunked\r\n\r\n"
NEXT = http_reply(b"next")
LARGE = b"x" * (2 * MAX_HEAD_BYTES)


def _tls() -> ssl.SSLContext:
    return ssl.create_default_context(cadata=b64decode(ca_entry()["certificate-authority-data"]).decode())


class Client:
    def __init__(self, transport: Transport, method: str) -> None:
        self.transport = transport
        self._send = getattr(transport, method)

    def post(
        self,
        target: str = "/a",
        headers: Sequence[tuple[str, str]] = (),
        body: bytes | None = b"{}",
        patience_s: float = 30,
    ) -> BaseHTTPResponse | WholeResponse:
        return self._send("POST", target, headers, body, patience_s=patience_s)

    def ask(self) -> bytes:
        return read_body(self.post())


Connect = Callable[..., Client]


@pytest.fixture(params=["request", "exchange"])
def connect(request: pytest.FixtureRequest, tls_server: ScriptedApiServer) -> Iterator[Connect]:
    """Makes clients. They are closed before `tls_server`, which waits for its connections to end."""
    with ExitStack() as stack:

        def connect(url: str, through: str | None = None, tls: Callable[[], ssl.SSLContext] = _tls) -> Client:
            transport = Transport(urlsplit(url), proxy=urlsplit(through) if through else None, tls=tls)
            return Client(stack.enter_context(closing(transport)), request.param)

        yield connect


@pytest.mark.parametrize(
    ("reply", "body"),
    [
        pytest.param(http_reply(b"ab"), b"ab", id="a length"),
        pytest.param(http_reply(LARGE), LARGE, id="large"),
        pytest.param(Reply(b"HTTP/1.1 204 No Content\r\n\r\n"), b"", id="no content"),
        pytest.param(Reply(CHUNKED + b"1\r\na\r\n1;x=y\r\nb\r\n0\r\nT: t\r\n\r\n"), b"ab", id="chunks"),
        pytest.param(Reply(OK + b"\r\nab", ends=True), b"ab", id="until the connection ends"),
        pytest.param(Reply(b"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nab", ends=True), b"ab", id="1.0"),
        pytest.param(http_reply(b"ab", Connection="close")._replace(ends=True), b"ab", id="close"),
        pytest.param(http_reply(gzip.compress(b"ab"), Content_Encoding="gzip"), b"ab", id="gzip"),
        pytest.param(http_reply(zlib.compress(b"ab"), Content_Encoding="deflate"), b"ab", id="deflate"),
        pytest.param(Reply(b"HTTP/1.1 100 Continue\r\n\r\n" + http_reply(b"ab").content), b"ab", id="100"),
        pytest.param(Reply(http_reply(b"ab").content + http_reply(b"cd").content), b"ab", id="two answers"),
        pytest.param(Reply(http_reply(b"ab").content + b"HTTP/1.1 2"), b"ab", id="one answer and a half"),
        pytest.param(Reply(http_reply(b"ab").content + b"rubbish"), b"ab", id="rubbish after the answer"),
    ],
)
def test_an_answer_is_read_and_leaves_nothing_for_the_next_request(
    connect: Connect, tls_server: ScriptedApiServer, reply: Reply, body: bytes
) -> None:
    client = connect(tls_server.answer("/a", reply, NEXT).url)
    assert [client.ask(), client.ask()] == [body, b"next"]


@pytest.mark.parametrize(
    "content",
    [
        pytest.param(b"", id="nothing"),
        pytest.param(OK[:7], id="half a status line"),
        pytest.param(b"SSH-2.0\r\n\r\n", id="not HTTP"),
        pytest.param(b"HTTP/1.1 100 Continue\r\n\r\n", id="only an interim answer"),
        pytest.param(OK + b"Content-Length: 3\r\n\r\nab", id="too short"),
        pytest.param(CHUNKED + b"2\r\nab\r\n", id="no last chunk"),
        pytest.param(CHUNKED + b"zz\r\nab\r\n", id="a bad chunk"),
        pytest.param(http_reply(b"ab", Content_Encoding="gzip", Connection="close").content, id="not gzip"),
        pytest.param(http_reply(b"", Long=LARGE.decode()).content, id="a long header"),
        pytest.param(OK + b"A: b\r\n" * (MAX_HEAD_BYTES // 5) + b"\r\n", id="many headers"),
    ],
)
def test_a_broken_answer_is_no_answer_and_the_request_is_not_repeated(
    connect: Connect, server: ScriptedApiServer, content: bytes
) -> None:
    client = connect(server.answer("/a", NEXT, Reply(content, ends=True), NEXT).url)
    client.ask()
    with pytest.raises(NoAnswer):
        client.ask()
    assert len(server.requests) == 2
    assert client.ask() == b"next"


def test_status_and_headers_are_known_although_the_body_is_cut(
    connect: Connect, server: ScriptedApiServer
) -> None:
    head = b"HTTP/1.1 429 Too Many\r\nretry-after: 7\r\nWarning: a\r\nWarning: b\r\nEmpty: \r\n"
    response = connect(server.answer("/a", Reply(head + b"Content-Length: 9\r\n\r\n", ends=True)).url).post()
    found = [response.headers[name] for name in ("retry-after", "warning", "empty")]
    assert (response.status, found) == (429, ["7", "a, b", ""])
    with pytest.raises(NoAnswer):
        read_body(response)


def test_an_answer_may_arrive_byte_by_byte() -> None:
    early = b"HTTP/1.1 103 Early Hints\r\nLink: a\r\n\r\n"
    content = early + CHUNKED + b"2\r\nab\r\n0\r\nTrailer: t\r\n\r\n"
    pieces = (bytes([each]) for each in content)
    response, is_reusable = read_response(lambda _: next(pieces))
    assert (response.status, response.read(), is_reusable) == (200, b"ab", True)
    assert list(response.headers) == ["transfer-encoding"]


@pytest.mark.parametrize("reply", [Silence(), Reply(CHUNKED)], ids=["before the head", "in the body"])
def test_a_silent_server_times_out(
    connect: Connect, tls_server: ScriptedApiServer, reply: Reply | Silence
) -> None:
    client = connect(tls_server.answer("/a", NEXT, reply).url)
    client.ask()
    with pytest.raises(NoAnswer) as raised:
        read_body(client.post(patience_s=0.1))
    assert isinstance(raised.value.cause, TimeoutError)


def test_a_connection_that_the_server_has_closed_is_replaced_before_sending(
    connect: Connect, tls_server: ScriptedApiServer
) -> None:
    client = connect(tls_server.answer("/a", http_reply(b"ab")._replace(ends=True), NEXT).url)
    client.ask()
    (idle,) = client.transport._connections.open
    assert select([idle.sock], [], [], 30)[0]
    assert (client.ask(), len(tls_server.requests)) == (b"next", 2)


@pytest.mark.parametrize("body", [None, b"{}", LARGE], ids=["none", "small", "large"])
def test_a_request_arrives_with_its_target_headers_and_body(
    connect: Connect, tls_server: ScriptedApiServer, body: bytes | None
) -> None:
    client = connect(tls_server.answer("/below/a%20%C5%91%0D%0B", NEXT).url + "/below")
    read_body(client.post("/a ő%0D\v?dryRun=All", [("Impersonate-User", "ő")], body))
    headers = {
        "host": f"127.0.0.1:{tls_server.port}",
        "accept-encoding": "identity",
        "content-length": str(len(body or b"")),
        "user-agent": "ganger",
        "impersonate-user": "ő",
    }
    assert tls_server.requests == [
        Request("/below/a%20%C5%91%0D%0B", {"dryRun": "All"}, headers, body or b"", "POST")
    ]


@pytest.mark.parametrize(
    ("origin", "host"),
    [
        ("https://API.example.com:443", "api.example.com"),
        ("http://a:443", "a:443"),
        ("https://[fe80::1%25eth0]:6443", "[fe80::1]:6443"),
    ],
)
def test_the_host_header_has_no_default_port_and_no_zone(origin: str, host: str) -> None:
    assert host_header_value(origin) == host


@pytest.mark.parametrize(
    "header", [("A", "b\r\nC: d"), ("A", "b\n"), ("A", "b\rc"), ("A: b", "c"), ("", "a")]
)
def test_a_header_that_would_break_its_line_is_not_sent(
    connect: Connect, server: ScriptedApiServer, header: tuple[str, str]
) -> None:
    with pytest.raises(NoAnswer):
        connect(server.url).post(headers=[header])
    assert server.requests == []


def test_a_redirect_is_followed_with_the_body(connect: Connect, server: ScriptedApiServer) -> None:
    server.answer("/a", http_reply(b"moved", "307 Moved", Location="/b")).answer("/b", NEXT)
    assert (connect(server.url).ask(), server.requests[-1].body) == (b"next", b"{}")


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("scheme", ["http", "https", "socks5"])
@pytest.mark.parametrize("which", ["server", "tls_server"])
def test_requests_share_one_connection_through_a_proxy(
    request: pytest.FixtureRequest, connect: Connect, scheme: str, which: str
) -> None:
    server = request.getfixturevalue(which).answer("/a", NEXT)
    with proxy(scheme, server.port) as running:
        client = connect(server.url, f"{scheme}://u:p@{running.address}")
        for _ in range(2):
            assert [client.ask(), client.ask()] == [b"next", b"next"]
            client.transport.close()
    assert running.asked == [f"127.0.0.1:{server.port}"] * 2
    assert {each.headers["host"] for each in server.requests} == {f"127.0.0.1:{server.port}"}
    is_forwarded = which == "server" and scheme != "socks5"
    assert {"proxy-authorization" in each.headers for each in server.requests} == {is_forwarded}


@pytest.mark.parametrize("scheme", ["http", "https", "socks5"])
def test_a_proxy_that_refuses_is_named(connect: Connect, tls_server: ScriptedApiServer, scheme: str) -> None:
    with proxy(scheme, tls_server.port) as running, pytest.raises(NoRoute, match="through the proxy"):
        connect(tls_server.url, f"{scheme}://u:wrong@{running.address}").ask()


def test_a_refused_connection_has_its_cause(connect: Connect) -> None:
    with socket.socket() as not_listening:
        not_listening.bind(("127.0.0.1", 0))
        with pytest.raises(NoAnswer) as raised:
            connect(f"http://127.0.0.1:{not_listening.getsockname()[1]}").ask()
    assert isinstance(raised.value.cause, ConnectionRefusedError)


def test_a_server_with_another_name_gets_no_request(connect: Connect) -> None:
    with ScriptedApiServer(serving_tls("other")).running() as server, pytest.raises(NoAnswer) as raised:
        connect(server.url).ask()
    assert isinstance(raised.value.cause, ssl.SSLCertVerificationError)
    assert server.requests == []


def test_a_new_connection_presents_the_current_client_certificate(connect: Connect) -> None:
    authority, serving = trustme.CA(), serving_tls()
    authority.configure_trust(serving)
    serving.verify_mode = ssl.CERT_REQUIRED
    without, renewed = _tls(), _tls()
    authority.issue_cert("ganger").configure_cert(renewed)
    with ScriptedApiServer(serving).answer("/a", NEXT).running() as server:
        client = connect(server.url, tls=iter([without, renewed]).__next__)
        with pytest.raises(NoAnswer):
            client.ask()
        assert (client.ask(), len(server.requests)) == (b"next", 1)
        client.transport.close()


def test_abort_ends_a_request_that_waits(connect: Connect, tls_server: ScriptedApiServer) -> None:
    has_arrived = Event()

    def stay_silent(_: Request) -> Reply:
        has_arrived.set()
        return Reply(b"")

    client = connect(tls_server.answer("/a", stay_silent).url)
    with ThreadPoolExecutor() as threads:
        asking = threads.submit(client.ask)
        assert has_arrived.wait(30)
        client.transport.abort()
        assert isinstance(asking.exception(10), NoAnswer)
