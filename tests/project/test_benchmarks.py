"""The benchmarks: `make bench` runs them; tests check their imports and the table."""

import importlib
import re

import pytest

from benchmarks.__main__ import MODULES, main
from benchmarks.harness import THE_COST, Row


@pytest.mark.parametrize("name", MODULES)
def test_a_benchmark_can_be_imported(name: str) -> None:
    assert callable(importlib.import_module(f"benchmarks.{name}").measure)


@pytest.mark.parametrize(("only", "shown"), [("cycle", ["1.40", "1.20"]), ("P16", ["1.40"])])
def test_selected_benchmark_module_or_row_is_printed_without_row_ids(
    only: str, shown: list[str], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    rows = [Row("P16", "a gang", "append", 1.4, THE_COST), Row("P19", "a queue", "none", 1.2, THE_COST)]
    monkeypatch.setattr("benchmarks.cycle.measure", lambda: rows)
    assert main([only]) == 0
    table = capsys.readouterr().out
    assert re.findall(r"([\d.]+)× the cost", table) == shown
    assert not re.search(r"P\d", table)


def test_selecting_a_benchmark_does_not_run_its_large_variant(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("benchmarks.why.measure", list)
    monkeypatch.setattr("benchmarks.why_large.measure", lambda: pytest.fail("it needs 3 GB of disk"))
    assert main(["why"]) == 0
