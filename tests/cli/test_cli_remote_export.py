"""`ganger log export --server` writes the file that the server's store would give, or no file."""

import json
import signal
import socket
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
from starlette.types import ASGIApp, Receive, Scope, Send

from ganger.api.access import AccessPolicy
from ganger.api.auth.token_file import TokenFile
from ganger.api.clusters import Clusters
from ganger.domain.kube.times import SECOND
from support.commands.cli_world import Ganger, MemoryCluster
from support.commands.forking import Forked
from support.commands.serving import GANGER, TIMEOUT_S
from support.objects.build import pod
from support.running.api_world import application
from support.running.threaded_server import listening, serving
from support.running.tokens import token_of, write_tokens
from support.stores.waiting import wait_for


@contextmanager
def application_of(memory_cluster: MemoryCluster) -> Iterator[ASGIApp]:
    with closing(
        Clusters(memory_cluster.store, "default", clock=lambda: memory_cluster.clock, work=False)
    ) as clusters:
        yield application(clusters, "remote")


def files_in(folder: Path) -> set[str]:
    return {each.name for each in folder.iterdir() if not each.name.startswith("ganger.db")}


@pytest.mark.slow(one_in=10, ci_one_in=5)
@pytest.mark.parametrize("is_pruned", [False, True])
@pytest.mark.parametrize("window", ["", "--since 12", "--until 12", "--from 7 --to 14", "--since 9000d"])
def test_export_from_a_server_equals_the_export_from_its_store(
    ganger: Ganger, memory_cluster: MemoryCluster, window: str, is_pruned: bool
) -> None:
    if is_pruned:
        assert "the log continues 5 " in ganger.out("log", "prune", "--before", "7")
    local = ganger("log", "export", "file.zst", *window.split())
    expected = Path("file.zst").read_bytes()
    Path("file.zst").unlink()
    with serving(memory_cluster) as url:
        assert ganger("log", "export", "file.zst", "--server", url, *window.split()) == local
        printed = ganger.out("log", "export", "--server", url, *window.split())
    assert Path("file.zst").read_bytes() == expected
    assert printed == ganger.out("log", "export", *window.split())
    assert ganger("replay", "file.zst").code == 0


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("window", ["", "--since 12", "--since 7 --until 14"])
def test_redacted_export_from_a_server_equals_that_from_its_store(
    ganger: Ganger, memory_cluster: MemoryCluster, window: str
) -> None:
    words = "log", "export", "--redact-key", "key.json", *window.split()
    with serving(memory_cluster) as url:
        remote = ganger.out(*words, "--server", url)
    assert "trainer" not in remote
    assert "trainer" in Path("key.json").read_text()
    assert remote == ganger.out(*words)


@pytest.mark.parametrize("more", [[], ["--redact"]])
def test_since_age_is_relative_to_the_servers_clock(
    ganger: Ganger, memory_cluster: MemoryCluster, more: list[str]
) -> None:
    before = int(memory_cluster.position)
    memory_cluster.clock.advance_to(memory_cluster.clock.now() + 3 * 3600 * SECOND)
    memory_cluster.apply(pod("late"))
    with serving(memory_cluster) as url:
        header = ganger.out("log", "export", "--server", url, "--since", "2h", *more).partition("\n")[0]
    assert json.loads(header)["firstPosition"] == before + 1


def test_only_a_reader_of_all_namespaces_gets_the_log(
    ganger: Ganger, memory_cluster: MemoryCluster, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    tokens = write_tokens(folder, ada={"namespaces": ["default"]}, root={"namespaces": ["*"]})
    with application_of(memory_cluster) as app, listening(app) as url:
        app.state.policy = AccessPolicy(TokenFile(tokens, "default"))
        monkeypatch.setenv("GANGER_TOKEN", token_of("ada"))
        refusal = ganger.error("log", "export", "log.jsonl", "--server", url)
        assert 'User "ada" cannot list resource "pods"' in refusal
        assert "must be allowed to read all namespaces" in refusal
        assert files_in(folder) == {"tokens.yaml"}
        monkeypatch.setenv("GANGER_TOKEN", token_of("root"))
        assert ganger.out("log", "export", "--server", url) == ganger.out("log", "export")


@pytest.mark.slow(one_in=6)
@pytest.mark.parametrize("more", [[], ["--redact"]])
@pytest.mark.parametrize("fault", ["cut", "ended early", "changed"])
def test_truncated_or_corrupt_download_leaves_the_existing_file_intact(
    ganger: Ganger, memory_cluster: MemoryCluster, folder: Path, fault: str, more: list[str]
) -> None:
    log = ganger.out("log", "export").encode()
    body = log.replace(b"big-0", b"big-9") if fault == "changed" else b"".join(log.splitlines(True)[:-1])

    async def answer(scope: Scope, receive: Receive, send: Send) -> None:
        await send({"type": "http.response.start", "status": 200})
        await send({"type": "http.response.body", "body": body, "more_body": fault == "cut"})

    Path("log.zst").write_text("earlier")
    with listening(answer) as url:
        assert "the export is not complete" in ganger.error(
            "log", "export", "log.zst", "--server", url, *more
        )
    assert files_in(folder) == {"log.zst"}
    assert Path("log.zst").read_text() == "earlier"


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("more", [[], ["--redact"]])
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_export_interrupted_by_a_signal_leaves_no_partial_file(
    ganger: Ganger, memory_cluster: MemoryCluster, folder: Path, number: int, more: list[str]
) -> None:
    log = ganger.out("log", "export").encode()
    (own := folder / "own").mkdir()
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(TIMEOUT_S)
        words = "log", "export", "log.jsonl", f"--server=http://127.0.0.1:{listener.getsockname()[1]}", *more
        with (
            Forked([GANGER, *words], cwd=own, env={"TMPDIR": str(own)}, stderr=subprocess.PIPE) as process,
            listener.accept()[0] as connection,
        ):
            connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (len(log), log[:-9]))
            wait_for(lambda: any(own.iterdir()) and process.is_asleep())
            process.send_signal(number)
            assert process.wait(TIMEOUT_S) == 130
    assert list(own.iterdir()) == []


def test_server_without_the_export_route_names_its_version(
    ganger: Ganger, memory_cluster: MemoryCluster, folder: Path
) -> None:
    with application_of(memory_cluster) as app:

        async def older(scope: Scope, receive: Receive, send: Send) -> None:
            await app({**scope, "path": scope["path"].replace("/export", "/unknown")}, receive, send)

        with listening(older) as url:
            assert "it has no route /ganger/v1/export" in ganger.error(
                "log", "export", "log.jsonl", "--server", url
            )
        with listening(app) as url:
            unknown = ganger.error("--cluster", "lab", "log", "export", "log.jsonl", "--server", url)
    assert 'clusters "lab" not found' in unknown
    assert files_in(folder) == set()
