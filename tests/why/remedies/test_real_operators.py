"""A remedy is called tested only if it works beside the real operator, and then it is not "not enough"."""

import gzip
import json

import pytest

from support.commands.cli_world import Ganger
from support.paths import DATA

CASES = json.loads(gzip.decompress((DATA / "saved_clusters" / "remedies" / "cases.json.gz").read_bytes()))


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("name", "kind", "proved", "has_commands", "words"),
    [
        ("jobset-exclusive-small-rack", "lowerMinimum", True, False, "submit it again"),
        ("jobset-suspended", "resume", True, True, "resume JobSet tune"),
        ("lws-exclusive-small-rack", "resubmit", False, False, "without the annotation"),
        ("ray-selector-typo", "dropConstraint", True, False, "submit it again"),
        ("no-room-busy", "raisePriority", False, False, "preempts Job holder"),
        ("no-room-busy", "delete", True, True, "delete Job holder"),
        ("resourcequota", "raiseQuota", True, True, "to 16"),
    ],
)
def test_saved_operator_cases_give_expected_remedy_proof_and_commands(
    name, kind, proved, has_commands, words, tmp_path, capsys, monkeypatch
):
    dump = tmp_path / "cluster.json"
    dump.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": CASES[name]["items"]}))
    _, out, _ = Ganger(capsys, monkeypatch)("why", *CASES[name]["ask"], "-f", str(dump), "-o", "json")
    (found,) = (each for each in json.loads(out)["wouldHelp"] if each["kind"] == kind)
    assert (found["proved"], bool(found["commands"]), found["remains"]) == (proved, has_commands, "")
    assert words in found["change"]
