"""The load of a store of `ganger schedule`, in which Pods leave their gangs and follow leaders."""

from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.policy import GpuPolicy
from ganger.plan.recorded_load import read_load_from_store
from ganger.plan.run import simulate_load
from support.objects.leaders import job_of_set
from tests.schedule.test_followers import Racks
from tests.schedule.test_gang_terms import DELETED, Gang
from tests.schedule.test_rules import stored_cluster


def test_gang_deleted_while_pending_has_all_its_pods_in_the_load(sqlite_store):
    world = Gang(gpus=3)
    pods = world.pods("g")
    world.see(*pods)
    assert world.run() == []
    for each in pods:
        world.see({**each, "metadata": each["metadata"] | DELETED})
    world.see(*pods, change="DELETED")
    (job,) = read_load_from_store(stored_cluster(world, sqlite_store), None, None).jobs
    assert [(each.count, each.group) for each in job.pods] == [(4, 0)]


def test_jobset_leader_gets_the_rack_node_selector_of_its_followers(sqlite_store):
    world, units = Racks(), [job_of_set("train", 3, index=n, replicas=2) for n in range(2)]
    too_large = job_of_set("large", 4)
    world.see(too_large.job, too_large.leader, *(each.job for each in units))
    assert world.bind(*(each.leader for each in units)) == ["b1", "c1"]
    world.bind(*units[0].followers("b"), *units[1].followers("c"))
    load = read_load_from_store(stored_cluster(world, sqlite_store), None, None)
    racks = {
        job.name: [
            value
            for each in job.pods
            for _, value in load.pod_shapes_by_template()[each.template].node_selector
        ]
        for job in load.jobs
    }
    assert racks == {"Job/default/train-w-0": ["b"] * 3, "Job/default/train-w-1": ["c"] * 3}
    assert sum(load.left_out.values()) == 1
    run = simulate_load(load, load.nodes, SchedulerConfigured(gpu=GpuPolicy()), policy="gpu", count=8)
    assert (run.jobs, run.never_started) == (2, 0), "the two Jobs are in one gang"
