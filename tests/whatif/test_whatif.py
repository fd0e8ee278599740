"""What a change would have come to: both courses, side by side."""

from collections.abc import Callable, Sequence
from typing import Any

import pytest
from sqlalchemy import update

from ganger.domain.errors import CorruptLog, Expired, Invalid, NotFound
from ganger.domain.kube.kinds import POD, kind_named
from ganger.domain.kube.times import SECOND, rfc3339_micro
from ganger.domain.log.events import PodBound
from ganger.history.history import object_history
from ganger.history.times.moments import Moment, resolve_moment
from ganger.replay.replay import StoredLog, replay
from ganger.store.engine import Store
from ganger.store.errors import StreamNotEmpty
from ganger.store.tables import origins
from ganger.store.verify import verify_log
from ganger.testing.manifests import configuration
from ganger.whatif.forking.outcomes import EntityOutcome, Victim
from ganger.whatif.whatif import WhatIf, whatif
from ganger.why.question import why
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import Cluster
from support.objects.build import VIRTUAL_START_US, composite, group, node, pod
from support.running.live_cluster import Live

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


def _ask(
    live: Live, *changes: Callable[[Cluster], Sequence[RequestOutcome]], at: str | None = None
) -> WhatIf:
    return whatif(
        live.cluster,
        lambda fork: [outcome for change in changes for outcome in change(fork)],
        at=None if at is None else resolve_moment(live.cluster, at),
    )


def _courses(found: WhatIf) -> dict[str, tuple[str | None, str | None]]:
    return {each.entity: (_told(each.without), _told(each.changed)) for each in found.differences}


def _told(course: EntityOutcome | None) -> str | None:
    if course is None:
        return None
    waited = "" if course.waited_us is None else f" {course.waited_us // SECOND}s"
    return f"{course.verdict} {course.bound}/{course.pods}{waited} {' '.join(course.nodes.values())}".rstrip()


def _apply(*manifests: dict[str, object]) -> Callable[[Cluster], Sequence[RequestOutcome]]:
    return lambda fork: fork.apply(manifests)


def _delete_a(fork: Cluster) -> Sequence[RequestOutcome]:
    return fork.delete([(POD, "default/a")])


def test_more_room_now(live: Live) -> None:
    found = _ask(live, _apply(node("n2", cpu="2")))

    assert found.changes == ("Node/n2 created",)
    assert found.recorded is None
    assert _courses(found) == {"PodGroup/default/g": ("Unschedulable 0/2", "Scheduled 2/2 60s n2 n2")}


def test_more_room_in_the_past_meets_what_came_later(live: Live) -> None:
    found = _ask(live, _apply(node("n2", cpu="3")), at="2026-01-01T00:00:05Z")

    assert _courses(found) == {
        "Pod/default/late": ("Unschedulable 0/1", "Scheduled 1/1 0s n2"),
        "PodGroup/default/g": ("Unschedulable 0/2", "Scheduled 2/2 0s n2 n2"),
    }
    assert found.recorded is not None
    assert (found.recorded.requests, found.recorded.dropped, found.recorded.elsewhere) == (4, 0, ())


def test_before_anything_was_there(live: Live) -> None:
    found = _ask(live, _apply(node("n2", cpu="3")), at="0")

    assert found.fork.position == 0
    assert _courses(found)["PodGroup/default/g"] == ("Unschedulable 0/2", "Scheduled 2/2 0s n1 n2")


@pytest.mark.parametrize(
    ("away", "node_of_a", "node_of_vip"),
    [
        pytest.param(True, None, "n1", id="the worker was away and saw both at once"),
        pytest.param(False, "n1", None, id="the worker decided between them, in the same microsecond"),
    ],
)
def test_requests_come_again_where_they_stood_between_attempts(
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

    found = _ask(live, at="2")

    assert found.same
    assert found.recorded is not None
    assert (found.recorded.requests, found.recorded.elsewhere) == (2, ())


def test_a_gang_that_is_just_being_bound_is_whole_in_the_fork(sqlite_store: Store) -> None:
    live = Live(sqlite_store)
    live.apply(node("n1", cpu="2"), group("g", 2), *(pod(f"g-{n}", cpu="1", group="g") for n in range(2)))
    live.wait(1).apply(pod("later", cpu="1")).wait(1)
    log = live.cluster.log
    first, last = (each.position for each in log.read() if each.type == "PodBound")

    found = _ask(live, at=str(first))

    assert found.fork.position == last
    assert found.recorded is not None
    assert found.recorded.elsewhere == ()


def test_something_deleted(live: Live) -> None:
    assert _courses(_ask(live, _delete_a)) == {
        "Pod/default/a": ("Scheduled 1/1 n1", "Deleted 0/0"),
        "PodGroup/default/g": ("Unschedulable 0/2", "Scheduled 2/2 60s n1 n1"),
    }


def test_a_preemptor(live: Live) -> None:
    found = _ask(live, _apply(pod("vip", cpu="2", priorityClassName="high")))

    assert _courses(found)["Pod/default/vip"] == (None, "Scheduled 1/1 30s n1")
    (evicted,) = (each.changed for each in found.differences if each.entity == "Pod/default/a")
    assert evicted is not None
    assert evicted.evicted == (
        Victim(pod="default/a", preemptor="Pod/default/vip", time="2026-01-01T00:01:10.000000Z"),
    )


def _running(store: Store) -> Live:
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
def test_a_node_is_deleted_with_pods_on_it(
    sqlite_store: Store, gone: list[str], courses: dict[str, str], below: list[str], span: int | None
) -> None:
    live = _running(sqlite_store).settle()
    found = whatif(live.cluster, lambda fork: fork.delete([(NODE, name) for name in gone]), span_us=span)

    assert not found.same
    changed = {each.entity: each.changed for each in found.differences}
    assert changed.keys() == courses.keys()
    ended = None if span else rfc3339_micro(live.clock.now() + 40 * SECOND)
    orphaned = [each for course in changed.values() if course is not None for each in course.orphaned]
    assert {(each.node, each.ended) for each in orphaned} == {(name, ended) for name in gone}
    if span is None:
        assert {entity: _told(course) for entity, course in changed.items()} == courses
        names = [each.group.rpartition("/")[2] for each in found.below_minimum]
        counts = [f"{each.left}/{each.members}" for each in found.below_minimum]
        assert [" ".join(each) for each in zip(names, counts, strict=True)] == below


def test_a_node_is_replaced_at_once(sqlite_store: Store) -> None:
    live = _running(sqlite_store).settle()

    def replace(fork: Cluster) -> Sequence[RequestOutcome]:
        return [*fork.delete([(NODE, "n1")]), *fork.apply([node("n1")])]

    assert whatif(live.cluster, replace).same


def test_a_node_went_before(sqlite_store: Store) -> None:
    """What becomes of its Pods is no consequence of the change."""
    live = _running(sqlite_store).settle().delete("Node/n1")
    assert _ask(live, _apply(node("n4"))).same


def test_a_gang_has_done_its_work_sooner(sqlite_store: Store) -> None:
    """Its Pods have ended, and none is missing."""
    live = Live(sqlite_store, "work")
    short = {"ganger.dev/run-seconds": "60"}
    live.apply(pod("before", cpu="1", annotations=short), node("n1", cpu="1")).wait(1)
    live.apply(group("g", 1), pod("g-0", cpu="1", group="g", annotations=short)).wait(1)

    found = whatif(live.cluster, _apply(node("n2", cpu="1")), span_us=100 * SECOND)

    assert _courses(found) == {"PodGroup/default/g": ("Scheduled 1/1 59s n1", "Scheduled 0/0 2s n2")}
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
def test_a_node_is_kept_from_new_pods(
    sqlite_store: Store, changes: dict[str, Any], evictions: list[tuple[str, str, tuple[str, ...]]]
) -> None:
    """No Pod leaves it; what Kubernetes would do besides is said, so that the answer is no all-clear."""
    live = Live(sqlite_store, "kept")
    live.apply(node("n1", taints=[{"key": "old", "effect": "NoExecute"}]), pod("a", node="n1"))
    live.apply(pod("b", node="n1", tolerations=[{"operator": "Exists"}])).settle()

    found = _ask(live, _apply(node("n1", **changes)))

    assert found.differences == ()
    assert [(each.node, each.taint, each.pods) for each in found.taint_evictions] == evictions
    assert found.same is not bool(evictions)


def test_another_configuration(live: Live) -> None:
    document = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "profiles": [{"plugins": {"filter": {"disabled": [{"name": "NodeResourcesFit"}]}}}],
    }
    found = _ask(live, lambda fork: [fork.configure(document)], _apply(node("n2", cpu="1m")))

    assert found.changes == ("KubeSchedulerConfiguration configured", "Node/n2 created")
    assert "PodGroup/default/g" in _courses(found)


def test_another_policy(sqlite_store: Store) -> None:
    live = Live(sqlite_store).apply(node("n1", cpu="8", gpu=8), node("n2", cpu="8", gpu=8)).wait(1)
    at = str(live.position)
    live.apply(pod("a", cpu="1", gpu=1), pod("b", cpu="1", gpu=1)).wait(1).apply(pod("big", gpu=8)).settle()
    found = _ask(live, lambda fork: [fork.configure(configuration(ganger={"policy": "gpu"}))], at=at)

    without, changed = _courses(found)["Pod/default/big"]
    assert (str(without).split()[0], changed) == ("Unschedulable", "Scheduled 1/1 0s n2")


def test_a_request_about_what_is_gone_is_dropped(live: Live) -> None:
    at = str(live.position)
    live.apply(pod("a", cpu="2", annotations={"note": "b"})).delete("Pod/default/a", grace=0)
    found = _ask(live, lambda fork: fork.delete([(POD, "default/a")], grace=0), at=at)

    assert found.recorded is not None
    assert (found.recorded.requests, found.recorded.dropped) == (2, 2)


def test_who_waits_in_the_fork_is_deleted_at_once(live: Live) -> None:
    at = str(live.position)
    live.delete("Pod/default/a").settle()
    found = _ask(live, lambda fork: fork.delete([(NODE, "n1")]), at=at)

    assert "Pod/default/a" not in _courses(found)


def test_a_change_without_effect(live: Live) -> None:
    assert _ask(live, _apply(node("n2", cpu="100m"))).same


def test_so_long_and_no_longer(live: Live) -> None:
    manifests = [node("n2", cpu="2"), pod("gone", cpu="500m", annotations={"ganger.dev/run-seconds": "90"})]
    found = whatif(live.cluster, lambda fork: fork.apply(manifests), span_us=30 * SECOND)

    assert found.complete
    assert found.until == "2026-01-01T00:01:40.000000Z"


def test_cut_off(live: Live) -> None:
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
def test_a_change_that_is_refused(
    live: Live, change: Callable[[Cluster], Sequence[RequestOutcome]], refusal: type[Exception]
) -> None:
    with pytest.raises(refusal):
        whatif(live.cluster, change)


def test_the_future(live: Live) -> None:
    with pytest.raises(Expired):
        whatif(live.cluster, lambda _: [], at=Moment(live.position + 1, VIRTUAL_START_US))


def test_the_log_stays_as_it_is(live: Live) -> None:
    before = live.cluster.log.head()

    found = _ask(live, _delete_a, at="2026-01-01T00:00:10Z")

    assert not found.same
    assert live.cluster.log.head() == before
    assert live.cluster.refresh() == []
    assert not list(live.cluster.log.events_of_type(PodBound.__name__, after=before.position))


@pytest.mark.parametrize("at", ["0", "5", None], ids=["the beginning", "the past", "now"])
def test_a_fork_that_is_kept_is_a_cluster(live: Live, at: str | None) -> None:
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


def test_a_fork_of_a_fork(live: Live) -> None:
    whatif(live.cluster, lambda fork: fork.apply([node("n2", cpu="3")]), save="kept")
    kept = Cluster.open(live.cluster.log.store, "kept", clock=live.clock)

    found = whatif(kept, lambda fork: fork.delete([(NODE, "n1")]), save="again")

    assert found.changes == ("Node/n1 deleted",)
    verify_log(Cluster.open(live.cluster.log.store, "again", clock=live.clock).log, deep=True)


def test_a_fork_is_not_kept_over_another_cluster(live: Live) -> None:
    with pytest.raises(StreamNotEmpty):
        whatif(live.cluster, lambda _: [], save="default")


def test_a_parent_that_was_changed_is_found_out(live: Live) -> None:
    whatif(live.cluster, lambda _: [], save="kept")
    with live.cluster.log.store.writing() as connection:
        connection.execute(update(origins).values(hash=bytes(32)))

    with pytest.raises(CorruptLog, match="this fork and its parent 'default' must have the same event here"):
        verify_log(Cluster.open(live.cluster.log.store, "kept", clock=live.clock).log)
