"""Selectors against the answers of k8s.io/dynamic-resource-allocation/cel 0.37.2."""

import json
from typing import Any

import pytest

from ganger.domain.devices.cel.errors import SelectorCompileError, SelectorRuntimeError
from ganger.domain.devices.cel.selector import compile_selector
from ganger.domain.devices.cel.view import DeviceView, device_view
from support.paths import DATA

TABLE = json.loads((DATA / "cel" / "cases.json").read_text())
VIEWS = [device_view(device["driver"], device) for device in TABLE["devices"]]


def _answer(expression: str, view: DeviceView) -> bool | dict[str, str]:
    try:
        return compile_selector(expression).matches(view)
    except SelectorCompileError as error:
        return {"compile": str(error)}
    except SelectorRuntimeError as error:
        return {"error": str(error)}


@pytest.mark.parametrize("case", TABLE["cases"], ids=lambda case: case["expression"][-60:])
def test_selector_results_and_error_messages_match_kubernetes(case: dict[str, Any]) -> None:
    expected = case.get("matches") or [{"compile": case["compile"]}] * len(VIEWS)
    assert [_answer(case["expression"], view) for view in VIEWS] == expected


def test_each_cel_function_returns_the_result_recorded_from_kubernetes() -> None:
    """Rows of an expression and its recorded answer for the first device.

    They guard against regressions: expressions with a known difference (docs/reference/compatibility.md)
    are left out.
    A row that looks up a key in `{"-": true}` shows a computed value in the text of its error.
    """
    rows = map(json.loads, (DATA / "cel" / "functions.jsonl").read_text().splitlines())
    expected = dict(rows)
    assert expected
    assert {expression: _answer(expression, VIEWS[0]) for expression in expected} == expected
