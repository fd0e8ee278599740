"""However a test run ends, its processes end too, and only the files of its failed tests stay."""

import os
import signal
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import psutil
import pytest

from support.paths import REPO, TESTS
from support.stores.waiting import wait_for
from support.suite.leftovers import MARK

CARELESS = """
import pathlib, subprocess, sys, tempfile, time
from support.stores.postgres import Postgres

def test_careless(tmp_path):
    (tmp_path / "evidence").touch()
    tempfile.mkdtemp()
    sleep = [sys.executable, "-c", "import time; time.sleep(600)"]
    processes = [subprocess.Popen(sleep, start_new_session=True).pid]
    folders = []
    if {with_postgres}:
        folders.append(Postgres(fsync="off").folder)
        processes.append((folders[0] / "postmaster.pid").read_text().split()[0])
    pathlib.Path("started~").write_text(" ".join(map(str, [*processes, *folders])))
    pathlib.Path("started~").rename("started")
    while not pathlib.Path("fail").exists():
        time.sleep(0.02)
    assert False
"""

pytestmark = pytest.mark.slow


@pytest.fixture
def temporary():
    """The run's TMPDIR, which the user of PostgreSQL can enter. It is short, since it will have a socket."""
    with TemporaryDirectory(dir="/tmp") as folder:
        Path(folder).chmod(0o755)
        yield Path(folder)


@contextmanager
def careless_run(folder, temporary, *words, with_postgres=False):
    """Yield a run in the middle of its test. Afterwards, wait until all that the test has started is gone."""
    (folder / "test_careless.py").write_text(CARELESS.format(with_postgres=with_postgres))
    variables = {name: value for name, value in os.environ.items() if name != MARK}
    variables |= {"TMPDIR": str(temporary), "PYTHONPATH": str(TESTS), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    config = ["-c", REPO / "pyproject.toml", "--rootdir", folder, "-p", "no:cacheprovider"]
    command = [sys.executable, "-m", "pytest", *config, *words, "test_careless.py"]
    with subprocess.Popen(command, cwd=folder, env=variables, start_new_session=True) as run:
        try:
            wait_for(lambda: (folder / "started").exists() or run.poll() is not None)
            started = (folder / "started").read_text().split()
            processes = [psutil.Process(int(each)) for each in started if each.isdecimal()]
            yield run
        finally:
            (folder / "fail").touch()
    wait_for(lambda: not any(map(is_alive, processes)))
    wait_for(lambda: not any(Path(each).exists() for each in started if not each.isdecimal()))


def is_alive(process):
    try:
        return process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


@pytest.mark.usefixtures("postgres")  # to skip the test where there is none
@pytest.mark.parametrize(
    ("kill", "words"),
    [(os.killpg, ()), (os.kill, ("-p", "xdist", "-n", "1"))],
    ids=["with its process group", "without its worker"],
)
def test_a_killed_run_leaves_no_process_postgres_or_file(kill, words, tmp_path, temporary):
    with careless_run(tmp_path, temporary, *words, with_postgres=True) as run:
        kill(run.pid, signal.SIGKILL)
        run.wait()
        wait_for(lambda: not [*temporary.glob("run-*"), *temporary.rglob("evidence")])


def test_a_failed_run_leaves_only_the_files_of_its_failed_tests(tmp_path, temporary):
    with careless_run(tmp_path, temporary) as run:
        (tmp_path / "fail").touch()
        assert run.wait() == pytest.ExitCode.TESTS_FAILED
    assert list(temporary.glob("run-*")) == []
    assert list(temporary.rglob("evidence")) != []
