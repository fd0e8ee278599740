"""`why` on clusters that were saved beside real operators, where its commands were then applied."""

import gzip
import json

import pytest

from support.commands.cli_world import Ganger
from support.paths import DATA

CASES = json.loads(gzip.decompress((DATA / "saved_clusters" / "training" / "cases.json.gz").read_bytes()))
TOLD = {
    "mpi-launcher-too-large": (1, "5 GiB ephemeral-storage", "lower replicas"),
    "pytorch-too-large": (
        1,
        "from 5 to 3, and submit it again, if it can run with 3 (tested)",
        "kubectl patch",
    ),
    "tf-quota": (1, "kubectl annotate tfjob.kubeflow.org train retried-at=", "not tested"),
    "tf-services-refused": (0, "warning FailedCreateService", "Would help"),
    "volcano-quota": (1, "ResourceQuota team to 6 (tested)", "kubectl annotate"),
    "volcano-taint": (1, "have the taint dedicated=vision", "PodGroupPending"),
    "workflow-quota": (1, "ResourceQuota team to 2 (tested)", "may be enough"),
}
"""The exit code, words that the answer has, and words that it has not."""


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("name", CASES)
def test_saved_training_jobs_give_expected_exit_code_and_text(capsys, monkeypatch, tmp_path, name):
    (file := tmp_path / "dump.json").write_text(json.dumps(CASES[name]["dump"]))
    told = Ganger(capsys, monkeypatch)("why", *CASES[name]["ask"], "-f", str(file))
    code, said, unsaid = TOLD[name]
    text = " ".join(told.out.split())
    assert (told.code, said in text, unsaid in text) == (code, True, False), told.out
    assert ("reported the warning" in text) is (name == "tf-services-refused")
