"""The policy `gpu` when Pods hang and nodes fail, with the real Job controller."""

import json
from collections.abc import Iterator
from contextlib import ExitStack
from http import HTTPStatus

import pytest

from ganger.cli.main import run
from ganger.domain.kube.messages import HELD_ROOM_MESSAGE
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.testing.manifests import Manifest, configuration, node, pod, priority_class
from ganger.worker.clocks import wall_us
from support.api_servers.admission_policies import enforce_policy
from support.api_servers.real_api_server import TIMEOUT_S, needs_assets, wait_until
from support.real_cluster.cluster import condition_of, gang_labels, is_unschedulable, node_of, shared_cluster
from support.real_cluster.gateway import Gateway, Refusal
from tests.schedule.test_gpu_policy_on_a_real_server import (
    JOB_BACKOFF_S,
    RACK,
    World,
    job,
    name_of,
    nodes_of,
)
from tests.schedule.test_gpu_situations_on_a_real_server import held_nodes, member, post, run_on
from tests.schedule.test_whole_gangs_on_a_real_server import VOLCANO_CRD, VOLCANO_GROUPS

pytestmark = needs_assets

SETTINGS = {"policy": "gpu", "stuckAfter": "1s", "holdForLostMember": "1h"}
"""Reserved capacity outlasts a test, so a node that another job gets was not reserved."""
QUICK_HOLDS = SETTINGS | {"holdAfter": "1s", "holdFactor": 0}
TEAMS = ("red", "green", "blue")
UNREACHABLE = "node.kubernetes.io/unreachable"
LOST_GPU = {
    "phase": "Failed",
    "reason": "UnexpectedAdmissionError",
    "message": "Pod was rejected: Allocate failed due to nvml: GPU is lost, which is unexpected",
}
"""The status of the Pod in tests/data/saved_clusters/reports/kubelet-rejects."""
REFUSES_DRY_RUNS, REFUSES_BINDINGS = "refuses-dry-runs", "refuses-bindings"
"""An admission policy refuses all bindings to the first node, and all but dry runs to the second node."""


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[World, Gateway]]:
    folder = tmp_path_factory.mktemp("failures")
    with shared_cluster(folder, controllers="job") as cluster:
        with cluster.behind_a_gateway() as gateway, ExitStack() as stack:
            world = World(cluster, stack)
            post(world, "/api/v1/namespaces", *({"metadata": {"name": team}} for team in TEAMS))
            post(world, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", VOLCANO_CRD)
            refuse_bindings_to_two_nodes(world)
            wait_until(lambda: cluster.client.get(VOLCANO_GROUPS).is_success, "the CRD is served")
            yield world, gateway
        assert "Traceback" not in cluster.notes()
        assert run(["--store", world.store, "replay"]) == 0


@pytest.fixture
def gateway(shared: tuple[World, Gateway]) -> Iterator[Gateway]:
    gateway = shared[1]
    gateway.writes.clear()
    yield gateway
    gateway.refuse = lambda _: None
    assert [each for each in gateway.writes if "/nodes" in each.path] == []


@pytest.fixture
def world(shared: tuple[World, Gateway], gateway: Gateway, request: pytest.FixtureRequest) -> Iterator[World]:
    world = shared[0]
    world.schedule_with(*getattr(request, "param", [SETTINGS]))
    yield world
    for team in TEAMS:
        world.cluster.client.delete(pods_path(team), params={"gracePeriodSeconds": 0}).raise_for_status()
    world.cluster.clear()


with_quick_holds = pytest.mark.parametrize("world", [[QUICK_HOLDS]], ids=["quick"], indirect=True)


def refuse_bindings_to_two_nodes(world: World) -> None:
    validations = [
        {"expression": f"object.target.name != '{REFUSES_DRY_RUNS}'"},
        {"expression": f"object.target.name != '{REFUSES_BINDINGS}' || request.dryRun"},
    ]
    enforce_policy(world.cluster.client, "guard", "pods/binding", *validations)


def pods_path(namespace: str) -> str:
    return f"/api/v1/namespaces/{namespace}/pods"


def spec_of(made: Manifest) -> Manifest:
    """The spec of the Pods of a Job."""
    return made["spec"]["template"]["spec"]


def terminating(world: World) -> list[Manifest]:
    return [each for each in world.cluster.objects("Pod").values() if "deletionTimestamp" in each["metadata"]]


def next_victim(world: World, *earlier: Manifest) -> Manifest:
    def found() -> list[Manifest]:
        return [each for each in terminating(world) if name_of(each) not in map(name_of, earlier)]

    wait_until(found, "a victim is deleted")
    (victim,) = found()
    return victim


def wait_for_placement(world: World, name: str, size: int) -> set[str | None]:
    """The nodes of a job's Pods, once each Pod is bound or refused."""

    def is_decided() -> bool:
        return [bool(node_of(each)) or is_unschedulable(each) for each in world.active(name)] == [True] * size

    wait_until(is_decided, f"{name} is bound or refused")
    return nodes_of(world.active(name))


def create_and_sync(world: World, *manifests: Manifest) -> None:
    """Create objects, and wait until the scheduler knows them."""
    world.create(*manifests)
    world.rest()


def not_ready_since(seconds: int) -> Manifest:
    """A status from which the Job controller counts its backoff, if no container has ended."""
    at = rfc3339(wall_us() - seconds * SECOND)
    return {"conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": at}]}


def lose_node(world: World, name: str) -> None:
    """Write what the node controller writes when a kubelet falls silent."""
    ready = {"type": "Ready", "status": "Unknown", "reason": "NodeStatusUnknown"}
    world.cluster.patch("Node", f"{name}/status", {"status": {"conditions": [ready]}})
    taints = [{"key": UNREACHABLE, "effect": effect} for effect in ("NoSchedule", "NoExecute")]
    world.cluster.patch("Node", name, {"spec": {"taints": taints}})


def start_in(world: World, namespace: str, name: str) -> Manifest:
    """Create a Pod of 1 GPU, which is a job of its own, and wait until it is bound."""
    post(world, pods_path(namespace), member(name, namespace=namespace))

    def found() -> Manifest:
        return world.cluster.client.get(f"{pods_path(namespace)}/{name}-0").json()

    wait_until(lambda: node_of(found()), f"{name} is bound")
    return found()


def reject(world: World, bound: Manifest, status: Manifest = LOST_GPU) -> None:
    """The kubelet does not admit the Pod."""
    path = f"{pods_path(bound['metadata']['namespace'])}/{name_of(bound)}/status"
    headers = {"Content-Type": "application/merge-patch+json"}
    world.cluster.client.patch(path, json={"status": status}, headers=headers).raise_for_status()

    def is_logged() -> bool:
        world.log.refresh()
        return world.log.state.pods[f"{bound['metadata']['namespace']}/{name_of(bound)}"].terminal

    wait_until(is_logged, "the scheduler has seen the rejection")


# A Pod that does not stop is stuck.


@pytest.mark.slow(ci_one_in=2)
@pytest.mark.parametrize("fault", ["it hangs", "its node dies"])
def test_a_preemptor_takes_another_victim_if_the_first_does_not_stop(
    world: World, gateway: Gateway, fault: str
) -> None:
    grace_s = 1 if fault == "it hangs" else 3600
    world.nodes(4)
    world.create(*(member("low", number, terminationGracePeriodSeconds=grace_s) for number in range(2)))
    world.running("low", 2)
    world.create(priority_class("high", 10), job("urgent", 3, priority="high"))
    stuck = next_victim(world)
    if fault == "its node dies":
        lose_node(world, node_of(stuck))
    world.remove([next_victim(world, stuck)])
    assert node_of(stuck) not in nodes_of(world.running("urgent", 3))
    (left,) = terminating(world)
    assert (name_of(left), left["metadata"]["deletionGracePeriodSeconds"]) == (name_of(stuck), grace_s)
    assert [each.pod for each in gateway.writes if each.method == "DELETE"].count(name_of(stuck)) == 1


def test_no_victim_is_evicted_on_a_node_until_its_stuck_pod_is_gone(world: World) -> None:
    world.nodes(1, gpu=8)
    stuck, _ = (run_on(world, "n0", name, gpu=4) for name in ("stuck", "healthy"))
    world.cluster.delete("Pod", name_of(stuck), gracePeriodSeconds=1)
    world.told(stuck, "PodStuck")
    world.create(priority_class("high", 10), job("urgent", gpu=8, priority="high"))
    world.refused("urgent", 1)
    world.rest()
    assert list(map(name_of, terminating(world))) == [name_of(stuck)]
    world.remove([stuck])
    world.remove([next_victim(world)])
    world.running("urgent", 1)


def gang_whose_node_dies(world: World, **spec: object) -> tuple[Manifest, Manifest]:
    """Two members run beside a spare node.

    Returns the member that is evicted from its dead node, and the other member.
    """
    world.nodes(3, gpu=8)
    world.create(job("train", 2, gpu=8, **spec))
    lost, other = world.running("train", 2)
    lose_node(world, node_of(lost))
    status = not_ready_since(JOB_BACKOFF_S - 3)
    status["conditions"].append(
        {"type": "DisruptionTarget", "status": "True", "reason": "DeletionByTaintManager"}
    )
    world.cluster.patch("Pod", f"{name_of(lost)}/status", {"status": status})
    world.cluster.delete("Pod", name_of(lost))
    world.rest()
    return lost, other


def test_the_spare_node_is_reserved_for_a_member_whose_node_has_died(world: World) -> None:
    gang_whose_node_dies(world)
    world.create(job("small"))
    assert wait_for_placement(world, "small", 1) == {None}
    world.running("train", 2)


def test_capacity_is_kept_for_stuck_member_that_job_has_not_replaced_yet(world: World) -> None:
    """With a podFailurePolicy, the Job controller replaces a Pod only after it has ended."""
    ignore = {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}
    lost, other = gang_whose_node_dies(world, podFailurePolicy={"rules": [ignore]})
    world.told(other, "GangShort")
    world.create(job("small"))
    assert wait_for_placement(world, "small", 1) == {None}
    world.cluster.patch("Pod", f"{name_of(lost)}/status", {"status": {"phase": "Failed"}})
    world.remove([lost])
    world.running("train", 2)


# A gang keeps its capacity while its owner wants the Pods.


def test_a_gang_whose_members_all_fail_gets_its_nodes_back(world: World) -> None:
    world.nodes(2, gpu=8)
    world.create(job("train", 2, gpu=8))
    members = world.running("train", 2)
    world.create(job("small"))
    world.refused("small", 1)
    for each in members:
        world.fail(each, replaced_in_s=2 - JOB_BACKOFF_S)  # the second failure doubles the backoff
    wait_until(lambda: any(map(node_of, world.active("train") + world.active("small"))), "a node is taken")
    assert nodes_of(world.active("small")) == {None}
    world.running("train", 2)


def test_a_member_whose_binding_is_refused_late_keeps_its_node(world: World, gateway: Gateway) -> None:
    world.nodes(2, gpu=8)
    refusal = Refusal(HTTPStatus.FORBIDDEN)
    gateway.refuse = lambda write: refusal if write.path.endswith("/train-1/binding") else None
    world.create(*(member("train", number, gpu=8, gang=2) for number in range(2)))
    world.told(world.running("train", 1)[0], "GangShort")
    world.create(job("small"))
    assert wait_for_placement(world, "small", 1) == {None}
    gateway.refuse = lambda _: None
    world.running("train", 2)


# A node that refuses Pods is avoided.


def one_small_node_and_three_large(world: World, small: str = "bad") -> None:
    """Packing prefers the small node."""
    create_and_sync(world, node(small, gpu=4), *(node(f"n{number}", gpu=8) for number in range(3)))


def test_a_job_that_a_kubelet_has_rejected_tries_another_node(world: World) -> None:
    one_small_node_and_three_large(world)
    world.create(job("train"))

    def bound() -> list[Manifest]:
        pods = world.cluster.objects("Pod").values()
        return [each for each in pods if node_of(each) and each["status"]["phase"] == "Pending"]

    wait_until(bound, "the first Pod is bound")
    (first,) = bound()
    assert node_of(first) == "bad"
    reject(world, first, LOST_GPU | not_ready_since(JOB_BACKOFF_S))
    assert nodes_of(world.running("train", 1)) != {"bad"}


def test_all_jobs_skip_a_node_after_device_errors_for_three_jobs(world: World) -> None:
    one_small_node_and_three_large(world)
    for team in TEAMS:
        bound = start_in(world, team, "train")
        assert node_of(bound) == "bad"
        reject(world, bound)
    assert node_of(start_in(world, "default", "next")) != "bad"


def test_the_rejected_pods_of_one_tenant_close_no_node_to_other_namespaces(world: World) -> None:
    one_small_node_and_three_large(world)
    for number in range(3):
        bound = start_in(world, "red", f"invalid{number}")
        assert node_of(bound) == "bad"
        reject(world, bound)
    assert node_of(start_in(world, "green", "valid")) == "bad"


@pytest.mark.parametrize("refusing", [REFUSES_DRY_RUNS, REFUSES_BINDINGS])
def test_gang_avoids_node_whose_bindings_an_admission_policy_denies(world: World, refusing: str) -> None:
    one_small_node_and_three_large(world, refusing)
    world.create(job("train", 2, gpu=4))
    members = world.running("train", 2)
    assert refusing not in nodes_of(members)
    wait_until(
        lambda: any(refusing in note for each in members for note in world.events(each, "NodeAvoided")),
        "an Event names the avoided node",
    )


# The members of a gang are not alike.


def in_gang(made: Manifest, name: str, minimum: int) -> Manifest:
    made["spec"]["template"]["metadata"]["labels"] = gang_labels(name, minimum)
    return made


def test_workers_stay_pending_until_the_head_pod_of_their_gang_fits(world: World) -> None:
    world.nodes(2)
    world.create(in_gang(job("head", gpu=2), "ray", 2))
    wait_until(lambda: world.active("head"), "the head is created")
    world.create(in_gang(job("workers", 2), "ray", 2))
    assert wait_for_placement(world, "workers", 2) == {None}
    world.create(node("large", gpu=2))
    world.running("head", 1)
    world.running("workers", 2)


def test_each_task_of_a_volcano_group_needs_its_own_minimum(world: World) -> None:
    def of_task(task: str, number: int, gpu: int) -> Manifest:
        annotations = {"scheduling.k8s.io/group-name": "tasks", "volcano.sh/task-spec": task}
        made = member(task, number, gpu=gpu, annotations=annotations)
        made["metadata"]["labels"]["volcano.sh/task-spec"] = task
        return made

    world.nodes(3)
    group = {"apiVersion": "scheduling.volcano.sh/v1beta1", "kind": "PodGroup", "metadata": {"name": "tasks"}}
    post(world, VOLCANO_GROUPS, group | {"spec": {"minMember": 3, "minTaskMember": {"ps": 1, "worker": 2}}})
    world.create(*(of_task("ps", number, 2) for number in range(2)))
    world.create(*(of_task("worker", number, 1) for number in range(3)))
    assert wait_for_placement(world, "worker", 3) == {None}
    world.create(node("large", gpu=2))
    world.running("ps", 1)
    world.running("worker", 3)


@pytest.mark.parametrize("head", ["index 0", "the only Pod of its template"])
def test_the_head_is_not_evicted_as_a_spare_member(world: World, head: str) -> None:
    world.nodes(3)
    if head == "index 0":
        world.create(in_gang(job("ray", 3, completionMode="Indexed"), "ray", 2))
        first = min(world.running("ray", 3), key=name_of)
    else:
        leader = in_gang(job("head"), "ray", 2)
        spec_of(leader)["containers"][0]["resources"]["requests"]["cpu"] = "1"
        world.create(leader, in_gang(job("workers", 2), "ray", 2))
        world.running("workers", 2)
        (first,) = world.running("head", 1)
    # The head has run for the shortest time, which makes it the cheapest victim.
    world.cluster.patch("Pod", f"{name_of(first)}/status", {"status": {"startTime": rfc3339(wall_us())}})
    world.create(priority_class("high", 10), job("urgent", priority="high"))
    victim = next_victim(world)
    assert name_of(victim) != name_of(first)
    world.remove([victim])
    world.running("urgent", 1)


def test_a_gang_has_the_priority_of_its_highest_member(world: World) -> None:
    world.nodes(3)
    world.create(priority_class("high", 10), priority_class("highest", 1000))
    world.create(in_gang(job("launcher"), "mpi", 3), in_gang(job("workers", 2, priority="highest"), "mpi", 3))
    world.running("launcher", 1)
    world.running("workers", 2)
    world.create(job("urgent", priority="high"))
    world.refused("urgent", 1)
    world.rest()
    assert terminating(world) == []


def test_a_gang_with_affinity_for_its_own_rack_finds_the_empty_rack(world: World) -> None:
    """Packing prefers the rack that is too small."""
    places = {"a0": 4, "b0": 8, "b1": 8}
    create_and_sync(world, *(node(name, gpu=gpu, labels={RACK: name[0]}) for name, gpu in places.items()))
    train = job("train", 3, gpu=4)
    term = {"labelSelector": {"matchLabels": {"job-name": "train"}}, "topologyKey": RACK}
    spec_of(train)["affinity"] = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    world.create(train)
    assert wait_for_placement(world, "train", 3) == {"b0", "b1"}


# The tests from here on have other settings, and each change restarts the scheduler.


@with_quick_holds
def test_an_overdue_job_does_not_overtake_a_gang_that_is_below_its_minimum(world: World) -> None:
    world.nodes(3)
    world.create(job("train", 2))
    lost, _ = world.running("train", 2)
    world.create(job("brief"))
    brief = world.running("brief", 1)
    world.create(job("overdue"))
    world.told(world.refused("overdue", 1)[0], "NodesHeld")
    world.create(priority_class("patient", 10, "Never"), job("higher", priority="patient"))
    world.refused("higher", 1)
    world.fail(lost, replaced_in_s=0)
    assert nodes_of(world.running("higher", 1)) == {node_of(lost)}
    wait_until(lambda: any(map(is_unschedulable, world.active("train"))), "the new member is refused")
    world.cluster.finish(brief)
    freed = node_of(brief[0])
    wait_until(lambda: freed in nodes_of(world.active("train") + world.active("overdue")), "it is taken")
    assert nodes_of(world.active("overdue")) == {None}


def two_busy_pools(world: World) -> None:
    """The pools `a` and `b` have two nodes each, and a job runs on the first node."""
    names = ("a0", "a1", "b0", "b1")
    create_and_sync(
        world, node("cpu", labels={"pool": "cpu"}), *(node(n, gpu=1, labels={"pool": n[0]}) for n in names)
    )
    for pool in "ab":
        run_on(world, f"{pool}0", f"busy-{pool}")


def submit_pool_gang(world: World, pool: str) -> None:
    """A gang needs both nodes of `pool`, and the node without GPUs for its launcher."""
    world.create(
        member(pool, 0, gpu=None, cpu=1000, gang=3, nodeSelector={"pool": "cpu"}),
        *(member(pool, number, gang=3, nodeSelector={"pool": pool}) for number in (1, 2)),
    )
    world.refused(pool, 3)


@with_quick_holds
def test_two_pools_are_reserved_at_once_although_the_launchers_share_a_node(world: World) -> None:
    two_busy_pools(world)
    for pool in "ab":
        submit_pool_gang(world, pool)
    wait_until(lambda: set(held_nodes(world)) == {"a", "b"}, "both gangs have reserved nodes")
    assert {name: nodes - {"cpu"} for name, nodes in held_nodes(world).items()} == {
        "a": {"a0", "a1"},
        "b": {"b0", "b1"},
    }


@with_quick_holds
def test_pod_condition_does_not_mention_a_hold_in_another_node_pool(world: World) -> None:
    two_busy_pools(world)
    submit_pool_gang(world, "a")
    wait_until(lambda: held_nodes(world), "the gang has reserved nodes")
    world.create(
        member("blocked", nodeSelector={"pool": "a"}), member("huge", gpu=2, nodeSelector={"pool": "b"})
    )
    blocked, huge = (condition_of(world.refused(name, 1)[0])["message"] for name in ("blocked", "huge"))
    assert HELD_ROOM_MESSAGE in blocked
    assert HELD_ROOM_MESSAGE not in huge


# An eviction must pay.


@pytest.mark.parametrize("world", [[SETTINGS, "--preempt-others"]], ids=["others"], indirect=True)
def test_preemption_pauses_when_kube_scheduler_refills_the_freed_nodes(world: World) -> None:
    world.nodes(2)
    world.create(*(pod(f"filler-{number}", gpu=1, labels={"job-name": "filler"}) for number in range(6)))
    with world.cluster.kube_scheduler():
        victims = world.running("filler", 2)
        world.create(priority_class("high", 10), job("urgent", 2, priority="high"))
        world.victims(victims)
        world.remove(victims[:1])
        world.running("filler", 1)
        world.remove(victims[1:])
        world.told(world.refused("urgent", 2)[0], "PreemptionPaused")
        fillers = world.running("filler", 2)
    world.rest()
    assert terminating(world) == []
    world.cluster.finish(fillers)
    world.running("urgent", 2)


def test_negative_stuck_after_setting_exits_2_with_one_line_error(shared: tuple[World, Gateway]) -> None:
    cluster = shared[0].cluster
    file, store = cluster.folder / "negative.yaml", cluster.folder / "negative.db"
    file.write_text(json.dumps(configuration(ganger=SETTINGS | {"stuckAfter": "-1s"})))
    before = set(cluster.folder.glob("ganger-*.log"))
    with cluster.ganger(str(store), "--config", str(file)) as scheduler:
        assert scheduler.wait(TIMEOUT_S) == 2
    (output,) = set(cluster.folder.glob("ganger-*.log")) - before
    (line,) = output.read_text().splitlines()
    assert 'stuckAfter: Invalid value: "-1s": must not be negative' in line
