"""The causes of public reports are named."""

import gzip
import json
import re

import pytest

from support.commands.cli_world import Ganger
from support.questions.asking import REPORTS, STOPPED_JOBS

HEADLINES = {
    "taint": "scheduling.taints",
    "fragmented": "scheduling.resources",
    "quota-half-created": "creation.quotaExceeded",
    "suspended": "controller.suspended",
    "kubelet-rejects": "startup.rejected",
    "scale-from-zero": "scheduling.noScaleUp",
    "device-plugin-gone": "scheduling.devicePluginGone",
    "two-half-started": "scheduling.deadlock",
}
SAID_TWICE = {
    "absent-scheduler": "no node yet",
    "gpus-unhealthy": "0 free",
    "kubelet-rejects": "not enough",
    "limitrange": "it is invalid",
    "suspended": "Pods fit",
    "two-half-started": "0 free",
    "unknown-resource": "0 free",
}


@pytest.mark.slow(one_in=9)
@pytest.mark.parametrize(
    "folder", sorted([*REPORTS.glob("*/"), *STOPPED_JOBS.glob("*/")]), ids=lambda folder: folder.name
)
def test_why_names_expected_cause_for_each_public_problem_report(folder, tmp_path, capsys, monkeypatch):
    case, dump = json.loads((folder / "case.json").read_text()), tmp_path / "cluster.json"
    dump.write_bytes(gzip.decompress((folder / "cluster.json.gz").read_bytes()))
    ganger = Ganger(capsys, monkeypatch)
    code, out, _ = ganger("why", *case["ask"], "-f", str(dump))
    top = "\n".join(out.splitlines()[:12])
    assert [each for each in case["must"] if not re.search(each, top, re.IGNORECASE)] == [], top
    assert [each for each in case["must_not"] if re.search(each, top, re.IGNORECASE)] == [], top
    assert code == case["exit"]
    if folder.name in SAID_TWICE:
        assert SAID_TWICE[folder.name] not in top.partition("\n\n")[0]
    if folder.name in HEADLINES:
        _, out, _ = ganger("why", *case["ask"], "-f", str(dump), "--level", "0", "-o", "json")
        assert json.loads(out)["findings"][0]["code"] == HEADLINES[folder.name]
