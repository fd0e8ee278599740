"""A simulated cluster forms gangs from the two labels, and takes `schedulerName: ganger`."""

from random import Random

import pytest

from ganger.domain import events as ev
from ganger.domain.errors import Forbidden
from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.domain.kube.times import SECOND
from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.domain.state.snapshots.codec import copy_state
from ganger.domain.state.stored_manifests import RUN_SECONDS
from ganger.interpreting.observing.observer import Observation, Observer
from ganger.testing.manifests import group, node, pod, priority_class
from ganger.testing.memory_cluster import MemoryCluster
from ganger.worker.batch import Batch
from ganger.worker.cluster_view import random_uid
from support.real_cluster.cluster import gang_labels
from support.suite.rounds import rounds

SEEDS = range(rounds(3, ci=8, full=300))


def members(name, number, minimum=None, **spec):
    labels = gang_labels(name, minimum or number)
    return [pod(f"{name}-{index}", gpu=1, labels=labels, **spec) for index in range(number)]


def bound(cluster):
    return sorted(each.name for each in cluster.state.pods.values() if each.node)


def new_batch(cluster):
    return Batch(cluster.state, cluster.manifest_at, now=cluster.now, new_uid=random_uid)


def random_labels(random):
    if random.random() < 0.1:
        return {}
    return {GANG_NAME: random.choice("aab"), GANG_MINIMUM: random.choice("222333331x0")}


def make_random_request(random, batch, *, owners=False):
    name = f"p{random.randrange(9)}"
    stored = batch.get("Pod", f"default/{name}")
    if random.random() < 0.05:
        if batch.get("PodGroup", "default/a") is None or batch.is_labelled_gang("default/a"):
            batch.create(group("a"), namespace=None)
        else:
            batch.delete(POD_GROUP, "default/a")
    elif stored is None:
        new = pod(
            name,
            gpu=1,
            labels=random_labels(random),
            annotations=random.choice([None, {RUN_SECONDS: "20"}]),
            priorityClassName=random.choice(["low", "low", "high"]),
            schedulerName="ganger",
        )
        if owners:
            owner = {"apiVersion": "example.com/v1", "kind": "Run", "name": "run", "controller": True}
            new["metadata"]["ownerReferences"] = [owner | {"uid": f"run-{batch.now // (90 * SECOND)}"}]
        batch.create(new, namespace=None)
    elif random.random() < 0.3 and stored["status"]["phase"] != "Succeeded":
        batch.apply(
            {**stored, "metadata": stored["metadata"] | {"labels": random_labels(random)}}, namespace=None
        )
    else:
        batch.delete(POD, f"default/{name}", grace=random.choice([0, 10]))


def small_cluster(kind=MemoryCluster):
    return kind(node("n", gpu=4), priority_class("low", 1), priority_class("high", 9))


@pytest.mark.parametrize("seed", SEEDS)
def test_no_labelled_gang_starts_in_part(seed):
    random, cluster = Random(seed), small_cluster()
    for _ in range(60):
        batch = new_batch(cluster)
        for _ in range(random.randint(1, 3)):
            mark = batch.savepoint()
            make_random_request(random, batch)
            if random.random() < 0.2:
                batch.roll_back_to(mark)
        cluster.append(*batch.payloads)
        cluster.now += 3 * SECOND
        if random.random() < 0.1:
            cluster.state = copy_state(cluster.state)
        while decision := cluster.run_kubelet_and_controllers().cycle():
            pods = cluster.state.pods
            running = [each for each in pods.values() if each.node and not (each.terminal or each.deletion)]
            gangs = [dict(each.labels).get(GANG_NAME) for each in running]
            for event in decision.payloads:
                if isinstance(event, ev.PodBound) and (labels := dict(pods[event.pod].labels)):
                    assert 1 <= int(labels[GANG_MINIMUM]) <= gangs.count(labels[GANG_NAME])
    for key in list(cluster.state.pods):
        cluster.delete("Pod", key, grace=0)
    assert not [each for each in cluster.state.groups.values() if each.foreign]


class WatchedCluster(MemoryCluster):
    """A cluster whose objects also go to one lasting Observer, as in `ganger schedule`."""

    def __init__(self, *manifests):
        self.observer = Observer(schedules=lambda: ("ganger",))
        self.real = MemoryCluster().append(ev.ClusterObserved(source="api", schedules=("ganger",)))
        self.seen = {}
        super().__init__(*manifests)

    def append(self, *payloads):
        super().append(*payloads)
        names = [("", "Pod", key) for key in self.state.pods]
        names += [
            (POD_GROUP.group, "PodGroup", key) for key, each in self.state.groups.items() if not each.foreign
        ]
        before, self.seen = self.seen, {name: self.stored(*name[1:]) for name in names}
        for name, manifest in (before | self.seen).items():
            if before.get(name) != self.seen.get(name):
                change = "MODIFIED" if name in self.seen else "DELETED"
                self.real.append(*self.observer.observe(Observation(change, *name[:2], manifest), self.now))
        return self


def waiting_gangs(state):
    """Return the members, minimum and priority of the gang of each pending Pod."""
    gangs = {}
    for each in state.pods.values():
        if each.node is None and (found := state.groups.get(each.group)):
            pods = state.members_of(found.key)
            gangs[each.key] = sorted((*pods.pending, *pods.bound)), found.min_count, found.priority
    return gangs


@pytest.mark.parametrize("seed", SEEDS)
def test_the_gangs_are_those_of_ganger_schedule(seed):
    random, cluster = Random(seed), small_cluster(WatchedCluster)
    for _ in range(60):
        batch = new_batch(cluster)
        make_random_request(random, batch, owners=seed % 2)
        cluster.append(*batch.payloads)
        assert waiting_gangs(cluster.state) == waiting_gangs(cluster.real.state)
        cluster.now += 3 * SECOND
        while cluster.run_kubelet_and_controllers().cycle():
            pass


@pytest.mark.parametrize("scheduler", ["default-scheduler", "ganger"])
def test_members_that_come_one_by_one_start_together(scheduler):
    cluster = MemoryCluster(node("a", gpu=3))
    for member in members("ring", 4, schedulerName=scheduler):
        cluster.apply([member])
        assert bound(cluster.settle()) == []
    cluster.apply([node("b", gpu=1)])
    assert len(bound(cluster.settle())) == 4


def test_each_namespace_has_its_own_gang():
    cluster = MemoryCluster(node("a", gpu=3), *members("ring", 1, 2))
    cluster.apply(members("ring", 1, 2, namespace="other"))
    assert bound(cluster.settle()) == []


def test_a_bad_minimum_is_named_and_can_be_corrected():
    cluster = MemoryCluster(node("a", gpu=3), *members("ring", 2, "two")).settle()
    (entity,) = cluster.state.queue.entities.values()
    assert 'min-available]: Invalid value: "two": must be a whole number' in str(entity.gate)
    cluster.apply(members("ring", 2))
    assert len(bound(cluster.settle())) == 2


def test_a_name_that_is_used_again_is_a_new_gang():
    cluster = MemoryCluster(node("a", gpu=3), *members("ring", 2, annotations={RUN_SECONDS: "5"})).settle()
    first = cluster.state.groups["default/ring"]
    cluster.apply(members("ring", 5, 3)[2:])
    second = cluster.state.groups["default/ring"]
    assert second.created_us > first.created_us
    assert second.min_count == 3


@pytest.mark.parametrize("order", [list, reversed])
def test_a_pod_group_of_the_same_name_is_another_group(order):
    cluster = MemoryCluster(*order([node("a", gpu=3), *members("ring", 4), group("ring", 1)]))
    cluster.apply([pod("own", group="ring", labels=gang_labels("ring", 4))])
    assert bound(cluster.settle()) == ["own"]
    assert sorted(cluster.state.groups) == ["default/ring", "default/ring@labels"]


def test_the_group_follows_only_its_pods():
    cluster = MemoryCluster(*members("ring", 2))
    edited = cluster.stored("PodGroup", "default/ring")
    edited["spec"]["schedulingPolicy"]["gang"]["minCount"] = 1
    with pytest.raises(Forbidden, match="change the labels"):
        cluster.apply([edited])
    assert cluster.delete("PodGroup", "default/ring").change == "unchanged"
    batch = new_batch(cluster)
    for key in cluster.state.pods:
        batch.delete(POD, key)
    assert batch.delete(POD_GROUP, "default/ring").change == "deleted"
    assert not cluster.append(*batch.payloads).state.groups


def test_a_pod_can_be_written_back_as_it_is_shown():
    cluster = MemoryCluster(node("a", gpu=1), *members("ring", 1, 2))
    shown = new_batch(cluster).read("Pod", "default/ring-0").shown
    shown["metadata"]["labels"] = gang_labels("ring", 1)
    cluster.apply([shown])
    assert bound(cluster.settle()) == ["ring-0"]


@pytest.mark.parametrize(
    ("policy", "running"), [("Never", ["low"]), ("PreemptLowerPriority", ["ring-0", "ring-1"])]
)
def test_a_gang_preempts_only_if_its_pods_allow_it(policy, running):
    cluster = MemoryCluster(node("a", gpu=2), priority_class("high", 9, policy), pod("low", gpu=2)).settle()
    cluster.apply(members("ring", 2, priorityClassName="high"))
    assert bound(cluster.settle()) == running


def test_a_gang_stays_in_the_topology_that_it_requires():
    racks = [node(name, gpu=1, labels={"rack": name}) for name in "ab"]
    gang = members("ring", 2, annotations={"kueue.x-k8s.io/podset-required-topology": "rack"})
    cluster = MemoryCluster(*racks, *gang)
    assert bound(cluster.settle()) == []
    cluster.apply([node("c", gpu=1, labels={"rack": "a"})])
    assert {each.node for each in cluster.settle().state.pods.values()} == {"a", "c"}


def test_a_configuration_names_all_schedulers():
    cluster = MemoryCluster(node("a"))
    kind = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
    cluster.configure(kind | {"profiles": [{"schedulerName": "other"}]})
    cluster.apply([pod("p", schedulerName="ganger")])
    assert bound(cluster.settle()) == []
    cluster.configure(kind)
    assert bound(cluster.settle()) == ["p"]
