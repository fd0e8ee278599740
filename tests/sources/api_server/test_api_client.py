"""Requests to an API server that is busy, has just started, is cut off, or does not answer."""

import socket
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from typing import Any
from unittest.mock import Mock

import pytest

from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.errors import ClusterError, CredentialsFailed, RequestRefused, Unreachable
from ganger.sources.api_server.kubeconfig import ClusterAccess, ClusterEntry
from ganger.sources.api_server.link import ServerLink
from support.api_servers.scripted_api_server import (
    Reply,
    ScriptedApiServer,
    Silence,
    http_reply,
    recorded,
    recorded_body,
    recorded_request,
    recordings,
)

PODS = "/api/v1/pods"


@contextmanager
def _client(url: str, pause: Callable[[float], None] = lambda seconds: None) -> Iterator[ApiClient]:
    access = ClusterAccess(name="prod", cluster=ClusterEntry(server=url), user_name="alice")
    with closing(ApiClient(ServerLink(access, environment={}), pause=pause, patience_s=0.2)) as client:
        yield client


@pytest.mark.parametrize(
    ("first", "pauses"),
    [
        pytest.param(["refused/too-many-requests-429"], [1.0], id="flow control"),
        pytest.param(["refused/kind-just-created-429"] * 2, [1.0, 1.0], id="a kind that was just created"),
        pytest.param(["refused/just-started-403"], [1.0], id="a server that has just started"),
        pytest.param([http_reply(b"", "503 Service Unavailable", Retry_After="7")], [7.0], id="Retry-After"),
        pytest.param(["list/cut"] * 2, [], id="an answer that ends in its middle"),
        pytest.param([Reply(b"", ends=True)], [], id="a connection that was closed meanwhile"),
    ],
)
def test_transient_failures_are_retried_with_the_expected_delay(
    server: ScriptedApiServer, first: list[Reply | str], pauses: list[float]
) -> None:
    waited: list[float] = []
    with _client(server.url, waited.append) as client:
        client.get("/api")
        server.answer(PODS, *first, "list/pages-1")
        assert len(client.get_and_decode(PODS, dict[str, Any])["items"]) == 2
    assert waited == pauses
    assert len(server.asked(PODS)) == len(first) + 1


def test_client_gives_up_after_persistent_429_responses(server: ScriptedApiServer) -> None:
    server.answer(PODS, "refused/too-many-requests-429")
    with _client(server.url) as client, pytest.raises(RequestRefused, match=r"429.*Too many requests"):
        client.get(PODS)


def test_a_compressed_answer_is_read(server: ScriptedApiServer) -> None:
    server.answer(PODS, "list/gzip")
    with _client(server.url) as client:
        assert client.get_and_decode(PODS, dict[str, Any])["kind"] == "PodList"
    assert server.requests[0].headers["accept-encoding"] == "gzip"


READS = [name for name in recordings() if recorded_request(name).startswith("GET ")]


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("name", READS)
def test_each_recorded_response_returns_its_body_or_a_one_line_error(
    server: ScriptedApiServer, name: str
) -> None:
    server.answer(PODS, name)
    head, _, _ = recorded(name).content.partition(b"\r\n")
    with _client(server.url) as client:
        if head.endswith(b" 200 OK") and not recorded(name).ends:
            assert client.get(PODS).body == recorded_body(name)
        else:
            with pytest.raises(ClusterError) as raised:
                client.get(PODS)
            assert "\n" not in str(raised.value)


@pytest.mark.parametrize(
    ("reply", "kind", "text"),
    [
        pytest.param("list/cut", Unreachable, "3 times in the middle of an answer", id="cut"),
        pytest.param("refused/etcd-silent-list", Unreachable, "without an answer: it is overl", id="etcd"),
        pytest.param(Silence(), Unreachable, "does not answer: check the network", id="silence"),
        pytest.param("refused/unauthorized-401", CredentialsFailed, "of user 'alice': they", id="401"),
        pytest.param("refused/one-kind-403", RequestRefused, "(403): podgroups.scheduling.k8s.io", id="403"),
        pytest.param("refused/kind-not-created-404", RequestRefused, "(404): 404 page not found", id="404"),
        pytest.param(http_reply(b"<html>Log in"), RequestRefused, "something else than", id="a web page"),
        pytest.param(Reply(b"SSH-2.0-x\r\n", ends=True), Unreachable, "closed the connection", id="no HTTP"),
    ],
)
def test_permanent_failure_raises_one_line_error_that_names_the_server(
    server: ScriptedApiServer, reply: Reply | Silence | str, kind: type[ClusterError], text: str
) -> None:
    server.answer(PODS, reply)
    with _client(server.url) as client, pytest.raises(kind) as raised:
        client.get_and_decode(PODS, dict[str, Any])
    assert text in str(raised.value)
    assert str(raised.value).startswith(f"the API server {server.url} (context 'prod') ")
    assert "\n" not in str(raised.value)


def test_refused_connection_raises_unreachable() -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
    with _client(f"http://127.0.0.1:{port}") as client, pytest.raises(Unreachable, match="refused; check"):
        client.get("/api")


def test_unresolvable_host_name_raises_unreachable(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(socket, "getaddrinfo", Mock(side_effect=socket.gaierror))
    with _client("https://api.invalid") as client, pytest.raises(Unreachable, match="its name is not known"):
        client.get("/api")


def test_path_in_server_url_prefixes_each_request_path(server: ScriptedApiServer) -> None:
    server.answer(f"/clusters/a{PODS}", "list/empty")
    with _client(f"{server.url}/clusters/a/") as client:
        client.get(PODS)


def test_dry_run_always_sends_dry_run_all_and_parses_warning_headers(server: ScriptedApiServer) -> None:
    server.answer(PODS, http_reply({}, "201 Created", Warning='299 - "a \\"b\\", c", 299 - "d"'))
    with _client(server.url) as client:
        assert client.dry_run("POST", PODS, {}, {"dryRun": ""}).warnings == ('a "b", c', "d")
        client.dry_run("PATCH", PODS, {}, {})
        client.post_auth_review(PODS, b"{}", dict[str, Any])
    assert [each.query for each in server.requests] == [{"dryRun": "All"}, {"dryRun": "All"}, {}]


def test_a_redirect_cannot_turn_a_dry_run_into_a_write(server: ScriptedApiServer) -> None:
    server.answer(PODS, http_reply(b"", "307 Temporary Redirect", Location="/other"))
    with _client(server.url) as client, pytest.raises(Unreachable, match="changes its query"):
        client.dry_run("POST", PODS, {}, {})
    assert not server.asked("/other")
