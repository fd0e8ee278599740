"""Input through a pipe: a slow sender blocks no other process."""

import io
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from ganger.store.engine import Store
from ganger.store.files.archive import export_log
from ganger.store.leases import acquire
from ganger.store.log_reader import LogReader
from support.commands.cli_world import SETTINGS, Ganger, MemoryCluster
from support.commands.forking import Forked
from support.objects.build import node

GENEROUS_S = 120
PIPE = 1 << 20
"""More bytes than a pipe holds, on any system."""


@pytest.fixture(scope="module")
def large_log(tmp_path_factory: pytest.TempPathFactory) -> bytes:
    """An exported log of some megabytes."""
    memory_cluster = MemoryCluster(tmp_path_factory.mktemp("log"))
    notes = {"example.com/notes": "x" * 200_000}
    for number in range(12):
        made = node(f"n{number}")
        made["metadata"]["annotations"] = notes
        memory_cluster.apply(made)
    out = io.BytesIO()
    export_log(memory_cluster.cluster.log, out)
    memory_cluster.store.close()
    return out.getvalue()


def _program(*words: str) -> list[str]:
    return ["-c", "from ganger.cli.main import main; main()", *words]


@pytest.mark.slow(one_in=2)
def test_log_import_does_not_lock_the_store_while_reading_a_slow_pipe(
    location: str, store: Store, large_log: bytes
) -> None:
    settings = {name: value for name, value in os.environ.items() if name not in SETTINGS}
    importing = Forked(
        _program("--store", location, "log", "import", "-"),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env=settings,
    )
    assert importing.stdin is not None
    with ThreadPoolExecutor() as pool:
        importing.stdin.write(large_log[: 2 * PIPE])  # returns once half of it has been read
        importing.stdin.flush()
        lease = pool.submit(acquire, store, "default", "worker")
        try:
            assert lease.result(timeout=GENEROUS_S).epoch == 1
        finally:
            out, _ = importing.communicate(large_log[2 * PIPE :], timeout=GENEROUS_S)
    head = LogReader(store, "default").head()
    assert out.decode() == f"{head.position} {head.hash.hex()}\n"
    assert head.position == 12


def test_replay_reads_a_log_from_a_named_pipe(tmp_path: Path, large_log: bytes) -> None:
    """As the shell makes them for `ganger replay <(zstd -dc log.zst)`."""
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    replaying = Forked(_program("replay", str(pipe)), stdout=subprocess.PIPE)
    pipe.write_bytes(large_log)
    out, _ = replaying.communicate(timeout=GENEROUS_S)
    assert b"The replay checked 12 events" in out


@pytest.mark.parametrize(
    "words", ["why job/train -f -", "log import -", "replay -", "log verify -", "db restore -"]
)
def test_oversized_stdin_is_rejected_without_reading_it_all(
    ganger: Ganger, monkeypatch: pytest.MonkeyPatch, words: str
) -> None:
    monkeypatch.setattr("ganger.sources.saved.limits.MOST_OF_DUMP", PIPE)
    said = ganger.error(*words.split(), stdin='{"format":"ganger-log"}\n' + "x" * 8 * PIPE)
    assert said.startswith("error: standard input is larger than 0 GiB, the limit for a pipe: ")
    assert sys.stdin.buffer.tell() <= 2 * PIPE


@pytest.mark.parametrize("words", ["replay -", "db restore -"])
def test_pipe_without_a_log_or_backup_is_refused_at_its_beginning(ganger: Ganger, words: str) -> None:
    said = ganger.error(*words.split(), stdin="x" * 8 * PIPE)
    assert said.startswith("error: standard input is neither an exported log nor a backup")
    assert sys.stdin.buffer.tell() <= PIPE
