"""Each command of docs/incidents.md ends as the page describes."""

import subprocess
import sys
from pathlib import Path

import pytest

from support.commands.walkthrough import CommandResult, python_blocks, run_page
from support.paths import REPO

DOCS = REPO / "docs"


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("incidents")


@pytest.fixture(scope="module")
def incidents(folder: Path) -> list[CommandResult]:
    return run_page(DOCS / "incidents.md", folder, "quickstart")


def _unexpected(told: list[CommandResult], noes: set[str]) -> list[tuple[str, int, str]]:
    """The commands that did not end with 0, or with 1 if they are in `noes`: `why podgroup/train#2` is
    the second of its kind."""
    seen: dict[str, int] = {}
    found = []
    for each in told:
        command = each.command.removeprefix("ganger ").removeprefix("--store lab.db --cluster incident ")
        seen[command] = seen.get(command, 0) + 1
        name = command if seen[command] == 1 else f"{command}#{seen[command]}"
        if each.code != (1 if name in noes else 0):
            found.append((name, each.code, each.output))
        noes = noes - {name}
    assert noes == set(), "no command of the page"
    return found


def test_incidents_doc_commands_exit_with_documented_codes(incidents: list[CommandResult]) -> None:
    (damaged,) = _unexpected(incidents, {"why podgroup/train --at 15"})
    assert damaged[:2] == ("replay damaged.jsonl", 2)


def test_replay_of_damaged_log_names_the_corrupt_position(incidents: list[CommandResult]) -> None:
    told = next(told for told in incidents if told.command == "ganger replay damaged.jsonl")
    assert "position 2" in told.output


def test_imported_log_has_same_head_as_the_original(incidents: list[CommandResult]) -> None:
    there, here = [told.output.split()[:2] for told in incidents if told.command.endswith("log head")]
    assert there == here


@pytest.mark.usefixtures("incidents")
def test_the_regression_test_of_the_page_passes(folder: Path) -> None:
    (example,) = python_blocks(DOCS / "incidents.md")
    (folder / "test_incident.py").write_text(example)
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "test_incident.py"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    assert "1 passed" in done.stdout, done.stdout + done.stderr
