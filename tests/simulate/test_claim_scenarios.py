"""Scenarios and random clusters with volumes and devices, as kube-scheduler 1.37.2 decided them."""

import re
from collections.abc import Iterator
from contextlib import closing
from io import BytesIO
from pathlib import Path

import pytest

from ganger.exporting.redact import redact_log
from ganger.replay.replay import StoredLog, replay
from ganger.simulate.scenarios import read_scenario, run_scenario
from ganger.store.engine import Store, open_store
from ganger.store.log_reader import LogReader
from support.paths import SCENARIOS
from support.suite.rounds import rounds

FILES = {
    path.stem if "random" in path.stem else f"{path.parent.name}/{path.stem}": path
    for path in sorted((SCENARIOS / "storage").rglob("*.yaml"))
}
RANDOM = [name for name in FILES if "random" in name]

TIES = ("random-0122", "random-0239")
"""Two nodes have the same score. ganger takes the first by name.

In kube-scheduler 1.37.2, the order in which the parallel filters end decides. Each cluster ran 30 times:

- 0122: n3 and n4 score 450 for a-0. It got n4 as recorded in 21 runs, and n3 as with ganger in 9.
- 0239: n0 and n1 score 425 for b-0. It got n1 as recorded in 3 runs, and n0 as with ganger in 27.
"""

TORN = "random-0246"
"""Its gang shares a claim. kube-scheduler 1.37.2 fails to bind two members, and places them again.

In each of 30 runs, its first choice for a-1 was n1, as with ganger. In 2 runs, a-1 ended on n0 as recorded.
"""


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    with closing(
        open_store(str(tmp_path_factory.mktemp("claims") / "ganger.db"), create=True, durable=False)
    ) as opened:
        yield opened


def faults(store: Store, folder: Path, text: str) -> list[str]:
    """Run the scenario in `text`, with each `explain` as a whole message, then replay and redact its log.

    A text that begins at a selector is a part: it leaves out the random name of a claim.
    """
    path = folder / "scenario.yaml"
    path.write_text(
        re.sub(r"(\{kind: \w+, name: [\w-]+), contains:(?! .selector #)", r"\1, whole: true, contains:", text)
    )
    found = run_scenario(store, read_scenario(path), folder.name).faults
    assert replay(StoredLog(LogReader(store, folder.name))).same
    redact_log(LogReader(store, folder.name), BytesIO(), codes={}, spool=BytesIO)  # it decides again
    return found


WRITTEN = [name for name in FILES if name not in RANDOM]
AGREEING = [name for name in RANDOM if name not in (*TIES, TORN)]


@pytest.mark.slow(one_in=38, ci_one_in=2)
@pytest.mark.parametrize("name", [*WRITTEN, *AGREEING[:: rounds(6, full=1)]])
def test_ganger_decides_as_kube_scheduler_did(
    store: Store, tmp_path_factory: pytest.TempPathFactory, name: str
) -> None:
    assert faults(store, tmp_path_factory.mktemp("run"), FILES[name].read_text()) == []


@pytest.mark.parametrize("name", TIES)
def test_score_tie_matches_kube_scheduler_once_node_names_are_reversed(
    store: Store, tmp_path_factory: pytest.TempPathFactory, name: str
) -> None:
    text = FILES[name].read_text()
    assert faults(store, tmp_path_factory.mktemp("run"), text)
    in_reverse = re.sub(r"\bn(\d)\b", lambda node: f"n{9 - int(node[1])}", text)
    assert faults(store, tmp_path_factory.mktemp("run"), in_reverse) == []


def test_gang_that_kube_scheduler_rebound_differs_only_in_one_members_node(
    store: Store, tmp_path_factory: pytest.TempPathFactory
) -> None:
    text = FILES[TORN].read_text()
    assert faults(store, tmp_path_factory.mktemp("run"), text.replace("a-1: n0", "a-1: n1")) == []


def test_all_174_storage_scenario_files_are_found() -> None:
    assert len(FILES) == 174
