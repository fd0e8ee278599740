"""The server as a process: from an empty folder to a bound gang, killed in between."""

import signal
import sqlite3
import subprocess
import threading
import time
from pathlib import Path

import httpx2
import pytest

from support.commands.serving import GANGER, TIMEOUT_S, Server, serving, start_server
from support.objects.build import group, node, pod
from support.running.api_world import GANGER_V1, GROUPS, NODES, PODS


@pytest.mark.slow
def test_pending_gang_survives_a_server_kill_and_is_bound_after_restart(
    tmp_path: Path, location: str
) -> None:
    with serving(tmp_path, store=location) as server:
        server.post(GROUPS, group("g", min_count=2))
        server.post(PODS, pod("a", cpu="8", group="g"), pod("b", cpu="8", group="g"))
        refused_at = server.follow_until("GroupAttempted")
        why = server.get(f"{GANGER_V1}/namespaces/default/podgroups/g/why")
        assert (why["verdict"], why["quorum"]["minCount"]) == ("Unschedulable", 2)
        acknowledged = server.get(f"{GANGER_V1}/log/head")
        server.kill()

    with serving(tmp_path, store=location) as server:
        assert server.get(f"{GANGER_V1}/log/{acknowledged['position']}")["hash"] == acknowledged["hash"]
        server.post(NODES, node("n1", cpu="8"), node("n2", cpu="8"))
        server.follow_until("PodBound", after=refused_at)
        for name in ("a", "b"):
            assert server.get(f"{PODS}/{name}")["spec"]["nodeName"] in ("n1", "n2")
        for path in (f"{PODS}/a", f"{PODS}/b"):
            assert server.client.delete(path, params={"gracePeriodSeconds": 0}).status_code == 200
        assert server.client.delete(f"{GROUPS}/g").status_code == 200
        assert server.client.get(f"{GROUPS}/g").status_code == 404
        history = server.get(f"{GANGER_V1}/namespaces/default/podgroups/g/history")["items"]
        types = [item["event"]["type"] for item in history]
        assert (types[0], types[-1]) == ("PodGroupAdded", "PodGroupDeleted")
        assert {"GroupAttempted", "PodBound"} <= set(types)
        assert server.stop() == 0


@pytest.mark.slow
def test_acknowledged_writes_survive_a_server_kill(tmp_path: Path) -> None:
    acknowledged: dict[str, str] = {}
    enough = threading.Event()

    def create(server: Server, client: int) -> None:
        with httpx2.Client(base_url=server.client.base_url, timeout=TIMEOUT_S) as http:
            for number in range(1_000):
                name = f"p{client}-{number}"
                try:
                    reply = http.post(PODS, json=pod(name, cpu="1"))
                except httpx2.TransportError:
                    return
                acknowledged[name] = reply.json()["metadata"]["resourceVersion"]
                if len(acknowledged) >= 60:
                    enough.set()

    with serving(tmp_path) as server:
        clients = [threading.Thread(target=create, args=(server, number)) for number in range(6)]
        for client in clients:
            client.start()
        assert enough.wait(TIMEOUT_S)
        server.kill()
        for client in clients:
            client.join(TIMEOUT_S)

    with serving(tmp_path, "--no-worker") as server:
        items = server.get(f"{GANGER_V1}/log?limit=10000")["items"]
        kept = {
            item["event"]["payload"]["key"].removeprefix("default/"): str(item["event"]["position"])
            for item in items
            if item["event"]["type"] == "PodAdded"
        }
        assert kept | acknowledged == kept
        assert server.stop() == 0


def test_sigterm_right_after_startup_stops_the_server_with_exit_0(tmp_path: Path) -> None:
    with start_server(tmp_path) as process:
        try:
            assert "serving" in process.stderr.readline()
            process.terminate()
            assert process.wait(TIMEOUT_S) == 0
        finally:
            process.kill()


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_signal_stops_the_server_cleanly_despite_an_open_log_stream(tmp_path: Path, number: int) -> None:
    with serving(tmp_path) as server:
        server.post(NODES, node("n"))
        headers = {"Accept": "text/event-stream"}
        with server.client.stream("GET", f"{GANGER_V1}/log", headers=headers) as stream:
            lines = stream.iter_lines()
            assert [next(lines).partition(":")[0] for _ in range(2)] == ["id", "data"]
            assert server.stop(number) == 0
            assert [line for line in lines if line.startswith("id: ")] == []
    with serving(tmp_path) as server:
        assert server.post(PODS, pod("p", cpu="1"))[0]["metadata"]["name"] == "p"
        server.follow_until("PodBound")


@pytest.mark.slow
def test_quiet_streams_send_their_headers_at_once(tmp_path: Path) -> None:
    paths = (
        f"{PODS}?watch=true",
        f"{NODES}?watch=true&resourceVersion=1",
        f"{GANGER_V1}/log?type=PodBound",
        f"{GANGER_V1}/periods",
    )
    with serving(tmp_path) as server:
        server.post(NODES, node("n"))
        for path in paths:
            with server.client.stream("GET", path, headers={"Accept": "text/event-stream, */*"}) as stream:
                assert stream.status_code == 200


def test_allowed_host_option_admits_only_those_hosts_and_localhost(tmp_path: Path) -> None:
    names = ("--allowed-host", "ganger.example.com", "--allowed-host", "gpu-box")
    with serving(tmp_path, "--no-worker", *names) as server:
        codes = {
            host: server.client.get("/livez", headers={"Host": host}).status_code
            for host in ("localhost", "ganger.example.com:8470", "GPU-BOX", "example.com")
        }
    assert list(codes.values()) == [200, 200, 200, 403]


@pytest.mark.slow
def test_no_worker_server_leaves_scheduling_to_a_separate_ganger_run(tmp_path: Path) -> None:
    with serving(tmp_path, "--no-worker") as server:
        server.post(NODES, node("n"))
        server.post(PODS, pod("p", cpu="1"))
        run = subprocess.run(
            [str(GANGER), "run", "--until-settled"], cwd=tmp_path, capture_output=True, check=False
        )
        assert run.returncode == 0
        assert server.get(f"{PODS}/p")["spec"]["nodeName"] == "n"
        outcomes = [item["event"]["actor"] for item in server.get(f"{GANGER_V1}/log")["items"]]
        assert outcomes[:3] == ["user", "user", "scheduler"]


@pytest.mark.slow
def test_corrupt_log_makes_serve_exit_2_naming_the_position(tmp_path: Path) -> None:
    with serving(tmp_path, "--no-worker") as server:
        server.post(NODES, node("n1"), node("n2"), node("n3"))
        assert server.stop() == 0
    with sqlite3.connect(tmp_path / "ganger.db") as connection:
        connection.execute("UPDATE events SET line = replace(line, 'n2', 'n9') WHERE position = 2")
    connection.close()
    process = start_server(tmp_path)
    _, told = process.communicate(timeout=TIMEOUT_S)
    assert process.returncode == 2
    assert "position 2" in told
    assert "Traceback" not in told


def test_port_in_use_makes_serve_exit_2_without_a_traceback(tmp_path: Path) -> None:
    with serving(tmp_path, "--no-worker") as server:
        process = start_server(tmp_path, "--no-worker", "--port", str(server.client.base_url.port))
        _, told = process.communicate(timeout=TIMEOUT_S)
    assert process.returncode == 2
    assert "cannot listen on 127.0.0.1:" in told
    assert "Traceback" not in told


def test_database_outage_is_reported_with_the_password_masked(tmp_path, postgres, postgres_url):
    database = postgres_url.partition("?")[0].rpartition("/")[2]
    with serving(tmp_path, store=f"{postgres_url}&password=hunter2&sslpassword=hunter2") as server:
        postgres.execute(f"ALTER DATABASE {database} ALLOW_CONNECTIONS false")
        postgres.execute(
            f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{database}'"
        )
        until = time.monotonic() + TIMEOUT_S
        while (ready := server.client.get("/readyz")).status_code == 200 and time.monotonic() < until:
            time.sleep(0.05)
        others = [server.client.get(path).text for path in ("/livez", "/metrics", f"{GANGER_V1}/log/head")]
    assert "password=***" in ready.text
    assert "hunter2" not in "".join([ready.text, *others, *server.told])
