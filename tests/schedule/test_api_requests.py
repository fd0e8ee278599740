"""The pool of connections, against an HTTP server of the test."""

import json
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Event, Semaphore, Thread
from types import SimpleNamespace

import pytest

from ganger.schedule.api_requests import STRATEGIC_PATCH, RequestPool, WriteRequest
from ganger.sources.api_server.kubeconfig import ClusterAccess, ClusterEntry, UserEntry
from ganger.sources.api_server.link import ServerLink
from support.api_servers.scripted_api_server import ScriptedApiServer, http_reply, serving_tls

PATIENCE_S = 60


@pytest.fixture
def way():
    """A pool of one connection. The server holds `/gated_by_queue` back, and does not answer `/cut`."""
    way = SimpleNamespace(got=[], holds=Event(), release=Event(), woken=Semaphore(0), leads=True)

    class Handler(BaseHTTPRequestHandler):
        def do_PATCH(self):
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])) or "null")
            way.got.append(self.path)
            if self.path == "/held":
                way.holds.set()
                way.release.wait(PATIENCE_S)
            if self.path == "/busy":
                self.send_response(429)
                self.send_header("Retry-After", "500")
                self.end_headers()
            elif self.path == "/fine":
                self.send_response(204)
                self.end_headers()
            elif self.path != "/cut":
                self.send_response(409)
                self.end_headers()
                self.wfile.write(json.dumps({"message": self.headers["Content-Type"], "got": body}).encode())

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        access = ClusterAccess(
            name="test", cluster=ClusterEntry(server=f"http://127.0.0.1:{server.server_port}")
        )
        way.pool = RequestPool(
            ServerLink(access), leads=lambda: way.leads, wake=way.woken.release, connections=1
        )
        way.send = lambda path, **more: way.pool.send(WriteRequest("PATCH", path, {"a": 1}, **more))
        yield way
        way.release.set()
        way.pool.close()
        server.shutdown()


def test_response_has_status_and_body_and_wakes_the_scheduling_loop(way):
    assert way.send("/").result(PATIENCE_S) == (409, {"message": STRATEGIC_PATCH, "got": {"a": 1}})
    assert way.woken.acquire(timeout=PATIENCE_S)


def test_a_success_wakes_the_loop_only_when_its_lane_has_all_answers(way):
    way.send("/held", lane="other")
    assert way.holds.wait(PATIENCE_S)
    gang = [way.send("/fine", lane="gang") for _ in range(5)]
    way.release.set()
    assert [each.result(PATIENCE_S).code for each in gang] == [204] * 5
    way.pool.close()

    assert [way.woken.acquire(blocking=False) for _ in range(3)] == [True, True, False]


def test_pool_does_not_retry_a_request_that_got_no_response(way):
    assert (way.send("/cut").result(PATIENCE_S).code, way.got) == (0, ["/cut"])


def test_a_refused_token_is_replaced_by_the_renewed_one(tmp_path):
    token = tmp_path / "token"
    token.write_text("old")

    def refuse_and_renew(_):
        token.write_text("new")
        return http_reply({}, "401 Unauthorized")

    with ScriptedApiServer(serving_tls()).answer("/a", refuse_and_renew, http_reply({})).running() as server:
        cluster = ClusterEntry(server=server.url, insecure_skip_tls_verify=True)
        access = ClusterAccess(name="test", cluster=cluster, user=UserEntry(token_file=str(token)))
        with closing(RequestPool(ServerLink(access), leads=lambda: True, wake=lambda: None)) as pool:
            assert pool.send(WriteRequest("POST", "/a", {})).result(PATIENCE_S).ok
    assert [each.headers["authorization"] for each in server.requests] == ["Bearer old", "Bearer new"]


def test_urgent_requests_are_sent_first_and_round_robin_across_lanes(way):
    way.send("/held")
    assert way.holds.wait(PATIENCE_S)
    last = way.send("/status")
    sent = [way.send(f"/{name}", urgent=True, lane=name[0]) for name in ("a1", "a2", "a3", "b1")]
    assert sent[2].cancel()
    way.release.set()
    last.result(PATIENCE_S)
    assert way.got == ["/held", "/a1", "/b1", "/a2", "/status"]


def test_retry_after_delays_only_its_lane_and_does_not_block_pool_close(way):
    assert way.send("/busy", lane="Events").result(PATIENCE_S).code == 429
    held = way.send("/next", urgent=True, lane="Events")
    way.send("/other").result(PATIENCE_S)
    way.pool.close()
    assert (held.result(PATIENCE_S).code, way.got) == (0, ["/busy", "/other"])


def test_queued_request_is_not_sent_after_leadership_is_lost(way):
    way.send("/held")
    assert way.holds.wait(PATIENCE_S)
    waiting, way.leads = way.send("/late"), False
    way.release.set()
    assert (waiting.result(PATIENCE_S).code, way.got) == (0, ["/held"])


def test_settling_waits_for_a_request_in_flight_and_sends_no_other(way):
    held = way.send("/held")
    assert way.holds.wait(PATIENCE_S)
    queued = way.send("/queued")
    assert not way.pool.drain(0)
    way.release.set()
    assert way.pool.drain(PATIENCE_S)
    assert (held.result(0).code, queued.result(0).code, way.got) == (409, 0, ["/held"])
