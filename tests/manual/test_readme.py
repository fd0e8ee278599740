"""The lines of the README run as they are printed, and print what it shows.

`make test-all` also runs them on the lowest versions that pyproject.toml allows, which pip downloads.
"""

import os
import re
import shutil
import socket
import subprocess
import sys
import time
import tomllib
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import httpx2
import pytest

from ganger.cli.root_command import HELP_SECTIONS
from support.commands.forking import search_path
from support.commands.serving import TIMEOUT_S
from support.paths import REPO
from support.suite.rounds import rounds

README = REPO / "README.md"
TEXT = README.read_text(encoding="utf-8")
BLOCKS = [re.sub(r"(?m)^    ", "", block) for block in re.findall(r"(?<=\n\n)(?:    .*\n|\n(?=    ))+", TEXT)]
CLONE, INSTALL, SERVE, STATEFUL = (block for block in BLOCKS if not block.startswith("$ "))
"""CLONE and INSTALL are not run here: test_wheel.py installs a clone, and test_demo.py runs the demo."""
EXAMPLES = "".join(block for block in BLOCKS if block.startswith("$ "))
STORY = re.findall(r"(?m)^\$ ((?:.*\\\n)*.+)\n((?:(?!\$ ).*\n)*)", EXAMPLES)
"""Each command that is printed with its output. In an output, `…` stands for one word."""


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


def _environment(folder: Path, venv: Path) -> dict[str, str]:
    path = search_path() if venv == Path(sys.prefix) else f"{venv}/bin:{os.environ['PATH']}"
    return {"HOME": str(folder), "PATH": path, "TZ": "UTC", "COLUMNS": "120"}


def run(script: str, folder: Path, venv: Path) -> subprocess.CompletedProcess[str]:
    if not (folder / "examples").exists():
        (folder / "examples").symlink_to(REPO / "examples")
    return subprocess.run(
        ["bash", "-c", script],
        cwd=folder,
        env=_environment(folder, venv),
        capture_output=True,
        text=True,
        check=False,
    )


def _free_port() -> str:
    with socket.create_server(("127.0.0.1", 0)) as free:
        return str(free.getsockname()[1])


def _wait_for(url: str, text: str) -> None:
    """Wait until a page of the server has this text. A reader takes longer to type the next command."""
    deadline = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline:
        with suppress(httpx2.TransportError):
            if text in httpx2.get(url, timeout=TIMEOUT_S, trust_env=False).text:
                return
        time.sleep(0.1)
    pytest.fail(f"{url} does not have {text!r}")


@contextmanager
def _server_of_readme(folder: Path, venv: Path) -> Iterator[str]:
    """Run the README's server on a free port, and yield that port."""
    port = _free_port()
    # A fork would not get the signal that is sent to its stand-in.
    command = f"exec {venv}/bin/{SERVE.strip().removesuffix(' &')} --port {port}"
    with subprocess.Popen(["bash", "-c", command], cwd=folder, env=_environment(folder, venv)) as server:
        try:
            _wait_for(f"http://localhost:{port}/readyz", "ok")
            yield port
        finally:
            server.terminate()
    assert server.returncode == 0


def _words(text: str) -> list[list[str]]:
    return [line.split() for line in text.splitlines()]


@pytest.mark.slow
@pytest.mark.skipif(not (shutil.which("curl") and shutil.which("jq")), reason="it needs curl and jq")
def test_readme_story_prints_what_it_shows(tmp_path: Path, venv: Path) -> None:
    assert len(STORY) == TEXT.count("\n    $ ")
    with _server_of_readme(tmp_path, venv) as port:
        for command, shown in STORY:
            done = run(f"set -o pipefail\n{command.replace('8470', port)}", tmp_path, venv)

            answers_no = re.match(r"ganger (why|replay \S+ --config) ", command)
            assert done.returncode == (1 if answers_no else 0), done.stderr
            if "…" in shown:  # the widths of a table's columns vary with what was left out
                pattern = r"\n".join(" +".join(map(re.escape, line)) for line in _words(shown))
                assert re.fullmatch(pattern.replace("…", r"\S+") + r"\n", done.stdout), done.stdout
            else:
                assert done.stdout == shown
            _wait_for(f"http://localhost:{port}/ganger/v1/log", "GroupAttempted")

        (page,) = re.findall(r"`(http://localhost:8470/\S+)`", TEXT)
        _wait_for(page.replace("8470", port), "train")


@pytest.mark.slow
def test_readme_stateful_test_command_runs_and_passes(tmp_path: Path, venv: Path) -> None:
    """`venv` stands in for the one that INSTALL creates."""
    (command,) = STATEFUL.splitlines()
    script = command.split()[-1]
    (tmp_path / script).parent.mkdir()
    _copy_machine(REPO / script, tmp_path / script)

    done = run(command, tmp_path, venv)

    assert re.search(r"Ran 1 test .*\n\nOK\n", done.stderr), done.stderr


@pytest.mark.slow
def test_thorough_stateful_test_shows_its_progress_and_passes(tmp_path: Path, venv: Path) -> None:
    _copy_machine(REPO / "examples/any_order.py", tmp_path / "machine.py")

    done = run("python machine.py", tmp_path, venv)

    passed = re.fullmatch(r"passed: (\d+) clusters, [1-9]\d* events\n", done.stdout)
    assert passed, done.stderr
    assert len(re.findall(r"(?m)^cluster \d+: \d+ events$", done.stderr)) == int(passed[1])


def _copy_machine(source: Path, target: Path) -> None:
    """Copy a state machine's file. Only the full size keeps its number of examples."""
    text = source.read_text()
    target.write_text(rounds(re.sub(r"max_examples=\d+", "max_examples=1", text), full=text))


@pytest.mark.slow
def test_ui_serves_an_example_file(tmp_path: Path, venv: Path) -> None:
    port = _free_port()
    command = f"ganger ui -f examples/incidents/ran-yesterday.jsonl --no-browser --port {port}"
    fetch = f"curl -s --retry 9 --retry-connrefused localhost:{port}/ui"
    script = f"PATH={venv}/bin:$PATH\n{command} &\n{fetch}; kill $!; wait $!"

    assert "nightly" in run(script, tmp_path, venv).stdout


@pytest.mark.slow
def test_mistyped_command_gets_a_suggestion(tmp_path: Path, venv: Path) -> None:
    done = run("ganger wyh", tmp_path, venv)

    assert (done.returncode, "'why'" in done.stderr) == (2, True), done.stderr


def test_readme_opens_with_setup_commands() -> None:
    assert all(line in TEXT.partition("\n## ")[0] for line in (CLONE + INSTALL).splitlines())


def test_help_lists_the_commands_of_the_story_first() -> None:
    story = SERVE + "\n".join(command for command, _ in STORY)
    first_section, *_ = HELP_SECTIONS.values()

    assert set(re.findall(r"\bganger (\w+)", story)) <= set(first_section)
