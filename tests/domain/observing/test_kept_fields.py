"""Volumes and devices of an observed cluster: what scheduling reads is kept, and nothing for drivers."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from ganger.domain.kube.kinds import CLAIM_KINDS, POD, Kind
from ganger.domain.log.events import NotUnderstood, Payload
from ganger.domain.observing.observer import Observer
from ganger.domain.volumes.objects import VOLUME_KIND_NAMES
from ganger.tables.printer_columns import build_table
from ganger.tables.table_facts import TableFacts
from ganger.testing.memory_cluster import MemoryCluster
from ganger.why.disagreements.plain_manifests import volume_manifests
from support.objects.build import Manifest, group
from support.objects.claim_kinds import example, examples
from support.running.observed import added, observed
from support.running.record_writing import seen


def _told(*manifests: Manifest) -> list[Payload]:
    observer = Observer()
    return [payload for each in manifests for payload in observer.observe(seen(each), 0)]


def _kept(*manifests: Manifest) -> Any:
    """The manifest in the last event."""
    return msgspec.json.decode(msgspec.json.encode(_told(*manifests)[-1]))["object"]


def test_a_dump_has_the_facts_of_its_cluster_and_no_secret(tmp_path: Path) -> None:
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
    assert ours.claimant(ours.pods["default/acme-pod"]) == theirs.claimant(theirs.pods["default/acme-pod"])


@pytest.mark.parametrize("owner", [example("Pod"), group("g", 1, namespace="a")], ids=["Pod", "PodGroup"])
def test_a_claim_that_was_made_is_a_change_of_its_owner(owner: Manifest) -> None:
    status = {"resourceClaimStatuses": [{"name": "acme-b", "resourceClaimName": "made"}]}
    assert _kept(owner, {**owner, "status": status})["status"] == status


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
def test_v1beta1_is_kept_as_v1(kind: str, path: str, beta: Manifest, stable: Manifest) -> None:
    old = example(kind, {"apiVersion": "resource.k8s.io/v1beta1", path: {"name": "acme", **beta}})
    assert _kept(old) == _kept(example(kind, {path: {"name": "acme", **stable}}))


def test_quantities_are_canonical() -> None:
    odd = example("ResourceSlice", {"spec.devices.1.capacity.memory.value": " 81920Mi"})
    assert _kept(odd) == _kept(example("ResourceSlice"))


def test_the_claim_of_an_ephemeral_volume_can_be_made_from_what_is_kept() -> None:
    cluster = MemoryCluster().append(*_told(example("Pod"))).settle()
    assert cluster.state.volumes.claims["default/acme-pod-acme-d"].request.size == 2**30


def test_the_volumes_of_a_disagreement_are_admitted_although_fields_were_not_kept() -> None:
    local = example("PersistentVolume", {"spec.csi": None, "spec.local": {"path": "/a"}})
    claim = example("PersistentVolumeClaim", {"spec.storageClassName": "acme-fast"})
    state = MemoryCluster().append(*_told(*examples(), local, claim)).state
    manifests = list(volume_manifests(state, list(state.pods.values()), ["acme-node"]))
    assert {each.kind.name for each in MemoryCluster().apply(manifests)} == set(VOLUME_KIND_NAMES)


def _paths(value: Any) -> Iterator[str]:
    if isinstance(value, dict | list):
        for step, item in value.items() if isinstance(value, dict) else enumerate(value):
            if step not in ("apiVersion", "kind", "metadata") and "." not in str(step):
                yield str(step)
                yield from (f"{step}.{rest}" for rest in _paths(item))


@pytest.mark.sampled(every=13)
@pytest.mark.parametrize("kind", [*CLAIM_KINDS, POD], ids=lambda kind: kind.name)
def test_a_damaged_object_is_refused_or_can_be_scheduled_with_and_shown(kind: Kind) -> None:
    others = [each for each in examples() if each["kind"] != kind.name]
    for path in _paths(example(kind.name)):
        for value in (None, -1):
            damaged = example(kind.name, {path: value})
            payload, *instead = _told(damaged)
            if instead:  # a slice that is not understood stays in the State, without its devices
                assert (kind.name, type(payload)) == ("ResourceSlice", NotUnderstood)
                MemoryCluster(*others).append(*instead).settle()
            elif not isinstance(payload, NotUnderstood):
                MemoryCluster(*others).append(payload).settle()
                build_table(kind.name, [_kept(damaged)], TableFacts(0))
