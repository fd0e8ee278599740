"""What docs/incidents.md says beyond the outputs of its commands, which tests/manual compares."""

import re
import subprocess
import sys

import pytest

from support.commands.forking import search_path
from support.commands.walkthrough import python_blocks
from support.paths import REPO

pytestmark = pytest.mark.slow

PAGE = REPO / "docs" / "incidents.md"


def run(script, folder):
    (folder / "examples").symlink_to(REPO / "examples")
    environment = {"HOME": str(folder), "PATH": search_path()}
    return subprocess.run(
        ["bash", "-ec", f"exec 2>&1\n{script}"],
        cwd=folder,
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )


def test_replay_of_damaged_log_names_the_corrupt_position(tmp_path):
    done = run("sed s/a100-2/a100-9/ examples/incidents/too-few-gpus.jsonl | ganger replay -", tmp_path)
    assert done.returncode == 2
    assert "position 2" in done.stdout


def test_the_commands_succeed_and_the_regression_test_of_the_page_passes(tmp_path):
    (example,) = python_blocks(PAGE)
    (tmp_path / "test_incident.py").write_text(example)
    commands = re.findall(r"^    \$ (.*)", PAGE.read_text(), re.MULTILINE)
    commands = [
        f"{each} || test $? = 1" if re.match("ganger (why|whatif) ", each) else each for each in commands
    ]
    done = run("\n".join([*commands, f"'{sys.executable}' -m pytest -q test_incident.py"]), tmp_path)
    assert "2 passed" in done.stdout, done.stdout
    imported, exported, replayed = re.findall(r"\b[0-9a-f]{64}\b", done.stdout)
    assert imported != exported == replayed
