"""Blame is minimal over whole operations. The judge is brute force over their subsets."""

from contextlib import closing
from itertools import combinations

from hypothesis import assume, example, given, settings
from hypothesis import strategies as st

from ganger.changes.items import JobHarm
from ganger.changes.listing import list_changes
from ganger.testing.manifests import group, node, pod
from support.running.changing_cluster import DAY_US, ChangingCluster
from support.stores.empty_store import open_new_store
from support.suite.rounds import rounds

NODES = tuple(f"n{number}" for number in range(5))
OPERATIONS = st.lists(st.frozensets(st.sampled_from(NODES), min_size=1), min_size=2, max_size=4)
"""Each operation gives its own taint to some nodes."""


def record_operations(store, operations, size):
    """Return the record, and the number of each operation by its position. A gang then needs `size` nodes."""
    record = ChangingCluster(store, *(node(name, gpu=8) for name in NODES))
    taints = {name: [] for name in NODES}
    numbers = {}
    for number, names in enumerate(operations):
        record.wait(DAY_US // 12)
        for name in names:
            taints[name].append({"key": f"fault-{number}", "effect": "NoSchedule"})
        tainted = (node(name, gpu=8) | {"spec": {"taints": taints[name]}} for name in sorted(names))
        numbers[record.put(*tainted)] = number
    record.put(group("train", size), *(pod(f"train-{n}", gpu=8, group="train") for n in range(size)))
    return record, numbers


def minimal_repairs(operations, size):
    """Return each set of operations whose undoing frees `size` nodes, and which has no such subset."""
    numbers = range(len(operations))

    def is_enough(undone):
        tainted = set().union(*(operations[each] for each in numbers if each not in undone))
        return len(NODES) - len(tainted) >= size

    subsets = (set(some) for count in range(len(operations) + 1) for some in combinations(numbers, count))
    repairs = list(filter(is_enough, subsets))
    return [each for each in repairs if not any(other < each for other in repairs)]


@settings(max_examples=rounds(15, ci=60, full=1_000), deadline=None)
@given(OPERATIONS, st.integers(1, len(NODES)))
@example(operations=[{"n0", "n1", "n2"}, {"n3"}], size=4)
@example(operations=[{"n0", "n1", "n2"}, {"n3"}, {"n4"}], size=3)
def test_only_operations_of_a_minimal_set_are_named(tmp_path_factory, operations, size):
    repairs = minimal_repairs(operations, size)
    assume(repairs != [set()])
    with closing(open_new_store(tmp_path_factory.mktemp("blame") / "log.db")) as store:
        record, numbers = record_operations(store, operations, size)
        listed = list_changes(record.cluster).operations

    harms = {numbers[each.position]: each.hurt[0].harm for each in listed}
    assert {number for number, harm in harms.items() if harm is JobHarm.CANNOT_START} in repairs
    assert harms.keys() <= set().union(*repairs)
