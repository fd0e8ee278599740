"""What the policy gpu reads from names is still there when they are pseudonyms."""

from io import BytesIO

import pytest

from ganger.exporting.redact import redact_log
from ganger.store.files.importing import import_log
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.claiming import claim_refs
from support.objects.devices import claim, gpus, pool, request, resource
from support.objects.gpu_cluster import GpuCluster, nodes
from support.objects.services import replica


def redacted(memory, store):
    cluster, file = Cluster.open(store, "default", clock=VirtualClock(memory.now)), BytesIO()
    cluster.append([each.payload for each in memory.events], actor="user")
    redact_log(cluster.log, file, codes={}, spool=BytesIO)
    assert b"secret" not in file.getvalue()
    import_log(store, "shared", BytesIO(file.getvalue()))
    return Cluster.open(store, "shared", clock=cluster.clock).state


def test_pods_of_two_replica_sets_still_share_one_deployment_after_redaction(sqlite_store):
    state = redacted(GpuCluster(*replica("old"), *replica("new", template="secret")), sqlite_store)
    (service,) = {each.service for each in state.pods.values()}
    assert service.startswith("Deployment/")


@pytest.mark.parametrize(("name", "count"), [("gpu.secret.com", 2), ("mig.secret.com", 2), ("secret", 0)])
def test_gpu_device_class_still_counts_as_gpus_after_redaction(sqlite_store, name, count):
    devices = resource("DeviceClass", name), pool(gpus(8), "n0")
    asked = claim("c", request(count=2, deviceClassName=name))
    user = replica("a", gpu=None, resourceClaims=claim_refs("c"))
    state = redacted(GpuCluster(*nodes(1), *devices, asked, *user), sqlite_store)
    assert [state.gpus_of(each) for each in state.pods.values()] == [count]
