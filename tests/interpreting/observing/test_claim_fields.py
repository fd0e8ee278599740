"""Observed volumes and devices are trimmed to the fields that scheduling reads."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from ganger.disagreements.minimal_manifests import volume_manifests
from ganger.domain.events import NotUnderstood, Payload
from ganger.domain.kube.kinds import CLAIM_KINDS, POD, Kind
from ganger.domain.volumes.objects import VOLUME_KIND_NAMES
from ganger.interpreting.observing.observer import Observer
from ganger.tables.printer_columns import build_table
from ganger.tables.table_facts import TableFacts
from ganger.testing.memory_cluster import MemoryCluster
from support.objects.build import Manifest, group
from support.objects.claim_kinds import example, examples
from support.running.observed import added, observed
from support.running.record_writing import seen


def _payloads(*manifests: Manifest) -> list[Payload]:
    observer = Observer()
    return [payload for each in manifests for payload in observer.observe(seen(each), 0)]


def _trimmed(*manifests: Manifest) -> Any:
    """The manifest in the last event."""
    return msgspec.json.decode(msgspec.json.encode(_payloads(*manifests)[-1]))["object"]


def test_observed_dump_preserves_volume_and_device_state_but_no_secret(tmp_path: Path) -> None:
    source = MemoryCluster(*examples()).settle()
    names = [(kind, key) for kind, objects in source.state.other_objects.items() for key in objects]
    dumped = [source.stored(*name) or {} for name in (*names, ("Pod", "default/acme-pod"))]
    with observed(tmp_path, added(*dumped), listed=True) as cluster:
        assert not any(b"hunter2" in each.line for each in cluster.log.read())
        ours, theirs = cluster.state, source.state
    for kind, key in names:
        if kind in VOLUME_KIND_NAMES:
            assert ours.volumes.get(kind, key) == theirs.volumes.get(kind, key)
    assert (ours.devices.claims, ours.devices.classes) == (theirs.devices.claims, theirs.devices.classes)
    assert ours.claimant_of(ours.pods["default/acme-pod"]) == theirs.claimant_of(
        theirs.pods["default/acme-pod"]
    )


@pytest.mark.parametrize("owner", [example("Pod"), group("g", 1, namespace="a")], ids=["Pod", "PodGroup"])
def test_new_resource_claim_status_is_recorded_for_pod_or_pod_group(owner: Manifest) -> None:
    status = {"resourceClaimStatuses": [{"name": "acme-b", "resourceClaimName": "made"}]}
    assert _trimmed(owner, {**owner, "status": status})["status"] == status


@pytest.mark.parametrize(
    ("kind", "path", "beta", "stable"),
    [
        ("ResourceSlice", "spec.devices.0", {"basic": {"attributes": {}}}, {"attributes": {}}),
        *(
            (
                kind,
                f"{spec}.devices.requests.0",
                {"deviceClassName": "a"},
                {"exactly": {"deviceClassName": "a"}},
            )
            for kind, spec in (("ResourceClaim", "spec"), ("ResourceClaimTemplate", "spec.spec"))
        ),
    ],
)
def test_dra_objects_of_v1beta1_are_stored_as_v1(
    kind: str, path: str, beta: Manifest, stable: Manifest
) -> None:
    old = example(kind, {"apiVersion": "resource.k8s.io/v1beta1", path: {"name": "acme", **beta}})
    assert _trimmed(old) == _trimmed(example(kind, {path: {"name": "acme", **stable}}))


def test_device_capacity_quantities_are_stored_in_canonical_form() -> None:
    odd = example("ResourceSlice", {"spec.devices.1.capacity.memory.value": " 81920Mi"})
    assert _trimmed(odd) == _trimmed(example("ResourceSlice"))


def test_pvc_of_ephemeral_volume_can_be_created_from_trimmed_pod() -> None:
    cluster = MemoryCluster().append(*_payloads(example("Pod"))).settle()
    assert cluster.state.volumes.claims["default/acme-pod-acme-d"].request.size == 2**30


def test_volume_manifests_rebuilt_from_trimmed_objects_can_be_applied() -> None:
    local = example("PersistentVolume", {"spec.csi": None, "spec.local": {"path": "/a"}})
    claim = example("PersistentVolumeClaim", {"spec.storageClassName": "acme-fast"})
    state = MemoryCluster().append(*_payloads(*examples(), local, claim)).state
    manifests = list(volume_manifests(state, list(state.pods.values()), ["acme-node"]))
    assert {each.kind.name for each in MemoryCluster().apply(manifests)} == set(VOLUME_KIND_NAMES)


def _paths(value: Any) -> Iterator[str]:
    if isinstance(value, dict | list):
        for step, item in value.items() if isinstance(value, dict) else enumerate(value):
            if step not in ("apiVersion", "kind", "metadata") and "." not in str(step):
                yield str(step)
                yield from (f"{step}.{rest}" for rest in _paths(item))


@pytest.mark.slow(one_in=20, ci_one_in=5)
@pytest.mark.parametrize("kind", [*CLAIM_KINDS, POD], ids=lambda kind: kind.name)
def test_malformed_object_is_rejected_or_breaks_no_scheduling_or_table(kind: Kind) -> None:
    others = [each for each in examples() if each["kind"] != kind.name]
    for path in _paths(example(kind.name)):
        for value in (None, -1):
            damaged = example(kind.name, {path: value})
            payload, *instead = _payloads(damaged)
            if instead:  # a slice that is not understood stays in the State, without its devices
                assert (kind.name, type(payload)) == ("ResourceSlice", NotUnderstood)
                MemoryCluster(*others).append(*instead).settle()
            elif not isinstance(payload, NotUnderstood):
                MemoryCluster(*others).append(payload).settle()
                build_table(kind.name, [_trimmed(damaged)], TableFacts(0))
