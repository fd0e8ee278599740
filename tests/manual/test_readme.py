"""The lines of the README run as they are printed, and print what it shows.

`make test-all` also runs them on the lowest versions that pyproject.toml allows, which pip downloads.
"""

import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from support.commands.forking import search_path
from support.commands.walkthrough import python_blocks
from support.paths import REPO
from support.suite.golden import GoldenBlock
from support.suite.rounds import rounds

README = REPO / "README.md"
TEXT = README.read_text(encoding="utf-8")
BLOCKS = [re.sub(r"(?m)^    ", "", block) for block in re.findall(r"(?<=\n\n)(?:    .*\n|\n(?=    ))+", TEXT)]
SET_UP, AUDIT, STATEFUL = (block for block in BLOCKS if not block.startswith("$ "))
"""SET_UP is not run here: test_wheel.py installs a clone, and test_demo.py runs the demo."""
SHOWN = [block.splitlines()[0] for block in BLOCKS if block.startswith("$ ")]


@pytest.fixture(scope="session", params=rounds(["locked"], full=["locked", "lowest"]))
def venv(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A virtual environment with ganger, and with the locked or the lowest versions of its dependencies."""
    if request.param == "locked":
        return Path(sys.prefix)
    folder, clone = tmp_path_factory.mktemp("lowest"), tmp_path_factory.mktemp("build") / "ganger"
    shutil.copytree(REPO, clone, symlinks=True, ignore=shutil.ignore_patterns(".*", "tests", "__pycache__"))
    project = tomllib.loads((REPO / "pyproject.toml").read_text())["project"]
    allowed = [*project["dependencies"], *project["optional-dependencies"]["testing"]]
    lowest = [each.replace(">=", "==") for each in allowed]
    subprocess.run([sys.executable, "-m", "venv", folder], check=True)
    subprocess.run([folder / "bin/pip", "install", "--quiet", clone, *lowest], check=True)
    return folder


def run(script: str, folder: Path, venv: Path) -> subprocess.CompletedProcess[str]:
    (folder / "examples").symlink_to(REPO / "examples")
    path = search_path() if venv == Path(sys.prefix) else f"{venv}/bin:{os.environ['PATH']}"
    environment = {"HOME": str(folder), "PATH": path, "TZ": "UTC"}
    return subprocess.run(
        ["bash", "-c", script], cwd=folder, env=environment, capture_output=True, text=True, check=False
    )


def _free_port() -> str:
    with socket.create_server(("127.0.0.1", 0)) as free:
        return str(free.getsockname()[1])


@pytest.mark.parametrize("line", SHOWN, ids=lambda line: line.partition("ganger ")[2].split()[0])
def test_readme_output_blocks_match_actual_command_output(
    line: str, tmp_path: Path, venv: Path, golden_block: GoldenBlock
) -> None:
    done = run(line.removeprefix("$ "), tmp_path, venv)

    assert done.returncode == (1 if " why " in line and "|" not in line else 0), done.stderr
    golden_block(README, line, done.stdout)


@pytest.mark.slow
def test_readme_audit_snippet_prints_the_wait_that_it_shows(tmp_path: Path, venv: Path) -> None:
    port = _free_port()
    # A fork would not get the signal that the shell sends to its stand-in.
    done = run(f"PATH={venv}/bin:$PATH\n{AUDIT.replace('8470', port)}kill $!; wait $!", tmp_path, venv)

    assert done.returncode == 0, done.stderr
    wait = json.loads(done.stdout)["items"][-1]
    (shown,) = map(json.loads, re.findall(r"(?s)```json\n(.*?)```", TEXT))
    assert shown.items() <= wait.items()
    assert wait["type"] == "GroupAttempted"
    assert wait["message"] == "0/3 nodes are available: 3 Insufficient nvidia.com/gpu."
    assert len(AUDIT.splitlines()) == 2


@pytest.mark.slow
def test_readme_ui_command_serves_its_file(tmp_path: Path, venv: Path) -> None:
    (command,) = re.findall(r"`(ganger ui.*?)`", TEXT)
    port = _free_port()
    fetch = f"curl -s --retry 9 --retry-connrefused localhost:{port}/ui"
    script = f"PATH={venv}/bin:$PATH\n{command} --no-browser --port {port} &\n{fetch}; kill $!; wait $!"

    assert "nightly" in run(script, tmp_path, venv).stdout


@pytest.mark.slow
def test_readme_stateful_test_command_runs_and_passes(tmp_path: Path, venv: Path) -> None:
    """`venv` stands in for the one that SET_UP installs."""
    (command,) = STATEFUL.splitlines()
    script = command.split()[-1]
    (tmp_path / script).parent.mkdir()
    _copy_machine(REPO / script, tmp_path / script)

    done = run(command, tmp_path, venv)

    assert re.search(r"Ran 1 test .*\n\nOK\n", done.stderr), done.stderr


@pytest.mark.slow
def test_readme_thorough_stateful_test_shows_its_progress_and_passes(tmp_path: Path, venv: Path) -> None:
    (script,) = re.findall(r"`python (examples/\S+)`", TEXT)
    _copy_machine(REPO / script, tmp_path / "machine.py")

    done = run("python machine.py", tmp_path, venv)

    passed = re.fullmatch(r"passed: (\d+) clusters, [1-9]\d* events\n", done.stdout)
    assert passed, done.stderr
    assert len(re.findall(r"(?m)^cluster \d+: \d+ events$", done.stderr)) == int(passed[1])


def _copy_machine(source: Path, target: Path) -> None:
    """Copy a state machine's file. Only the full size keeps its number of examples."""
    text = source.read_text()
    target.write_text(rounds(re.sub(r"max_examples=\d+", "max_examples=1", text), full=text))


@pytest.mark.slow
def test_readme_python_example_prints_what_its_comments_say(tmp_path: Path, venv: Path) -> None:
    (example,) = python_blocks(README)
    (tmp_path / "example.py").write_text(example)

    done = run("python example.py", tmp_path, venv)

    assert done.stdout.splitlines() == re.findall(r"  # (.*)", example), done.stderr


@pytest.mark.slow
def test_mistyped_command_gets_a_suggestion(tmp_path: Path, venv: Path) -> None:
    done = run("ganger wyh", tmp_path, venv)

    assert (done.returncode, "'why'" in done.stderr) == (2, True), done.stderr


def test_readme_opens_with_setup_commands() -> None:
    assert all(line in TEXT.partition("\n## ")[0] for line in SET_UP.splitlines())
