"""Pages whose commands are run, in order, in a folder of their own."""

import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

from support.commands.forking import search_path
from support.paths import REPO

_COMMAND = re.compile(r"^    ((?:ganger|python3) .*)$", re.MULTILINE)


class CommandResult(NamedTuple):
    """A command with its exit code and all that it printed."""

    command: str
    code: int
    output: str


def run_page(page: Path, folder: Path, *examples: str) -> list[CommandResult]:
    """Run what `page` says in `folder`, which gets a copy of these folders of `examples/`."""
    for name in examples:
        shutil.copytree(REPO / "examples" / name, folder / name)
    environment = {key: value for key, value in os.environ.items() if not key.startswith("GANGER_")}
    environment["PATH"] = search_path()
    found = []
    for command in _COMMAND.findall(page.read_text(encoding="utf-8")):
        done = subprocess.run(
            ["bash", "-o", "pipefail", "-c", command],
            cwd=folder,
            env=environment,
            capture_output=True,
            text=True,
            check=False,
        )
        assert "Traceback" not in done.stderr, done.stderr
        found.append(CommandResult(command, done.returncode, done.stdout + done.stderr))
    assert found, f"{page.name} has no command"
    return found


def not_printed(told: CommandResult, *texts: str) -> list[str]:
    """Those of `texts` that the command did not print, wherever it breaks its lines."""
    output = " ".join(told.output.split())
    return [text for text in texts if text not in output]


def python_blocks(page: Path) -> list[str]:
    return re.findall(r"^```python\n(.*?)^```$", page.read_text(encoding="utf-8"), re.DOTALL | re.MULTILINE)
