"""A story folds only the rows that say the same."""

from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.testing.manifests import group_with_pods
from support.objects.build import composite, group, node, pod
from support.questions.story_world import GANG, HIGH, member

POLICY_GPU = {
    "apiVersion": "kubescheduler.config.k8s.io/v1",
    "kind": "KubeSchedulerConfiguration",
    "ganger": {"policy": "gpu"},
}


def rows(world, event_type, subject=GANG):
    return [each.facts[0] for each in world.story(subject).items if each.type == event_type]


def lasting(seconds, manifest):
    manifest["metadata"]["annotations"] = {"ganger.dev/run-seconds": str(seconds)}
    manifest["spec"]["restartPolicy"] = "Never"
    return manifest


def test_each_change_of_the_minimum_has_a_row(world):
    world.apply(node("n"), group("g", 1), member("a"))
    for minimum in (9, 7, 5):
        world.apply(group("g", minimum))
    assert rows(world, "PodGroupUpdated") == [
        f"went from a minCount of {before} to {after}" for before, after in ((1, 9), (9, 7), (7, 5))
    ]


def test_a_tree_has_the_changes_of_the_minimum_of_its_children(world):
    world.apply(node("n"), composite("top", 1), *group_with_pods("x", 2, [1, 1], parent="top"), wait=60)
    world.apply(group_with_pods("x", 1, [1, 1], parent="top")[0])
    assert rows(world, "PodGroupUpdated", "CompositePodGroup/default/top") == [
        "PodGroup x went from a minCount of 2 to 1"
    ]


def test_a_hold_and_its_end_are_two_rows(world):
    world.cluster.configure(POLICY_GPU)
    old = [lasting(seconds, pod(f"old-{seconds}", gpu=4, node="n")) for seconds in (46_800, 45_000)]
    world.apply(node("n", gpu=8), *old, group("g", 1), pod("a", gpu=8, group="g"))
    world.apply(lasting(180_000, pod("young", gpu=4)), wait=100_000)
    told = rows(world, "NodesHeld")
    assert told[0].startswith("reserves 1 node: n")
    assert told[1].startswith("no longer reserves nodes")


def test_a_deletion_that_pods_hold_back_has_a_row(world):
    world.apply(node("n"), group("g", 1), member("a"), wait=60)
    world.delete(POD_GROUP, "g", wait=60)
    assert rows(world, "PodGroupUpdated") == ["is being deleted, once its Pods are gone"]


def test_a_deletion_that_nothing_holds_back_has_one_row(world):
    world.apply(node("n"), group("g", 1), member("a"), wait=60)
    world.delete(POD_GROUP, "g")
    world.delete(POD, "a", wait=60)
    assert world.texts()[-2:] == ["Pod a deleted from n", "deleted"]
    assert rows(world, "PodGroupUpdated") == []


def test_a_stop_does_not_name_the_preemptor_of_its_row_again(world):
    world.apply(HIGH, node("n", cpu="2"), group("g", 2), member("a"), member("b"), wait=60)
    world.apply(pod("urgent", cpu="2", priorityClassName="high"), wait=60)
    (row,) = (each for each in world.story().items if each.type == "PodEvicted")
    assert row.facts[:2] == ("2 Pods were preempted by Pod/default/urgent", "that was stop 1 after 60s")
