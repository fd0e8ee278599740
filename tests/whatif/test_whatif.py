"""`whatif` compares the outcomes with and without a change."""

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import pytest
from sqlalchemy import update

from ganger.domain.errors import CorruptLog, Expired, Invalid, NotFound
from ganger.domain.events import PodBound
from ganger.domain.kube.kinds import POD, kind_named
from ganger.domain.kube.times import SECOND, rfc3339_micro
from ganger.history.times.moments import Moment, resolve_moment
from ganger.replay.replay import StoredLog, replay
from ganger.store.engine import Store
from ganger.store.errors import StreamNotEmpty
from ganger.store.tables import origins
from ganger.store.verify import verify_log
from ganger.testing.manifests import configuration
from ganger.whatif.answer import WhatIf
from ganger.whatif.apply_manifests import apply_to_fork
from ganger.whatif.forking.outcomes import EntityOutcome, Victim
from ganger.whatif.whatif import whatif
from ganger.why.question import why
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import Cluster
from support.objects.build import VIRTUAL_START_US, composite, group, node, pod
from support.objects.job_objects import batch_job
from support.questions.asking import preempted_job
from support.questions.histories import object_history
from support.running.live_cluster import Live
from support.running.observed import added, observed

NODE = kind_named("node")
HIGH = {
    "apiVersion": "scheduling.k8s.io/v1",
    "kind": "PriorityClass",
    "metadata": {"name": "high"},
    "value": 1000,
}


@pytest.fixture
def live(sqlite_store: Store) -> Live:
    """A node that one Pod fills, and a gang of two that finds no room; a minute later a third Pod."""
    live = Live(sqlite_store)
    live.apply(HIGH, node("n1", cpu="2"), pod("a", cpu="2")).wait(10)
    live.apply(group("g", 2), pod("g-0", cpu="1", group="g"), pod("g-1", cpu="1", group="g")).wait(60)
    return live.apply(pod("late", cpu="1")).settle()


def _whatif(
    live: Live, *changes: Callable[[Cluster], Sequence[RequestOutcome]], at: str | None = None
) -> WhatIf:
    return whatif(
        live.cluster,
        lambda fork: [outcome for change in changes for outcome in change(fork)],
        at=None if at is None else resolve_moment(live.cluster, at),
    )


def _outcomes(found: WhatIf) -> dict[str, tuple[str | None, str | None]]:
    return {each.entity: (_describe(each.without), _describe(each.changed)) for each in found.differences}


def _describe(course: EntityOutcome | None) -> str | None:
    if course is None:
        return None
    waited = "" if course.waited_us is None else f" {course.waited_us // SECOND}s"
    return f"{course.verdict} {course.bound}/{course.pods}{waited} {' '.join(course.nodes.values())}".rstrip()


def _apply(*manifests: dict[str, object]) -> Callable[[Cluster], Sequence[RequestOutcome]]:
    return lambda fork: fork.apply(manifests)


def _delete_a(fork: Cluster) -> Sequence[RequestOutcome]:
    return fork.delete([(POD, "default/a")])


def test_adding_a_node_now_schedules_the_waiting_gang(live: Live) -> None:
    found = _whatif(live, _apply(node("n2", cpu="2")))

    assert found.changes == ("Node/n2 created",)
    assert found.recorded is None
    assert _outcomes(found) == {"PodGroup/default/g": ("Unschedulable 0/2", "Scheduled 2/2 60s n2 n2")}


def test_adding_a_node_in_the_past_replays_the_later_requests(live: Live) -> None:
    found = _whatif(live, _apply(node("n2", cpu="3")), at="2026-01-01T00:00:05Z")

    assert _outcomes(found) == {
        "Pod/default/late": ("Unschedulable 0/1", "Scheduled 1/1 0s n2"),
        "PodGroup/default/g": ("Unschedulable 0/2", "Scheduled 2/2 0s n2 n2"),
    }
    assert found.recorded is not None
    assert (found.recorded.requests, found.recorded.dropped, found.recorded.elsewhere) == (4, 0, ())


def test_fork_at_position_zero_replays_the_whole_log_with_the_change(live: Live) -> None:
    found = _whatif(live, _apply(node("n2", cpu="3")), at="0")

    assert found.fork.position == 0
    assert _outcomes(found)["PodGroup/default/g"] == ("Unschedulable 0/2", "Scheduled 2/2 0s n1 n2")


@pytest.mark.parametrize(
    ("away", "node_of_a", "node_of_vip"),
    [
        pytest.param(True, None, "n1", id="the worker was away and saw both at once"),
        pytest.param(False, "n1", None, id="the worker decided between them, in the same microsecond"),
    ],
)
def test_replay_preserves_order_of_requests_and_scheduling_attempts(
    sqlite_store: Store, away: bool, node_of_a: str | None, node_of_vip: str | None
) -> None:
    live = Live(sqlite_store)
    live.apply({**HIGH, "preemptionPolicy": "Never"}, node("n1", cpu="2")).wait(1)
    live.apply(pod("a", cpu="2"))
    if away:
        live.clock.advance_to(live.clock.now() + SECOND)
    else:
        live.worker.advance(live.clock, live.clock.now())
    live.apply(pod("vip", cpu="2", priorityClassName="high")).wait(60)
    assert live.cluster.state.pods["default/a"].node == node_of_a
    assert live.cluster.state.pods["default/vip"].node == node_of_vip

    found = _whatif(live, at="2")

    assert found.same
    assert found.recorded is not None
    assert (found.recorded.requests, found.recorded.elsewhere) == (2, ())


def test_fork_point_inside_a_gang_binding_moves_to_its_last_binding(sqlite_store: Store) -> None:
    live = Live(sqlite_store)
    live.apply(node("n1", cpu="2"), group("g", 2), *(pod(f"g-{n}", cpu="1", group="g") for n in range(2)))
    live.wait(1).apply(pod("later", cpu="1")).wait(1)
    log = live.cluster.log
    first, last = (each.position for each in log.read() if each.type == "PodBound")

    found = _whatif(live, at=str(first))

    assert found.fork.position == last
    assert found.recorded is not None
    assert found.recorded.elsewhere == ()


def test_deleting_a_running_pod_schedules_the_waiting_gang(live: Live) -> None:
    assert _outcomes(_whatif(live, _delete_a)) == {
        "Pod/default/a": ("Scheduled 1/1 n1", "Deleted 0/0"),
        "PodGroup/default/g": ("Unschedulable 0/2", "Scheduled 2/2 60s n1 n1"),
    }


def test_adding_a_high_priority_pod_reports_its_preemption_victim(live: Live) -> None:
    found = _whatif(live, _apply(pod("vip", cpu="2", priorityClassName="high")))

    assert _outcomes(found)["Pod/default/vip"] == (None, "Scheduled 1/1 30s n1")
    (evicted,) = (each.changed for each in found.differences if each.entity == "Pod/default/a")
    assert evicted is not None
    assert evicted.evicted == (
        Victim(pod="default/a", preemptor="Pod/default/vip", time="2026-01-01T00:01:10.000000Z"),
    )


def _running_cluster(store: Store) -> Live:
    """Three nodes, and on the first a member of each kind of group, a single Pod and one that has ended."""
    live = Live(store, "running")
    live.apply(*(node(f"n{number}") for number in (1, 2, 3)))
    live.apply(group("gang", 3), *(pod(f"gang-{n}", group="gang", node=f"n{n}") for n in (1, 2, 3)))
    live.apply(composite("tree", 2))
    below = {
        "parentCompositePodGroupName": "tree",
        "workloadRef": {"workloadName": "job", "templateName": "leaf"},
    }
    for n in (1, 2):
        live.apply(group(f"leaf-{n}", 1, **below), pod(f"leaf-{n}-0", group=f"leaf-{n}", node=f"n{n}"))
    live.apply(group("basic"), *(pod(f"basic-{n}", group="basic", node=f"n{n}") for n in (1, 3)))
    return live.apply(pod("single", node="n1"), pod("done", node="n1") | {"status": {"phase": "Succeeded"}})


@pytest.mark.parametrize(
    ("gone", "courses", "below"),
    [
        pytest.param(
            ["n1"],
            {
                "Pod/default/single": "Deleted 0/0",
                "PodGroup/default/basic": "Scheduled 1/1 n3",
                "PodGroup/default/gang": "Scheduled 2/2 n2 n3",
                "PodGroup/default/leaf-1": "Gated 0/0",
            },
            ["tree 1/2", "gang 2/3", "leaf-1 0/1"],
            id="one node",
        ),
        pytest.param(
            ["n2", "n3"],
            {
                "PodGroup/default/basic": "Scheduled 1/1 n1",
                "PodGroup/default/gang": "Scheduled 1/1 n1",
                "PodGroup/default/leaf-2": "Gated 0/0",
            },
            ["tree 1/2", "gang 1/3", "leaf-2 0/1"],
            id="two nodes",
        ),
    ],
)
@pytest.mark.parametrize("span", [None, 5 * SECOND], ids=["to the end", "before the Pods have ended"])
def test_deleting_a_node_reports_orphaned_pods_and_groups_below_minimum(
    sqlite_store: Store, gone: list[str], courses: dict[str, str], below: list[str], span: int | None
) -> None:
    live = _running_cluster(sqlite_store).settle()
    found = whatif(live.cluster, lambda fork: fork.delete([(NODE, name) for name in gone]), span_us=span)

    assert not found.same
    changed = {each.entity: each.changed for each in found.differences}
    assert changed.keys() == courses.keys()
    ended = None if span else rfc3339_micro(live.clock.now() + 40 * SECOND)
    orphaned = [each for course in changed.values() if course is not None for each in course.orphaned]
    assert {(each.node, each.ended) for each in orphaned} == {(name, ended) for name in gone}
    if span is None:
        assert {entity: _describe(course) for entity, course in changed.items()} == courses
        names = [each.group.rpartition("/")[2] for each in found.below_minimum]
        counts = [f"{each.left}/{each.members}" for each in found.below_minimum]
        assert [" ".join(each) for each in zip(names, counts, strict=True)] == below


def test_deleting_and_recreating_a_node_at_once_makes_no_difference(sqlite_store: Store) -> None:
    live = _running_cluster(sqlite_store).settle()

    def replace(fork: Cluster) -> Sequence[RequestOutcome]:
        return [*fork.delete([(NODE, "n1")]), *fork.apply([node("n1")])]

    assert whatif(live.cluster, replace).same


def test_pods_of_a_node_deleted_before_the_fork_are_no_difference(sqlite_store: Store) -> None:
    live = _running_cluster(sqlite_store).settle().delete("Node/n1")
    assert _whatif(live, _apply(node("n4"))).same


def test_gang_that_finishes_earlier_is_not_reported_below_minimum(sqlite_store: Store) -> None:
    """Its Pods have ended, and none is missing."""
    live = Live(sqlite_store, "work")
    short = {"ganger.dev/run-seconds": "60"}
    live.apply(pod("before", cpu="1", annotations=short), node("n1", cpu="1")).wait(1)
    live.apply(group("g", 1), pod("g-0", cpu="1", group="g", annotations=short)).wait(1)

    found = whatif(live.cluster, _apply(node("n2", cpu="1")), span_us=100 * SECOND)

    assert _outcomes(found) == {"PodGroup/default/g": ("Scheduled 1/1 59s n1", "Scheduled 0/0 2s n2")}
    assert found.below_minimum == ()


@pytest.mark.parametrize(
    ("changes", "evictions"),
    [
        pytest.param({"unschedulable": True}, [], id="cordoned"),
        pytest.param({"taints": [{"key": "k", "effect": "NoSchedule"}]}, [], id="NoSchedule"),
        pytest.param(
            {"taints": [{"key": "k", "value": "v", "effect": "NoExecute"}]},
            [("n1", "k=v:NoExecute", ("default/a",))],
            id="NoExecute",
        ),
        pytest.param({"taints": [{"key": "old", "effect": "NoExecute"}]}, [], id="a taint that was there"),
    ],
)
def test_cordon_or_taint_moves_no_pod_but_reports_no_execute_evictions(
    sqlite_store: Store, changes: dict[str, Any], evictions: list[tuple[str, str, tuple[str, ...]]]
) -> None:
    live = Live(sqlite_store, "kept")
    live.apply(node("n1", taints=[{"key": "old", "effect": "NoExecute"}]), pod("a", node="n1"))
    live.apply(pod("b", node="n1", tolerations=[{"operator": "Exists"}])).settle()

    found = _whatif(live, _apply(node("n1", **changes)))

    assert found.differences == ()
    assert [(each.node, each.taint, each.pods) for each in found.taint_evictions] == evictions
    assert found.same is not bool(evictions)


def test_changed_scheduler_configuration_is_listed_and_affects_the_gang(live: Live) -> None:
    document = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "profiles": [{"plugins": {"filter": {"disabled": [{"name": "NodeResourcesFit"}]}}}],
    }
    found = _whatif(live, lambda fork: [fork.configure(document)], _apply(node("n2", cpu="1m")))

    assert found.changes == ("KubeSchedulerConfiguration configured", "Node/n2 created")
    assert "PodGroup/default/g" in _outcomes(found)


def test_switching_to_policy_gpu_schedules_the_large_pod(sqlite_store: Store) -> None:
    live = Live(sqlite_store).apply(node("n1", cpu="8", gpu=8), node("n2", cpu="8", gpu=8)).wait(1)
    at = str(live.position)
    live.apply(pod("a", cpu="1", gpu=1), pod("b", cpu="1", gpu=1)).wait(1).apply(pod("big", gpu=8)).settle()
    found = _whatif(live, lambda fork: [fork.configure(configuration(ganger={"policy": "gpu"}))], at=at)

    without, changed = _outcomes(found)["Pod/default/big"]
    assert (str(without).split()[0], changed) == ("Unschedulable", "Scheduled 1/1 0s n2")


def test_replay_drops_requests_for_an_object_deleted_in_the_fork(live: Live) -> None:
    at = str(live.position)
    live.apply(pod("a", cpu="2", annotations={"note": "b"})).delete("Pod/default/a", grace=0)
    found = _whatif(live, lambda fork: fork.delete([(POD, "default/a")], grace=0), at=at)

    assert found.recorded is not None
    assert (found.recorded.requests, found.recorded.dropped) == (2, 2)


def test_pod_deleted_later_in_the_log_is_no_difference_if_its_node_is_removed(live: Live) -> None:
    at = str(live.position)
    live.delete("Pod/default/a").settle()
    found = _whatif(live, lambda fork: fork.delete([(NODE, "n1")]), at=at)

    assert "Pod/default/a" not in _outcomes(found)


def test_adding_a_node_too_small_for_any_pod_makes_no_difference(live: Live) -> None:
    assert _whatif(live, _apply(node("n2", cpu="100m"))).same


def test_simulation_stops_at_the_end_of_the_given_time_span(live: Live) -> None:
    manifests = [node("n2", cpu="2"), pod("gone", cpu="500m", annotations={"ganger.dev/run-seconds": "90"})]
    found = whatif(live.cluster, lambda fork: fork.apply(manifests), span_us=30 * SECOND)

    assert found.complete
    assert found.until == "2026-01-01T00:01:40.000000Z"


def test_result_is_incomplete_when_the_deadline_expires(live: Live) -> None:
    found = whatif(live.cluster, lambda fork: fork.apply([node("n2", cpu="2")]), deadline_s=0)

    assert not found.complete


@pytest.mark.parametrize(
    ("change", "refusal"),
    [
        pytest.param(
            lambda fork: fork.delete([(POD, "default/none")]), NotFound, id="delete what is not there"
        ),
        pytest.param(lambda fork: fork.apply([node("N")]), Invalid, id="apply what is wrong"),
    ],
)
def test_invalid_change_or_deletion_of_missing_object_raises(
    live: Live, change: Callable[[Cluster], Sequence[RequestOutcome]], refusal: type[Exception]
) -> None:
    with pytest.raises(refusal):
        whatif(live.cluster, change)


def test_fork_at_a_position_beyond_the_log_raises_expired(live: Live) -> None:
    with pytest.raises(Expired):
        whatif(live.cluster, lambda _: [], at=Moment(live.position + 1, VIRTUAL_START_US))


def test_whatif_does_not_modify_the_original_log(live: Live) -> None:
    before = live.cluster.log.head()

    found = _whatif(live, _delete_a, at="2026-01-01T00:00:10Z")

    assert not found.same
    assert live.cluster.log.head() == before
    assert live.cluster.refresh() == []
    assert not list(live.cluster.log.events_of_type(PodBound.__name__, after=before.position))


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("at", ["0", "5", None], ids=["the beginning", "the past", "now"])
def test_saved_fork_opens_as_a_valid_and_writable_cluster(live: Live, at: str | None) -> None:
    before = live.cluster.log.head()
    moment = None if at is None else resolve_moment(live.cluster, at)

    whatif(live.cluster, lambda fork: fork.apply([node("n2", cpu="3")]), at=moment, save="kept")

    kept = Cluster.open(live.cluster.log.store, "kept", clock=live.clock, verify=True)
    assert why(kept, kind_named("podgroup"), "default/g").placed
    assert replay(StoredLog(kept.log)).same
    assert next(each.type for each in object_history(kept, NODE, "n2")) == "NodeAdded"
    assert live.cluster.log.head() == before
    verify_log(kept.log, deep=True)
    assert kept.apply([pod("more")])[0].change == "created"


def test_saved_fork_can_be_forked_and_saved_again(live: Live) -> None:
    whatif(live.cluster, lambda fork: fork.apply([node("n2", cpu="3")]), save="kept")
    kept = Cluster.open(live.cluster.log.store, "kept", clock=live.clock)

    found = whatif(kept, lambda fork: fork.delete([(NODE, "n1")]), save="again")

    assert found.changes == ("Node/n1 deleted",)
    verify_log(Cluster.open(live.cluster.log.store, "again", clock=live.clock).log, deep=True)


def test_saving_a_fork_over_an_existing_cluster_is_rejected(live: Live) -> None:
    with pytest.raises(StreamNotEmpty):
        whatif(live.cluster, lambda _: [], save="default")


def test_verify_detects_hash_mismatch_between_fork_and_parent(live: Live) -> None:
    whatif(live.cluster, lambda _: [], save="kept")
    with live.cluster.log.store.write_transaction() as connection:
        connection.execute(update(origins).values(hash=bytes(32)))

    with pytest.raises(CorruptLog, match="this fork and its parent 'default' must have the same event here"):
        verify_log(Cluster.open(live.cluster.log.store, "kept", clock=live.clock).log)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("kind", ["Job", "Pod"])
@pytest.mark.parametrize("is_queued", [False, True])
def test_no_verdict_on_what_a_real_cluster_gets_after_the_deadline(
    tmp_path: Path, kind: str, is_queued: bool
) -> None:
    objects = preempted_job()
    queue = next(each["metadata"] for each in objects if each["kind"] == "LocalQueue")
    labels = {"kueue.x-k8s.io/queue-name": queue["name"]} if is_queued else {}
    single = pod("p", cpu="1m", restartPolicy="Never")
    model = single if kind == "Pod" else batch_job(template={"spec": single["spec"]})
    metadata = {"namespace": queue["namespace"], "labels": labels}
    manifests = [model | {"metadata": metadata | {"name": name}} for name in "abc"]
    with observed(tmp_path, added(*objects), listed=True) as cluster:
        result = whatif(cluster, lambda fork: apply_to_fork(fork, manifests), deadline_s=0)
    first, *others = result.submitted
    assert first.starts is not False
    assert [(job.starts, "deadline" in job.not_judged) for job in others] == [(None, True)] * 2


def test_two_gangs_with_one_name_are_compared_apart(sqlite_store: Store) -> None:
    gang = group("g", 1), pod("g-0", cpu="1", group="g")
    live = Live(sqlite_store).apply(node("n1", cpu="1"), pod("holder", cpu="1")).wait(10)
    before = str(live.position)
    live.apply(*gang).wait(3600).delete("Pod/default/g-0", "PodGroup/default/g").wait(60)
    live.apply(*gang).wait(600).delete("Pod/default/holder", grace=0).wait(10)

    found = _whatif(live, _apply(node("n2", cpu="1")), at=before)

    assert [(_describe(each.without), _describe(each.changed)) for each in found.differences] == [
        ("Deleted 0/0", "Deleted 0/0 0s n2"),
        ("Scheduled 1/1 600s n1", "Scheduled 1/1 0s n2"),
    ]
    assert [(bool(job.superseded), job.start_shift_us) for job in found.jobs] == [
        (False, -600 * SECOND),
        (True, None),
    ]
    assert [job.effects for job in found.jobs] == [("earlier", "moves"), ("starts",)]
