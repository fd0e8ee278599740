"""The policy `gpu`, with the real Job controller."""

import json
from collections.abc import Iterator
from contextlib import ExitStack
from itertools import count

import pytest

from ganger.cli.main import run
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.testing.manifests import Manifest, configuration, node, pod, priority_class
from ganger.worker.clocks import wall_us
from support.api_servers.real_api_server import TIMEOUT_S, needs_assets, wait_until
from support.real_cluster.at_rest import open_log, unsettled
from support.real_cluster.cluster import (
    RealCluster,
    condition_of,
    gang_labels,
    has_ended,
    is_unschedulable,
    node_of,
    shared_cluster,
)

pytestmark = needs_assets

SETTINGS = {"policy": "gpu", "holdAfter": "1s", "holdFactor": 0, "holdForLostMember": "1h"}
"""Kept room outlasts a test, so a node that another job gets was not kept."""
RACK = "example.com/rack"
REQUIRED, PREFERRED = (f"kueue.x-k8s.io/podset-{each}-topology" for each in ("required", "preferred"))
JOB_BACKOFF_S = 10
"""The Job controller replaces a Pod so long after its container has failed."""


class World:
    """A control plane with one scheduler."""

    def __init__(self, cluster: RealCluster, stack: ExitStack, store: str = "ganger.db") -> None:
        self.cluster, self.create, self._stack = cluster, cluster.create, stack
        self.store = str(cluster.folder / store)
        self.log = stack.enter_context(open_log(self.store))
        self._settings, self._scheduler = None, None
        self._start_times = count(wall_us() - 3600 * SECOND, SECOND)
        """A hold goes by the ages of Pods, which the API has in whole seconds."""

    def schedule_with(self, settings: Manifest, *options: str) -> None:
        if (settings, options) != self._settings:
            self.stop()
            file = self.cluster.folder / "scheduler.yaml"
            file.write_text(json.dumps(configuration(ganger=settings)))
            self._scheduler = self._stack.enter_context(
                self.cluster.ganger(self.store, "--config", str(file), *options)
            )
            self._settings = settings, options

    def stop(self) -> None:
        if self._scheduler is not None:
            self._scheduler.terminate()
            self._scheduler.wait(TIMEOUT_S)

    def nodes(self, number: int, gpu: int = 1) -> None:
        self.create(*(node(f"n{each}", gpu=gpu) for each in range(number)))

    def active(self, job: str) -> list[Manifest]:
        """Starts the bound Pods of `job`. Those that are deleted stay, as in a long grace period."""
        pods = self.cluster.objects("Pod")
        own = {
            name: each
            for name, each in pods.items()
            if each["metadata"]["labels"]["job-name"] == job
            and not has_ended(each)
            and "deletionTimestamp" not in each["metadata"]
        }
        for name, each in own.items():
            if node_of(each) and each["status"]["phase"] == "Pending":
                status = {"phase": "Running", "startTime": rfc3339(next(self._start_times))}
                self.cluster.patch("Pod", f"{name}/status", {"status": status})
        return list(own.values())

    def running(self, job: str, size: int) -> list[Manifest]:
        def found() -> list[Manifest]:
            return [each for each in self.active(job) if each["status"]["phase"] == "Running"]

        wait_until(lambda: len(found()) == size, f"{size} Pods of {job} run")
        return found()

    def refused(self, job: str, size: int) -> list[Manifest]:
        wait_until(
            lambda: list(map(is_unschedulable, self.active(job))) == [True] * size, f"{job} is refused"
        )
        return self.active(job)

    def rest(self) -> None:
        wait_until(
            lambda: not unsettled(self.log, self.cluster, self.cluster.objects("Pod")), "all is at rest"
        )

    def fail(self, member: Manifest, replaced_in_s: int = 2) -> None:
        at = rfc3339(wall_us() + (replaced_in_s - JOB_BACKOFF_S) * SECOND)
        ended = {"name": "main", "image": "app", "state": {"terminated": {"exitCode": 1, "finishedAt": at}}}
        status = {"phase": "Failed", "containerStatuses": [ended]}
        self.cluster.patch("Pod", f"{name_of(member)}/status", {"status": status})

    def events(self, about: Manifest, reason: str) -> list[str]:
        chosen = {"fieldSelector": f"involvedObject.uid={about['metadata']['uid']},reason={reason}"}
        found = self.cluster.client.get("/api/v1/namespaces/default/events", params=chosen).json()
        return [each["message"] for each in found["items"]]

    def told(self, about: Manifest, reason: str) -> str:
        wait_until(lambda: self.events(about, reason), f"{name_of(about)} has the Event {reason}")
        (note,) = self.events(about, reason)
        return note

    def victims(self, members: list[Manifest]) -> set[str]:
        """Waits until all are being deleted, and returns what their conditions say."""

        def found() -> list[Manifest]:
            pods = self.cluster.objects("Pod")
            return [pods[name_of(each)] for each in members]

        wait_until(
            lambda: all("deletionTimestamp" in each["metadata"] for each in found()), "all are deleted"
        )
        return {condition_of(each, "DisruptionTarget")["message"] for each in found()}

    def remove(self, members: list[Manifest]) -> None:
        for each in members:
            self.cluster.delete("Pod", name_of(each), gracePeriodSeconds=0)


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[World]:
    with shared_cluster(tmp_path_factory.mktemp("gpu"), controllers="job") as cluster:
        with ExitStack() as stack:
            yield (world := World(cluster, stack))
        assert "with the policy gpu" in cluster.notes()
        assert "Traceback" not in cluster.notes()
        assert run(["--store", world.store, "replay"]) == 0


@pytest.fixture
def world(shared: World, request: pytest.FixtureRequest) -> Iterator[World]:
    shared.schedule_with(SETTINGS | getattr(request, "param", {}))
    yield shared
    for name in shared.cluster.objects("Job"):
        shared.cluster.patch("Job", name, {"metadata": {"finalizers": None}})
    shared.cluster.clear()


def job(name: str, size: int = 1, *, gpu: int = 1, priority: str = "", metadata=None, **spec) -> Manifest:
    """A gang of labels, unless the `metadata` of its Pods has other labels."""
    own = pod(name, gpu=gpu, schedulerName="ganger", restartPolicy="Never", priorityClassName=priority)[
        "spec"
    ]
    template = {"metadata": {"labels": gang_labels(name, size), **(metadata or {})}, "spec": own}
    spec = {"parallelism": size, "completions": size, "template": template, **spec}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": spec}


def name_of(manifest: Manifest) -> str:
    return manifest["metadata"]["name"]


def nodes_of(pods: list[Manifest]) -> set[str | None]:
    return set(map(node_of, pods))


def test_small_pods_are_packed_so_that_a_large_one_starts(world: World) -> None:
    world.nodes(8, gpu=8)
    small = job("small", 8, metadata={"labels": {}})
    small["spec"]["template"]["spec"]["containers"][0]["resources"]["requests"]["cpu"] = "1"
    world.create(small)
    assert len(nodes_of(world.running("small", 8))) == 1
    world.create(job("large", gpu=8))
    world.running("large", 1)


def test_a_large_gang_starts_although_small_jobs_keep_coming(world: World) -> None:
    world.nodes(4)
    world.create(job("first", 4, metadata={"labels": {}}))
    running = world.running("first", 4)
    world.create(job("big", 3))
    waiting = world.refused("big", 3)
    world.told(waiting[0], "NodesHeld")
    world.create(job("stream", 12, metadata={"labels": {}}))
    world.refused("stream", 12)
    while not any(map(node_of, world.active("big"))):
        world.cluster.finish([running.pop(0)])
        world.rest()
        known = set(map(name_of, running))
        running += [each for each in world.active("stream") if node_of(each) and name_of(each) not in known]
    world.running("big", 3)
    assert any(map(is_unschedulable, world.active("stream")))
    assert world.told(waiting[0], "NodesHeld").startswith("Reserving 3 nodes for this job")


@pytest.mark.slow(ci_one_in=2)
@pytest.mark.parametrize("succeeded", [0, 1], ids=["of all", "after one has succeeded"])
def test_the_successor_of_a_failed_member_gets_its_node(world: World, succeeded: int) -> None:
    world.nodes(4)
    world.create(job("four", 4))
    members = world.running("four", 4)
    world.cluster.finish(members[:succeeded])
    world.create(job("rival", succeeded + 1, metadata={"labels": {}}))
    world.running("rival", succeeded)
    wait_until(lambda: any(map(is_unschedulable, world.active("rival"))), "a rival waits")
    world.fail(members[-1])
    assert nodes_of(world.running("four", 4 - succeeded)) == nodes_of(members[succeeded:])


def test_no_room_is_kept_for_a_job_that_has_failed(world: World) -> None:
    world.nodes(2)
    world.create(job("ending", 2, backoffLimit=0))
    lost, _ = world.running("ending", 2)
    world.create(job("next"))
    world.fail(lost)
    assert nodes_of(world.running("next", 1)) == {node_of(lost)}


def test_kept_capacity_emits_event_and_ends_when_job_is_being_deleted(world: World) -> None:
    world.nodes(2)
    world.create(job("ending", 2))
    lost, other = world.running("ending", 2)
    world.fail(lost, replaced_in_s=3600)
    assert world.told(other, "RoomKept").startswith("Reserving capacity for each Pod that this gang loses")
    world.create(job("next"))
    world.refused("next", 1)
    world.cluster.patch("Job", "ending", {"metadata": {"finalizers": ["example.com/slow"]}})
    world.cluster.delete("Job", "ending", propagationPolicy="Background")
    assert nodes_of(world.running("next", 1)) == {node_of(lost)}


def test_whole_gang_is_preempted_for_one_higher_priority_pod(world: World) -> None:
    world.nodes(4)
    world.create(priority_class("high", 10), job("low", 4))
    members = world.running("low", 4)
    world.create(job("urgent", priority="high", metadata={"labels": {}}))
    assert world.victims(members) == {"ganger: preempting to accommodate a higher priority pod"}
    world.remove(members)
    world.running("urgent", 1)


def test_freed_capacity_goes_to_waiting_gang_before_new_lower_priority_job(world: World) -> None:
    world.create(node("n", gpu=2), priority_class("patient", 10, "Never"), job("first", gpu=2))
    first = world.running("first", 1)
    world.create(job("higher", 2, priority="patient"))
    world.refused("higher", 2)
    world.cluster.finish(first)
    world.create(job("lower"))
    wait_until(lambda: any(map(node_of, world.active("higher") + world.active("lower"))), "the room is taken")
    assert nodes_of(world.active("lower")) <= {None}
    world.running("higher", 2)


@pytest.mark.parametrize("annotation", [REQUIRED, PREFERRED], ids=["required", "preferred"])
def test_label_declared_gang_with_topology_is_placed_in_one_rack(world: World, annotation: str) -> None:
    racks = {"n0": "a", "n1": "b", "n2": "c", "n3": "b", "n4": "d"}
    world.create(*(node(name, gpu=1 + (rack == "b"), labels={RACK: rack}) for name, rack in racks.items()))
    world.rest()
    world.create(job("rack", 3, metadata={"annotations": {annotation: RACK}}))
    assert nodes_of(world.running("rack", 3)) == {"n1", "n3"}


@pytest.mark.parametrize("annotation", [REQUIRED, PREFERRED], ids=["required", "preferred"])
def test_pod_condition_names_topology_label_that_no_node_has(world: World, annotation: str) -> None:
    world.nodes(1 + (annotation == REQUIRED))
    world.create(job("typo", 2, metadata={"annotations": {annotation: "example.com/rak"}}))
    for each in world.refused("typo", 2):
        assert "No node has the label example.com/rak" in condition_of(each)["message"]
    if annotation == PREFERRED:
        world.create(node("more", gpu=1))
        assert "example.com/rak" in world.told(world.running("typo", 2)[0], "TopologyIgnored")


@pytest.mark.parametrize("world", [{"releaseShortGangAfter": "1s"}], ids=["1s"], indirect=True)
def test_gang_staying_below_minimum_is_evicted_for_gang_that_then_fits(world: World) -> None:
    world.nodes(3)
    world.create(job("short", 3))
    lost, *others = world.running("short", 3)
    world.create(job("whole", 2))
    world.refused("whole", 2)
    world.cluster.patch("Node", node_of(lost), {"spec": {"unschedulable": True}})
    world.fail(lost)
    (said,) = world.victims(others)
    assert said.startswith("ganger: releasing a gang")
    assert world.told(others[0], "Released").startswith("Released")
    assert not world.events(others[0], "Preempted")
    world.remove(others)
    assert nodes_of(world.running("whole", 2)) == nodes_of(others)
