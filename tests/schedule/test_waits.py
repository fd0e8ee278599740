"""Under the policy `gpu`, a wait counts from the cluster's own times."""

from itertools import permutations

import pytest
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.interpreting.describing.contention import entity_wait_start_time
from tests.schedule.test_gang_terms import Gang, each_way
from tests.schedule.test_rules import gang, manifest, member, pod

HOUR = 3600 * SECOND


class BusyNodeWorld(Gang):
    """One node of four GPUs, of which a job uses three."""

    def __init__(self, way="labels", **settings):
        super().__init__(way)
        self.now = parse_rfc3339("2026-12-20T00:00:00Z")  # after the group object was created
        self.add(ev.SchedulerConfigured(gpu=GpuPolicy(**settings)))
        self.running = [pod(f"runs{number}", on="n") for number in range(3)]
        for each in self.running:
            each["spec"]["restartPolicy"] = "Never"
        self.see(*self.running)

    def aged(self, hours, *manifests, generation=1):
        for each in manifests:
            each["metadata"] |= {
                "creationTimestamp": rfc3339(self.now - hours * HOUR),
                "generation": generation,
            }
        return manifests

    def waited(self):
        """Hours, and whether it holds nodes."""
        assert self.run() == []
        (entity,) = self.state.queue.entities.values()
        return (self.now - entity.timestamp) / HOUR, bool(active_reservations(self.state, self.now))

    def workload(self, hours, admitted=True):
        job = {"apiVersion": "batch/v1", "kind": "Job", "name": "job", "uid": "uid-job", "controller": True}
        spec = {"podSets": [{"name": "main", "count": 4}]}
        made = manifest("kueue.x-k8s.io/v1beta2", "Workload", "job-1", spec, ownerReferences=[job])
        made["status"] = {"conditions": [{"type": "Admitted", "status": str(admitted)}]}
        return self.aged(hours, made)[0]


@each_way
def test_wait_in_a_new_store_counts_from_pod_creation_timestamp(way):
    world = BusyNodeWorld(way)
    world.see(*world.aged(13, *world.pods("a")))
    assert world.waited() == (13, True)


@pytest.mark.parametrize("ages", list(permutations([20, 5, 1])))
def test_a_wait_begins_when_the_gang_has_its_minimum_in_any_order_of_a_list(ages):
    world = BusyNodeWorld()
    world.see(*(world.aged(hours, member(f"g-{hours}", 2))[0] for hours in ages))
    assert world.waited() == (5, False)


def test_the_oldest_gang_is_first_although_it_was_listed_last():
    world = BusyNodeWorld()
    world.see(*world.aged(1, *gang("a", 3)), *world.aged(2, *gang("b", 3)))
    world.see(*world.running, change="DELETED")
    assert world.run() == ["b-0", "b-1", "b-2"]


def test_wait_excludes_time_in_which_any_member_had_scheduling_gates():
    world = BusyNodeWorld()
    pods = world.aged(20, member("g-0", 2, gates=["quota"]), member("g-1", 2), member("g-2", 2))
    world.see(*pods)
    pods[0]["spec"]["schedulingGates"] = []
    world.see(pods[0])
    world.now += HOUR
    world.see(*pods)
    assert world.waited() == (1, False)


@pytest.mark.parametrize("generation", [2, None])
@pytest.mark.parametrize(("reason", "hours"), [("SchedulingGated", 0), ("Unschedulable", 3)])
def test_a_pod_that_may_have_had_gates_counts_from_its_last_refusal(generation, reason, hours):
    world = BusyNodeWorld()
    fields = {"f:status": {"f:conditions": {'k:{"type":"PodScheduled"}': {"f:reason": {}}}}}
    for each in world.aged(20, *gang("g", 2), generation=generation):
        each["status"]["conditions"] = [{"type": "PodScheduled", "status": "False", "reason": reason}]
        each["metadata"]["managedFields"] = [{"fieldsV1": fields, "time": rfc3339(world.now - 3 * HOUR)}]
        world.see(each)
    assert world.waited() == (hours, False)


@pytest.mark.parametrize("hours", [-1, -50_000_000, 400_000])
def test_future_or_absurd_creation_timestamp_starts_the_wait_now(hours):
    world = BusyNodeWorld()
    world.see(*world.aged(hours, *world.pods("a")))
    assert world.waited() == (0, False)
    world.see(world.workload(hours))
    assert world.waited() == (0, True)


@pytest.mark.slow(one_in=4)
@each_way
@pytest.mark.parametrize("workload_first", [True, False])
def test_admitted_gang_reserves_nodes_at_once_and_wait_survives_eviction(way, workload_first):
    world = BusyNodeWorld(way)
    workload, first = world.workload(2), world.aged(0, *world.pods("a"))
    world.see(*((workload, *first) if workload_first else (*first, workload)))
    assert world.waited() == (2, True)
    world.see(world.workload(2, admitted=False))
    assert world.waited() == (2, False)
    world.see(*first, change="DELETED")
    world.now += HOUR
    world.see(workload, *world.aged(0, *world.pods("b")))
    assert world.waited() == (3, True)
    assert entity_wait_start_time(world.state, world.state.entity_of(world.pod("b0"))) <= world.now - 3 * HOUR


def test_kueue_admitted_gang_reserves_nodes_before_older_equal_gang():
    world = BusyNodeWorld()
    world.see(*world.aged(3, *gang("older", 4)), world.workload(2), *world.aged(0, *world.pods("a")))
    assert world.run() == []
    assert [each.entity for each in active_reservations(world.state, world.now)] == ["PodGroup/default/g"]


def test_admitted_gang_reserves_no_nodes_if_hold_after_is_never():
    world = BusyNodeWorld(hold_after_us=None)
    world.see(world.workload(2), *world.aged(0, *world.pods("a")))
    assert world.waited() == (2, False)


def test_failed_bindings_restart_the_wait_so_gang_reserves_no_nodes():
    world = BusyNodeWorld()
    world.see(*world.running, change="DELETED")
    world.see(world.workload(20), *(pods := world.aged(20, *world.pods("a"))))
    world.refuse(*world.run())
    world.see(*world.running, *pods)
    world.now += HOUR
    assert world.waited() == (1, False)


def test_old_pod_added_event_without_wait_field_starts_wait_at_log_time():
    new, old = BusyNodeWorld(), BusyNodeWorld()
    new.see(*new.aged(13, *new.pods("a")))
    for batch in new.log[len(old.log) :]:
        old.add(*(replace(each, wait=None) if isinstance(each, ev.PodAdded) else each for each in batch))
    assert (new.waited(), old.waited()) == ((13, True), (0, False))
