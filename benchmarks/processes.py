"""Starts Python or ganger. At the tiny size they are forked, since a start would cost more than the load."""

import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

from benchmarks.harness import sized
from support.commands import forking

FORKED: Final = sized(False, tiny=True)


def start(command: Sequence[str | Path], **options: Any) -> subprocess.Popen[Any]:
    """As `Popen`. `pid_of` gives the process that does the work."""
    words = _words_for_fork(command)
    return subprocess.Popen(command, **options) if words is None else forking.Forked(words, **options)


def output_of(command: Sequence[str | Path], **options: Any) -> bytes:
    """Run a command that must succeed, and return its standard output."""
    if (words := _words_for_fork(command)) is not None:
        command = [*forking.python(), *words]
    return bytes(subprocess.check_output(command, **options))


def _words_for_fork(command: Sequence[str | Path]) -> Sequence[str | Path] | None:
    """Return None for a program that needs a new process, such as another installation of ganger."""
    if not FORKED:
        return None
    program = Path(command[0])
    if program == Path(sys.executable):
        return command[1:]
    return command if program == forking.BIN / "ganger" else None
