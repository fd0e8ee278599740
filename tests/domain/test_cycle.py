"""The cycle: from a State and a moment to one decision. Sources: kube-scheduler 1.37; KEP-4671."""

import pytest
from msgspec import Raw

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND
from ganger.domain.scheduler_version import SCHEDULER
from ganger.domain.scheduling.decision import Decision
from ganger.testing.manifests import composite, topology_constraint
from support.objects.build import VIRTUAL_START_US, MemoryLog, event_for_manifest, group, node, pod
from support.objects.claim_users import GPU_CLASS, GPU_NODE, gpu_user
from support.objects.devices import allocated, claim


def decided(story: MemoryLog) -> Decision:
    decision = decide(story.state, story.now)
    assert decision is not None
    return decision


def members(count: int, first: int = 0, **spec: object) -> list[dict]:
    return [pod(f"g-{number}", group="g", **spec) for number in range(first, first + count)]


def bindings(decision: Decision) -> dict[str, str]:
    return {bound.pod: bound.node for bound in decision.payloads if isinstance(bound, ev.PodBound)}


def test_decide_returns_none_without_pending_pods() -> None:
    assert decide(MemoryLog().state, VIRTUAL_START_US) is None
    assert decide(MemoryLog(node("n"), group("g", 1)).state, VIRTUAL_START_US) is None


def test_a_single_pod_goes_to_the_best_node() -> None:
    story = MemoryLog(node("n1", cpu="4"), node("n2", cpu="8"), pod("a", cpu="1"))
    decision = decided(story)
    assert decision.payloads == (
        ev.GroupAttempted(
            at=VIRTUAL_START_US,
            entity="Pod/default/a",
            number=1,
            outcome="scheduled",
            scheduler=SCHEDULER,
            snapshot=3,
        ),
        ev.PodBound(pod="default/a", uid="uid-of-a", node="n2"),
    )
    assert (decision.snapshot, decision.at, decision.cause) == (3, VIRTUAL_START_US, 3)
    assert (decision.pods, decision.nodes, decision.groups) == ({"default/a"}, {"n2"}, frozenset())


def test_equally_scored_nodes_are_chosen_in_name_order() -> None:
    story = MemoryLog(node("b"), node("c"), node("a"), group("g", 3), *members(3, cpu="1"))
    assert bindings(decided(story)) == {"default/g-0": "a", "default/g-1": "b", "default/g-2": "c"}


def test_all_gang_members_are_bound_in_one_decision() -> None:
    story = MemoryLog(node("n1", cpu="2"), node("n2", cpu="2"), group("g", 3), *members(3, cpu="1"))
    decision = decided(story)
    attempt = decision.attempt
    assert [type(payload).__name__ for payload in decision.payloads] == ["GroupAttempted"] + ["PodBound"] * 3
    assert attempt.outcome == "scheduled"
    assert attempt.groups == (
        ev.GroupFinding(
            created=3,
            group="PodGroup/default/g",
            minimum=3,
            placed=3,
            policy="gang",
            remaining=0,
            scheduled=3,
            status="Success",
        ),
    )
    assert decision.groups == {"PodGroup/default/g"}
    assert {bound.group for bound in decision.payloads[1:] if isinstance(bound, ev.PodBound)} == {"default/g"}


def test_no_member_is_bound_if_gang_lacks_room_for_one() -> None:
    story = MemoryLog(node("n", cpu="2"), group("g", 3), *members(3, cpu="1"))
    decision = decided(story)
    (found,) = decision.attempt.groups
    assert len(decision.payloads) == 1
    assert (decision.attempt.outcome, found.status) == ("unschedulable", "Unschedulable")
    assert (found.created, found.minimum, found.placed, found.scheduled, found.remaining) == (3, 3, 2, 2, 0)
    assert found.fitted == ("default/g-0", "default/g-1")
    (shape,) = decision.attempt.shapes
    assert (shape.pods, shape.total) == (("default/g-2",), 1)
    assert shape.requests == (("cpu", 1000),)
    assert shape.resources == (
        ev.ResourceFinding(asked=1000, free_in_cluster=0, free_on_best_node=0, name="cpu"),
    )
    assert decision.nodes == frozenset()


def test_members_above_min_count_are_bound_as_far_as_they_fit() -> None:
    story = MemoryLog(node("n", cpu="3"), group("g", 2), *members(5, cpu="1"))
    decision = decided(story)
    assert list(bindings(decision)) == ["default/g-0", "default/g-1", "default/g-2"]
    assert decision.attempt.shapes[0].pods == ("default/g-3", "default/g-4")
    story.append(*decision.payloads)
    again = decided(story)  # at once, and without backoff
    assert again.attempt.outcome == "unschedulable"
    assert again.attempt.groups[0].text == "pod group is unschedulable"
    assert again.attempt.number == 2


def test_running_members_count_toward_the_minimum() -> None:
    story = MemoryLog(
        node("n", cpu="1"), group("g", 3), pod("x", group="g", node="n"), pod("y", group="g", node="n")
    )
    decision = decided(story.add(*members(1, cpu="1")))
    assert bindings(decision) == {"default/g-0": "n"}
    assert decision.attempt.groups[0].scheduled == 3


def test_pod_group_with_basic_policy_has_minimum_of_one_pod() -> None:
    story = MemoryLog(node("n", cpu="2"), group("g"), *members(4, cpu="1"))
    assert len(bindings(decided(story))) == 2
    empty = MemoryLog(node("n", cpu="2"), group("g"), *members(2, cpu="3"))
    (found,) = decided(empty).attempt.groups
    assert found.text == "minCount (1) cannot be satisfied: 0 scheduled, 0 remaining"
    assert (found.policy, found.minimum) == ("basic", 1)


def test_members_are_tried_in_the_order_in_which_they_came() -> None:
    story = MemoryLog(
        node("n", cpu="2"), group("g", 1), pod("g-b", cpu="2", group="g"), pod("g-a", cpu="2", group="g")
    )
    assert bindings(decided(story)) == {"default/g-b": "n"}


def test_members_that_failed_more_often_are_tried_first() -> None:
    story = MemoryLog(node("n", cpu="1"), group("g", 1), pod("g-old", cpu="2", group="g"))
    story.decide().append(event_for_manifest(pod("g-new", cpu="2", group="g"))).append(
        event_for_manifest(node("n", cpu="2"), "Updated")
    )
    assert bindings(decided(story.wait(2))) == {"default/g-old": "n"}
    story.state.pods["default/g-new"].attempts = 9
    assert bindings(decided(story)) == {"default/g-new": "n"}


def test_attempt_with_unchanged_result_only_references_earlier_attempt() -> None:
    story = MemoryLog(node("n", cpu="1"), group("g", 1), *members(1, cpu="2")).decide()
    story.add(node("m", cpu="1", unschedulable=True)).append(ev.SchedulerConfigured()).wait(2)
    changed = decided(story)
    assert changed.attempt.same_as is None  # there is a node more
    story.append(*changed.payloads).append(ev.SchedulerConfigured()).wait(3)
    same = decided(story).attempt
    assert (same.same_as, same.number, same.outcome) == (story.state.position - 1, 3, "unschedulable")
    assert (same.groups, same.shapes) == ((), ())


def test_attempt_after_pod_update_is_recorded_in_full_not_as_repeat() -> None:
    story = MemoryLog(node("n", cpu="1"), pod("a", cpu="2")).decide()
    story.append(event_for_manifest(pod("a", cpu="2"), "Updated"))
    assert decided(story).attempt.same_as is None


def test_cause_of_decision_is_the_event_that_requeued_the_pod() -> None:
    story = MemoryLog(node("n", cpu="1"), pod("a", cpu="2")).decide()
    story.add(group("other", 1)).add(node("m", cpu="4"))
    assert decided(story).cause == story.state.position
    story.add(group("third", 1))
    assert decided(story).cause == story.state.position - 1


def test_higher_priority_goes_first_and_takes_the_room() -> None:
    story = MemoryLog(node("n", cpu="1"), pod("low", cpu="1"), pod("high", cpu="1", priority=5)).decide()
    assert story.state.pods["default/high"].node == "n"
    assert story.state.pods["default/low"].node is None


def test_unschedulable_gang_does_not_block_smaller_gang() -> None:
    story = MemoryLog(
        node("n", cpu="2"), group("g", 3), *members(3, cpu="1"), group("s", 1), pod("s-0", cpu="1", group="s")
    ).decide()
    assert [each.key for each in story.state.pods.values() if each.node] == ["default/s-0"]


def test_two_gangs_that_each_fit_alone_do_not_block_each_other() -> None:
    gangs = [
        made
        for name in ("a", "b")
        for made in (group(name, 3), *[pod(f"{name}-{n}", cpu="1", group=name) for n in range(3)])
    ]
    story = MemoryLog(node("n", cpu="4"), *gangs).decide()
    assert {each.group for each in story.state.pods.values() if each.node} == {"default/a"}
    for number in range(3):
        gone = ev.PodDeleted(key=f"default/a-{number}", uid=f"uid-of-a-{number}", group="default/a", node="n")
        story.append(gone)
    story.wait(30).decide()
    assert {each.group for each in story.state.pods.values() if each.node} == {"default/b"}


def test_without_any_node_a_group_is_unschedulable_like_any_other() -> None:
    decision = decided(MemoryLog(group("g", 2), *members(2)))
    (found,) = decision.attempt.groups
    assert found.message == (
        "minCount (2) cannot be satisfied: 0 scheduled, 1 remaining, "
        "pod group preemption: No preemption victims found for incoming preemptor"
    )
    assert decision.attempt.shapes[0].message == "no nodes available to schedule pods"
    assert found.untried == ("default/g-1",)


def test_deciding_later_gives_same_bindings_with_later_timestamp() -> None:
    story = MemoryLog(node("n"), pod("a"))
    now, later = decided(story), decided(story.wait(10))
    assert later.attempt.at == now.attempt.at + 10 * SECOND
    assert later.payloads[1:] == now.payloads[1:]


def test_members_of_one_shape_that_do_not_fit_share_a_finding_although_others_come_between() -> None:
    gang = [pod(f"g-{number}", cpu=cpu, group="g") for number, cpu in enumerate(["9", "1", "9"])]
    (shape,) = decided(MemoryLog(node("n", cpu="2"), group("g", 1), *gang)).attempt.shapes
    assert shape.pods == ("default/g-0", "default/g-2")


def test_only_the_group_that_misses_its_minimum_lists_the_members_that_fitted() -> None:
    story = MemoryLog(
        node("n", cpu="2"),
        composite("tree", 2),
        group("fits", 1, parent="tree"),
        group("g", 2, parent="tree"),
    )
    story.add(pod("fits-0", cpu="1", group="fits"), *members(2, cpu="1"))
    assert {found.group: found.fitted for found in decided(story).attempt.groups} == {
        "CompositePodGroup/default/tree": (),
        "PodGroup/default/fits": (),
        "PodGroup/default/g": ("default/g-0",),
    }


def test_decision_relies_on_the_nodes_of_running_members_below_a_topology_constraint() -> None:
    nodes = [node(name, labels={"rack": "a"}) for name in "mn"]
    gang = [group("g", 2, parent="tree"), pod("runs", group="g", node="m"), *members(1)]
    in_one_rack = composite("tree", 1, **topology_constraint("rack"))
    assert decided(MemoryLog(*nodes, in_one_rack, *gang)).domain_nodes == {"m"}
    assert decided(MemoryLog(*nodes, composite("tree", 1), *gang)).domain_nodes == frozenset()


def test_single_pod_gets_its_devices_on_its_nominated_node_too() -> None:
    gpu = claim("c")
    gpu["metadata"]["namespace"] = "default"
    story = MemoryLog(*GPU_NODE, gpu, gpu_user("a", "c"))
    without_nomination = decided(story).payloads[1:]
    story.append(ev.PodNominated(pod="default/a", uid="uid-of-a", node="n1"))
    assert decided(story).payloads[1:] == without_nomination
    assert ev.DevicesAllocated in map(type, without_nomination)


@pytest.mark.parametrize(("constraint", "is_deallocated"), [({}, True), (topology_constraint("rack"), False)])
def test_refused_gang_gives_back_its_unused_devices_unless_it_has_a_topology_constraint(
    constraint: dict, is_deallocated: bool
) -> None:
    on_missing_node = allocated("c", "d0")
    on_missing_node["metadata"]["namespace"] = "default"
    story = MemoryLog(node("other", labels={"rack": "a"}), GPU_CLASS, on_missing_node)
    decision = decided(story.add(group("g", 1, **constraint), gpu_user("a", "c", group="g")))
    assert decision.attempt.outcome == "unschedulable"
    assert (ev.DevicesDeallocated(claim="default/c") in decision.payloads) == is_deallocated


@pytest.mark.parametrize(("leaving", "running"), [("a", "b"), ("b", "a")])
def test_a_victim_that_is_leaving_is_not_evicted_again_but_the_others_are(leaving: str, running: str) -> None:
    story = MemoryLog(node("n", cpu="2"), pod("a", cpu="1", node="n"), pod("b", cpu="1", node="n"))
    deletion = ev.Deletion(at=story.now, grace=30)
    story.append(ev.PodUpdated(key=f"default/{leaving}", node="n", deletion=deletion))
    decision = decided(story.add(pod("urgent", cpu="2", priority=9)))
    assert sorted(decision.attempt.victims) == ["default/a", "default/b"]
    evictions = [payload for payload in decision.payloads if isinstance(payload, ev.PodEvicted)]
    assert [eviction.pod for eviction in evictions] == [f"default/{running}"]


def gang_with_a_replacement(**gpus_of_others: list[int]) -> MemoryLog:
    """The gang has lost a member on the node `own`. Pods of a lower priority run on the given nodes."""
    story = MemoryLog().append(ev.SchedulerConfigured(gpu=GpuPolicy()))
    story.add(node("full", gpu=4), node("other", gpu=8), node("own", gpu=8), group("g", 2, priority=9))
    member = {"gpu": 4, "group": "g", "priority": 9}
    story.add(pod("stays", node="full", **member), pod("lost", node="own", **member))
    story.append(
        ev.PodUpdated(key="default/lost", group="default/g", node="own", status=Raw(b'{"phase":"Failed"}'))
    )
    for name, sizes in gpus_of_others.items():
        story.add(*[pod(f"{name}-{number}", gpu=gpus, node=name) for number, gpus in enumerate(sizes)])
    return story.add(pod("replacement", **member))


@pytest.mark.parametrize(
    ("others", "chosen", "victims"),
    [
        pytest.param({"other": [4]}, "own", 0, id="although another node packs better"),
        pytest.param({"own": [8]}, "other", 0, id="but evicts nobody if another node has room"),
        pytest.param({"own": [2, 2, 2, 2], "other": [4, 4]}, "own", 2, id="also at the cost of more victims"),
    ],
)
def test_replacement_of_a_lost_member_prefers_its_node(others: dict, chosen: str, victims: int) -> None:
    decision = decided(gang_with_a_replacement(**others))
    assert (decision.nodes, len(decision.victims)) == ({chosen}, victims)


def test_replacement_of_a_lost_member_waits_for_a_pod_that_is_leaving_its_node_anyway() -> None:
    story = gang_with_a_replacement(own=[8])
    story.append(ev.PodUpdated(key="default/own-0", node="own", deletion=ev.Deletion(at=story.now, grace=30)))
    decision = decided(story)
    assert (decision.attempt.outcome, decision.victims) == ("waitingOnPreemption", frozenset())
    assert story.append(*decision.payloads).state.pods["default/replacement"].nominated == "own"
