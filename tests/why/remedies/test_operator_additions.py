"""Beside real operators, the commands that are called tested are those which started the job."""

import gzip
import json

import pytest

from support.commands.cli_world import Ganger
from support.paths import DATA

CASES = json.loads(gzip.decompress((DATA / "saved_clusters" / "additions" / "cases.json.gz").read_bytes()))
TOLD = {
    "jobset-exclusive-other": ("Pod other-", ["delete jobset.jobset.x-k8s.io other"]),
    "jobset-exclusive-no-label": (
        "a rack of its own (exclusive-topology), and no node has",
        ["label node n0 rack="],
    ),
    "jobset-small-rack": ("n1 is cordoned", []),
    "jobset-two-quotas": ("for count/jobs.batch is 1", ['{"count/jobs.batch":"2","pods":"4"}']),
    "kueue-lws-other-queue": ("LocalQueue big, after you delete it", []),
    "kueue-lws-quota": ("from 5 to 12 cpu", []),
    "kueue-ray-submitter": ("from 4 to 6 cpu", ['"value":"6"']),
    "lws-zero": ("spec.replicas is 0", ['{"replicas":1}']),
    "ray-autoscaled-too-many": (
        "5 Pods with 4 cpu each, and only 3",
        [],
    ),
    "ray-autoscaler-quota": ("it needs 5.5 cpu", ['{"requests.cpu":"6"}']),
    "ray-job-quota": ("4 wanted", ['{"limits.cpu":"6","pods":"4"}']),
    "ray-limitrange": ("container wait-gcs-ready requests 200m", ['"value":"200m"']),
    "ray-service-quota": ("spec.hard for services is 0", ['{"services":"1"}']),
}


@pytest.mark.slow(one_in=20)
@pytest.mark.parametrize("name", CASES)
def test_saved_operator_cases_give_expected_cause_and_tested_commands(name, tmp_path, capsys, monkeypatch):
    dump, (words, expected) = tmp_path / "cluster.json", TOLD[name]
    dump.write_text(json.dumps(CASES[name]["dump"]))
    ganger, asked = Ganger(capsys, monkeypatch), ("why", *CASES[name]["ask"], "-f", str(dump))
    assert words in " ".join(ganger(*asked).out.split())
    remedies = json.loads(ganger(*asked, "-o", "json").out)["wouldHelp"]
    tested = [each["commands"][0] for each in remedies if each["proved"] and each["commands"]]
    assert len(tested) == len(expected)
    assert all(part in command for part, command in zip(expected, tested, strict=True))
