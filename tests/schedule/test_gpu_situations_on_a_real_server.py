"""Situations in which the policy `gpu` could waste GPUs, with the real controllers."""

from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from ganger.cli.main import run
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.testing.manifests import Manifest, node, pod, priority_class
from ganger.worker.clocks import wall_us
from support.api_servers.real_api_server import needs_assets, wait_until
from support.objects import devices
from support.real_cluster.cluster import gang_labels, is_unschedulable, node_of, shared_cluster
from tests.schedule.test_gangs_of_kueue import KUEUE
from tests.schedule.test_gpu_policy_on_a_real_server import (
    PREFERRED,
    RACK,
    World,
    job,
    name_of,
    nodes_of,
)
from tests.schedule.test_kueue_on_a_real_server import CRD

pytestmark = needs_assets

with_quick_holds = pytest.mark.parametrize(
    "world", [{"holdAfter": "1s", "holdFactor": 0.01}], ids=["quick"], indirect=True
)
"""After a wait of a second, a gang may hold behind Pods that have run for 100 seconds."""
BLOCK = "example.com/block"
TOPOLOGIES = f"/apis/{KUEUE}/v1beta2/topologies"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
DRA = "/apis/resource.k8s.io/v1"


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    folder = tmp_path_factory.mktemp("situations")
    with shared_cluster(folder, controllers="job,deployment,replicaset") as cluster:
        with ExitStack() as stack:
            world = World(cluster, stack)
            names = {"scope": "Cluster", "names": {"kind": "Topology", "plural": "topologies"}}
            crd = {"metadata": {"name": f"topologies.{KUEUE}"}, "spec": CRD["spec"] | names}
            post(world, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", crd)
            wait_until(lambda: cluster.client.get(TOPOLOGIES).is_success, "the CRD is served")
            levels = {"levels": [{"nodeLabel": BLOCK}, {"nodeLabel": RACK}]}
            topology = {"apiVersion": f"{KUEUE}/v1beta2", "kind": "Topology", "metadata": {"name": "dc"}}
            post(world, TOPOLOGIES, topology | {"spec": levels})
            yield world
        assert "Traceback" not in cluster.notes()
        assert run(["--store", world.store, "replay"]) == 0


@pytest.fixture
def world(shared: World, request: pytest.FixtureRequest) -> Iterator[World]:
    """Kept room outlasts a test, so a node that another job gets was not kept."""
    shared.schedule_with({"policy": "gpu", "holdForLostMember": "1h", **getattr(request, "param", {})})
    yield shared
    for path in (DEPLOYMENTS, DEPLOYMENTS.replace("deployments", "replicasets")):
        shared.cluster.client.delete(path).raise_for_status()
    shared.cluster.clear()


def post(world: World, path: str, *manifests: Manifest) -> None:
    for each in manifests:
        world.cluster.client.post(path, json=each).raise_for_status()


def member(of: str, number: int = 0, *, gpu: int | None = 1, gang: int = 0, **spec) -> Manifest:
    """A Pod without a controller, which World finds by the name `of`."""
    labels = {"job-name": of, **(gang_labels(of, gang) if gang else {})}
    return pod(
        f"{of}-{number}", gpu=gpu, labels=labels, schedulerName="ganger", restartPolicy="Never", **spec
    )


def run_on(world: World, on: str, name: str, *, for_us: int = 0, gpu: int = 1) -> Manifest:
    status = {"phase": "Running", "startTime": rfc3339(wall_us() - for_us)}
    world.create(member(name, gpu=gpu, node=on) | {"status": status})
    return world.running(name, 1)[0]


def held_nodes(world: World) -> dict[str, set[str]]:
    """The nodes that are held for each gang, according to the log."""
    world.log.refresh()
    found = active_reservations(world.log.state, wall_us())
    return {each.entity.rpartition("/")[2]: set(each.nodes) for each in found}


@with_quick_holds
def test_gang_blocked_by_endless_job_reserves_no_nodes_so_others_start(world: World) -> None:
    world.nodes(4, gpu=8)
    run_on(world, "n0", "endless", for_us=30 * 86_400 * SECOND)
    brief = [run_on(world, f"n{number}", f"brief{number}") for number in (1, 2)]
    world.create(job("all", 4, gpu=8))
    world.refused("all", 4)
    world.create(job("two", 2, gpu=8))
    world.told(world.refused("two", 2)[0], "NodesHeld")
    assert list(held_nodes(world)) == ["two"]
    world.cluster.finish(brief)
    world.running("two", 2)
    world.create(job("other", gpu=8))
    world.running("other", 1)


@with_quick_holds
def test_executor_of_a_running_driver_may_use_nodes_held_for_a_gang(world: World) -> None:
    world.nodes(2, gpu=8)
    driver = run_on(world, "n0", "driver")
    world.create(job("all", 2, gpu=8))
    world.told(world.refused("all", 2)[0], "NodesHeld")
    owner = {"apiVersion": "v1", "kind": "Pod", "name": name_of(driver), "uid": driver["metadata"]["uid"]}
    executor = member("executor")
    executor["metadata"]["ownerReferences"] = [owner | {"controller": True}]
    world.create(member("stranger"), executor)
    world.cluster.wait_for(lambda pods: node_of(pods["executor-0"]), "the executor is bound")
    world.refused("stranger", 1)
    world.cluster.finish([driver, executor])
    world.running("all", 2)


def test_gang_that_lacks_one_node_preempts_pods_on_only_one_node(world: World) -> None:
    world.nodes(6, gpu=8)
    for number, (on, gpu) in enumerate([(0, 4), (0, 4), (1, 4), (1, 4), (2, 4), (2, 4), (3, 8)]):
        run_on(world, f"n{on}", f"low{number}", gpu=gpu)
    world.create(priority_class("high", 10), job("urgent", 3, gpu=8, priority="high"))

    def victims() -> list[Manifest]:
        return [
            each for each in world.cluster.objects("Pod").values() if "deletionTimestamp" in each["metadata"]
        ]

    evicted: set[str | None] = set()

    def has_started() -> bool:
        evicted.update(nodes_of(going := victims()))
        world.remove(going)
        return sum(bool(node_of(each)) for each in world.active("urgent")) == 3

    wait_until(has_started, "the gang has started")
    assert len(evicted) == 1
    assert nodes_of(world.active("urgent")) == {"n4", "n5", *evicted}


def test_the_new_pod_of_a_rollout_gets_the_room_of_the_old_one(world: World) -> None:
    world.nodes(2)
    labels = {"job-name": "web"}
    template = {"metadata": {"labels": labels}, "spec": pod("web", gpu=1, schedulerName="ganger")["spec"]}
    strategy = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
    spec = {"selector": {"matchLabels": labels}, "template": template, "strategy": strategy}
    post(world, DEPLOYMENTS, {"metadata": {"name": "web"}, "spec": spec})
    (old,) = world.running("web", 1)
    world.create(job("gang", 2))
    world.refused("gang", 2)
    change = {"spec": {"template": {"metadata": {"annotations": {"version": "2"}}}}}
    headers = {"Content-Type": "application/merge-patch+json"}
    world.cluster.client.patch(f"{DEPLOYMENTS}/web", json=change, headers=headers).raise_for_status()
    wait_until(
        lambda: "deletionTimestamp" in world.cluster.objects("Pod")[name_of(old)]["metadata"], "it rolls"
    )
    world.remove([old])
    wait_until(lambda: any(map(node_of, world.active("web") + world.active("gang"))), "the room is taken")
    assert nodes_of(world.active("gang")) == {None}


def test_the_room_of_a_job_that_is_scaled_down_is_free_at_once(world: World) -> None:
    world.nodes(4)
    world.create(job("elastic", 4, completionMode="Indexed"))
    members = world.running("elastic", 4)
    world.create(job("next", 2))
    world.refused("next", 2)
    world.cluster.patch("Job", "elastic", {"spec": {"parallelism": 2, "completions": 2}})
    staying = set(map(name_of, world.running("elastic", 2)))
    world.remove(gone := [each for each in members if name_of(each) not in staying])
    assert nodes_of(world.running("next", 2)) == nodes_of(gone)


def test_freed_node_goes_to_other_namespace_before_backlog_of_busy_one(world: World) -> None:
    world.nodes(2)
    world.create(*(member("many", number) for number in range(16)))
    first, _ = world.running("many", 2)
    post(world, "/api/v1/namespaces", {"metadata": {"name": "other"}})
    post(world, pods := "/api/v1/namespaces/other/pods", member("one", namespace="other"))

    def one() -> Manifest:
        return world.cluster.client.get(f"{pods}/one-0").json()

    try:
        wait_until(lambda: is_unschedulable(one()), "it is refused")
        world.cluster.finish([first])
        wait_until(lambda: node_of(first) in nodes_of([one(), *world.active("many")]), "the room is taken")
        assert node_of(one()) == node_of(first)
    finally:
        world.cluster.client.delete(pods, params={"gracePeriodSeconds": 0}).raise_for_status()


def test_pods_that_claim_one_device_are_packed(world: World) -> None:
    def claiming(of: str, number: int, count: int, gang: int = 0) -> Manifest:
        claim = devices.claim(f"{of}-{number}", devices.request(deviceClassName=devices.DRIVER, count=count))
        post(world, f"{DRA}/namespaces/default/resourceclaims", claim)
        claims = [{"name": "gpu", "resourceClaimName": name_of(claim)}]
        return member(of, number, gpu=None, gang=gang, cpu=1000, resourceClaims=claims)

    world.create(*(node(f"n{number}") for number in range(4)))
    post(world, f"{DRA}/deviceclasses", devices.resource("DeviceClass", devices.DRIVER))
    post(
        world, f"{DRA}/resourceslices", *(devices.pool(devices.gpus(4), f"n{number}") for number in range(4))
    )
    world.create(*(claiming("small", number, 1) for number in range(4)))
    assert len(nodes_of(world.running("small", 4))) == 1
    world.create(*(claiming("whole", number, 4, gang=3) for number in range(3)))
    world.running("whole", 3)


def test_a_gang_of_unequal_pods_starts_where_it_just_fits(world: World) -> None:
    world.nodes(2, gpu=8)
    world.create(*(member("mixed", number, gpu=gpu, gang=4) for number, gpu in enumerate([2, 2, 6, 6])))
    world.running("mixed", 4)


def test_a_gang_that_fits_no_rack_takes_two_racks_of_one_block(world: World) -> None:
    racks = ["a1", "a1", "b1", "b1", "b1", "a2", "a2", "b2", "b2", "c1", "c1", "c1", "c1"]
    places = {f"n{number:02}": {BLOCK: rack[0], RACK: rack} for number, rack in enumerate(racks)}
    world.create(*(node(name, gpu=1, labels=labels) for name, labels in places.items()))
    world.create(member("probe", gpu=None, nodeSelector={"kubernetes.io/hostname": max(places)}))
    world.running("probe", 1)  # so the scheduler has seen all nodes
    world.create(job("five", 5, metadata={"annotations": {PREFERRED: RACK}}))
    assert {places[name][RACK] for name in nodes_of(world.running("five", 5))} == {"b1", "b2"}
