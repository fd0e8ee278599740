"""`ganger db backup` and `restore`: where a backup may go, what is left if one fails, what is said."""

import os
import signal
import stat
import subprocess
from pathlib import Path

import pytest

from ganger.store.log_reader import LogReader
from ganger.store.verify import verify_log
from support.commands.cli_world import SETTINGS, Ganger, MemoryCluster
from support.commands.forking import Forked, python

PROGRAM = "from ganger.cli.main import main; main()"
LITTLE_DISK = f"import resource; resource.setrlimit(resource.RLIMIT_FSIZE, (1000, 1000)); {PROGRAM}"
KILLED = """
import os, signal
from pathlib import Path
from ganger.cli.atomic_write import write_atomically
from ganger.cli.file_kinds import BACKUP

with write_atomically(Path("b"), BACKUP) as part:
    part.write_bytes(b"half")
    os.kill(os.getpid(), signal.SIGKILL)
"""


def run_process(program: str, *words: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    settings = {name: value for name, value in os.environ.items() if name not in SETTINGS}
    return subprocess.run(
        [*python(), "-c", program, *words], input=stdin, capture_output=True, env=settings, check=False
    )


def test_backup_restored_into_a_new_store_gives_identical_answers(
    memory_cluster: MemoryCluster, ganger: Ganger, folder: Path
) -> None:
    position, digest = ganger.out("log", "head").split()
    table = f"CLUSTER   POSITION   HASH\ndefault   {position}         {digest}\n"
    assert ganger.out("db", "backup", "b") == f"{table}saved 1 cluster in b\n"
    assert stat.S_IMODE((folder / "b").stat().st_mode) == 0o600
    there = ("--store", "new.db")
    assert ganger.out(*there, "db", "restore", "b") == f"{table}restored 1 cluster into new.db\n"
    for question in (
        ["log", "verify"],
        ["get", "pods", "-A", "-o", "yaml"],
        ["why", "pg", "big"],
        ["replay"],
    ):
        assert ganger(*there, *question) == ganger(*question)
    assert ganger(*there, "delete", "pod", "held").code == 0


def test_backup_and_restore_work_through_stdout_and_stdin(
    memory_cluster: MemoryCluster, ganger: Ganger
) -> None:
    saved = run_process(PROGRAM, "db", "backup", "-")
    assert (saved.returncode, saved.stderr) == (0, b"saved 1 cluster\n")
    assert run_process(PROGRAM, "--store", "new.db", "db", "restore", "-", stdin=saved.stdout).returncode == 0
    assert ganger.out("--store", "new.db", "log", "head") == ganger.out("log", "head")
    cut = run_process(PROGRAM, "--store", "other.db", "db", "restore", "-", stdin=saved.stdout[:-30])
    assert cut.stderr.startswith(b"error: standard input: this ")
    assert cut.stderr.endswith(b"the file is cut off: get it again\n")


def test_existing_backup_is_replaced_only_by_a_complete_one(
    memory_cluster: MemoryCluster, ganger: Ganger, folder: Path
) -> None:
    (folder / "b").write_text("older")
    (folder / "link").symlink_to("b")
    full = run_process(LITTLE_DISK, "db", "backup", "link")
    assert (full.returncode, full.stdout) == (2, b"")
    assert b"File too large" in full.stderr
    assert (folder / "b").read_text() == "older"
    assert sorted(path.name for path in folder.iterdir() if path.name.startswith(".")) == []
    assert "kept as" in ganger("db", "backup", "link").err
    assert (folder / "link").is_symlink()
    assert ganger("--store", "new.db", "db", "restore", "b").code == 0


def test_killed_backup_leaves_no_target_file_and_the_next_one_cleans_up(
    memory_cluster: MemoryCluster, ganger: Ganger, folder: Path
) -> None:
    assert run_process(KILLED).returncode == -signal.SIGKILL
    assert not (folder / "b").exists()
    ganger.out("db", "backup", "b")
    assert sorted(path.name for path in folder.iterdir()) == [
        "b",
        "ganger.db",
        "ganger.db-shm",
        "ganger.db-wal",
    ]


def test_concurrent_backup_to_the_same_file_is_refused(memory_cluster: MemoryCluster, ganger: Ganger) -> None:
    writing = Forked(
        [
            "-c",
            KILLED.replace("os.kill(os.getpid(), signal.SIGKILL)", "print(flush=True); input()"),
        ],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    )
    assert writing.stdout is not None
    assert writing.stdout.readline() == b"\n"
    assert ganger.error("db", "backup", "b") == "error: b is being written by another process"
    writing.communicate(b"\n")
    assert ganger("db", "backup", "b").code == 0


@pytest.mark.parametrize(
    ("words", "text"),
    [
        pytest.param(
            ["backup", "ganger.db"], "ganger.db is a database: give another file name", id="the store"
        ),
        pytest.param(["backup", "."], ". is a folder: give the name of a file", id="a folder"),
        pytest.param(["backup", "none/b"], "none/b: No such file or directory", id="no folder"),
        pytest.param(["backup", "/dev/full"], "No space left on device", id="a full device"),
        pytest.param(
            ["restore", "older"], "the store ganger.db is not empty, it has cluster 'default'", id="used"
        ),
        pytest.param(["restore", "none"], "none: No such file or directory", id="no file"),
    ],
)
def test_backup_and_restore_reject_bad_paths_and_leave_the_store_intact(
    memory_cluster: MemoryCluster, ganger: Ganger, folder: Path, words: list[str], text: str
) -> None:
    (folder / "older").touch()
    assert text in ganger.error("db", *words)
    verify_log(LogReader(memory_cluster.store, "default"), deep=True)


@pytest.mark.parametrize(
    ("name", "text"),
    [
        pytest.param("ganger.db", "ganger.db: this is not a ganger backup", id="a copy of the file"),
        pytest.param("log", "log: this is the log of one cluster, not a backup", id="a log"),
    ],
)
def test_restore_rejects_a_database_or_log_file_and_creates_no_store(
    memory_cluster: MemoryCluster, ganger: Ganger, folder: Path, name: str, text: str
) -> None:
    ganger("log", "export", "log")
    assert text in ganger.error("--store", "new.db", "db", "restore", name)
    assert not (folder / "new.db").exists()


def test_log_import_rejects_a_backup_file(memory_cluster: MemoryCluster, ganger: Ganger) -> None:
    ganger("db", "backup", "b")
    told = ganger.error("--cluster", "new", "log", "import", "b")
    assert told == (
        "error: b is a backup: restore it with `ganger db restore b --store restored.db`,"
        " then use --store restored.db"
    )


def test_backup_of_a_missing_store_fails_and_creates_no_file(ganger: Ganger, folder: Path) -> None:
    assert "store ganger.db does not exist" in ganger.error("db", "backup", "b")
    assert list(folder.iterdir()) == []
