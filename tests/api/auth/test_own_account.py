"""Without `--auth`, a server answers only its own account and root. The clients are real processes."""

import os
import re
import signal
import socket
import struct
import subprocess
import sys
from contextlib import closing

import httpx2
import pytest
from fastapi.testclient import TestClient
from starlette.responses import PlainTextResponse

from ganger.api.auth.address_token import AddressTokenGuard
from ganger.api.connection_owner import can_find_connection_owners, connection_owner
from ganger.api.local_clients import LocalClientGuard
from ganger.asgi import create_app
from support.api_servers.changing_api_server import ChangingApiServer
from support.commands.forking import Forked
from support.commands.record_process import RecordProcess
from support.commands.serving import TIMEOUT_S, serving
from support.commands.ui_process import client_of, running_ui
from support.objects.build import node
from support.paths import REPO
from support.running.api_world import GANGER_V1, NODES
from support.running.threaded_server import listening

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells who owns a connection")
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can act as another account")

NOBODY = 65534
SAVED = str(REPO / "examples" / "clusters" / "kueue-lent.json")
ANSWERS_OK = PlainTextResponse("ok")


def run_as_nobody(script: str) -> str:
    options = {"user": NOBODY, "group": NOBODY, "extra_groups": [], "cwd": "/", "timeout": TIMEOUT_S}
    return subprocess.check_output(["bash", "-c", script], text=True, **options)


def ask_as_nobody(url: str, path: str, method: str = "GET", *, waits: bool = True) -> str:
    request = rf"{method} {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
    script = f"exec 3<>/dev/tcp/127.0.0.1/{httpx2.URL(url).port}; printf '{request}' >&3"
    return run_as_nobody(f"{script}; cat <&3" if waits else script)


@pytest.mark.parametrize(
    ("host", "client_host"), [("127.0.0.1", "127.0.0.1"), ("127.0.0.2", "::ffff:127.0.0.2"), ("::1", "::1")]
)
def test_a_connection_has_an_owner_until_its_client_closes_it(host, client_host):
    try:
        listener = socket.create_server((host, 0), family=socket.AF_INET6 if ":" in host else socket.AF_INET)
        client = socket.create_connection((client_host, listener.getsockname()[1]))
    except OSError as error:
        pytest.skip(f"no IPv6: {error}")
    accepted, address = listener.accept()
    with listener, accepted:
        ends = address[:2], accepted.getsockname()[:2]
        assert connection_owner(*ends) == os.geteuid()
        client.shutdown(socket.SHUT_WR)
        assert connection_owner(*ends) == os.geteuid()
        client.close()
        assert connection_owner(*ends) is None
    assert can_find_connection_owners()


def test_a_listener_on_the_port_of_a_reset_connection_is_not_its_owner():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        # A port that `connect` chooses can be shared with other connections, and so could not be bound.
        with socket.create_connection(listener.getsockname(), source_address=("127.0.0.1", 0)) as client:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            address = client.getsockname()
        with socket.create_server(address):
            assert connection_owner(address, listener.getsockname()) is None


@as_root
@pytest.mark.parametrize(("own_uid", "status"), [(NOBODY, 200), (1000, 403)])
def test_a_server_of_an_ordinary_account_answers_that_account_and_root(monkeypatch, own_uid, status):
    monkeypatch.setattr(os, "geteuid", lambda: own_uid)
    with listening(LocalClientGuard(ANSWERS_OK, "")) as url:
        assert ask_as_nobody(url, "/").startswith(f"HTTP/1.1 {status}")
        assert httpx2.get(url, trust_env=False).text == "ok"


@as_root
@pytest.mark.slow
def test_another_account_gets_only_the_probes_of_serve(tmp_path):
    with serving(tmp_path) as server:
        server.post(NODES, node("a"))
        for method, path in (("DELETE", f"{NODES}/a"), ("GET", "/ui"), ("GET", "/metrics")):
            assert re.search(f"(?s) 403 .*uid {NOBODY}.*--auth", ask_as_nobody(server.url, path, method))
        for probe in ("/livez", "/readyz", "/healthz"):
            assert ask_as_nobody(server.url, probe).endswith("\nok")

        server.process.send_signal(signal.SIGSTOP)  # so the client has left when the server looks at it
        ask_as_nobody(server.url, f"{NODES}/a", "DELETE", waits=False)
        server.process.send_signal(signal.SIGCONT)
        server.post(NODES, node("b"), node("c"))
        assert [each["metadata"]["name"] for each in server.get(NODES)["items"]] == ["a", "b", "c"]


@as_root
@pytest.mark.slow
def test_auth_none_lets_every_account_in(tmp_path):
    with serving(tmp_path, "--auth", "none") as server:
        assert ask_as_nobody(server.url, NODES).startswith("HTTP/1.1 200")


@as_root
@pytest.mark.slow
def test_another_account_cannot_export_from_ui(tmp_path):
    with running_ui(tmp_path, "--no-browser", "-f", SAVED) as process, client_of(process) as client:
        assert client.get(f"{GANGER_V1}/export").status_code == 200
        assert ask_as_nobody(str(client.base_url), f"{GANGER_V1}/export").startswith("HTTP/1.1 403")
        process.terminate()
        process.wait(TIMEOUT_S)


@as_root
@pytest.mark.slow
@pytest.mark.parametrize(("flags", "status"), [((), 403), (("--auth", "none"), 200)])
def test_the_metrics_port_on_loopback_needs_auth_none_for_another_account(tmp_path, flags, status):
    with (
        ChangingApiServer().running() as cluster,
        closing(RecordProcess(cluster.url, "ganger.db", tmp_path)) as recorder,
    ):
        recorder.start("--metrics-port", "0", *flags)
        recorder.wait_for_note("metrics at ")
        (url,) = re.findall(r"metrics at (\S+)", recorder.notes())
        assert ask_as_nobody(url, "/metrics").startswith(f"HTTP/1.1 {status}")
        assert ask_as_nobody(url, "/livez").endswith("\nok")


@as_root
def test_under_uvicorn_another_account_learns_only_that_a_probe_fails(tmp_path):
    app = create_app(tmp_path / "ganger.db")
    with TestClient(app), listening(app) as url:
        app.state.clusters.workers.ended["default"] = "a detail"
        assert "a detail" in httpx2.get(f"{url}/livez", trust_env=False).text
        assert ask_as_nobody(url, "/livez").endswith("[-]failed: see the server's log")
        assert httpx2.get(url + NODES, trust_env=False).status_code == 200
        assert ask_as_nobody(url, NODES).startswith("HTTP/1.1 403")


@pytest.mark.parametrize("header", ["X-Forwarded-For", "Forwarded", "X-Real-IP"])
def test_a_proxy_of_the_own_account_is_refused(header):
    with listening(LocalClientGuard(ANSWERS_OK, "give --auth")) as url:
        reply = httpx2.get(url, headers={header: "testclient"}, trust_env=False)
    assert reply.status_code == 403
    assert reply.json()["message"].endswith("through a proxy: give --auth")


def test_a_connection_whose_owner_cannot_be_found_is_refused():
    guard = LocalClientGuard(ANSWERS_OK, "give --auth")
    reply = TestClient(guard, base_url="http://127.0.0.1", client=("127.0.0.1", 1)).get("/")
    assert reply.status_code == 403
    assert reply.json()["message"].endswith("cannot be found: give --auth")


@pytest.mark.parametrize("wrong", ["", "tokem", "tökén"])
def test_a_wrong_token_in_the_address_opens_nothing(wrong):
    client = TestClient(AddressTokenGuard(ANSWERS_OK, "token"))
    assert client.get("/ui", params={"token": wrong}).status_code == 403
    assert not client.cookies


@pytest.mark.slow
def test_ui_prints_an_address_with_a_token_where_the_system_cannot_tell(tmp_path):
    code = "import sys, ganger.api.server, ganger.cli.main as cli; sys.platform = 'darwin'; cli.main()"
    words = ["-c", code, "ui", "--no-browser", "-f", SAVED]
    with Forked(words, cwd=tmp_path, stdout=subprocess.PIPE, text=True) as process:
        try:
            url = httpx2.URL(process.stdout.readline().strip())
            with httpx2.Client(base_url=url.join("/"), trust_env=False, timeout=TIMEOUT_S) as client:
                assert [client.get(path).status_code for path in ("/ui", NODES, "/livez")] == [403, 403, 200]
                assert client.get(
                    NODES, headers={"Authorization": f"Bearer {url.params['token']}"}
                ).is_success
                page = client.get(url, follow_redirects=True)
                assert (page.status_code, page.url.raw_path) == (200, b"/ui")
                assert client.get(NODES).is_success
        finally:
            process.terminate()


@pytest.mark.slow
def test_the_token_on_the_command_line_of_the_browser_works_only_once(tmp_path):
    code = "import platform, ganger.cli.main as cli; platform.release = lambda: 'microsoft'; cli.main()"
    options = {"cwd": tmp_path, "env": {"BROWSER": "/bin/echo %s"}, "stdout": subprocess.PIPE, "text": True}
    with Forked(["-c", code, "ui", "-f", SAVED], **options) as process:
        try:
            printed, for_browser = (process.stdout.readline().strip() for _ in range(2))
            assert httpx2.URL(printed).params["token"] not in for_browser
            for url, status in ((for_browser, 200), (for_browser, 403), (printed, 200), (printed, 200)):
                reply = httpx2.get(url, follow_redirects=True, trust_env=False, timeout=TIMEOUT_S)
                assert reply.status_code == status
        finally:
            process.kill()
