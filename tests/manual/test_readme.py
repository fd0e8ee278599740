"""The lines of the README run as they are printed, and print what it shows."""

import json
import re
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from support.commands.forking import search_path
from support.paths import REPO
from support.suite.golden import GoldenBlock

README = REPO / "README.md"
TEXT = README.read_text(encoding="utf-8")
BLOCKS = [re.sub(r"(?m)^    ", "", block) for block in re.findall(r"(?<=\n\n)(?:    .*\n|\n(?=    ))+", TEXT)]
SET_UP, AUDIT, STATEFUL = (block for block in BLOCKS if not block.startswith("$ "))
"""SET_UP is not run here: test_wheel.py installs a clone, and test_demo.py runs the demo."""
SHOWN = [block.splitlines()[0] for block in BLOCKS if block.startswith("$ ")]


def run(script: str, folder: Path) -> subprocess.CompletedProcess[str]:
    (folder / "examples").symlink_to(REPO / "examples")
    environment = {"HOME": str(folder), "PATH": search_path(), "PYTHONPATH": str(REPO), "TZ": "UTC"}
    return subprocess.run(
        ["bash", "-c", script], cwd=folder, env=environment, capture_output=True, text=True, check=False
    )


@pytest.mark.parametrize("line", SHOWN, ids=lambda line: line.split()[2])
def test_readme_output_blocks_match_actual_command_output(
    line: str, tmp_path: Path, golden_block: GoldenBlock
) -> None:
    done = run(line.removeprefix("$ "), tmp_path)

    assert done.returncode == (1 if " why " in line else 0), done.stderr
    golden_block(README, line, done.stdout)


def test_readme_audit_snippet_prints_history_with_scheduling_attempt(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = str(free.getsockname()[1])
    # A fork would not get the signal that the shell sends to its stand-in.
    done = run(f"PATH={Path(sys.executable).parent}:$PATH\n{AUDIT.replace('8470', port)}wait $!", tmp_path)

    assert done.returncode == 0, done.stderr
    imported, *history = done.stdout.splitlines()
    assert imported.startswith("41 ")
    items = json.loads("".join(history))["items"]
    assert [item["type"] for item in items] == ["PodGroupAdded", "PodAdded", "GroupAttempted"]
    assert [finding["code"] for finding in items[-1]["findings"]] == ["scheduling.resources"]
    assert max(map(len, history)) < 500


@pytest.mark.slow
def test_readme_stateful_test_command_runs_and_passes(tmp_path: Path) -> None:
    """The environment of the tests stands in for the one that the first line installs."""
    _, test = STATEFUL.splitlines()
    (tmp_path / ".testing").symlink_to(sys.prefix)

    done = run(test, tmp_path)

    assert re.fullmatch(r"passed: \d+ clusters, [1-9]\d* events\n", done.stdout), done.stderr


def test_readme_opens_with_setup_commands() -> None:
    assert all(line in TEXT.partition("\n## ")[0] for line in SET_UP.splitlines())
