"""The node map of a gang: its finding for each node, and its agreement with the scheduler."""

import re
from random import Random
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from ganger.explaining.map_of_nodes import build_node_map
from ganger.explaining.map_parts import MappedNode, NodeFit, NodeMap
from support.objects.build import Manifest, MemoryLog, composite, group, node, pod
from support.objects.memory_clusters import MemoryCluster
from support.objects.small_clusters import play
from support.objects.trees import child_composite, group_with_pods, rack
from support.questions.analysis import analysis_of

GANG = "PodGroup/default/g"
TREE = "CompositePodGroup/default/top"
HOST, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
TERM = {"labelSelector": {"matchLabels": {"app": "g"}}, "topologyKey": HOST}
APART = {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}}}


def members(count: int, **spec: Any) -> list[Manifest]:
    return [pod(f"g-{index}", group="g", labels={"app": "g"}, **spec) for index in range(count)]


def mapped(log: MemoryLog, subject: str = GANG) -> NodeMap:
    return build_node_map(log.state, analysis_of(log, subject))


def nodes_of(found: NodeMap) -> dict[str, MappedNode]:
    return {each.name: each for domain in found.domains for each in domain.nodes}


def in_racks(*names: str) -> list[Manifest]:
    return [node(name, labels={"rack": name[0]}) for name in names]


@given(
    used=st.lists(st.tuples(st.integers(0, 8), st.sampled_from("ab"), st.booleans()), min_size=1, max_size=6),
    gpus=st.sampled_from([2, 3, 8]),
    count=st.integers(1, 7),
    in_one_rack=st.booleans(),
    apart=st.booleans(),
)
@example([(0, "a", False), (1, "a", False), (0, "b", True), (0, "b", False)], 8, 3, False, False)
def test_node_map_fit_counts_agree_with_scheduler_and_why(
    used: list[tuple[int, str, bool]], gpus: int, count: int, in_one_rack: bool, apart: bool
) -> None:
    log = MemoryLog(group("g", count, **(rack() if in_one_rack else {})))
    for index, (taken, name, cordoned) in enumerate(used):
        log.add(node(f"n{index}", gpu=8, labels={"rack": name, HOST: f"n{index}"}, unschedulable=cordoned))
        log.add(pod(f"other-{index}", node=f"n{index}", gpu=taken))
    found = mapped(log.add(*members(count, gpu=gpus, **(APART if apart else {}))))
    told = analysis_of(log.decide(), GANG)
    assert (found.fit == found.needed) == told.placed
    if told.cause is not None and told.quorum is not None:
        by_rack = {each.domain: each.scheduled for each in told.placements}
        assert by_rack.items() <= {each.name: each.fit for each in found.domains}.items()
        assert (found.fit, found.needed) == (max(by_rack.values(), default=told.quorum.placeable), count)
        if said := re.search(r"(\d+) ha(?:s|ve) that", told.cause.text):
            counted = found.domains[0].nodes if in_one_rack else nodes_of(found).values()
            assert sum(each.finding is NodeFit.FITS for each in counted) == int(said[1])


def test_node_map_gives_finding_per_node_sorted_best_first() -> None:
    log = MemoryLog(
        *(node(name, gpu=8) for name in ("free", "full", "no-cpu")),
        node("small", gpu=2),
        node("cordoned", gpu=8, unschedulable=True),
        pod("a", node="full", gpu=1),
        pod("b", node="full", gpu=4),
        pod("d", node="small", gpu=1),
        pod("c", node="no-cpu", cpu="8"),
        group("g", 3),
        *members(3, gpu=4, cpu="1"),
    ).decide()
    assert [
        (n.name, n.finding, n.takes, n.free, n.reason, n.holders) for n in nodes_of(mapped(log)).values()
    ] == [
        ("free", "fits", 2, "8", "", ()),
        ("full", "full", 0, "3", "Insufficient nvidia.com/gpu", ("Pod/default/b", "Pod/default/a")),
        ("no-cpu", "full", 0, "8", "Insufficient cpu", ("Pod/default/c",)),
        ("small", "tooSmall", 0, "1", "Insufficient nvidia.com/gpu", ()),
        ("cordoned", "ruledOut", 0, "8", "is cordoned", ()),
    ]


def test_running_members_rule_out_the_other_racks() -> None:
    running = pod("first", group="g", node="b1", cpu="8")
    log = MemoryLog(*in_racks("a1", "b1"), node("x"), group("g", 2, **rack()), running, *members(1, cpu="8"))
    found = mapped(log.decide())
    assert (found.fit, found.needed) == (0, 1)
    assert [(each.name, each.nodes[0].finding, each.nodes[0].reason) for each in found.domains] == [
        ("b", "runs", "Insufficient cpu"),
        ("a", "ruledOut", "is not in the rack of the running members"),
        (None, "ruledOut", "lacks the label rack"),
    ]


def test_groups_that_share_a_rack_are_counted_together() -> None:
    log = MemoryLog(
        *in_racks("a1", "b1", "b2"),
        composite("top", 2),
        child_composite("replica", 2, parent="top", **rack()),
        *group_with_pods("leader", 1, [7], parent="replica"),
        *group_with_pods("workers", 2, [8, 8], parent="replica"),
        *group_with_pods("z", 1, [1], parent="top"),
    )
    found = mapped(log.decide(), TREE)
    assert (found.group, found.needed, found.other_pods) == ("CompositePodGroup/default/replica", 3, 1)
    assert [(each.name, each.fit) for each in found.domains] == [("b", 2), ("a", 1)]


def test_a_nominated_node_is_reserved_for_its_pod() -> None:
    log = MemoryLog(node("n"), pod("low", node="n", cpu="4"), pod("high", cpu="8", priority=9)).decide()
    log.add(pod("late", cpu="4")).decide()
    assert nodes_of(mapped(log, "Pod/default/high"))["n"].finding is NodeFit.NOMINATED
    late = nodes_of(mapped(log, "Pod/default/late"))["n"]
    assert (late.finding, late.holders) == ("full", ("Pod/default/high", "Pod/default/low"))


@pytest.mark.parametrize(
    ("labels", "expected"),
    [({ZONE: "z", "x.io/rack": "r"}, "x.io/rack"), ({ZONE: "z"}, ZONE), ({"track": "t"}, None)],
)
def test_map_of_running_gang_marks_its_nodes_and_picks_topology_label(
    labels: dict[str, str], expected: str | None
) -> None:
    log = MemoryLog(node("a", labels=labels), node("b", gpu=8), group("g", 2), *members(2, gpu=1))
    found = mapped(log.decide())
    assert found.label == expected
    assert [(n.finding, n.running) for n in nodes_of(found).values()] == [("runs", 2), ("unused", 0)]


def test_node_map_handles_cycle_of_parent_groups() -> None:
    ring = child_composite("top", 2, parent="up", **rack()), child_composite("up", 1, parent="top")
    assert mapped(MemoryLog(node("n"), *ring, *group_with_pods("g", 1, [1], parent="top")).decide()).fit == 1


@given(st.integers(0, 2**32))
def test_in_any_cluster_each_node_takes_pods_or_has_a_reason(seed: int) -> None:
    log = MemoryCluster()
    play(Random(seed), log, scarce=True)
    state = log.state
    for subject in [each.subject for kind in (state.groups, state.composites) for each in kind.values()]:
        found = mapped(log, subject)
        if found.needed:
            nodes = nodes_of(found)
            assert sorted(nodes) == state.nodes.names()
            assert all(bool(each.takes) != bool(each.reason) for each in nodes.values())
            assert found.fit <= min(found.needed, sum(each.takes for each in nodes.values()))
