"""Long-lived clients recover together: from dead connections, and from credentials that were refused."""

import json
import ssl
import sys
from contextlib import ExitStack, closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Barrier, Semaphore, Thread
from types import SimpleNamespace

import pytest
import trustme

from ganger.schedule.api_requests import RequestPool, WriteRequest
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.errors import ClusterError
from ganger.sources.api_server.link import MAX_IDLE_S, ServerLink
from ganger.sources.api_server.opening import resolve_cluster_access
from support.api_servers.forwarder import forwarding
from support.api_servers.scripted_api_server import ca_entry, serving_tls, write_kubeconfig

PATIENCE_S = 60
AUTHORITY = trustme.CA()
PLUGIN = """
import pathlib, sys
folder = pathlib.Path(sys.argv[1])
with (folder / "runs").open("a") as runs:
    runs.write("x")
print('{"apiVersion": "client.authentication.k8s.io/v1", "status": %s}' % (folder / "status").read_text())
"""


class Handler(BaseHTTPRequestHandler):
    """Like kube-apiserver, it keeps a connection open after a 401."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        world = self.server.world
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        certificate = self.connection.getpeercert()
        who = certificate["subjectAltName"][0][1] if certificate else self.headers["Authorization"]
        world.asked_by.append(who)
        code, body = world.status_for(who), json.dumps({"message": world.message}).encode()
        self.send_response_only(code)
        for warning in world.warnings:
            self.send_header("Warning", f'299 - "{warning}"')
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET  # noqa: N815 — the names of http.server


@pytest.fixture
def world(tmp_path):
    """A server behind a forwarder."""
    world = SimpleNamespace(asked_by=[], status_for=lambda _: 200, message="", warnings=[])
    tls = serving_tls()
    AUTHORITY.configure_trust(tls)
    tls.verify_mode = ssl.CERT_OPTIONAL
    with ExitStack() as stack:
        server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        server.world, server.socket = world, tls.wrap_socket(server.socket, server_side=True)
        Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        stack.callback(server.shutdown)
        world.forwarder = stack.enter_context(forwarding(server.server_port))

        def link(user=None, **options):
            url = f"https://127.0.0.1:{world.forwarder.port}"
            file = write_kubeconfig(tmp_path, url, cluster=ca_entry(), user=user or {"token": "t"})
            return ServerLink(resolve_cluster_access(None, file), **options)

        world.link, world.closing = link, lambda each: stack.enter_context(closing(each))
        yield world


@pytest.fixture(params=["reads", "reviews", "writes"])
def connect(request, world):
    """Makes a client with one connection. Calling the client sends a request, and says if it succeeded."""

    def connect(link):
        if request.param == "writes":
            pool = world.closing(RequestPool(link, leads=lambda: True, wake=lambda: None, connections=1))
            return lambda patience_s=PATIENCE_S: (
                pool.send(WriteRequest("POST", "/", {}, patience_s=patience_s)).result(PATIENCE_S).ok
            )
        client = world.closing(ApiClient(link))

        def ask(patience_s=None):
            try:
                if request.param == "reads" or patience_s:
                    client.get_and_decode("/", dict, patience_s=patience_s or PATIENCE_S)
                else:
                    client.post_auth_review("/", b"{}", dict)
            except ClusterError:
                return False
            return True

        return ask

    return connect


def plugin(folder, **status):
    (folder / "status").write_text(json.dumps(status))
    command = {"command": sys.executable, "args": ["-S", "-c", PLUGIN, str(folder)]}
    return {"exec": {"apiVersion": "client.authentication.k8s.io/v1", "interactiveMode": "Never", **command}}


def pem_of(name):
    return AUTHORITY.issue_cert(name).private_key_and_cert_chain_pem.bytes().decode()


def test_one_timeout_replaces_the_other_idle_connections_once(world, connect):
    link = world.link()
    clients = [connect(link) for _ in range(3)]
    assert all(ask() for ask in clients)
    world.forwarder.drop_old_flows()
    assert not clients[0](patience_s=0.05)
    assert all(ask() for ask in clients * 2)
    assert world.forwarder.flows == 6


def test_one_reset_replaces_the_other_idle_connections(world):
    link = world.link()
    pools = [
        world.closing(RequestPool(link, leads=lambda: True, wake=lambda: None, connections=1)) for _ in "abc"
    ]

    def codes():
        return [pool.send(WriteRequest("POST", "/", {})).result(PATIENCE_S).code for pool in pools]

    assert codes() == [200, 200, 200]
    world.forwarder.drop_old_flows(resets=True)
    assert codes() == [0, 200, 200]


def test_a_connection_that_was_idle_for_long_is_replaced(world, connect):
    now_s = 0
    ask = connect(world.link(steady=lambda: now_s))
    flows = []
    for idle_s in (0, MAX_IDLE_S - 1, MAX_IDLE_S - 1, MAX_IDLE_S + 1):
        now_s += idle_s
        assert ask()
        flows.append(world.forwarder.flows)
    assert flows == [1, 1, 1, 2]


def test_a_certificate_that_was_renewed_on_disk_is_used_after_a_401(world, connect, tmp_path):
    (tmp_path / "client.pem").write_text(pem_of("old"))
    ask = connect(world.link({"client-certificate": "client.pem", "client-key": "client.pem"}))
    assert ask()
    (tmp_path / "client.pem").write_text(pem_of("new"))
    world.status_for = lambda who: 401 if who == "old" else 200
    assert ask()
    assert world.asked_by == ["old", "old", "new"]


def test_a_plugins_new_certificate_replaces_the_connections_with_the_old_one(world, connect, tmp_path):
    old, new = pem_of("old"), pem_of("new")
    link = world.link(plugin(tmp_path, clientCertificateData=old, clientKeyData=old))
    clients = [connect(link) for _ in range(2)]
    assert all(ask() for ask in clients)
    plugin(tmp_path, clientCertificateData=new, clientKeyData=new)
    world.status_for = lambda who: 401 if who == "old" else 200
    assert all(ask() for ask in clients)
    assert (world.asked_by[2:], (tmp_path / "runs").read_text()) == (["old", "new", "new"], "xx")


def test_requests_in_flight_with_one_refused_token_run_the_plugin_once(world, tmp_path):
    link = world.link(plugin(tmp_path, token="old"))
    pool = world.closing(RequestPool(link, leads=lambda: True, wake=lambda: None))
    in_flight, turn = Barrier(4, lambda: plugin(tmp_path, token="new"), PATIENCE_S), Semaphore(1)

    def status_for(who):
        """Each 401 follows the retry of the request before."""
        if who == "Bearer new":
            turn.release()
            return 200
        in_flight.wait()
        turn.acquire(timeout=PATIENCE_S)
        return 401

    world.status_for = status_for
    answers = [pool.send(WriteRequest("POST", "/", {})) for _ in range(4)]
    assert all(each.result(PATIENCE_S).ok for each in answers)
    assert (tmp_path / "runs").read_text() == "xx"


def test_a_webhooks_401_does_not_run_the_plugin_again(world, connect, tmp_path):
    world.status_for, world.message = lambda _: 401, 'admission webhook "a" denied the request'
    assert not connect(world.link(plugin(tmp_path, token="t")))()
    assert (world.asked_by, (tmp_path / "runs").read_text()) == (["Bearer t"], "x")


def test_each_warning_is_reported_once_for_all_connections(world, connect):
    said = []
    link = world.link(warn=said.append)
    for world.warnings in (["a"], ["a", r"100% \"b\"" + "\tc"], ["a"]):
        assert connect(link)()
    assert said == ["the API server warns: a", 'the API server warns: 100% "b" c']
