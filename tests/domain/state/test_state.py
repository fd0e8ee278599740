"""One log gives one State, however it is read or restored, and the State's counters are right."""

from collections import Counter
from collections.abc import Callable
from random import Random

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.errors import CorruptLog
from ganger.domain.events import Event
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import PodStage
from ganger.domain.queue.queue import Lane
from ganger.domain.reducer import apply, fold
from ganger.domain.state.gpu.policy_state import JobRecord
from ganger.domain.state.snapshots.codec import FORMAT, copy_state, decode_state, encode_state
from ganger.domain.state.snapshots.columns import PodColumns
from ganger.domain.state.state import State
from ganger.testing.manifests import budget, priority_class
from support.objects.build import MemoryLog, event_for_manifest, group, node, pod
from support.objects.claim_users import GPU_CLASS, delayed_class
from support.objects.memory_clusters import MemoryCluster
from support.objects.strategies import default_clusters, logs


@given(logs(min_size=8), st.data())
def test_resuming_from_snapshot_gives_same_state_as_folding_whole_log(
    log: list[Event], data: st.DataObject
) -> None:
    cut = data.draw(st.integers(0, len(log)))
    restored = decode_state(encode_state(fold(State(), log[:cut])))
    assert encode_state(fold(restored, log[cut:])) == encode_state(fold(State(), log))


@given(logs(min_size=8), st.data())
def test_folding_log_in_arbitrary_batches_gives_same_state(log: list[Event], data: st.DataObject) -> None:
    state = State()
    rest = log
    while rest:
        size = data.draw(st.integers(1, len(rest)))
        fold(state, rest[:size])
        rest = rest[size:]
    assert encode_state(state) == encode_state(fold(State(), log))


@given(logs(min_size=5, max_size=15))
def test_apply_matches_fold_without_mutating_the_input_state(log: list[Event]) -> None:
    states = [State()]
    for event in log:
        before = encode_state(states[-1])
        states.append(apply(states[-1], event))
        assert encode_state(states[-2]) == before
    assert encode_state(states[-1]) == encode_state(fold(State(), log))


@given(default_clusters(min_size=8), st.integers(0, 100))
def test_state_restored_from_snapshot_gives_same_scheduling_decision(
    cluster: MemoryCluster, seconds: int
) -> None:
    now = cluster.now + seconds * SECOND
    restored = decode_state(encode_state(cluster.state))
    assert decide(restored, now) == decide(cluster.state, now)


@given(default_clusters(min_size=8))
def test_state_restored_from_snapshot_has_same_derived_indexes(cluster: MemoryCluster) -> None:
    """A snapshot is counted in bulk, a log Pod by Pod."""
    folded, restored = cluster.state, decode_state(encode_state(cluster.state))
    derived = ("members", "bound_priorities", "group_priorities", "evicted", "nominated", "deleting_groups")
    for counted in derived:
        assert getattr(restored, counted) == getattr(folded, counted), counted
    for name in {each.node for each in folded.pods.values() if each.node is not None}:
        assert restored.nodes.pods(name) == folded.nodes.pods(name)
    assert set(restored.nodes.pods_on_nodes.distinct_pod_peers()) == set(
        folded.nodes.pods_on_nodes.distinct_pod_peers()
    )
    columns = folded.nodes.usage_for_cycle().columns
    for peer in folded.nodes.pods_on_nodes.distinct_pod_peers():
        left, right = (state.nodes.pods_on_nodes.counts_by_row(peer, columns) for state in (restored, folded))
        assert dict(zip(*map(list, left), strict=True)) == dict(zip(*map(list, right), strict=True))
    for each in (*folded.groups.values(), *folded.composites.values()):
        assert restored.forest.has_quorum(each) == folded.forest.has_quorum(each)


@given(default_clusters(min_size=8))
def test_decide_is_deterministic_and_does_not_mutate_state(cluster: MemoryCluster) -> None:
    before = encode_state(cluster.state)
    first = decide(cluster.state, cluster.now)
    assert encode_state(cluster.state) == before
    assert decide(cluster.state, cluster.now) == first


@given(default_clusters(min_size=8))
def test_incremental_member_and_node_indexes_match_recount_of_pods(cluster: MemoryCluster) -> None:
    state = cluster.state
    by_group: dict[str, list] = {}
    for each in state.pods.values():
        if each.group is not None and state.stage_of(each) is not PodStage.ENDED:
            by_group.setdefault(each.group, []).append(each)
    assert by_group.keys() == state.members.keys()
    for name, pods in by_group.items():
        members = state.members[name]
        pending = [each for each in pods if state.stage_of(each) is PodStage.PENDING]
        assert list(members.pending) == [each.key for each in sorted(pending, key=lambda each: each.arrival)]
        assert set(members.bound) == {each.key for each in pods if state.stage_of(each) is PodStage.BOUND}
        assert set(members.foreign) == {each.key for each in pods if state.stage_of(each) is PodStage.FOREIGN}
        assert set(members.gated) == {each.key for each in pending if each.spec.gates}
        assert members.terminating == sum(each.deletion is not None for each in pending)
    running = [each for each in state.pods.values() if state.stage_of(each) is PodStage.BOUND]
    assert state.bound_priorities == Counter(each.spec.priority for each in running)
    assert set(state.deleting_groups) == {
        key for key, each in state.groups.items() if each.deletion is not None
    }
    for name in {each.node for each in running}:
        assert name is not None
        shapes = Counter(each.spec.shape for each in running if each.node == name)
        assert dict(state.nodes.pods(name)) == shapes
    assert state.absent.keys() == {each.node for each in running} - state.node_records.keys()


@given(default_clusters(min_size=8))
def test_queue_has_entries_for_exactly_the_pending_pods_and_groups(cluster: MemoryCluster) -> None:
    state = cluster.state
    waiting = {
        state.entity_name(each) for each in state.pods.values() if state.stage_of(each) is PodStage.PENDING
    }
    assert state.queue.entities.keys() == waiting
    for each in state.pods.values():
        lane = state.lane_of(each, cluster.now)
        assert (lane is None) is (state.stage_of(each) is not PodStage.PENDING)


@given(default_clusters(min_size=8), st.randoms(use_true_random=False))
def test_events_applied_to_state_copy_leave_original_unchanged(
    cluster: MemoryCluster, random: Random
) -> None:
    before = encode_state(cluster.state)
    copy = copy_state(cluster.state)
    position = copy.position
    fold(
        copy, [Event(position + 1, cluster.now, event_for_manifest(pod(f"new-{random.random()}", node="n0")))]
    )
    fold(copy, [Event(position + 2, cluster.now, event_for_manifest(node("new")))])
    assert encode_state(cluster.state) == before
    assert encode_state(copy) != before


def _in_format(number: int, state: State, *, fields: int | None = None) -> bytes:
    """`state` as a program with another FORMAT encodes it, which has only the first `fields`."""
    _, *rest = msgspec.msgpack.decode(encode_state(state))
    rest[3] = PodColumns.of(list(state.pods.values()))  # with the specs in their column
    return msgspec.msgpack.encode([number, *rest][:fields])


def test_snapshot_in_older_format_7_can_still_be_decoded() -> None:
    story = MemoryLog(node("n"), pod("a", node="n"), pod("b", node="gone"))
    state = decode_state(_in_format(7, story.state, fields=14))
    assert state.pods == story.state.pods
    assert (state.absent, story.state.absent.keys()) == ({}, {"gone"})


@pytest.mark.parametrize(
    ("body", "text"),
    [
        pytest.param(b"", "not a state", id="empty"),
        pytest.param(b"\xc1", "not a state", id="no msgpack"),
        pytest.param(msgspec.msgpack.encode([1, 2]), "not a state", id="too short"),
        pytest.param(encode_state(State())[:-1], "not a state", id="torn"),
        pytest.param(_in_format(99, State()), f"a state of format 99, not {FORMAT}", id="another format"),
    ],
)
def test_decode_state_raises_corrupt_log_for_bad_bytes_or_unknown_format(body: bytes, text: str) -> None:
    with pytest.raises(CorruptLog, match=text):
        decode_state(body)


def test_snapshot_reencodes_to_same_bytes_after_out_of_order_bindings() -> None:
    story = MemoryLog(node("n"), pod("a", group="g"), pod("b"))
    bound_first = copy_state(story.state)
    for name in ("b", "a"):
        bound = ev.PodBound(pod=f"default/{name}", uid=f"uid-of-{name}", node="n")
        fold(bound_first, [Event(bound_first.position + 1, 0, bound)])
    assert encode_state(decode_state(encode_state(bound_first))) == encode_state(bound_first)


@pytest.mark.parametrize(
    ("made", "standing"),
    [
        pytest.param(pod("a"), PodStage.PENDING, id="waits"),
        pytest.param(pod("a", gates=["x/y"]), PodStage.PENDING, id="waits for a gate"),
        pytest.param(pod("a", schedulerName="other"), PodStage.FOREIGN, id="another scheduler's"),
        pytest.param(pod("a", node="n"), PodStage.BOUND, id="runs"),
        pytest.param(pod("a", node="n", schedulerName="other"), PodStage.BOUND, id="another's, runs"),
        pytest.param(
            {**pod("a", node="n"), "status": {"phase": "Succeeded"}}, PodStage.ENDED, id="succeeded"
        ),
        pytest.param({**pod("a"), "status": {"phase": "Failed"}}, PodStage.ENDED, id="failed without a node"),
    ],
)
def test_stage_of_classifies_pod_as_pending_foreign_bound_or_ended(made: dict, standing: PodStage) -> None:
    state = MemoryLog(made).state
    assert state.stage_of(state.pods["default/a"]) is standing
    assert (state.lane_of(state.pods["default/a"], 0) is Lane.ACTIVE) is (
        standing is PodStage.PENDING and "schedulingGates" not in made["spec"]
    )


@pytest.mark.parametrize(
    ("members", "created"),
    [
        pytest.param([pod("a", group="g")], 1, id="waits"),
        pytest.param([pod("a", group="g", gates=["x/y"])], 1, id="has a gate"),
        pytest.param([pod("a", group="g", node="n")], 1, id="runs"),
        pytest.param([pod("a", group="g", schedulerName="other")], 0, id="another scheduler's, waits"),
        pytest.param(
            [pod("a", group="g", node="n", schedulerName="other")], 1, id="another scheduler's, runs"
        ),
        pytest.param([{**pod("a", group="g", node="n"), "status": {"phase": "Failed"}}], 0, id="ended"),
        pytest.param(
            [pod("a", group="g"), pod("b", group="g"), pod("c", group="h"), pod("d")], 2, id="of many"
        ),
    ],
)
def test_created_count_excludes_ended_and_other_schedulers_pending_pods(
    members: list[dict], created: int
) -> None:
    assert MemoryLog(group("g", 5), *members).state.members_of("default/g").created_count == created


def test_terminating_pod_counts_as_group_member_until_deleted() -> None:
    story = MemoryLog(group("g", 5), pod("a", group="g"), pod("b", group="g", node="n"))
    for name, on in (("a", None), ("b", "n")):
        marked = ev.PodUpdated(
            key=f"default/{name}", group="default/g", node=on, deletion=ev.Deletion(at=0, grace=9)
        )
        story.append(marked)
    assert story.state.members_of("default/g").created_count == 2
    assert len(story.state.members_of("default/g").bound) == 1
    story.append(ev.PodDeleted(key="default/b", uid="uid-of-b", group="default/g", node="n"))
    assert story.state.members_of("default/g").created_count == 1


def test_snapshot_contains_no_labels_of_deleted_pods() -> None:
    story = MemoryLog(pod("a", labels={"only": "theirs"}), pod("b"))
    assert b"theirs" in encode_state(story.state)
    story.append(ev.PodDeleted(key="default/a", uid="uid-of-a"))
    assert b"theirs" not in encode_state(story.state)


def test_pods_share_one_object_for_equal_node_group_spec_and_condition() -> None:
    """Both in a State that was folded and in one that was restored."""
    names = ("a", "b", "c")
    story = MemoryLog(
        node("n"), group("g", 3), *(pod(name, group="g", labels={"app": "x"}) for name in names)
    )
    bound = [ev.PodBound(pod=f"default/{name}", uid=f"uid-of-{name}", node="".join("n")) for name in names]
    story.append(*bound)
    for state in (story.state, decode_state(encode_state(story.state))):
        pods = list(state.pods.values())
        assert {id(each.node) for each in pods} == {id(state.node_records["n"].key)}
        assert {id(each.group) for each in pods} == {id(state.groups["default/g"].key)}
        assert len({id(each.spec) for each in pods}) == 1
        assert len({id(each.condition) for each in pods}) == 1
        assert all(each.arrival is each.manifest for each in pods)


def test_restored_pods_share_objects_for_their_shape_and_equal_labels() -> None:
    folded = MemoryLog(*(pod(name, labels={"index": name, "job": "train"}) for name in "abc")).state
    restored = decode_state(encode_state(folded))

    *_, second, third = restored.pods.values()
    assert restored.pods == folded.pods
    assert second.spec.shape is third.spec.shape
    assert second.labels[1] is third.labels[1]


def observed_job(name: str) -> ev.Payload:
    job = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "namespace": "default", "uid": name},
    }
    return ev.ObjectObserved(
        key=f"default/{name}", kind="Job.batch", uid=name, object=msgspec.Raw(msgspec.json.encode(job))
    )


def state_with_each_kind_of_object() -> State:
    story = MemoryLog().append(
        ev.ClusterObserved(source="test"), ev.KindListed(kind="Node"), observed_job("job")
    )
    story.add({"kind": "Namespace", "metadata": {"name": "prod", "labels": {"team": "a"}}})
    story.add(priority_class("high", 5), budget("b", labels={"app": "a"}, minAvailable=1))
    story.add(GPU_CLASS, delayed_class("disk"), node("n"), pod("lost", node="gone"))
    story.add(group("leaf", 1, parent="tree"), group("leaving", 1))
    return story.append(ev.PodGroupUpdated(key="default/leaving", deletion=ev.Deletion(at=0, grace=0))).state


def through_a_snapshot(state: State) -> State:
    return decode_state(encode_state(state))


@pytest.mark.parametrize("restore", [through_a_snapshot, copy_state])
def test_restored_state_has_each_kind_of_object_and_shares_none(restore: Callable[[State], State]) -> None:
    state, untouched = state_with_each_kind_of_object(), state_with_each_kind_of_object()
    restored = restore(state)
    more = (
        observed_job("another"),
        event_for_manifest(delayed_class("another")),
        event_for_manifest({**GPU_CLASS, "metadata": {"name": "another"}}),
    )
    fold(
        state,
        [Event(position, state.at, payload) for position, payload in enumerate(more, state.position + 1)],
    )
    assert restored.contents() == untouched.contents()
    assert list(restored.deleting_groups) == ["default/leaving"]
    assert (list(restored.volumes.classes), list(restored.devices.classes)) == (["disk"], ["gpu"])


@pytest.mark.parametrize(
    ("part", "value"),
    [
        ("jobs", JobRecord("Job.batch/default/g")),
        ("ahead", (1, 2)),
        ("failures", 3),
        ("turns", 4),
        ("gated_preemptors", 5),
        ("short_by_binding", 6),
    ],
)
def test_snapshot_keeps_each_record_of_the_policy_gpu_also_if_it_is_the_only_one(
    part: str, value: object
) -> None:
    state = State()
    getattr(state.gpu, part)["PodGroup/default/g"] = value
    assert getattr(through_a_snapshot(state).gpu, part) == {"PodGroup/default/g": value}
