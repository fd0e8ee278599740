"""Topology constraints: the candidate domains, the chosen one, and the messages if none fits.

Sources: kube-scheduler 1.37.2, topology-aware scheduling; KEP-5732.
"""

import pytest
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.events import PlacementFinding
from ganger.domain.kube.profile import Profile
from ganger.domain.kube.resources import CPU
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.plugins.registry import FILTER_NAMES
from ganger.domain.objects import Pod
from ganger.domain.scheduling import group_tree as tree
from ganger.domain.scheduling.group_to_try import GroupToTry
from ganger.domain.scheduling.placements import RunningMember, UndeterminedDomain, candidate_domains
from ganger.domain.scheduling.survey_domains import can_predict_by_counting, can_try_all_domains_at_once
from support.objects.build import Manifest, MemoryLog, composite, node, pod
from support.objects.trees import (
    NO_VICTIMS,
    child_composite,
    group_with_pods,
    rack,
    reasons,
    said,
    topology_constraint,
)

FLAG = "pod group is unschedulable"


def in_racks(**cores: str) -> list[Manifest]:
    """A node for each name, with the cores and the rack that are given: `n1="r1 4"`; no rack: `n1="4"`."""
    nodes = []
    for name, told in cores.items():
        *label, cpu = told.split(" ")
        nodes.append(node(name, cpu=cpu, labels={"rack": label[0]} if label else {}))
    return nodes


def usage_of(*nodes: Manifest) -> NodeUsage:
    return MemoryLog(*nodes).state.nodes.usage_for_cycle()


@pytest.mark.parametrize(
    ("running", "names"),
    [
        pytest.param([], ["", "r1", "r2"], id="by name, the empty one too"),
        pytest.param([RunningMember("a", {"rack": "r2"})], ["r2"], id="held by a member"),
        pytest.param([RunningMember("a", {"rack": ""})], [""], id="held by one without a name"),
        pytest.param([RunningMember("a", {"rack": "r9"})], [], id="held outside"),
        pytest.param([RunningMember("a", {"rack": "r1"})] * 2, ["r1"], id="two in one domain"),
    ],
)
def test_candidate_domains_are_sorted_and_limited_by_running_members(
    running: list[RunningMember], names: list[str]
) -> None:
    columns = usage_of(*in_racks(n4="r2 1", n3="1", n2="r1 1", n1="r2 1", n0=" 1")).columns
    domains = columns.domains("rack")
    assert [domains.names[number] for number in candidate_domains(columns, "rack", running)] == names
    assert {
        name: [columns.names[row] for row in domains.rows_of(number)]
        for number, name in enumerate(domains.names)
    } == {"": ["n0"], "r1": ["n2"], "r2": ["n1", "n4"]}
    assert candidate_domains(columns, "zone", ()) == []


@pytest.mark.parametrize(
    ("running", "text"),
    [
        pytest.param(
            [RunningMember("a", {"rack": "r2"}), RunningMember("b", {"rack": "r1"})],
            "cannot determine domain for already scheduled pods: "
            "more than 1 domain found for pod group: r1, r2",
            id="two domains",
        ),
        pytest.param(
            [
                RunningMember("a", {"rack": "r3"}),
                RunningMember("b", {"rack": "r2"}),
                RunningMember("c", {"rack": "r1"}),
            ],
            "cannot determine domain for already scheduled pods: "
            "more than 1 domain found for pod group: r1, r2",
            id="three domains, two are named",
        ),
        pytest.param(
            [RunningMember("a", {"rack": "r2"}), RunningMember("b", {})],
            "cannot determine domain for already scheduled pods: no topology domain found for pod b",
            id="no domain",
        ),
    ],
)
def test_candidates_raises_if_running_members_share_no_single_domain(
    running: list[RunningMember], text: str
) -> None:
    with pytest.raises(UndeterminedDomain) as fault:
        candidate_domains(usage_of(*in_racks(n1="r1 1", n2="r2 1")).columns, "rack", running)
    assert str(fault.value) == text


def test_node_usage_of_a_domain_is_isolated_from_its_parent_usage() -> None:
    port = [{"containerPort": 80, "hostPort": 80}]
    story = MemoryLog(*in_racks(n1="r1 4", n2="r2 4", n3="r2 4"), pod("a", cpu="1", node="n2"))
    shape = story.add(pod("b", cpu="1", ports=port)).state.pods["default/b"].spec.shape
    outer = story.state.nodes.usage_for_cycle()
    outer.reserve(outer.columns.row["n3"], replace(shape, host_ports=()))
    inside = outer.for_domain("rack", 1)
    before = outer.used.copy()
    cpu = inside.columns.column[CPU]
    assert (inside.names, inside.free(cpu).tolist()) == (["n2", "n3"], [3000, 3000])
    inside.assume(0, shape)
    assert inside.free(cpu).tolist() == [2000, 3000]
    assert inside.nodes_with_port_conflict(shape).tolist() == [True, False]
    assert (outer.used == before).all()
    assert not outer.nodes_with_port_conflict(shape).any()
    outer.assume(outer.columns.row["n3"], shape)
    assert inside.nodes_with_port_conflict(shape).tolist() == [True, False]
    assert inside.columns.resources == outer.columns.resources


def test_gang_that_fits_no_rack_reports_no_placements_available() -> None:
    story = MemoryLog(
        *in_racks(n1="r1 1", n2="r1 1", n3="r2 2", n4="4"),
        *group_with_pods("g", 3, [1, 1, 1], **rack()),
    ).decide()
    told = (
        f"{FLAG}, 0/2 placements are available, first placement status: "
        "minCount (3) cannot be satisfied: 2 scheduled, 0 remaining"
    )
    assert said(story, "PodGroup/g", "Pod/g-0", "Pod/g-2") == {
        "PodGroup/g": told + NO_VICTIMS,
        "Pod/g-0": f"{FLAG}, {told}{NO_VICTIMS}",
        "Pod/g-2": "0/2 nodes are available: 2 Insufficient cpu.",
    }


def test_missing_topology_label_reports_no_feasible_placements() -> None:
    story = MemoryLog(*in_racks(n1="1"), *group_with_pods("g", 2, [1, 1], **rack())).decide()
    assert said(story, "PodGroup/g", "Pod/g-0") == {
        "PodGroup/g": "no feasible placements found" + NO_VICTIMS,
        "Pod/g-0": "no feasible placements found",
    }


def test_members_running_in_two_racks_cause_scheduler_error() -> None:
    story = MemoryLog(
        *in_racks(n1="r1 2", n2="r2 2"),
        *group_with_pods("g", 1, [1], **rack()),
        pod("g-8", group="g", node="n2"),
        pod("g-9", group="g", node="n1"),
    ).decide()
    text = (
        "cannot determine domain for already scheduled pods: more than 1 domain found for pod group: r1, r2"
    )
    assert said(story, "PodGroup/g", "Pod/g-0") == {"PodGroup/g": text, "Pod/g-0": text}
    assert reasons(story) == {"SchedulerError"}


def test_gang_with_member_running_in_full_rack_tries_no_other_rack() -> None:
    story = MemoryLog(
        *in_racks(n1="r1 1", n2="r2 8"),
        *group_with_pods("g", 2, [1], **rack()),
        pod("g-9", cpu="1", group="g", node="n1"),
    ).decide()
    assert said(story, "PodGroup/g", "Pod/g-0") == {
        "PodGroup/g": f"{FLAG}, 0/1 placements are available, first placement status: "
        f"minCount (2) cannot be satisfied: 1 scheduled, 0 remaining{NO_VICTIMS}",
        "Pod/g-0": "0/1 nodes are available: 1 Insufficient cpu.",
    }


def findings(*objects: Manifest) -> tuple[PlacementFinding, ...]:
    story = MemoryLog(*objects)
    decision = decide(story.state, story.now)
    assert decision is not None
    return decision.attempt.groups[0].placements


def test_failed_attempt_records_reason_and_shortage_for_each_domain() -> None:
    nodes = [
        *in_racks(n1="r1 3", n2="r1 1"),
        node("n3", cpu="8", labels={"rack": "r2"}, unschedulable=True),
        node("n4", cpu="8", labels={"rack": "r3"}, pods=1),
    ]
    expected = (
        PlacementFinding(
            asked=4000,
            domain="r1",
            free=4000,
            nodes=2,
            reason="Insufficient cpu",
            resource="cpu",
            scheduled=1,
        ),
        PlacementFinding(domain="r2", nodes=1, reason="node(s) were unschedulable"),
        PlacementFinding(
            asked=2, domain="r3", free=1, nodes=1, reason="Too many pods", resource="pods", scheduled=1
        ),
    )
    assert findings(*nodes, *group_with_pods("g", 2, [2, 2], **rack())) == expected
    distinct_findings = [*group_with_pods("g", 2, [2], **rack()), pod("g-1", cpu="2", memory="1", group="g")]
    assert findings(*nodes, *distinct_findings) == expected


def test_unschedulable_composite_records_fitting_children_per_domain() -> None:
    found = findings(
        *in_racks(n1="r1 1", n2="r2 2"),
        composite("t", 2, **rack()),
        *group_with_pods("a", 1, [1], parent="t"),
        *group_with_pods("b", 2, [1, 1], parent="t"),
    )
    assert [(each.domain, each.scheduled, each.reason, each.free, each.asked) for each in found] == [
        ("r1", 1, "Insufficient cpu", 1000, 3000),
        ("r2", 1, "Insufficient cpu", 2000, 3000),
    ]


def chosen_domain(story: MemoryLog, name: str) -> str | None:
    decision = decide(story.state, story.now)
    assert decision is not None
    (found,) = (each for each in decision.attempt.groups if each.group.endswith(f"/{name}"))
    return found.domain


def test_successful_attempt_records_only_topology_key_and_chosen_domain() -> None:
    story = MemoryLog(*in_racks(n1="r1 4", n2="r2 2"), *group_with_pods("g", 2, [1, 1], **rack()))
    decision = decide(story.state, story.now)
    assert decision is not None
    (found,) = decision.attempt.groups
    assert (found.topology_key, found.domain, found.placements) == ("rack", "r2", ())


def nominate(story: MemoryLog, name: str, on: str) -> None:
    member: Pod = story.state.pods[f"default/{name}"]
    story.append(ev.PodNominated(pod=member.key, uid=member.uid, group=member.group, node=on))


@pytest.mark.parametrize("above", [None, "t"], ids=["alone", "in a tree"])
@pytest.mark.parametrize("members", [[1, 1], [1, 2]], ids=["one shape", "two shapes"])
def test_best_scoring_rack_is_chosen_despite_nomination_in_another(
    members: list[int], above: str | None
) -> None:
    """After a preemption the best rack is taken, though room was made in another one."""
    trees = [] if above is None else [composite(above, 1)]
    story = MemoryLog(
        *in_racks(n1="r1 9", n2="r2 3", n3="r1 9"),
        *trees,
        *group_with_pods("g", 2, members, parent=above, **rack()),
    )
    assert chosen_domain(story, "g") == "r2"
    nominate(story, "g-0", "n3")
    assert chosen_domain(story, "g") == "r2"


def scheduled_on(minor: int, *manifests: Manifest) -> MemoryLog:
    """A real cluster of a version of Kubernetes, in which ganger is the scheduler."""
    observed = ev.ClusterObserved(
        source="api", minor=minor, minor_from="server", schedules=("default-scheduler",)
    )
    return MemoryLog().append(observed).add(*manifests)


@pytest.mark.parametrize("members", [[1, 1, 1], [1, 1, 2]], ids=["one shape", "two shapes"])
@pytest.mark.parametrize("constrained", ["group", "child", "composite"])
@pytest.mark.parametrize(
    ("minor", "nodes", "expected"),
    [
        pytest.param(37, ["n1"], "r2", id="1.37 takes the best score"),
        pytest.param(38, [], "r2", id="no nomination"),
        pytest.param(38, ["n1"], "r1", id="one nomination"),
        pytest.param(38, ["n1", "n3", "n3"], "r3", id="the most nominations"),
        pytest.param(38, ["n4"], "r2", id="the nominated rack is too small"),
        pytest.param(38, ["n5"], "r2", id="the nominated node is in no rack"),
    ],
)
def test_1_38_takes_the_nominated_rack_if_the_group_fits_there(
    minor: int, nodes: list[str], expected: str, constrained: str, members: list[int]
) -> None:
    groups = {
        "group": group_with_pods("g", 3, members, **rack()),
        "child": [composite("t", 1), *group_with_pods("g", 3, members, parent="t", **rack())],
        "composite": [composite("t", 1, **rack()), *group_with_pods("g", 3, members, parent="t")],
    }
    racks = in_racks(n1="r1 9", n2="r2 4", n3="r3 9", n4="r4 1", n5="9")
    story = scheduled_on(minor, *racks, *groups[constrained])
    for number, on in enumerate(nodes):
        nominate(story, f"g-{number}", on)
    assert chosen_domain(story, "t" if constrained == "composite" else "g") == expected


def test_each_child_of_1_38_follows_its_own_nominations() -> None:
    children = (each for name in "ab" for each in group_with_pods(name, 1, [1], parent="t", **rack()))
    story = scheduled_on(38, *in_racks(n1="r1 9", n2="r2 2", n3="r3 9"), composite("t", 2), *children)
    nominate(story, "a-0", "n3")
    nominate(story, "b-0", "n1")
    assert [chosen_domain(story, name) for name in "ab"] == ["r3", "r1"]


def test_rack_of_nominated_node_is_reported_if_no_rack_fits() -> None:
    story = MemoryLog(
        *in_racks(n1="r1 1", n2="r2 1", n3="r2 1"), *group_with_pods("g", 3, [1, 1, 1], **rack())
    )
    assert chosen_domain(story, "g") == "r1"
    nominate(story, "g-0", "n3")
    assert chosen_domain(story, "g") == "r2"


def test_child_groups_get_racks_inside_zone_chosen_for_composite() -> None:
    nodes = [
        node(f"{zone}-{name}", cpu=cpu, labels={"zone": zone, "rack": name})
        for zone, name, cpu in (("z1", "r1", "2"), ("z1", "r2", "1"), ("z2", "r1", "2"), ("z2", "r2", "2"))
    ]
    story = MemoryLog(
        *nodes,
        composite("t", 2, **topology_constraint("zone")),
        *group_with_pods("a", 2, [1, 1], parent="t", **rack()),
        *group_with_pods("b", 2, [1, 1], parent="t", **rack()),
    )
    decision = decide(story.state, story.now)
    assert decision is not None
    assert [(found.group.rpartition("/")[2], found.domain) for found in decision.attempt.groups] == [
        ("t", "z2"),
        ("a", "r1"),
        ("b", "r2"),
    ]
    bound = {made.pod: made.node for made in decision.payloads if isinstance(made, ev.PodBound)}
    assert bound == {
        "default/a-0": "z2-r1",
        "default/a-1": "z2-r1",
        "default/b-0": "z2-r2",
        "default/b-1": "z2-r2",
    }


def test_message_of_child_counts_only_domains_inside_parent_domain() -> None:
    nodes = [
        node(f"{zone}-{name}", cpu="1", labels={"zone": zone, "rack": name})
        for zone in ("z1", "z2")
        for name in ("r1", "r2", "r3")
    ]
    story = MemoryLog(
        *nodes,
        composite("t", 1, **topology_constraint("zone")),
        child_composite("m", 1, parent="t"),
        *group_with_pods("a", 2, [1, 1], parent="m", **rack()),
    ).decide()
    assert said(story, "PodGroup/a")["PodGroup/a"].startswith(f"{FLAG}, 0/3 placements are available, ")
    assert said(story, "CompositePodGroup/m")["CompositePodGroup/m"].startswith(f"{FLAG}, 0/1 placements")
    assert said(story, "CompositePodGroup/t")["CompositePodGroup/t"].startswith(f"{FLAG}, 0/2 placements")


def test_gang_preempts_only_in_rack_of_its_running_member() -> None:
    story = MemoryLog(
        *in_racks(n1="r1 2", n2="r2 1", n3="r2 1"),
        *(pod(f"low-{on}", cpu="1", node=on) for on in ("n1", "n2", "n3")),
        *group_with_pods("g", 2, [1, 1], pods={"priority": 9}, priority=9, **rack()),
        pod("g-9", cpu="0", group="g", node="n2", priority=9),
    )
    decision = decide(story.state, story.now)
    assert decision is not None
    assert set(decision.attempt.victims) == {"default/low-n2", "default/low-n3"}
    nominated = {made.node for made in decision.payloads if isinstance(made, ev.PodNominated)}
    assert nominated == {"n2", "n3"}


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        pytest.param(group_with_pods("g", 2, [1, 1], **rack()), True, id="a PodGroup of equal Pods"),
        pytest.param(group_with_pods("g", 2, [1, 2], **rack()), False, id="two shapes"),
        pytest.param(
            group_with_pods("g", 1, [1], pods={"ports": [{"containerPort": 80, "hostPort": 80}]}, **rack()),
            False,
            id="host ports",
        ),
        pytest.param(
            [
                composite("t", 1, **rack()),
                *group_with_pods("a", 1, [1], parent="t"),
                *group_with_pods("b", 1, [1], parent="t"),
            ],
            True,
            id="a tree of equal Pods",
        ),
        pytest.param(
            [
                composite("t", 1, **topology_constraint("zone")),
                *group_with_pods("a", 1, [1], parent="t", **rack()),
            ],
            False,
            id="a constraint below",
        ),
    ],
)
def test_can_survey_needs_identical_pods_without_ports_or_nested_topology(
    objects: list[Manifest], expected: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[bool] = []

    def watched(branch: GroupToTry) -> bool:
        asked.append(can_predict_by_counting(branch))
        return asked[-1]

    monkeypatch.setattr(tree, "can_predict_by_counting", watched)
    nodes = [node(name, labels={"rack": name, "zone": name}) for name in ("n1", "n2")]
    story = MemoryLog(*nodes, *objects).decide()
    assert asked[0] is expected
    assert all(each.node is not None for each in story.state.pods.values())


@pytest.mark.parametrize(
    ("nodes", "objects", "expected"),
    [
        pytest.param({}, group_with_pods("g", 2, [1, 2], **rack()), True, id="two shapes"),
        pytest.param(
            {"taints": [{"key": "old", "effect": "PreferNoSchedule"}]},
            group_with_pods("g", 2, [1, 2], **rack()),
            False,
            id="nodes that nobody likes",
        ),
        pytest.param(
            {},
            [
                composite("t", 1, **rack()),
                *group_with_pods("a", 1, [1], parent="t"),
                *group_with_pods("b", 1, [2], parent="t"),
            ],
            False,
            id="a tree",
        ),
    ],
)
def test_can_fill_domains_allows_mixed_pods_but_no_soft_taints_or_trees(
    nodes: Manifest, objects: list[Manifest], expected: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[bool] = []

    def watched(branch: GroupToTry, usage: NodeUsage) -> bool:
        asked.append(can_try_all_domains_at_once(branch, usage))
        return asked[-1]

    monkeypatch.setattr(tree, "can_try_all_domains_at_once", watched)
    named = [node(name, labels={"rack": name}, **nodes) for name in ("n1", "n2")]
    story = MemoryLog(*named, *objects).decide()
    assert asked[0] is expected
    assert all(each.node is not None for each in story.state.pods.values())


def test_can_fill_domains_is_false_once_a_node_has_the_pod_image() -> None:
    image = {"names": ["app:latest"], "sizeBytes": 500 * 2**20}
    bare, loaded = node("n1", labels={"rack": "r1"}), node("n2", labels={"rack": "r2"})
    loaded["status"]["images"] = [image]
    story = MemoryLog(bare, *group_with_pods("g", 1, [1, 2], **rack()))
    assert can_try_all_domains_at_once(branch_of(story), story.state.nodes.usage_for_cycle())
    story.add(loaded)
    assert not can_try_all_domains_at_once(branch_of(story), story.state.nodes.usage_for_cycle())


def test_can_fill_domains_is_false_if_a_member_has_nominated_node() -> None:
    story = MemoryLog(node("n1", labels={"rack": "r1"}), *group_with_pods("g", 1, [1, 2], **rack()))
    nominate(story, "g-0", "n1")
    assert not can_try_all_domains_at_once(branch_of(story), story.state.nodes.usage_for_cycle())


def branch_of(story: MemoryLog) -> GroupToTry:
    """The only PodGroup of `story` with its Pods."""
    (gang,) = story.state.groups.values()
    members = tuple((each, each.spec.shape) for each in story.state.pods.values())
    return GroupToTry(gang, members=members)


def test_group_below_min_count_gets_no_placement_even_with_filters_off() -> None:
    story = MemoryLog(*in_racks(n1="r1 1", n2="r2 1"))
    story.append(ev.SchedulerConfigured(profiles=(Profile(disabled_filters=FILTER_NAMES),)))
    story.add(
        composite("job"),
        *group_with_pods("a", 2, [1], parent="job", **rack()),
        *group_with_pods("b", None, [1], parent="job"),
    )
    story.decide()
    assert "0/2 placements are available" in said(story, "PodGroup/a")["PodGroup/a"]
    assert said(story, "Pod/b-0") == {"Pod/b-0": "bound"}
