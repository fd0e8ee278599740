"""Admission of volumes, devices, and the claims for them."""

from typing import Any

import pytest
import yaml

from ganger.domain.errors import Invalid
from support.objects.claim_kinds import example, examples
from support.objects.worlds import Manifest, Objects
from support.paths import DATA

ROWS = yaml.safe_load((DATA / "admission" / "claim_faults.yaml").read_text())
CLAIM = "PersistentVolumeClaim"


@pytest.mark.parametrize("row", ROWS, ids=lambda row: f"{row['kind']} {row['faults'][0].partition(':')[0]}")
def test_invalid_volume_and_device_objects_give_the_expected_errors(row: dict[str, Any]) -> None:
    world = Objects(example(row["kind"])) if "update" in row else Objects()
    with pytest.raises(Invalid) as refused:
        world.apply(example(row["kind"], row.get("update") or row["create"]))
    assert list(map(str, refused.value.causes)) == row["faults"]


@pytest.mark.parametrize("manifest", examples(), ids=lambda manifest: manifest["kind"])
def test_a_second_apply_changes_nothing_and_has_no_warning(manifest: Manifest) -> None:
    again = Objects(*examples()).apply(manifest)
    assert (again.change, again.warnings) == ("unchanged", ())


def test_resource_claim_request_defaults_to_exactly_one_device() -> None:
    (request,) = Objects().create(example("ResourceClaim")).object["spec"]["devices"]["requests"]
    assert request["exactly"] == {
        "deviceClassName": "gpu",
        "allocationMode": "ExactCount",
        "count": 1,
        "tolerations": [{"key": "acme", "operator": "Equal"}],
    }


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        pytest.param({}, "b", id="the newest, then the first by name"),
        pytest.param({"spec.storageClassName": ""}, "", id="no class on purpose"),
        pytest.param(
            {"metadata.annotations": {"volume.beta.kubernetes.io/storage-class": "a"}},
            None,
            id="the old annotation",
        ),
    ],
)
def test_pvc_without_a_class_gets_the_newest_default_storage_class(
    changes: Manifest, expected: str | None
) -> None:
    world = Objects(example("StorageClass", {"metadata.annotations": None}))
    for name, year in (("a", 2001), ("c", 2002), ("b", 2002)):
        created = f"{year}-01-01T00:00:00Z"
        world.create(example("StorageClass", {"metadata.name": name, "metadata.creationTimestamp": created}))
    assert world.create(example(CLAIM, changes)).object["spec"].get("storageClassName") == expected


def test_a_label_of_the_namespace_allows_admin_access() -> None:
    metadata = {"name": "default", "labels": {"resource.kubernetes.io/admin-access": "true"}}
    world = Objects({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
    claim = example("ResourceClaim", {"spec.devices.requests.0.exactly.adminAccess": True})
    assert world.create(claim).change == "created"


@pytest.mark.parametrize(
    ("kind", "written"),
    [
        ("PersistentVolume", {"spec.claimRef": {"namespace": "a", "name": "b"}}),
        (CLAIM, {"metadata.annotations": {"volume.kubernetes.io/selected-node": "n"}}),
        ("ResourceClaim", {"metadata.finalizers": ["resource.kubernetes.io/delete-protection"]}),
    ],
)
def test_apply_preserves_controller_written_fields_and_update_removes_them(
    kind: str, written: Manifest
) -> None:
    world = Objects(example(kind, written))
    assert world.apply(example(kind)).change == "unchanged"
    assert world.update(example(kind)).change == "configured"


def test_bound_pvc_can_grow_but_not_shrink_or_change_its_volume() -> None:
    status = {"phase": "Bound", "capacity": {"storage": "10Gi"}}
    world = Objects(example(CLAIM), example(CLAIM, {"spec.volumeName": "v", "status": status}))
    grown = world.apply(example(CLAIM, {"spec.resources.requests.storage": "1Ti"}))
    assert grown.object["spec"]["volumeName"] == "v"
    with pytest.raises(Invalid, match="can not be less than status"):
        world.apply(example(CLAIM))
    with pytest.raises(Invalid, match="spec is immutable"):
        world.apply(example(CLAIM, {"spec.volumeName": "other"}))


@pytest.mark.parametrize("version", ["1.100.0-007a+007", f"{2**64}.0.0-{2**64}"])
def test_device_version_attribute_accepts_arbitrarily_large_numbers(version: str) -> None:
    made = example("ResourceSlice", {"spec.devices.0.attributes": {"a": {"version": version}}})
    assert Objects().create(made).change == "created"
