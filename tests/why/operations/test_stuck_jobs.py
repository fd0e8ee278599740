"""`changes` tests a waiting job at few moments. The judge asks `why` about each job after each step."""

from random import Random

import pytest

from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import SECOND
from ganger.testing.manifests import node, pod
from ganger.why.operations.listing import list_changes
from ganger.why.question import search_budget, why
from support.running.changing_cluster import ChangingCluster
from support.suite.rounds import rounds

POOLS = ("a", "b", "c")
FAULTS = (
    {"unschedulable": True},
    {"gpu": 7},
    {"taints": [{"key": "repair", "effect": "NoSchedule"}]},
    {"labels": {"pool": "other"}},
)


def node_of(pool, **fields):
    return node(f"{pool}-0", **{"gpu": 8, "labels": {"pool": pool}} | fields)


def waiting_pod(name, pool):
    return pod(name, gpu=8, nodeSelector={"pool": pool}, restartPolicy="Never")


def play(record, random):
    """Break and repair nodes, and create and delete Pods. Yield the Pods after each step."""
    pods, broken = {}, set()
    for step in range(14):
        pool = random.choice(POOLS)
        if step > 1 and random.random() < 0.6:
            record.put(node_of(pool) if pool in broken else node_of(pool, **random.choice(FAULTS)))
            broken ^= {pool}
        elif len(pods) > 2:
            record.delete(pods.pop(random.choice(list(pods))))
        else:
            pods[f"p{step}"] = waiting_pod(f"p{step}", pool)
            record.put(pods[f"p{step}"])
        record.wait(random.choice([10, 600, 4000]) * SECOND)
        yield pods


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(rounds(1, full=30)))
def test_victims_are_the_jobs_for_which_why_ever_named_the_operation(sqlite_store, seed):
    record = ChangingCluster(sqlite_store, *map(node_of, POOLS))
    blamed = set()
    for pods in play(record, Random(seed)):
        for name in pods:
            answer = why(record.cluster, POD, f"default/{name}", budget=search_budget(None))
            blamed |= {(name, change.position) for change in answer.changes or ()}

    listed = list_changes(record.cluster)

    operation_of = {
        position: list_changes(record.cluster, position=position).operations[0].position
        for position in {position for _, position in blamed}
    }
    victims = {(Ref.parse(job.job).name, each.position) for each in listed.operations for job in each.hurt}
    assert victims == {(name, operation_of[position]) for name, position in blamed}
    assert listed.any_hurt == bool(blamed)
    assert not listed.unexamined
