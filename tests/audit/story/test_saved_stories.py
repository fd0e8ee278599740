"""Answers and stories for trees of groups, and for jobs that were preempted, failed, or not bound in time."""

import json
import re

import pytest

from support.commands.cli_world import Ganger
from support.paths import DATA

FOLDER = DATA / "stories"
CASES = json.loads((FOLDER / "cases.json").read_text())


@pytest.mark.slow(one_in=20)
@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_output_has_what_happened(case, capsys, monkeypatch):
    arguments = [str(FOLDER / each) if each.endswith(".zst") else each for each in case["ask"].split()]
    _, out, err = Ganger(capsys, monkeypatch)(*arguments)
    assert out, err
    assert [each for each in case["must"] if not re.search(each, out)] == [], out
    assert [each for each in case["must_not"] if re.search(each, out)] == [], out


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("width", [60, 66, 80])
def test_a_story_fits_the_screen_without_blank_lines(width, capsys, monkeypatch):
    ganger = Ganger(capsys, monkeypatch)
    monkeypatch.setenv("COLUMNS", str(width))
    out = ganger("history", "compositepodgroup/rl", "--story", "-f", str(FOLDER / "tree.jsonl.zst"))[1]
    assert all(0 < len(line) <= width for line in out.splitlines()), out
    assert "needs 2 groups with enough members" in " ".join(out.split())
