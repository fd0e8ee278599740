"""Volumes, devices and their claims on the command line, after a Pod has taken them."""

import re
from pathlib import Path

import pytest

from support.commands.cli_world import Ganger
from support.objects.claim_kinds import FILE

ROWS = {
    "pv/pvc-acme-data": "10Gi RWO Delete Bound default/acme-data acme-fast <unset> <none> AGE Filesystem",
    "pvc/acme-data": "Bound pvc-acme-data 10Gi RWO acme-fast <unset> AGE Filesystem",
    "sc": "(default) disk.acme.com Delete WaitForFirstConsumer false AGE",
    "csidrivers": "true false true hunter2 false Persistent AGE",
    "csinodes": "1 AGE",
    "volumeattachments": "disk.acme.com acme-old acme-node true AGE",
    "resourceslices": "acme-node gpu.example.com acme-pool AGE 3",
    "resourceclaim/acme-gpu": "allocated,reserved AGE acme-pool/acme-1",
}


@pytest.fixture(autouse=True)
def _scheduled(ganger: Ganger) -> None:
    assert ganger("apply", "-f", str(FILE)).code == 0
    assert ganger("run", "--until-settled", "--virtual-time").code == 0


def test_get_wide_prints_expected_columns_for_storage_and_device_kinds(ganger: Ganger) -> None:
    for name, cells in ROWS.items():
        _, row = ganger.out("get", name, "-o", "wide").splitlines()
        assert re.sub(r"\b\d+s\b", "AGE", row).split()[1:] == cells.split()


def test_describe_history_and_diff_show_bound_volumes_and_devices(ganger: Ganger) -> None:
    described = ganger.out("describe", "pod/acme-pod")
    assert "acme-d: PersistentVolumeClaim acme-pod-acme-d" in described
    assert "acme-b: ResourceClaim acme-pod-acme-b-" in described
    assert "phase Bound; volume pvc-acme-data" in ganger.out("history", "pvc/acme-data")
    assert "devices none → gpu.example.com/acme-pool/acme-1" in ganger("diff", "--from", "13").out


def test_reapplying_manifests_after_claims_are_bound_changes_nothing(ganger: Ganger) -> None:
    assert set(ganger.out("apply", "-f", str(FILE)).split()[1::2]) == {"unchanged"}


def test_a_redacted_log_has_no_name_and_the_same_decisions(ganger: Ganger, folder: Path) -> None:
    assert ganger("log", "export", "--redact", "redacted.jsonl").code == 0
    assert re.findall('acme|hunter2|"gpu"', (folder / "redacted.jsonl").read_text()) == []
    assert ganger("--cluster", "copy", "log", "import", "redacted.jsonl").code == 0
    assert "came out the same" in ganger.out("--cluster", "copy", "replay")
