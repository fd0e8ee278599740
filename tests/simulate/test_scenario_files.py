"""Every scenario of `cases`, `conformance` and `histories`, through admission, log, reducer and worker."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from ganger.simulate.scenarios import find_scenarios, read_scenario, run_scenario
from ganger.store.engine import Store, open_store
from support.paths import SCENARIOS

FOLDERS = (SCENARIOS / "cases", SCENARIOS / "conformance", SCENARIOS / "histories")


def _path(scenario: Path) -> str:
    return scenario.relative_to(SCENARIOS).as_posix()


FILES = [path for folder in FOLDERS for path in sorted(folder.rglob("*.yaml"))]


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    """A store that all scenarios share, each with a stream of its own."""
    store = open_store(str(tmp_path_factory.mktemp("scenarios") / "ganger.db"), create=True, durable=False)
    yield store
    store.close()


@pytest.mark.slow(one_in=5, ci_one_in=5)
@pytest.mark.parametrize("path", FILES, ids=_path)
def test_each_scenario_file_runs_without_failed_expectations(store: Store, path: Path) -> None:
    report = run_scenario(store, read_scenario(path), _path(path))
    assert report.faults == []


def test_every_scenario_is_found() -> None:
    assert [scenario.path for scenario in find_scenarios(FOLDERS)] == FILES
