"""If the usual order of a job's Pods fails, the policy gpu searches for a placement."""

from collections import Counter

import pytest

from ganger.domain import events as ev
from ganger.testing.manifests import composite, group, node, pod, topology_constraint
from support.objects import devices, volumes
from support.objects.gpu_cluster import HIGH, GpuCluster, job

PREFERRED_RACK = "kueue.x-k8s.io/podset-preferred-topology"


def sevens(count, prefix="n", **labels):
    return [node(f"{prefix}{number}", cpu="64", gpu=7, labels=labels) for number in range(count)]


def members(name, sizes, **spec):
    return [
        pod(f"{name}-{number}", gpu=gpus, group=name, restartPolicy="Never", **spec)
        for number, gpus in enumerate(sizes)
    ]


def tight_gang(name="job", nodes=2, of_group=None, **spec):
    """Each node of 7 GPUs must get 3 + 2 + 2. Packing the largest or the smallest Pods first wastes a GPU."""
    return [group(name, 3 * nodes, **(of_group or {})), *members(name, [3, 2, 2] * nodes, **spec)]


@pytest.mark.parametrize(("policy", "bound"), [("gpu", 6), ("kube-scheduler", 0)])
def test_only_the_policy_gpu_searches(policy, bound):
    small = [node(f"n{number}", cpu="64", gpu=gpus) for number, gpus in enumerate((8, 2, 2, 2))]
    gang = [group("job", 6), *members("job", [1, 1, 1, 1, 2, 8])]
    assert len(GpuCluster(*small, policy=policy).submit(gang).nodes_of("job")) == bound


def test_gang_starts_although_no_order_of_its_pods_works():
    assert GpuCluster(*sevens(2)).submit(tight_gang()).nodes_of("job") == ["n0"] * 3 + ["n1"] * 3


@pytest.mark.parametrize("pinned_first", [False, True])
def test_order_of_creation_makes_no_difference(pinned_first):
    pods = [pod("any", gpu=7, group="job"), pod("pinned", gpu=7, group="job", nodeSelector={"model": "new"})]
    cluster = GpuCluster(*sevens(1, "a", model="new"), *sevens(1, "b"))
    cluster.submit([group("job", 2), *(pods[::-1] if pinned_first else pods)])
    assert (cluster.node_of("pinned"), cluster.node_of("any")) == ("a0", "b0")


def test_gang_that_fits_evicts_nothing():
    cluster = GpuCluster(*sevens(3)).submit(job("other", 7, node="n2"))
    cluster.submit(tight_gang(of_group=HIGH, **HIGH))
    assert (len(cluster.nodes_of("job")), cluster.evicted()) == (6, [])


def test_preemption_evicts_only_what_the_search_needs():
    cluster = GpuCluster(*sevens(3)).submit(job("one", 7, node="n1"), job("two", 7, node="n2"))
    cluster.submit(tight_gang(of_group=HIGH, **HIGH)).run(60)
    assert (len(cluster.nodes_of("job")), len(cluster.evicted())) == (6, 1)


def test_gang_holds_the_nodes_on_which_only_the_search_can_place_it():
    cluster = GpuCluster(*sevens(2), holdAfter="1m", holdFactor=0).submit(job("other", 1, node="n1"))
    assert cluster.submit(tight_gang()).run(60).held() == {"job": ("n0", "n1")}
    assert len(cluster.submit(job("small", 1)).end("other").nodes_of("job")) == 6


def test_search_leaves_the_nodes_of_a_preemptor_alone():
    cluster = GpuCluster(*sevens(2)).submit(job("old", 3, node="n1", terminationGracePeriodSeconds=600))
    cluster.submit(job("vip", 7, 2, **HIGH), [group("job", 2), *members("job", [2, 1])])
    assert (cluster.evicted(), cluster.nodes_of("job")) == (["old"], [])


def test_spare_members_take_what_the_search_leaves():
    cluster = GpuCluster(*sevens(2), node("one", gpu=1))
    gangs = [*tight_gang(of_group={"parent": "top"}), group("extra", 1, parent="top")]
    cluster.submit([composite("top", 2), *gangs, *members("extra", [None, 1, 1])])
    assert len(cluster.nodes_of("job")) == 6
    assert [cluster.node_of(f"extra-{number}") is None for number in range(3)] == [False, False, True]


def test_further_group_of_a_running_tree_is_searched_for():
    cluster = GpuCluster(*sevens(2)).submit(
        [composite("top", 1), group("first", 1, parent="top"), *members("first", [None])]
    )
    assert len(cluster.submit(tight_gang(of_group={"parent": "top"})).nodes_of("job")) == 6


@pytest.mark.parametrize(("siblings", "bound"), [("lean", 6), ("greedy", 0)])
def test_stated_greedy_holds_no_spare_pod_back(siblings, bound):
    tree = [composite("top", 2), group("extra", 1, parent="top"), *members("extra", [None, 1])]
    cluster = GpuCluster(*sevens(2), siblings=siblings).submit(
        [*tree, *tight_gang(of_group={"parent": "top"})]
    )
    assert len(cluster.nodes_of("job")) == bound


def test_minimum_is_made_of_the_members_with_the_highest_priority():
    gang = job("job", 1, 7, minimum=6, foreign=True)[0]
    low = [pod(f"low-{number}", gpu=2, cpu="1", group="job") for number in range(4)]
    cluster = GpuCluster(*sevens(2)).submit([gang, *low, *members("job", [3, 3, 2, 2, 2, 2], **HIGH)])
    assert all(cluster.node_of(f"job-{number}") for number in range(6))


def test_each_replica_gets_a_rack_and_the_router_what_is_left():
    racks = [each for rack in range(30) for each in sevens(2, f"r{rack}-", rack=f"r{rack}")]
    in_rack = {"parent": "top", **topology_constraint("rack")}
    replicas = [each for number in range(30) for each in tight_gang(f"g{number}", of_group=in_rack)]
    router = [group("router", 1, parent="top"), *members("router", [None])]
    cluster = GpuCluster(*racks).submit([composite("top", 31), *router, *replicas])
    assert cluster.nodes_of("router")
    for number in range(30):
        assert list(Counter(name.partition("-")[0] for name in cluster.nodes_of(f"g{number}")).values()) == [
            6
        ]


def test_search_prefers_one_rack_if_the_gang_does():
    cluster = GpuCluster(*sevens(1, "a", rack="a"), *sevens(8, "b", rack="b"))
    cluster.submit(tight_gang(nodes=8, annotations={PREFERRED_RACK: "rack"}))
    assert {name[0] for name in cluster.nodes_of("job")} == {"b"}


def test_amounts_beyond_64_bits_are_searched_exactly():
    unit = 2**70
    large = [node(f"n{number}", gpu=7, memory=str(7 * unit + number)) for number in range(2)]
    pods = [
        pod(f"job-{number}", gpu=size, memory=str(size * unit - number), group="job")
        for number, size in enumerate([3, 2, 2] * 2)
    ]
    assert len(GpuCluster(*large).submit([group("job", 6), *pods]).nodes_of("job")) == 6


def one_rack_too_few():
    """Each Pod wants a rack to itself, and they are of several sizes."""
    hosts = [each for rack in range(20) for each in sevens(2, f"r{rack}-", rack=f"r{rack}")]
    pods = members("job", [1, 2, 3] * 7, labels={"app": "job"}, affinity=away_from("job", "rack"))
    return GpuCluster(*hosts), [group("job", len(pods)), *pods]


def many_small_kinds():
    hosts = [node(f"n{number}", cpu="67", memory="67Gi") for number in range(4)]
    sizes = [(3 + number % 14, 3 + 5 * number % 14) for number in range(28)]
    pods = [
        pod(f"job-{number}", cpu=str(cpu), memory=f"{memory}Gi", group="job")
        for number, (cpu, memory) in enumerate(sizes)
    ]
    return GpuCluster(*hosts), [group("job", len(pods)), *pods]


@pytest.mark.parametrize(("scene", "stopped"), [(one_rack_too_few, False), (many_small_kinds, True)])
def test_attempt_says_if_the_limit_ended_its_search(scene, stopped):
    cluster, gang = scene()
    (attempt,) = cluster.submit(gang).told(ev.GroupAttempted)
    assert (attempt.outcome, attempt.search_stopped) == ("unschedulable", stopped)
    assert ("the search for another placement reached its limit" in attempt.groups[0].message) is stopped


def away_from(app, key):
    term = {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": key}
    return {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}


def test_further_group_respects_the_anti_affinity_of_a_sibling():
    first = members("first", [None], affinity=away_from("job", "rack"))
    further = tight_gang(of_group={"parent": "top"}, labels={"app": "job"})
    cluster = GpuCluster(*sevens(2, rack="a"))
    cluster.submit([composite("top", 1), group("first", 1, parent="top"), *first, *further])
    assert (len(cluster.nodes_of("first")), cluster.nodes_of("job")) == (1, [])


@pytest.mark.parametrize("is_further_group", [False, True])
@pytest.mark.parametrize("rule", ["anti-affinity", "spread"])
def test_search_respects_a_pod_that_is_nominated_to_another_rack_of_the_zone(rule, is_further_group):
    spread = {"topologyKey": "zone", "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule", "minDomains": 2}
    rules = {
        "anti-affinity": {"affinity": away_from("job", "zone")},
        "spread": {
            "topologySpreadConstraints": [spread | {"labelSelector": {"matchLabels": {"app": "job"}}}]
        },
    }
    cluster = GpuCluster(*sevens(2, "a", rack="a", zone="z"), *sevens(1, "b", rack="b", zone="z"))
    cluster.submit([composite("top", 1, **topology_constraint("rack")), group("first", 1, parent="top")])
    cluster.submit(members("first", [None], nodeSelector={"rack": "a"}), job("old", 7, node="b0"))
    cluster.submit(job("vip", 7, nodeSelector={"rack": "b"}, **HIGH, **rules[rule]))
    cluster.submit(tight_gang(of_group={"parent": "top"} if is_further_group else {}, labels={"app": "job"}))
    assert (cluster.evicted(), cluster.nodes_of("job")) == (["old"], [])


def test_gang_with_devices_starts_although_no_order_of_its_pods_works():
    templates = [
        devices.resource(
            "ResourceClaimTemplate", f"t{n}", spec=devices.claim("", devices.request(count=n))["spec"]
        )
        for n in (2, 3)
    ]
    hosts = [each for name in ("n0", "n1") for each in (node(name), devices.pool(devices.gpus(7), name))]
    pods = [
        pod(
            f"job-{number}",
            group="job",
            resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": f"t{n}"}],
        )
        for number, n in enumerate([3, 3, 2, 2, 2, 2])
    ]
    cluster = GpuCluster(devices.resource("DeviceClass", "gpu"), *templates, *hosts)
    cluster.submit([group("job", 6), *pods])
    assert cluster.nodes_of("job") == ["n0"] * 3 + ["n1"] * 3
    assert cluster.node_of("job-0") != cluster.node_of("job-1")


def test_equal_pods_whose_ephemeral_volumes_are_bound_to_different_nodes():
    scratch = {"name": "data", "ephemeral": {"volumeClaimTemplate": {"spec": volumes.claim("")["spec"]}}}
    hosts = [volumes.host(name, cpu="64", gpu=7) for name in ("a0", "b0")]
    disks = [volumes.volume(f"pv-{number}", at=name) for number, name in enumerate(["a0", "b0"] * 2)]
    large = [pod(f"large-{number}", gpu=3, group="job") for number in range(2)]
    gang = [group("job", 6), *large, *members("job", [2] * 4, volumes=[scratch])]
    cluster = GpuCluster(*hosts, *disks).submit(gang).run(60)
    assert cluster.nodes_of("job") == ["a0"] * 3 + ["b0"] * 3
