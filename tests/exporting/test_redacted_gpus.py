"""A redacted log has the same shares of cards, and no names."""

import json
from io import BytesIO

import pytest

from ganger.exporting.redact import redact_log
from ganger.interpreting.gpus.cards import CARD
from ganger.interpreting.gpus.counts import NO_GPUS, GpuCounts
from ganger.replay.replay import StoredLog, replay
from ganger.store.files.importing import import_log
from ganger.why.waiting.by_cause import JobsByCause
from ganger.worker.cluster import Cluster
from support.objects import devices
from support.objects.mixed_gpus import GPU, WAYS, job_with, node_objects
from support.questions.creating import spec_of, thing
from support.running.observed import added, observed


@pytest.fixture
def redacted(tmp_path, sqlite_store):
    def of(*objects):
        file = BytesIO()
        with observed(tmp_path, added(*objects), listed=True) as cluster:
            redact_log(cluster.log, file, codes={}, spool=BytesIO)
        assert not [word for word in (b"secret", b"A100", b"T4") if word in file.getvalue()]
        import_log(sqlite_store, "shared", BytesIO(file.getvalue()))
        shared = Cluster.open(sqlite_store, "shared", clock=cluster.clock)
        assert replay(StoredLog(shared.log)).same
        return shared

    return of


def cards_of_node(cluster):
    (name,) = cluster.state.node_records
    return GpuCounts(cluster.state).of_node(name)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("way", WAYS)
def test_redaction_preserves_gpu_counts_of_nodes_and_jobs(redacted, way):
    cluster = redacted(*node_objects(way), *job_with(way, "secret", 3, "Running", "Unbound"))
    assert [job.gpus for job in JobsByCause(cluster).refresh_jobs()] == [WAYS[way].of(3) * CARD]
    assert cards_of_node(cluster).total == WAYS[way].cards * CARD


@pytest.mark.parametrize(
    ("resource", "labels", "cards"),
    [
        (GPU, {"cloud.google.com/gke-gpu-partition-size": "1g.5gb"}, 4),
        (GPU, {"cloud.google.com/gke-max-shared-clients-per-gpu": "4"}, 7),
        ("nvidia.com/mig-1g.5gb", {"nvidia.com/mig-1g.5gb.replicas": "2"}, 2),
        (GPU, {f"{GPU}.product": "secret-MIG-1g.5gb-SHARED", f"{GPU}.replicas": "4"}, 1),
        ("gpu.intel.com/i915", {"gpu.intel.com/device.count": "2"}, 2),
        ("gpu.intel.com/xe", {"gpu.intel.com/device-id.0300-9a49.count": "1"}, 1),
        ("amd.com/gpu", {"amd.com/gpu.compute-memory-partition": "qpx_nps4"}, 7),
        (
            GPU,
            {f"{GPU}.product": "a-MIG-secret", f"{GPU}.memory": "secret", "nvidia.com/mig-secret.count": "1"},
            28,
        ),
    ],
)
def test_redaction_preserves_gpu_counts_derived_from_node_labels(redacted, resource, labels, cards):
    node = thing("Node", "secret", namespace="", status={"allocatable": {resource: "28"}})
    node["metadata"]["labels"] = labels
    assert cards_of_node(redacted(node)).total == cards * CARD


def test_redaction_preserves_gpu_share_of_a_mig_device_profile(redacted):
    slices = [
        devices.device(name, attributes={"profile": {"string": profile}, "uuid": {"string": "secret"}})
        for name, profile in (("a", "3g.40gb"), ("b", "secret"))
    ]
    node, device_class, *_ = node_objects("claims")
    assert cards_of_node(redacted(node, device_class, devices.pool(slices, "claims"))).total == CARD * 10 // 7


@pytest.mark.parametrize(("namespace", "is_free"), [("secret-resource-reservation", True), ("secret", False)])
def test_gpu_reservation_pod_still_counts_no_gpus_after_redaction(redacted, namespace, is_free):
    spec = spec_of(limits={GPU: "1"}, nodeName="fraction")
    pod = thing("Pod", "gpu-reservation-secret", namespace=namespace, spec=spec)
    pod["metadata"]["labels"] = {"runai-gpu-group": "secret"}
    state = redacted(*node_objects("fraction"), pod).state
    assert [GpuCounts(state).of_pod(each) is NO_GPUS for each in state.pods.values()] == [is_free]


@pytest.mark.parametrize(("limits", "gpus"), [({}, CARD), ({f"{GPU}mem-percentage": "25"}, CARD // 4)])
def test_redaction_preserves_the_share_of_a_pod_of_hami(redacted, limits, gpus):
    node = thing("Node", "secret", namespace="", status={"allocatable": {GPU: "10"}})
    node["metadata"]["labels"] = {f"{GPU}.count": "1"}
    pod = thing("Pod", "secret", spec=spec_of(limits={GPU: "1"} | limits, schedulerName="hami-scheduler"))
    state = redacted(node, pod).state
    assert [GpuCounts(state).of_pod(each).own for each in state.pods.values()] == [gpus]


def test_list_attributes_share_the_same_values_after_redaction(redacted):
    attributes = {
        "root": {"string": "secret-b"},
        "roots": {"strings": ["secret-a", "secret-b"]},
        "firmware": {"versions": ["1.2.3"]},
    }
    pool = devices.pool([devices.device("d", attributes=attributes)])
    cluster = redacted({**pool, "metadata": {"name": "n1", "uid": "u"}})
    (stored,) = cluster.state.other_objects["ResourceSlice"].values()
    shown = json.loads(bytes(stored.body))["spec"]["devices"][0]["attributes"]
    assert shown["roots"]["strings"][1] == shown["root"]["string"] != shown["roots"]["strings"][0]
    assert shown["firmware"] == attributes["firmware"]
