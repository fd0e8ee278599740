"""Under the policy gpu, devices of a DeviceClass for GPUs, and what gpuResources names, count as GPUs."""

import pytest

from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.testing.manifests import GPU, node, pod
from support.objects.claiming import claim_refs
from support.objects.devices import claim, device, gpus, pool, request, resource
from support.objects.gpu_cluster import HIGH, GpuCluster, job

CLASS = resource("DeviceClass", "gpu")


def dra_nodes(count, prefix="n"):
    names = [f"{prefix}{number}" for number in range(count)]
    return [each for name in names for each in (node(name, cpu="64"), pool(gpus(8), name))]


def claiming(name, count, pods=1, *, asks=None, **spec):
    """A job with a claim for each Pod. A `count` of None is all devices of a node."""
    amount = {"allocationMode": "All"} if count is None else {"count": count}
    manifests = job(name, 0, pods, **{"cpu": 1000, **spec})
    members = [each for each in manifests if each["kind"] == "Pod"]
    for each in members:
        each["spec"]["resourceClaims"] = claim_refs(each["metadata"]["name"])
    return [
        *(claim(each["metadata"]["name"], request(**amount, **asks or {})) for each in members),
        *manifests,
    ]


@pytest.mark.parametrize("whole", [8, None])
@pytest.mark.parametrize(("policy", "starts"), [("gpu", True), ("kube-scheduler", False)])
def test_gpu_policy_packs_small_claims_so_whole_nodes_stay_free(policy, starts, whole):
    cluster = GpuCluster(CLASS, *dra_nodes(4), policy=policy)
    cluster.submit(*(claiming(f"small-{n}", 1) for n in range(4))).submit(claiming("gang", whole, 3))
    assert cluster.nodes_of("gang") == (["n1", "n2", "n3"] if starts else [])


def test_extended_resource_backed_by_dra_devices_is_bin_packed():
    cluster = GpuCluster(resource("DeviceClass", "fast", extendedResourceName=GPU), *dra_nodes(3))
    assert cluster.submit(job("g", 2, 5, cpu=4000)).nodes_of("g") == ["n0"] * 4 + ["n1"]
    assert cluster.state.gpus_of(cluster.state.pods["default/g-0"]) == 2


@pytest.mark.parametrize(("named", "used"), [([], 2), (["example.com/h100", "h100"], 1)])
def test_resources_and_device_classes_in_gpu_resources_are_bin_packed(named, used):
    plugins = [node(f"p{n}", cpu="64") for n in range(2)]
    for each in plugins:
        each["status"]["allocatable"]["example.com/h100"] = "8"
    cluster = GpuCluster(resource("DeviceClass", "h100"), *dra_nodes(2), *plugins, gpuResources=named)
    requesting = job("requests", 0, 2, cpu=1000)
    for each in requesting[1:]:
        resources = each["spec"]["containers"][0]["resources"]
        resources["requests"]["example.com/h100"] = "1"
        resources["limits"] = {"example.com/h100": "1"}
    cluster.submit(requesting, claiming("claims", 1, 2, asks={"deviceClassName": "h100"}))
    assert [len(set(cluster.nodes_of(name))) for name in ("requests", "claims")] == [used, used]


def test_pod_without_gpus_prefers_node_without_dra_devices():
    cluster = GpuCluster(CLASS, *dra_nodes(1), node("plain", cpu="2"))
    assert cluster.submit(job("a", 0, cpu=1500)).node_of("a") == "plain"


def test_job_that_claims_fewer_gpus_is_scheduled_first():
    cluster = GpuCluster(CLASS, *dra_nodes(1)).submit(claiming("running", 8, runs=60))
    cluster.submit(claiming("large", 8)).run(5).submit(claiming("small", 2, 2)).run(70)
    assert (cluster.node_of("large"), cluster.nodes_of("small")) == (None, ["n0", "n0"])


def test_pods_sharing_one_claim_for_all_devices_fit_on_same_node():
    sharing = [pod(name, resourceClaims=claim_refs("all")) for name in "ab"]
    cluster = GpuCluster(CLASS, *dra_nodes(1), claim("all", request(count=8))).submit(sharing)
    assert (cluster.node_of("a"), cluster.node_of("b")) == ("n0", "n0")


def test_a_pod_that_shares_a_claim_can_preempt():
    cluster = GpuCluster(CLASS, *dra_nodes(1)).submit(claiming("a", 8, **HIGH), job("low", 0, cpu=60000))
    cluster.submit([pod("b", cpu=8000, resourceClaims=claim_refs("a"), **HIGH)]).run(60)
    assert (cluster.evicted(), cluster.node_of("b")) == (["low"], "n0")


@pytest.mark.parametrize(("counts", "victim"), [((8, 1), "b"), ((1, 8), "a")])
def test_the_victim_is_the_pod_that_claims_fewer_gpus(counts, victim):
    cluster = GpuCluster(CLASS, *dra_nodes(2))
    cluster.submit(*(claiming(name, count, cpu=60000) for name, count in zip("ab", counts, strict=True)))
    assert cluster.submit(job("important", 0, cpu=8000, **HIGH)).evicted() == [victim]


def test_devices_of_failed_gang_member_stay_reserved_until_timeout():
    cluster = GpuCluster(CLASS, *dra_nodes(2)).submit(claiming("gang", 8, 2))
    cluster.submit(claiming("other", 1)).end("gang-1").run(100)
    assert cluster.node_of("other") is None
    assert cluster.run(30).node_of("other") == "n1"


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize(("whole", "hold_after"), [(8, "1m"), (None, "1m"), (8, "never")])
def test_a_gang_holds_whole_nodes_against_a_stream_of_small_claims(whole, hold_after):
    cluster = GpuCluster(CLASS, *dra_nodes(2), holdAfter=hold_after)
    cluster.submit(claiming("first", 1, runs=100)).submit(claiming("gang", whole, 2))
    for number in range(15):
        cluster.submit(claiming(f"small-{number}", 1, runs=100)).run(60)
    assert bool(cluster.nodes_of("gang")) is (hold_after != "never")


@pytest.mark.parametrize(("model", "held"), [("new", {"big": ("n1",)}), ("other", {})])
def test_only_nodes_with_the_claimed_model_are_held(model, held):
    models = {"n0": "old", "n1": "new"}
    slices = [pool([device(f"d{n}", each) for n in range(8)], name) for name, each in models.items()]
    cluster = GpuCluster(CLASS, *map(node, models), *slices, holdAfter="1m", holdFactor=0)
    cluster.submit(claiming("running", 1, asks={"model": "new"}))
    assert cluster.submit(claiming("big", 8, asks={"model": model})).run(120).held() == held


def test_the_namespace_that_claims_fewer_gpus_goes_first():
    cluster = GpuCluster(CLASS, *dra_nodes(2), order="fair")
    cluster.submit(claiming("long", 8), claiming("short", 8, runs=60)).submit(claiming("next", 8)).run(5)
    other = [{**each, "metadata": {**each["metadata"], "namespace": "other"}} for each in claiming("a", 8)]
    assert cluster.submit(other).run(70).state.pods["other/a"].node == "n1"


def test_gpu_counts_update_as_slices_classes_and_claims_change():
    a_claim, a_pod = claiming("a", None, nodeName="n0")
    cluster = GpuCluster(node("n0"), a_pod)

    def counts():
        states = (cluster.state, decode_state(encode_state(cluster.state)), cluster.state.fork())
        (found,) = {
            (each.gpus_of(each.pods["default/a"]), each.nodes.free("n0").get("GPU devices"))
            for each in states
        }
        return found

    for manifest, expected in [
        (pool(gpus(4), "n0"), (0, None)),
        (CLASS, (0, 4)),
        (a_claim, (4, 0)),
        (pool([*gpus(4), device("more")], "n0"), (5, 0)),
    ]:
        cluster.apply([manifest])
        assert counts() == expected
    cluster.delete("DeviceClass", "gpu")
    assert counts() == (0, None)


@pytest.mark.parametrize("older", [claiming("older", 9), claiming("older", 8, asks={"model": "other"})])
def test_older_job_with_impossible_claim_does_not_block_node_hold(older):
    slices = pool([device(f"d{n}", "new") for n in range(8)], "n0")
    cluster = GpuCluster(CLASS, node("n0"), slices, holdAfter="1m", holdFactor=0)
    cluster.submit(claiming("running", 1)).submit(older).run(5)
    assert cluster.submit(claiming("big", 8)).run(120).held() == {"big": ("n0",)}
