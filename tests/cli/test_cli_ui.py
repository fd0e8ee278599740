"""`ganger ui` as users run it."""

import signal
import socket
from pathlib import Path

import pytest

from ganger.domain.kube.kinds import NODE, POD
from support.api_servers.changing_api_server import ChangingApiServer
from support.api_servers.scripted_api_server import write_kubeconfig
from support.commands.cli_world import Ganger
from support.commands.ui_process import client_of, running_ui, stop
from support.objects.build import node, pod
from support.paths import REPO
from support.running.api_world import PODS
from support.stores.waiting import wait_for

SAVED = str(REPO / "examples" / "clusters" / "kueue-lent.json")


@pytest.mark.slow
def test_ui_shows_a_dump_read_only_as_of_the_time_it_was_saved(tmp_path: Path) -> None:
    with running_ui(tmp_path, "-f", SAVED) as process, client_of(process) as client:
        read, told = process.stderr.readline(), process.stderr.readline()
        page = client.get("/ui").text

        assert told.startswith("no browser was found: open http://127.0.0.1:")
        assert "As saved:" in page
        assert read.partition("as of ")[2][:20] in page
        assert "data-stream" not in page
        assert client.post(PODS, json=pod("new")).status_code == 403
        assert stop(process, signal.SIGINT) == 0
        assert process.stderr.read() == ""


@pytest.mark.slow
def test_ui_on_a_dump_serves_log_hashes_and_refuses_to_save_a_fork(tmp_path: Path) -> None:
    with running_ui(tmp_path, "--no-browser", "-f", SAVED) as process, client_of(process) as client:
        head = client.get("/ganger/v1/log/head").json()
        assert len(head["hash"]) == 64
        assert client.get(f"/ganger/v1/log/{head['position']}").json()["hash"] == head["hash"]
        assert client.post("/ganger/v1/whatif", json={"save": "copy"}).status_code == 403
        assert stop(process) == 0


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_ui_opens_the_browser_and_stops_on_sigterm_or_sighup(tmp_path: Path, number: int) -> None:
    with running_ui(tmp_path, "-f", SAVED, browser="/bin/echo opened %s") as process:
        url = process.stdout.readline()
        assert process.stdout.readline() == f"opened {url}"
        assert stop(process, number) in (0, 130)


def test_signal_while_ui_reads_stdin_leaves_no_temporary_files(tmp_path: Path) -> None:
    with running_ui(tmp_path, "-f", "-") as process:
        process.stdin.write(" " * 2**21)  # more than a pipe holds, so it is copying now
        process.stdin.flush()
        assert list((tmp_path / "own").iterdir())
        wait_for(process.is_asleep)  # a signal just before a read would not interrupt that read
        assert stop(process) == 130


@pytest.mark.slow
def test_ui_follows_one_namespace_of_a_running_cluster_read_only(tmp_path: Path) -> None:
    with ChangingApiServer().running() as server:
        server.put(NODE, node("n1"))
        server.put(POD, pod("early"))
        words = "--no-browser", "--kubeconfig", str(write_kubeconfig(tmp_path, server.url)), "-n", "default"
        with running_ui(tmp_path, *words) as process, client_of(process) as client:
            assert client.get(f"{PODS}/early").is_success
            assert "data-stream" in client.get("/ui").text
            first, other = client.get("/ui").text, client.get("/ui?namespace=other").text
            assert 'title="All clusters">prod</a>' in first
            assert "namespaces that are not recorded are not listed" in first
            assert "in use in the cluster" not in first
            assert "whether a job in namespace other is waiting" in other
            assert "Some objects were not read: only some namespaces" in client.get("/ui/nodes").text
            assert client.get("/ganger/v1/why?namespace=default").json()["hasReadPods"]
            server.put(POD, pod("late"))
            wait_for(lambda: client.get(f"{PODS}/late").is_success)
            assert client.delete(f"{PODS}/late").status_code == 403
            assert stop(process) == 0


@pytest.mark.slow
@pytest.mark.parametrize(("only", "proved"), [([], True), (["-n", "default"], False)])
def test_no_remedy_is_tested_without_the_pods_of_other_namespaces(tmp_path, only, proved) -> None:
    with ChangingApiServer().running() as server:
        server.put(NODE, node("n1", unschedulable=True))
        server.put(POD, pod("p", cpu="1"))
        words = "--no-browser", "--kubeconfig", str(write_kubeconfig(tmp_path, server.url)), *only
        with running_ui(tmp_path, *words) as process, client_of(process) as client:
            answer = client.get("/ganger/v1/namespaces/default/pods/p/why").json()
            assert {each["proved"] for each in answer["wouldHelp"]} == {proved}
            assert stop(process) == 0


def test_ui_rejects_a_busy_port_bad_file_or_missing_source(ganger: Ganger, folder: Path) -> None:
    (folder / "notes.txt").write_text("no cluster\n")
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = str(taken.getsockname()[1])
        assert f"cannot listen on 127.0.0.1:{port}" in ganger.error("ui", "-f", SAVED, "--port", port)
    assert "notes.txt" in ganger.error("ui", "-f", "notes.txt")
    assert "-n is for a running cluster" in ganger.error("ui", "-f", SAVED, "-n", "team")
    assert "give -f FILE or --context NAME" in ganger.error("ui")
