import msgspec
import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.errors import CorruptLog
from ganger.domain.kube.node_facts import NodeFacts, node_facts
from ganger.domain.kube.pod_shape import PodShape, shape_of
from ganger.domain.nodes.filter import feasible_nodes
from ganger.domain.nodes.node_table import NodeTable
from support.objects.build import GPU, node, pod
from support.objects.clusters import NAMES, NODES, PODS, with_name

SMALL = shape_of(pod("a", cpu=500, memory="1Gi")["spec"])
LARGE = shape_of(pod("b", cpu=2000, gpu=1)["spec"])
ENDLESS = shape_of(pod("c", memory="100E")["spec"])


def table(*names: str) -> NodeTable:
    made = NodeTable()
    for name in names:
        made.put(node_facts(node(name)))
    return made


def test_node_usage_sums_the_requests_of_added_and_removed_pods() -> None:
    nodes = table("n1", "n2")
    for shape in (SMALL, SMALL, LARGE):
        nodes.add_pods("n1", shape)
    assert nodes.used("n1") == {"pods": 3, "cpu": 3000, "memory": 2 * 2**30, GPU: 1}
    nodes.remove_pod("n1", SMALL)
    assert nodes.used("n1") == {"pods": 2, "cpu": 2500, "memory": 2**30, GPU: 1}
    assert nodes.used("n2") == {"pods": 0, "cpu": 0, "memory": 0}


def test_removed_and_readded_node_still_counts_its_pods() -> None:
    nodes = table("n1")
    nodes.add_pods("n1", SMALL)
    nodes.remove("n1")
    assert "n1" not in nodes
    assert len(nodes.usage_for_cycle()) == 0
    nodes.add_pods("n1", LARGE)
    nodes.put(node_facts(node("n1", gpu=4)))
    usage = nodes.usage_for_cycle()
    assert usage.free(usage.columns.column["cpu"]).tolist() == [5500]
    assert usage.free(usage.columns.column[GPU]).tolist() == [3]


def test_pod_added_before_its_node_counts_once_the_node_exists() -> None:
    nodes = table()
    nodes.add_pods("n1", SMALL)
    nodes.put(node_facts(node("n1")))
    assert nodes.usage_for_cycle().free(0).tolist() == [109]


def test_node_rows_are_sorted_lexicographically_by_name() -> None:
    assert table("n10", "n2", "n1").usage_for_cycle().names == ["n1", "n10", "n2"]


@pytest.mark.parametrize("taken", [pytest.param([], id="nothing"), pytest.param([SMALL], id="another shape")])
def test_releasing_a_pod_that_is_not_on_the_node_raises_corrupt_log(taken: list[PodShape]) -> None:
    nodes = table("n1")
    for shape in taken:
        nodes.add_pods("n1", shape)
    with pytest.raises(CorruptLog, match="no Pod of this shape is on node 'n1'"):
        nodes.remove_pod("n1", LARGE)


def test_changing_a_copy_of_the_node_table_leaves_the_original_intact() -> None:
    nodes = table("n1")
    nodes.add_pods("n1", SMALL)
    copy = nodes.copy()
    copy.add_pods("n1", SMALL)
    copy.remove("n1")
    assert nodes.used("n1")["pods"] == 1
    assert nodes.names() == ["n1"]
    assert nodes.usage_for_cycle().free(0).tolist() == [109]


CHANGES = st.one_of(
    st.tuples(st.just("put"), st.sampled_from(NAMES), st.sampled_from(NODES[False] + NODES[True])),
    st.tuples(st.just("remove"), st.sampled_from(NAMES), st.none()),
    st.tuples(
        st.just("take"),
        st.sampled_from(NAMES),
        st.sampled_from([*PODS[False][:8], pod("endless", memory="100E")]),
    ),
    st.tuples(st.just("give back"), st.sampled_from(NAMES), st.none()),
    st.tuples(st.just("look"), st.none(), st.none()),
)


@given(st.lists(CHANGES, max_size=40))
def test_incrementally_updated_columns_equal_freshly_built_ones(changes: list[tuple[str, str, dict]]) -> None:
    nodes = NodeTable()
    for change, name, manifest in changes:
        match change:
            case "put":
                nodes.put(node_facts(with_name(manifest, name)))
            case "remove" if name in nodes:
                nodes.remove(name)
            case "take":
                nodes.add_pods(name, shape_of(manifest["spec"]))
            case "give back" if nodes.pods(name):
                nodes.remove_pod(name, next(iter(nodes.pods(name))))
            case "look":
                nodes.usage_for_cycle()
    kept, recreated = nodes.usage_for_cycle(), rebuilt(nodes).usage_for_cycle()
    assert kept.names == recreated.names
    assert kept.columns.resources == recreated.columns.resources
    assert np.array_equal(kept.allocatable, recreated.allocatable)
    assert np.array_equal(kept.used, recreated.used)
    for wanted in PODS[False][:30]:
        shape = shape_of(wanted["spec"])
        assert np.array_equal(feasible_nodes(kept, shape), feasible_nodes(recreated, shape))


def rebuilt(nodes: NodeTable) -> NodeTable:
    """Return a table with the same nodes and Pods, added in another order."""
    made = NodeTable()
    for name in NAMES:
        for shape, count in nodes.pods(name).items():
            for _ in range(count):
                made.add_pods(name, shape)
    for name in reversed(nodes.names()):
        made.put(nodes.facts(name))
    return made


@pytest.mark.parametrize(
    ("manifest", "expected"),
    [
        pytest.param(
            {
                "metadata": {"name": "n1", "labels": {"b": "2", "a": "1"}},
                "spec": {"unschedulable": True, "taints": [{"key": "k", "effect": "NoSchedule"}]},
                "status": {
                    "allocatable": {"pods": "110", "cpu": "1500m", "memory": "1Ki"},
                    "images": [{"names": ["b", "a"], "sizeBytes": 5}, {"names": None}],
                },
            },
            '["n1",{"a":"1","b":"2"},{"cpu":1500,"memory":1024,"pods":110},[["k","","NoSchedule"]],true,{"a":5,"b":5},[]]',
            id="all of it, in an order of its own",
        ),
        pytest.param({"metadata": {"name": "n1"}}, '["n1",{},{},[],false,{},[]]', id="nothing but a name"),
        pytest.param(
            {"metadata": {"name": "n1"}, "status": {"allocatable": {"memory": "16Ei"}}},
            '["n1",{},{"memory":"18446744073709551616"},[],false,{},[]]',
            id="more than 64 bits",
        ),
    ],
)
def test_node_facts_encode_in_sorted_form_and_round_trip(manifest: dict, expected: str) -> None:
    facts = node_facts(manifest)
    assert msgspec.json.encode(facts).decode() == expected
    assert msgspec.msgpack.decode(msgspec.msgpack.encode(facts), type=NodeFacts) == facts


def test_a_pod_larger_than_64_bits_can_be_on_a_node() -> None:
    nodes = table("n1", "n2")
    nodes.add_pods("n1", ENDLESS)
    usage = nodes.usage_for_cycle()
    memory = usage.columns.column["memory"]
    assert usage.free(memory).tolist() == [32 * 2**30 - 10**20, 32 * 2**30]
    assert feasible_nodes(usage, SMALL).tolist() == [False, True]
    assert feasible_nodes(usage, ENDLESS).tolist() == [False, False]
