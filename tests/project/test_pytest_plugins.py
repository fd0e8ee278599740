"""CI does not let a test of PostgreSQL or in a browser be skipped; at one's own desk it may be.

The size of a run decides which cases of `slow` tests run.
Each run has the same examples, a time limit for each test, and a SIGINT that works.
"""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from ganger.cli.root_command import HELP_SECTIONS
from support.paths import REPO, TESTS
from support.suite.quick import COMMANDS_BY_FILE, CORE

SKIPPING = """
import pytest

@pytest.mark.parametrize("store", ["sqlite", "{skipped}"])
def test_store(store):
    if store == "{skipped}":
        pytest.skip("no server here")
"""
NEEDING_CONTROL_PLANE = """
from support.api_servers.real_api_server import {mark}

@{mark}
def test_with_kubectl(): ...
"""
NEEDING_KUBECTL = """
from support.suite.programs import require_kubectl

def test_one(): require_kubectl()
def test_other(): require_kubectl()
"""
USING_DATABASES = """
import pytest

@pytest.fixture
def postgres(): ...

@pytest.fixture
def database(postgres): ...

@pytest.fixture(params=["sqlite", "postgres"])
def store(request): ...

def test_directly(postgres): ...
def test_through_a_fixture(database): ...
def test_on_both(store): ...
"""
SAMPLED = """
import pytest

@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("number", range(6))
def test_few(number): ...

@pytest.mark.slow(one_in=3, ci_one_in=2)
@pytest.mark.parametrize("number", range(4))
def test_thinned(number): ...

@pytest.mark.parametrize("number", range(2))
def test_all(number): ...

@pytest.mark.slow
def test_long(): ...
"""
INTERRUPTING = """
import signal, subprocess

def test_interrupt(): assert subprocess.run(["sh", "-c", "kill -INT $$"]).returncode == -signal.SIGINT
"""
HANGING = """
from hypothesis import given, strategies as st

@given(st.integers())
def test_hangs(number):
    while True: pass

def test_next(): ...
"""
DRAWING = """
import os
from hypothesis import given, strategies as st

if os.environ.get("IMPORT_MORE"):
    import ganger.domain.kube.messages

@given(st.lists(st.text(), min_size=30))
def test_draws(texts): print("drawn", ascii(texts))
"""


def _pytest(
    folder: Path, tests: str, ci: str, *words: str, size: str = ""
) -> subprocess.CompletedProcess[str]:
    (folder / "test_store.py").write_text(tests)
    config = ["-c", str(REPO / "pyproject.toml"), "--rootdir", str(folder), "-p", "no:cacheprovider"]
    return subprocess.run(
        [sys.executable, "-m", "pytest", *config, *words, folder],
        env=os.environ
        | {
            "CI": ci,
            "TEST_SIZE": size,
            "PYTHONPATH": str(REPO / "tests"),
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        },
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.slow(one_in=5, ci_one_in=3)
@pytest.mark.parametrize(
    ("ci", "skipped", "expected"),
    [
        pytest.param("true", "postgresql", pytest.ExitCode.TESTS_FAILED, id="PostgreSQL in CI"),
        pytest.param("true", "browser", pytest.ExitCode.TESTS_FAILED, id="browser in CI"),
        pytest.param("true", "windows", pytest.ExitCode.OK, id="anything else in CI"),
        pytest.param("", "postgresql", pytest.ExitCode.OK, id="PostgreSQL at one's desk"),
        pytest.param("", "browser", pytest.ExitCode.OK, id="browser at one's desk"),
    ],
)
def test_skipping_a_required_test_fails_the_run_only_in_ci(
    ci: str, skipped: str, expected: int, tmp_path: Path
) -> None:
    run = _pytest(tmp_path, SKIPPING.format(skipped=skipped), ci)
    assert run.returncode == expected, run.stdout + run.stderr
    assert "1 passed, 1 skipped" in run.stdout


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mark", "expected"),
    [("needs_pod_groups", pytest.ExitCode.OK), ("needs_assets", pytest.ExitCode.TESTS_FAILED)],
)
def test_ci_may_lack_pod_groups_but_not_a_control_plane(mark, expected, tmp_path, monkeypatch):
    monkeypatch.delenv("KUBEBUILDER_ASSETS", raising=False)
    run = _pytest(tmp_path, NEEDING_CONTROL_PLANE.format(mark=mark), "true")
    assert run.returncode == expected, run.stdout + run.stderr
    assert "1 skipped" in run.stdout


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize(
    ("size", "words", "expected"),
    [
        ("few", (), "6 passed, 7 deselected"),
        ("ci", (), "12 passed, 1 deselected"),
        ("full", (), "13 passed in"),
        ("few", ("-k", "few or long"), "7 passed"),
    ],
)
def test_size_decides_which_cases_of_slow_tests_run_unless_tests_are_named(
    size: str, words: tuple[str, ...], expected: str, tmp_path: Path
) -> None:
    assert expected in _pytest(tmp_path, SAMPLED, "true", *words, size=size).stdout


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("version", [None, "v1.20.2"])
def test_missing_or_old_program_is_named_in_one_line_and_fails_ci(version, tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.delenv("KUBEBUILDER_ASSETS", raising=False)
    if version:
        (tmp_path / "kubectl").write_text(f"#!/bin/sh\necho Client Version: {version}")
        (tmp_path / "kubectl").chmod(0o755)
    run = _pytest(tmp_path, NEEDING_KUBECTL, "")
    assert run.returncode == pytest.ExitCode.OK
    assert [line for line in run.stdout.splitlines() if "kubectl" in line] == [
        "Left out 2 of the tests. To run them, install kubectl 1.32 or newer."
    ]
    assert _pytest(tmp_path, NEEDING_KUBECTL, "true").returncode == pytest.ExitCode.TESTS_FAILED


def test_each_command_has_a_file_in_make_test() -> None:
    commands = [command for section in HELP_SECTIONS.values() for command in section]
    assert sorted(" ".join(COMMANDS_BY_FILE.values()).split()) == sorted(commands)
    assert [each for each in (*CORE, *COMMANDS_BY_FILE) if not (TESTS / each).exists()] == []


@pytest.mark.slow
@pytest.mark.parametrize(("size", "expected"), [("few", "1 passed, 3 deselected"), ("ci", "4 passed")])
def test_make_test_leaves_postgres_to_ci(size: str, expected: str, tmp_path: Path) -> None:
    assert expected in _pytest(tmp_path, USING_DATABASES, "", size=size).stdout


def test_unknown_size_is_refused(tmp_path: Path) -> None:
    assert (
        "TEST_SIZE is 'all', but must be few, ci or full" in _pytest(tmp_path, SAMPLED, "", size="all").stderr
    )


def test_subprocess_gets_sigint_even_if_pytest_inherited_it_as_ignored(tmp_path: Path) -> None:
    handler = signal.signal(signal.SIGINT, signal.SIG_IGN)
    try:
        assert "1 passed" in _pytest(tmp_path, INTERRUPTING, "").stdout
    finally:
        signal.signal(signal.SIGINT, handler)


@pytest.mark.slow
def test_hanging_hypothesis_test_times_out_and_the_next_test_runs(tmp_path: Path, monkeypatch) -> None:
    assert "PYTEST_TIMEOUT" in os.environ
    monkeypatch.setenv("PYTEST_TIMEOUT", "2")
    output = _pytest(tmp_path, HANGING, "", "-p", "pytest_timeout").stdout
    assert "1 failed, 1 passed" in output
    assert "TimeLimitExceeded: Timeout" in output


@pytest.mark.slow
@pytest.mark.parametrize(("profile", "is_repeated"), [("", True), ("soak", False)])
def test_hypothesis_examples_are_deterministic_except_in_soak_profile(
    profile: str, is_repeated: bool, tmp_path: Path, monkeypatch
) -> None:
    def examples() -> list[str]:
        return [line for line in _pytest(tmp_path, DRAWING, "", "-s").stdout.splitlines() if "drawn" in line]

    monkeypatch.setenv("HYPOTHESIS_PROFILE", profile)
    first = examples()
    monkeypatch.setenv("IMPORT_MORE", "1")
    assert len(first) == 10
    assert (examples() == first) is is_repeated
