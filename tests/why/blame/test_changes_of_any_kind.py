"""Each kind that belongs to no job can be blamed. What is made for jobs is no change."""

from unittest.mock import Mock
from uuid import UUID

import pytest

from ganger.domain.events import KindListed
from ganger.domain.kube.kinds import VOLUME_KINDS
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.volumes.facts import BIND_COMPLETED, BOUND_BY_CONTROLLER
from ganger.interpreting.describing.operation_words import describe_operation
from ganger.testing.manifests import budget, node
from ganger.why.blame.operations import operations_since
from ganger.why.case.case import NO_JOB, Case
from ganger.why.question import search_budget, why_job
from support.objects.volumes import (
    DRIVER,
    claim,
    host,
    limit,
    local_class,
    storage,
    storage_class,
    user,
    volume,
    with_metadata,
)
from support.questions.creating import thing
from support.running.changing_cluster import ChangingCluster

OF_JOB = [{"apiVersion": "batch/v1", "kind": "Job", "name": "other", "uid": "1", "controller": True}]
BY_CONTROLLER = {BOUND_BY_CONTROLLER: "yes"}


def in_phase(manifest, phase):
    return {**manifest, "status": {"phase": phase}}


def new_claim(of="local", **spec):
    return with_metadata(claim("data", of, **spec), namespace="default")


def bound_claim(to="pv"):
    annotations = {BIND_COMPLETED: "yes", **BY_CONTROLLER}
    return in_phase(with_metadata(new_claim(volumeName=to), annotations=annotations), "Bound")


def free_volume(**spec):
    return in_phase(volume("pv", "local", **spec), "Available")


def bound_volume(name="pv"):
    reference = {"namespace": "default", "name": "data", "uid": "1"}
    return in_phase(
        volume(name, "local", claimRef=reference, persistentVolumeReclaimPolicy="Delete"), "Bound"
    )


def capacity(size):
    made = storage("CSIStorageCapacity", "c", storageClassName="fast", nodeTopology={}, capacity=size)
    return with_metadata(made, namespace="csi")


def driver(**spec):
    return storage("CSIDriver", DRIVER, spec=spec)


def marked(manifest, second=0):
    return with_metadata(manifest, deletionTimestamp=f"2026-01-01T00:01:{second:02}Z")


def gone(manifest):
    return {"gone": manifest}


def webhooks(generation, bundle="YQ==", **settings):
    hook = {"name": "cost.example.com", "clientConfig": {"caBundle": bundle}, **settings}
    api = "admissionregistration.k8s.io/v1"
    made = thing("ValidatingWebhookConfiguration", "guard", namespace="", api=api, webhooks=[hook])
    return with_metadata(made, generation=generation)


def record_of(store, listed, versions):
    record = ChangingCluster(store, *listed)
    for version in versions:
        if "gone" in version:
            record.delete(version["gone"])
        else:
            record.put(version)
    return record


def operations_in(record, stop=lambda: None):
    case = Case(record.cluster, record.cluster.state, record.clock.now(), NO_JOB)
    return operations_since(case, 0, stop)


def life_of_volume(name):
    released = in_phase(bound_volume(name), "Released")
    return [bound_volume(name), released, marked(released), gone(marked(released))]


ACCOUNT = thing("ServiceAccount", "robot")
OWN_CLAIM = with_metadata(new_claim(), ownerReferences=OF_JOB)
LISTINGS = {
    "a claim is bound": (
        [free_volume(persistentVolumeReclaimPolicy="Delete")],
        [new_claim(), with_metadata(bound_volume(), annotations=BY_CONTROLLER), bound_claim()],
        [],
    ),
    "a job's claim": ([], [OWN_CLAIM, marked(OWN_CLAIM), gone(OWN_CLAIM)], []),
    "a provisioned volume": ([], life_of_volume("pv"), []),
    "a job's account": ([], [with_metadata(ACCOUNT, ownerReferences=OF_JOB), gone(ACCOUNT)], []),
    "a renewed certificate": ([webhooks(1)], [webhooks(2, "Yg==")], []),
    "a webhook's rules": (
        [webhooks(1)],
        [webhooks(2, rules=[{"resources": ["pods"]}])],
        ["ValidatingWebhookConfiguration guard was edited"],
    ),
    "a budget": ([], [budget("b", labels={}, minAvailable=1)], ["PodDisruptionBudget default/b was created"]),
    "a node brings its CSINode": (
        [],
        [node("n"), storage("CSINode", "n", spec={"drivers": []}), limit("n", 8)],
        ["node n was created"],
    ),
    "a gauge": (
        [capacity("9Gi")],
        [capacity("8Gi"), capacity("7Gi")],
        ["CSIStorageCapacity csi/c changed capacity"],
    ),
    "two marks": (
        [storage_class("a"), storage_class("b")],
        [marked(storage_class("a")), marked(storage_class("b"), 1)],
        ["StorageClasses a, b were marked for deletion"],
    ),
}


@pytest.mark.parametrize(("listed", "versions", "expected"), LISTINGS.values(), ids=LISTINGS)
def test_operations_leave_out_the_routine(sqlite_store, listed, versions, expected):
    operations = operations_in(record_of(sqlite_store, listed, versions))

    assert [Audience().render(describe_operation(each)) for each in operations] == expected


@pytest.mark.parametrize(
    "manifest", [node("n"), bound_claim(), bound_volume(), ACCOUNT], ids=lambda each: each["kind"]
)
def test_deletion_is_one_operation_that_begins_with_the_mark(sqlite_store, manifest):
    record = ChangingCluster(sqlite_store, manifest)
    began = record.put(with_metadata(marked(manifest), finalizers=["foregroundDeletion"]))
    record.delete(marked(manifest))

    (operation,) = operations_in(record)

    assert operation.changes[0].position == began
    assert Audience().render(describe_operation(operation)).endswith(" was deleted")


def test_volumes_of_past_jobs_are_not_read(sqlite_store):
    stop = Mock()

    operations_in(record_of(sqlite_store, [], life_of_volume(f"pvc-{UUID(int=1)}")), stop)

    stop.assert_not_called()


HARMS = {
    "a Terminating claim": (
        [bound_volume(), bound_claim()],
        [marked(bound_claim())],
        "PersistentVolumeClaim data was marked for deletion",
        "save the data of PersistentVolumeClaim data before its deletion",
    ),
    "a claim that was Terminating": (
        [bound_volume(), bound_claim()],
        [marked(bound_claim()), gone(bound_claim()), *life_of_volume("pv")[1:]],
        "PersistentVolumeClaim data was deleted",
        "restore PersistentVolumeClaim data with its data",
    ),
    "a deleted volume": (
        [free_volume(), new_claim()],
        [gone(free_volume())],
        "PersistentVolume pv was deleted",
        "restore PersistentVolume pv with its data",
    ),
    "a reserved volume": (
        [free_volume(), new_claim()],
        [free_volume(claimRef={"namespace": "lab", "name": "other"})],
        "PersistentVolume pv was reserved for a claim",
        "remove spec.claimRef from PersistentVolume pv",
    ),
    "an immutable field": (
        [storage_class("fast"), new_claim("fast")],
        [gone(storage_class("fast")), with_metadata(local_class(), name="fast")],
        "StorageClass fast changed provisioner from ebs.csi.aws.com to kubernetes.io/no-provisioner",
        "deleting it and creating it again",
    ),
    "a driver's limit": (
        [limit("a1", 8), bound_volume(), bound_claim()],
        [limit("a1", 0)],
        f"CSINode a1 went from a limit of 8 to 0 volumes of the driver {DRIVER}",
        "repair the driver that writes CSINode a1",
    ),
    "a driver's setting": (
        [driver(storageCapacity=False), storage_class("fast"), capacity("1Gi"), new_claim("fast")],
        [driver(storageCapacity=True)],
        f"CSIDriver {DRIVER} changed spec.storageCapacity from false to true",
        "undo the change of spec.storageCapacity",
    ),
    "a capacity in another namespace": (
        [driver(storageCapacity=True), storage_class("fast"), capacity("1Ti"), new_claim("fast")],
        [gone(capacity("1Ti"))],
        "CSIStorageCapacity csi/c was deleted",
        "repair the driver that writes CSIStorageCapacity csi/c",
    ),
}


@pytest.mark.parametrize(("listed", "versions", "summary", "advice"), HARMS.values(), ids=HARMS)
def test_change_of_storage_is_blamed_and_gets_no_command(sqlite_store, listed, versions, summary, advice):
    record = record_of(sqlite_store, [host("a1"), local_class(), *listed], [*versions, user("p", "data")])
    record.cluster.append_observed([KindListed(kind=kind.name) for kind in VOLUME_KINDS])

    answer = why_job(record.cluster, Ref("Pod", "default", "p"), budget=search_budget(None))

    assert {each.summary for each in answer.changes or ()} == {summary}
    (remedy,) = (each for each in answer.would_help if advice in each.change)
    assert not remedy.commands
    assert not remedy.remains
