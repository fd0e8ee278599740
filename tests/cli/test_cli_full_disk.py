"""On a full disk, a store can be read and saved elsewhere, and no command leaves a half-written result.

A limit on the size of files stands in for the disk: SQLite fails with it as it does on a full tmpfs.
"""

import resource
import shutil
from contextlib import closing, contextmanager
from unittest.mock import patch

import pytest
import yaml

from ganger.cli.commands.test import write_junit_xml
from ganger.store.engine import open_store
from ganger.store.errors import StoreLocked
from ganger.store.log import EventLog
from support.objects.build import group, node, pod
from support.stores.drafts import draft

READING = ["log verify", "log export", "why pg/g -o json --at 3", "history pod a", "db current", "report"]


@contextmanager
def full_disk(free=100):
    """Let this process write no file beyond `free` bytes."""
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (free, before[1]))
    try:
        with patch("sys.dont_write_bytecode", True):  # no .pyc file may be cut off
            yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)


def fill(ganger):
    manifests = [node("n1", gpu=8), group("g", 1), pod("a", gpu=4, group="g")]
    ganger.out("apply", "-f", "-", stdin=yaml.safe_dump_all(manifests))


@pytest.fixture
def trace(folder):
    (folder / "nodes.csv").write_text("name,cpu_milli,memory_mib,gpu,gpu_model\nn1,96000,1024000,8,A100\n")
    jobs = "".join(f"j{n},{n},60,2,2,1000,1024,4\n" for n in range(20))
    (folder / "jobs.csv").write_text(
        f"job,submit_s,duration_s,pods,min_count,cpu_milli,memory_mib,gpu\n{jobs}"
    )


@pytest.mark.parametrize("free", [0, 20_000])
def test_closed_store_can_be_read_and_backed_up_on_a_full_disk(ganger, free):
    fill(ganger)
    with full_disk(free):
        results = [ganger(*line.split()) for line in READING]
    assert [result.err for result in results if result.code == 2] == []
    assert results[:-2] == [ganger(*line.split()) for line in READING[:-2]]
    with full_disk(20_000):  # enough for the backup, but not for SQLite's -shm file
        ganger.out("db", "backup", "saved")
    ganger.out("--store", "new.db", "db", "restore", "saved")
    assert ganger.out("--store", "new.db", "log", "verify") == results[0].out


def test_write_on_a_full_disk_fails_naming_the_store_and_changes_nothing(ganger):
    fill(ganger)
    with full_disk():
        error = ganger.error("delete", "pod", "a")
    assert "the store ganger.db has no space left: the disk or quota is full" in error
    assert ganger.out("get", "pods", "-o", "name") == "pod/a\n"


def test_unrecoverable_wal_file_on_a_full_disk_is_an_error_not_skipped(ganger, folder):
    ganger.out("db", "upgrade")
    (folder / "crashed").mkdir()
    with closing(open_store("ganger.db", create=False)):  # keeps the events in the -wal file
        fill(ganger)
        for name in ("ganger.db", "ganger.db-wal"):
            shutil.copy(name, "crashed")
    with full_disk():
        error = ganger.error("--store", "crashed/ganger.db", "log", "verify")
    assert "the disk or quota is full" in error
    assert "crashed/ganger.db-wal" in error
    assert ganger.out("--store", "crashed/ganger.db", "log", "verify") == ganger.out("log", "verify")


def test_lockless_reader_raises_store_locked_after_a_concurrent_write(sqlite_path):
    with full_disk():
        reader = open_store(sqlite_path, create=False, read_only=True)
    with closing(reader), closing(open_store(sqlite_path, create=False)) as writer:
        assert EventLog(reader, "default").head().position == 0
        EventLog(writer, "default").append([draft()], at=1)
        with pytest.raises(StoreLocked, match="was changed while it was read"):
            EventLog(reader, "default").head()


@pytest.mark.parametrize(
    "words",
    [["plan", ".", "--workers", "1", "--chart"], ["log", "export"], ["db", "backup"]],
    ids=lambda words: words[0],
)
@pytest.mark.usefixtures("trace")
def test_full_disk_error_names_the_output_file_and_preserves_the_old_one(ganger, folder, words):
    fill(ganger)
    (folder / "out.svg").write_text("older")
    with full_disk():
        result = ganger(*words, "out.svg")
    assert (result.code, result.err.splitlines()[-1]) == (2, "error: out.svg: File too large")
    assert [each.read_text() for each in folder.glob("*out.svg")] == ["older"]


def test_full_disk_leaves_no_partial_junit_file(folder):
    with full_disk(10), pytest.raises(OSError, match=r"/out\.xml"):
        write_junit_xml(folder / "out.xml", [])
    assert list(folder.iterdir()) == []


def test_log_export_to_a_full_device_reports_that_the_disk_is_full(ganger):
    fill(ganger)
    assert ganger.error("log", "export", "/dev/full").startswith("error: /dev/full: the disk is full")


@pytest.mark.usefixtures("trace")
def test_a_simulation_that_fails_leaves_no_cluster(ganger):
    ganger.out("db", "upgrade")
    with full_disk(400_000):
        assert ganger("simulate", ".").code == 2
    assert "it has: no clusters" in ganger.error("log", "head")
    assert ganger("simulate", ".").code == 0
