"""Ends the processes of a test run and deletes its temporary files, also if that run is killed.

A run has one temporary folder, and all its processes inherit the name of that folder in the variable `MARK`.
A sweeper in a session of its own waits on a pipe from the run, which closes however the run ends.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

lazy import psutil

MARK = "TEST_RUN_FOLDER"
_ENDED_IN_ORDER = b"ended"
_GRACE_S = 5


@contextmanager
def swept_afterwards(evidence: Path) -> Iterator[None]:
    """Mark all processes that are started meanwhile, and give them a temporary folder.

    The folder `evidence` is deleted only if this process is killed, so the files of a failed test can stay.
    """
    folder = tempfile.mkdtemp(prefix="run-")  # short, since the path of a socket has about 100 bytes at most
    Path(folder).chmod(0o1777)  # as /tmp: some servers run as another user
    command = [sys.executable, "-P", __file__, folder, evidence]
    with subprocess.Popen(command, stdin=subprocess.PIPE, start_new_session=True) as sweeper:
        os.environ[MARK] = os.environ["TMPDIR"] = tempfile.tempdir = folder
        try:
            yield
        finally:
            sweeper.stdin.write(_ENDED_IN_ORDER)


def processes_of_run(folder: str) -> list[psutil.Process]:
    every = psutil.process_iter(["environ"], ad_value={})
    return [each for each in every if (each.info["environ"] or {}).get(MARK) == folder]


def _sweep(folder: str, evidence: str) -> None:
    was_killed = sys.stdin.buffer.read(len(_ENDED_IN_ORDER)) != _ENDED_IN_ORDER
    # A process can start another one while it ends.
    while left := processes_of_run(folder):
        _end_all(left)
    for each in (folder, evidence) if was_killed else (folder,):
        shutil.rmtree(each, ignore_errors=True)  # a killed run may not have created it yet


def _end_all(processes: list[psutil.Process]) -> None:
    for end in (psutil.Process.terminate, psutil.Process.kill):
        for process in processes:
            with suppress(psutil.NoSuchProcess):
                end(process)
        _, processes = psutil.wait_procs(processes, timeout=_GRACE_S)


if __name__ == "__main__":
    _sweep(*sys.argv[1:])
