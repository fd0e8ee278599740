"""The views of a State agree with a model that reads only the log."""

from copy import deepcopy

import pytest
from hypothesis import given

from ganger import GangerError, GroupQuorum, State, fold, queue_of, quorum_of
from ganger.testing import MemoryCluster, group, memory_clusters, node, pod
from ganger.testing.logged_objects import LoggedObjects
from ganger.testing.manifests import composite, group_with_pods, priority_class


@given(memory_clusters(min_size=12))
def test_views_agree_with_the_model_and_change_nothing(cluster):
    model = LoggedObjects(cluster.events)
    for name in filter(model.group_and_ancestors, model.groups):
        minimum = model.min_member_count(name)
        members = model.count_members(name, on_nodes=False)
        assert quorum_of(cluster.state, name) == GroupQuorum(
            min_count=minimum,
            members=members,
            scheduled=model.count_members(name, on_nodes=True),
            is_met=members >= minimum,
        )
    queued = {each.entity: each.pods for each in queue_of(cluster.state) if each.lane != "incomplete"}
    assert {name: len(entity.pods) for name, entity in model.entities.items()}.items() <= queued.items()
    assert cluster.state == fold(State(), cluster.events)


def test_the_queue_is_in_the_order_of_the_attempts_and_stays_as_it_was():
    cluster = MemoryCluster(node("n"), priority_class("high", 1), *group_with_pods("g", 2, [1, 1]))
    cluster.apply([pod("late"), pod("urgent", priorityClassName="high")])
    queue = queue_of(cluster.state)
    tried = [cluster.cycle().attempt.entity for _ in range(3)]
    assert [each.entity for each in queue] == tried
    assert queue_of(cluster.state) == ()
    with pytest.raises(AttributeError):
        queue[0].priority = 5


def test_a_backoff_ends_with_the_given_time():
    cluster = MemoryCluster(*group_with_pods("g", 1, [1]), node("n", cpu="100m")).decide().wait(60)
    assert queue_of(cluster.state)[0].lane == "backoff"
    assert queue_of(cluster.state, cluster.now)[0].lane == "unschedulable"


def test_a_composite_counts_the_groups_that_have_their_quorum():
    whole = group_with_pods("whole", 1, [1], parent="root")
    partial = group_with_pods("partial", 2, [1], parent="root")
    state = MemoryCluster(composite("root", 2), *whole, *partial).state
    assert quorum_of(state, "default/root") == GroupQuorum(min_count=2, members=1, scheduled=0, is_met=False)


@pytest.mark.parametrize("name", ["train", "default/trian", "lab/train", "CompositePodGroup/default/train"])
def test_an_unknown_group_names_the_nearest(name):
    with pytest.raises(GangerError, match='did you mean "PodGroup/default/train"'):
        quorum_of(MemoryCluster(group("train", 2)).state, name)


def test_deep_copy_keeps_a_state_for_later():
    cluster = MemoryCluster(node("n"), pod("p"))
    before = deepcopy(cluster.state)
    assert before == cluster.state
    cluster.settle()
    assert (len(queue_of(before)), len(queue_of(cluster.state))) == (1, 0)


def test_view_of_a_cluster_points_to_its_state():
    with pytest.raises(TypeError, match=r"such as `cluster\.state`, but got a MemoryCluster"):
        queue_of(MemoryCluster())
