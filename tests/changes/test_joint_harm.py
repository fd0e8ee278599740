"""Changes that hurt a job only together are never counted as harmless. The judge is brute force."""

from itertools import combinations
from random import Random

import pytest

from ganger.changes.listing import list_changes
from ganger.changes.wording import ChangesWording, group_by_harm
from ganger.testing.manifests import group, node, pod
from support.questions.creating import job, spec_of, thing
from support.running.changing_cluster import DAY_US, ChangingCluster
from support.suite.rounds import rounds

TWO_HOURS_US = DAY_US // 12
SEEDS_OF_FAULTS = (53, 96)
FAULTS = ({"gpu": 7}, {"unschedulable": True}, {"labels": {}})


def rack_node(name, **fields):
    return node(name, **{"gpu": 8, "labels": {"rack": name[0]}, **fields})


def record_faults(store, names, faults, size):
    """Return the record, and the node by the position of each fault. A gang then needs one rack."""
    record = ChangingCluster(store, *map(rack_node, names), node("cpu"))
    nodes = {}
    for name, fault in faults.items():
        record.wait(TWO_HOURS_US)
        nodes[record.put(rack_node(name, **fault))] = name
    nodes[record.put(node("cpu", unschedulable=True, labels={"pool": "cpu"}))] = "cpu"
    record.put(group("train", size, schedulingConstraints={"topology": [{"key": "rack"}]}))
    record.put(*(pod(f"train-{n}", gpu=8, group="train") for n in range(size)))
    return record, nodes


@pytest.mark.parametrize("seed", sorted({*range(rounds(6, full=120)), *SEEDS_OF_FAULTS}))
def test_a_change_is_listed_if_and_only_if_some_smallest_repair_undoes_it(sqlite_store, seed):
    random = Random(seed)
    names = [f"{rack}{n}" for rack in "abc" for n in range(random.randint(1, 3))]
    size = random.randint(2, 3)
    faults = {}

    def fits(repaired):
        racks = [name[0] for name in names if name not in faults or name in repaired]
        return any(racks.count(rack) >= size for rack in racks)

    for name in random.sample(names, len(names)):
        if fits(()) or random.random() < 0.3:
            faults[name] = random.choice(FAULTS)
    repairs = [set(some) for count in range(size + 1) for some in combinations(faults, count) if fits(some)]
    smallest = [each for each in repairs if not any(other < each for other in repairs)]
    record, nodes = record_faults(sqlite_store, names, faults, size)

    answer = list_changes(record.cluster)

    assert {nodes[each.position] for each in answer.operations} == set().union(*smallest), (names, faults)


def test_the_earlier_of_two_losses_is_a_lesser_harm_and_only_of_its_own_period(sqlite_store):
    faults = {"a0": {"labels": {}}, "b0": {"gpu": 7}}
    record, _ = record_faults(sqlite_store, ["a0", "a1", "b0", "b1"], faults, size=2)

    answer = list_changes(record.cluster)

    assert [same.describe() for each in answer.operations for same in group_by_harm(each)] == [
        f"default/train cannot start (together with change {answer.operations[1].position})",
        "default/train cannot start",
    ]
    assert ChangesWording(answer).headline().startswith("Node b0 went from 8 to 7")
    record.wait(2 * DAY_US)
    assert len(list_changes(record.cluster).earlier_operations) == 1


def test_a_contribution_does_not_call_a_job_hurt_that_had_ended(sqlite_store):
    record = ChangingCluster(sqlite_store, rack_node("a0"), rack_node("b0"))
    record.put(pod("train", gpu=8, restartPolicy="Never"))
    for phase in ("Running", "Succeeded"):
        record.put(pod("train", gpu=8, restartPolicy="Never", nodeName="b0") | {"status": {"phase": phase}})
    record.put(rack_node("a0", unschedulable=True))
    loss = record.put(rack_node("b0", gpu=7))

    operations = list_changes(record.cluster).operations

    assert [same.describe() for each in operations for same in group_by_harm(each)] == [
        f"default/train cannot start if submitted again (together with change {loss})",
        "default/train cannot start if submitted again",
    ]


def test_a_change_that_a_harmful_change_has_overwritten_has_not_contributed(sqlite_store):
    record = ChangingCluster(sqlite_store, node("n", gpu=8))
    record.put(node("n", gpu=6))
    record.wait(TWO_HOURS_US)
    loss = record.put(node("n", gpu=3))
    record.put(pod("train", gpu=4))

    assert [each.position for each in list_changes(record.cluster).operations] == [loss]


def test_the_creation_of_a_quota_has_not_contributed_to_its_lowering(sqlite_store):
    def quota(cpus):
        hard = {"requests.cpu": cpus}
        return thing(
            "ResourceQuota", "cpus", spec={"hard": hard}, status={"hard": hard, "used": {"requests.cpu": "0"}}
        )

    record = ChangingCluster(sqlite_store, node("n", cpu="8"), pod("other", nodeName="n"))
    record.put(quota("8"))
    record.wait(TWO_HOURS_US)
    loss = record.put(quota("2"))
    record.put(job(spec_of({"cpu": "4"}), 1))

    assert [each.position for each in list_changes(record.cluster).operations] == [loss]


def test_a_loss_with_which_a_job_has_run_has_not_contributed_to_its_next_run(sqlite_store):
    record = ChangingCluster(sqlite_store, rack_node("a0"), rack_node("b0"))
    record.put(rack_node("a0", unschedulable=True))
    record.put(pod("train", gpu=8, restartPolicy="Never"))
    for phase in ("Running", "Succeeded"):
        record.put(pod("train", gpu=8, restartPolicy="Never", nodeName="b0") | {"status": {"phase": phase}})
    loss = record.put(rack_node("b0", gpu=7))

    assert [each.position for each in list_changes(record.cluster).operations] == [loss]
