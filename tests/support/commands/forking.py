"""Processes that are forked from one which has imported ganger already, which saves a second for each.

They are real processes, with their own streams, signals and exit codes. But they share their modules and
their hash seed, and ignore Python's variables except PYTHONPATH. A test of those starts a new interpreter.
"""

import atexit
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any

import psutil

from support.paths import TESTS

BIN = Path(sys.executable).parent
_STAND_IN = (sys.executable, "-I", "-S", str(Path(__file__).with_name("stand_in.py")))
_LENT = "WARM_PROCESS"


class Forked(subprocess.Popen):
    """As `Popen([sys.executable, *words])`. Signals go to the fork, but `pid` is not its id: see `pid_of`."""

    def __init__(self, words: Sequence[str | Path], **options: Any) -> None:
        address = _start_warm_process() / "socket"
        reading, writing = os.pipe()
        with os.fdopen(reading) as told:
            with os.fdopen(writing, "w"):
                super().__init__([*_STAND_IN, address, str(writing), *words], pass_fds=[writing], **options)
            self.fork_pid = int(told.readline())

    def send_signal(self, sig: int) -> None:
        if self.poll() is None:
            with suppress(ProcessLookupError):  # it has just ended
                os.kill(self.fork_pid, sig)

    def is_asleep(self) -> bool:
        return psutil.Process(self.fork_pid).status() == psutil.STATUS_SLEEPING


def pid_of(process: subprocess.Popen) -> int:
    """The id of the process that does the work, whether it is forked or not."""
    return process.fork_pid if isinstance(process, Forked) else process.pid


def python() -> list[str]:
    """In place of `[sys.executable]`, before `-c`, `-m` or a file, for a command that runs to its end."""
    return [*_STAND_IN, str(_start_warm_process() / "socket"), "-"]


def search_path() -> str:
    """A PATH for shells, on which `ganger` is forked, and kubectl is that of the control plane."""
    folders = (_start_warm_process(), BIN, os.environ.get("KUBEBUILDER_ASSETS"), os.environ["PATH"])
    return os.pathsep.join(str(folder) for folder in folders if folder)


def lend_warm_process() -> dict[str, str]:
    """The variables with which another process forks from our warm process, and need not start its own."""
    return {_LENT: str(_start_warm_process())}


@cache
def _start_warm_process() -> Path:
    """Return the folder with the socket and the commands of the warm process."""
    if _LENT in os.environ:
        return Path(os.environ[_LENT])
    folder = Path(tempfile.mkdtemp(prefix="ganger-"))
    environment = {name: value for name, value in os.environ.items() if not name.startswith("GANGER_")}
    command = [sys.executable, "-m", "support.commands.warm", folder / "socket"]
    process = subprocess.Popen(
        command,
        cwd=folder,
        env=environment | {"PYTHONPATH": str(TESTS)},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    )
    atexit.register(shutil.rmtree, folder)
    atexit.register(process.wait)
    atexit.register(process.stdin.close)
    with process.stdout:
        assert process.stdout.readline() == b"ready\n"
    for name in ("ganger", "kubectl-ganger"):
        words = shlex.join([*_STAND_IN, str(folder / "socket"), "-", str(BIN / name)])
        (folder / name).write_text(f'#!/bin/sh\nexec {words} "$@"\n')
        (folder / name).chmod(0o755)
    return folder
