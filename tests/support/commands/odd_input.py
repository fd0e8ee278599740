"""Command lines that read odd input, and the parts of it that a test can change."""

import io
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from typing import Any

import pytest

from ganger.cli.main import run
from support.commands.cli_world import SETTINGS, Result

Path_ = tuple[str | int, ...]

NOT_THERE = ("not in the log, up to", "not in the log, which begins", "is not in the log, which begins after")


def paths(value: Any, above: Path_ = ()) -> Iterator[Path_]:
    """Yield the path of every part of `value`."""
    parts = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for name, part in parts:
        yield (*above, name)
        yield from paths(part, (*above, name))


def ganger(*words: str) -> Result:
    """Run a command line in the current folder; a bug is raised."""
    out, err = io.StringIO(), io.StringIO()
    with redirect_stdout(out), redirect_stderr(err):
        code = run(words)
    return Result(code, out.getvalue(), err.getvalue())


@contextmanager
def no_settings() -> Iterator[None]:
    """No environment variable changes what a command does, and a bug in one is raised."""
    with pytest.MonkeyPatch.context() as patch:
        for name in SETTINGS:
            patch.delenv(name, raising=False)
        patch.setenv("GANGER_TRACEBACK", "1")
        yield
