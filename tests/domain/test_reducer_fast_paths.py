"""The fast paths of the fold give the same State as its general paths."""

from collections.abc import Iterator
from contextlib import contextmanager
from random import Random
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec import Raw

from ganger.domain import reducer
from ganger.domain.events import PodBound, PodGroupDeleted, PodUpdated
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Pod
from ganger.domain.reducer import fold
from ganger.domain.state.snapshots.codec import encode_state
from ganger.domain.state.state import State
from ganger.testing.strategies import memory_clusters
from support.objects.build import MemoryLog, node, pod
from support.objects.memory_clusters import MemoryCluster


@contextmanager
def without_fast_paths() -> Iterator[None]:
    """Every change of a Pod is undoing how it was counted, changing it, and counting it anew."""

    def bind(state: State, pod: Pod, node: str) -> None:
        state.remove_pod(pod)
        pod.node, pod.nominated = node, None
        state.add_pod(pod)

    with (
        patch.object(State, "bind", bind),
        patch.object(State, "_stays_without_parent", lambda *_: False),
        patch.object(reducer, "_is_status_only_update", lambda *_: False),
    ):
        yield


def observable(state: State, now: int) -> tuple[object, ...]:
    """All that others can learn of `state`."""
    queue = state.queue
    every = (*state.groups.values(), *state.composites.values())
    nodes = sorted({pod.node for pod in state.pods.values() if pod.node is not None})
    return (
        encode_state(state),
        {
            key: (members.pending, members.gated, members.terminating)
            for key, members in state.members.items()
        },
        {key: (members.bound, members.foreign) for key, members in state.members.items()},
        {name: state.pending_record_of(name) for name, entity in queue.entities.items() if not entity.is_pod},
        (
            state.bound_priorities,
            state.group_priorities,
            state.nominated,
            {node: sorted(keys) for node, keys in state.nominated_to.items()},
            state.evicted,
            state.deleting_groups,
        ),
        [(state.forest.has_quorum(group), state.forest.count_ready_children(group.key)) for group in every],
        [state.nodes.pods(node) for node in nodes],
        set(state.nodes.pods_on_nodes.distinct_pod_peers()),
        set(queue.wake_conditions()),
        queue_view(state, now),
    )


def queue_view(state: State, now: int) -> tuple[object, ...]:
    queue = state.queue
    moments = (now, now + SECOND, now + 400 * SECOND)
    lanes = [[(lane, entity.name) for lane, entity in queue.entities_by_lane(moment)] for moment in moments]
    return queue.next_entity_to_try(now), queue.next_due_time(), queue.next_incomplete_report_time(now), lanes


def change_externally(cluster: MemoryCluster, random: Random) -> None:
    """Bind random Pods and delete random groups, as another client might."""
    without = [pod for pod in cluster.state.pods.values() if pod.node is None]
    nodes = sorted(cluster.state.node_records)
    for each in random.sample(without, random.randint(0, len(without)) if nodes else 0):
        cluster.append(PodBound(pod=each.key, uid=each.uid, group=each.group, node=random.choice(nodes)))
    for group in list(cluster.state.groups.values()):
        if random.random() < 0.2:
            cluster.append(PodGroupDeleted(key=group.key, uid=group.uid))


@given(memory_clusters(min_size=10), st.randoms(use_true_random=False))
def test_fold_gives_same_state_with_and_without_fast_paths(cluster: MemoryCluster, random: Random) -> None:
    change_externally(cluster, random)
    cluster.settle()
    short, long = State(), State()
    for event in cluster.events:
        fold(short, [event])
        with without_fast_paths():
            fold(long, [event])
        assert observable(short, event.at) == observable(long, event.at), event


@pytest.mark.slow
@given(memory_clusters(min_size=10), st.randoms(use_true_random=False))
def test_queue_order_does_not_depend_on_earlier_queries(cluster: MemoryCluster, random: Random) -> None:
    change_externally(cluster, random)
    cluster.settle()
    asked = State()
    for event in cluster.events:
        queue_view(fold(asked, [event]), event.at)
        if random.random() < 0.1:
            unasked = fold(State(), cluster.events[: event.position])
            assert queue_view(unasked, event.at) == queue_view(asked, event.at), event


def test_terminal_status_update_clears_nominated_node_of_pod() -> None:
    hopeful = {**pod("a", node="n"), "status": {"nominatedNodeName": "n"}}
    story = MemoryLog(node("n"), hopeful)
    assert story.state.pods["default/a"].nominated == "n"
    story.append(PodUpdated(key="default/a", status=Raw(b'{"phase":"Succeeded"}')))
    assert story.state.pods["default/a"].nominated is None
