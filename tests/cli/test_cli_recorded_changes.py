"""`why` and `history` name the changes in the record of a real control plane."""

import json
import re

import pytest

from support.paths import DATA

FOLDER = DATA / "changes"
CASES = {case["name"]: case for case in json.loads((FOLDER / "cases.json").read_text())}
RECORD = str(FOLDER / "day.jsonl.zst")


@pytest.mark.slow(one_in=9, ci_one_in=3)
@pytest.mark.parametrize("name", CASES)
def test_answer_names_the_change(ganger, name):
    case = CASES[name]
    code, out, _ = ganger(*case["args"][:-1], RECORD)
    assert code in case["exits"]
    assert [each for each in case["must"] if not re.search(each, out)] == [], out
    assert [each for each in case["must_not"] if re.search(each, out)] == [], out


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("namespace", "commands"),
    [
        ("relabelled", ["kubectl label node relabelled-n2 pool=relabelled --overwrite"]),
        ("last-straw", ["kubectl uncordon last-straw-n4"]),
        ("lost-gpu", []),
    ],
)
def test_undoing_is_the_first_remedy(ganger, namespace, commands):
    answer = json.loads(ganger("why", "job/nightly", "-n", namespace, "-f", RECORD, "-o", "json").out)
    first = answer["wouldHelp"][0]
    assert first["proved"]
    assert first["subjects"][0].startswith(f"Node/{namespace}-")
    assert first.get("commands", []) == commands
