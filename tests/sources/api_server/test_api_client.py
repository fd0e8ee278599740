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
from support.api_servers.scripted_api_server import (
    Reply,
    ScriptedApiServer,
    Silence,
    made,
    recorded,
    recorded_body,
    recorded_request,
    recordings,
)

PODS = "/api/v1/pods"


@contextmanager
def _client(url: str, pause: Callable[[float], None] = lambda seconds: None) -> Iterator[ApiClient]:
    access = ClusterAccess(name="prod", cluster=ClusterEntry(server=url), user_name="alice")
    with closing(ApiClient(access, environment={}, pause=pause, patience_s=0.2)) as client:
        yield client


@pytest.mark.parametrize(
    ("first", "pauses"),
    [
        pytest.param(["refused/too-many-requests-429"], [1.0], id="flow control"),
        pytest.param(["refused/kind-just-created-429"] * 2, [1.0, 1.0], id="a kind that was just created"),
        pytest.param(["refused/just-started-403"], [1.0], id="a server that has just started"),
        pytest.param([made(b"", "503 Service Unavailable", Retry_After="7")], [7.0], id="Retry-After"),
        pytest.param(["list/cut"] * 2, [], id="an answer that ends in its middle"),
        pytest.param([Reply(b"", ends=True)], [], id="a connection that was closed meanwhile"),
    ],
)
def test_what_passes_is_asked_again(
    server: ScriptedApiServer, first: list[Reply | str], pauses: list[float]
) -> None:
    waited: list[float] = []
    with _client(server.url, waited.append) as client:
        client.get("/api")
        server.answer(PODS, *first, "list/pages-1")
        assert len(client.get_as(PODS, dict[str, Any])["items"]) == 2
    assert waited == pauses
    assert len(server.asked(PODS)) == len(first) + 1


def test_a_server_that_stays_busy_is_given_up(server: ScriptedApiServer) -> None:
    server.answer(PODS, "refused/too-many-requests-429")
    with _client(server.url) as client, pytest.raises(RequestRefused, match=r"429.*Too many requests"):
        client.get(PODS)


def test_a_compressed_answer_is_read(server: ScriptedApiServer) -> None:
    server.answer(PODS, "list/gzip")
    with _client(server.url) as client:
        assert client.get_as(PODS, dict[str, Any])["kind"] == "PodList"
    assert server.requests[0].headers["accept-encoding"] == "gzip"


READS = [name for name in recordings() if recorded_request(name).startswith("GET ")]


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("name", READS)
def test_every_recorded_answer_is_given_whole_or_told_in_a_line(server: ScriptedApiServer, name: str) -> None:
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
        pytest.param(made(b"<html>Log in"), RequestRefused, "something else than", id="a web page"),
        pytest.param(Reply(b"SSH-2.0-x\r\n", ends=True), Unreachable, "closed the connection", id="no HTTP"),
    ],
)
def test_what_does_not_pass_is_one_line(
    server: ScriptedApiServer, reply: Reply | Silence | str, kind: type[ClusterError], text: str
) -> None:
    server.answer(PODS, reply)
    with _client(server.url) as client, pytest.raises(kind) as raised:
        client.get_as(PODS, dict[str, Any])
    assert text in str(raised.value)
    assert str(raised.value).startswith(f"the API server {server.url} (context 'prod') ")
    assert "\n" not in str(raised.value)


def test_a_server_that_is_not_there() -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
    with _client(f"http://127.0.0.1:{port}") as client, pytest.raises(Unreachable, match="refused; check"):
        client.get("/api")


def test_a_name_that_does_not_exist(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(socket, "getaddrinfo", Mock(side_effect=socket.gaierror))
    with _client("https://api.invalid") as client, pytest.raises(Unreachable, match="its name is not known"):
        client.get("/api")


def test_a_path_of_the_server_stands_before_all_others(server: ScriptedApiServer) -> None:
    server.answer(f"/clusters/a{PODS}", "list/empty")
    with _client(f"{server.url}/clusters/a/") as client:
        client.get(PODS)


def test_every_request_that_could_store_is_a_dry_run(server: ScriptedApiServer) -> None:
    server.answer(PODS, made({}, "201 Created", Warning='299 - "a \\"b\\", c", 299 - "d"'))
    with _client(server.url) as client:
        assert client.dry_run("POST", PODS, {}, {"dryRun": ""}).warnings == ('a "b", c', "d")
        client.dry_run("PATCH", PODS, {}, {})
        client.post_review(PODS, b"{}", dict[str, Any])
    assert [each.query for each in server.requests] == [{"dryRun": "All"}, {"dryRun": "All"}, {}]


def test_a_redirect_cannot_turn_a_dry_run_into_a_write(server: ScriptedApiServer) -> None:
    server.answer(PODS, made(b"", "307 Temporary Redirect", Location="/other"))
    with _client(server.url) as client, pytest.raises(Unreachable, match="changes its query"):
        client.dry_run("POST", PODS, {}, {})
    assert not server.asked("/other")
