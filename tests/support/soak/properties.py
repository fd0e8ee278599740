"""The Hypothesis properties get fresh examples. Each round runs a few files of tests with the next seed.

pytest loads this module as a plugin, to mark the properties that Hypothesis does not recognize itself.
"""

import inspect
import os
import re
import subprocess
import sys
from collections.abc import Callable
from itertools import cycle, islice

import pytest

from support.paths import REPO, TESTS
from support.soak.harness import Harness

_FILES_PER_ROUND = 12
_PROPERTY = re.compile(r"@given\(|run_state_machine_as_test\(")


def pytest_itemcollected(item: pytest.Function) -> None:
    if _runs_property(item.function, set()):
        item.add_marker("hypothesis")


def _runs_property(function: Callable, seen: set[Callable]) -> bool:
    """Return whether `function` runs a property, itself or through another function of the tests."""
    function = inspect.unwrap(function)
    is_ours = inspect.isfunction(function) and function.__code__.co_filename.startswith(str(TESTS))
    if not is_ours or function in seen:
        return False
    seen.add(function)
    used = filter(inspect.isfunction, map(function.__globals__.get, function.__code__.co_names))
    return bool(_PROPERTY.search(inspect.getsource(function))) or any(_runs_property(f, seen) for f in used)


def run(harness: Harness) -> None:
    files = [path for path in sorted(TESTS.rglob("test_*.py")) if _PROPERTY.search(path.read_text())]
    harness.random.shuffle(files)
    next_files = cycle(str(path.relative_to(REPO)) for path in files)
    for number in harness.rounds():
        seed = f"--hypothesis-seed={harness.seed + number}"
        command = [sys.executable, "-m", "pytest", "-q", "-p", __name__, "-m", "hypothesis", seed]
        result = subprocess.run(
            [*command, *islice(next_files, _FILES_PER_ROUND)],
            cwd=REPO,
            env=os.environ | {"HYPOTHESIS_PROFILE": "soak"},
            stdout=subprocess.PIPE,
            text=True,
            check=False,
        )
        hint = f"To repeat a test: HYPOTHESIS_PROFILE=soak .venv/bin/pytest {seed} FILE::NAME"
        harness.figures.check(result.returncode == 0, f"{result.stdout}{hint}")
    tried = min(harness.figures.rounds * _FILES_PER_ROUND, len(files))
    harness.figures.notes.append(f"{tried} of the {len(files)} files with properties were run")
