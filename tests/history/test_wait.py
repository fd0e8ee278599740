"""The wait of a gang: since when, which Pods hold what it lacks, which came later and started first."""

from collections.abc import Callable
from random import Random
from typing import Any

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.events import PodAdded, PodBound
from ganger.domain.kube.times import SECOND, rfc3339_micro
from ganger.history import wait
from ganger.queue import listing as queue_contention
from ganger.queue.listing import queue_listing_of
from ganger.store.engine import Store
from ganger.testing.strategies import CLASSES
from ganger.why.answer.explanation import Explanation
from support.objects.build import VIRTUAL_START_US, Manifest, group, node, pod
from support.questions.asking import case_of
from support.running.live_cluster import Live
from support.suite.rounds import rounds

BIG = "PodGroup/default/big"
NODES = [node(f"n{number}", gpu=8) for number in range(3)]


def gang(name: str, pods: int, *, gpu: int = 8, **spec: object) -> list[Manifest]:
    """A PodGroup that needs all of its Pods."""
    members = [pod(f"{name}-{number}", gpu=gpu, group=name, **spec) for number in range(pods)]  # type: ignore[arg-type]
    return [group(name, pods), *members]


def owned(manifest: Manifest, kind: str, name: str) -> Manifest:
    owner = {"apiVersion": "v1", "kind": kind, "name": name, "uid": f"uid-of-{name}", "controller": True}
    return {**manifest, "metadata": {**manifest["metadata"], "ownerReferences": [owner]}}


def at(seconds: int) -> str:
    return rfc3339_micro(VIRTUAL_START_US + seconds * SECOND)


def overtakers(told: Explanation) -> dict[str, tuple[int, str, str]]:
    return {each.object: (each.pods, each.created, each.started) for each in told.overtaken_by}


@pytest.fixture
def live(sqlite_store: Store) -> Live:
    """Three nodes, of which one is in use, and a gang that needs all of them."""
    live = Live(sqlite_store).apply(*NODES, pod("early", gpu=8)).settle().wait(10)
    return live.apply(*gang("big", 3)).settle().wait(10)


# Since when


def _recreate_members(live: Live) -> None:
    live.delete(*(f"Pod/default/big-{number}" for number in range(3)), grace=0)
    live.apply(*gang("big", 3)[1:]).settle()


def _start_then_replace_member(live: Live) -> None:
    live.delete("Pod/default/early", grace=0).settle().wait(5)
    live.delete("Pod/default/big-1", grace=0).wait(10)
    live.apply(node("n9", gpu=8), pod("late", gpu=8), pod("big-1", gpu=9, group="big")).settle()


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("subject", "change", "since"),
    [
        pytest.param(BIG, lambda live: live.wait(3600), 10, id="attempts change nothing"),
        pytest.param(
            "Pod/default/big-2", lambda live: live.wait(9), 10, id="a member waits as its gang does"
        ),
        pytest.param(BIG, _recreate_members, 10, id="Pods that are created again"),
        pytest.param(
            BIG, _start_then_replace_member, 25, id="a gang that has run waits since it lost a member"
        ),
        pytest.param(
            "Pod/default/gated",
            lambda live: live.apply(pod("gated", gates=["quota"])).wait(60),
            20,
            id="scheduling gates",
        ),
        pytest.param(
            "PodGroup/default/few",
            lambda live: live.apply(group("few", 2)).wait(5).apply(pod("few-0", group="few")).wait(5),
            20,
            id="members that came later",
        ),
        pytest.param(
            "PodGroup/default/none", lambda live: live.apply(group("none", 2)).wait(60), 20, id="no members"
        ),
        pytest.param("Pod/default/early", lambda live: live.wait(1), None, id="it runs"),
        pytest.param(
            BIG, lambda live: live.delete("Pod/default/early", grace=0).settle(), None, id="it has started"
        ),
        pytest.param("Node/n1", lambda live: live.wait(1), None, id="a node does not wait"),
    ],
)
def test_why_reports_the_time_since_which_an_object_waits(
    live: Live, subject: str, change: Callable[[Live], object], since: int | None
) -> None:
    change(live)
    assert live.why(subject).waiting_since == (None if since is None else at(since))


# Who holds the nodes


def test_why_lists_jobs_using_the_lacking_resource_on_eligible_nodes(live: Live) -> None:
    cordoned = node("n8", gpu=8)
    cordoned["spec"] = {"unschedulable": True}
    live.apply(pod("small", cpu="1"), pod("two", gpu=2), *gang("pair", 2, gpu=3), cordoned)
    live.apply(pod("elsewhere", gpu=8, nodeName="n8")).settle()
    told = live.why(BIG)
    assert [(each.object, each.resource, each.amount, each.pods) for each in told.holders] == [
        ("Pod/default/early", "nvidia.com/gpu", "8", 1),
        ("PodGroup/default/pair", "nvidia.com/gpu", "6", 2),
        ("Pod/default/two", "nvidia.com/gpu", "2", 1),
    ]
    assert [each.since for each in told.holders] == [at(0), at(20), at(20)]


def test_why_lists_pods_of_one_workload_as_one_blocking_job(live: Live) -> None:
    pods = [owned(pod(f"web-{number}", gpu=1), "Job", "web") for number in range(3)]
    live.apply(*pods).settle()
    web = live.why(BIG).holders[1]
    assert (web.object, web.workload, web.amount, web.pods) == (
        "Pod/default/web-0",
        "Job/default/web",
        "3",
        3,
    )


def test_gang_with_too_few_members_has_no_blocking_jobs_or_overtakers(live: Live) -> None:
    live.apply(group("few", 2), pod("few-0", gpu=8, group="few"), pod("late", gpu=1)).settle()
    told = live.why("PodGroup/default/few")
    assert (told.holders, told.overtaken_by) == ((), ())


# Who came later and started first


def test_why_lists_later_jobs_that_took_the_lacking_resource_as_overtakers(live: Live) -> None:
    live.apply(pod("quick", gpu=1), pod("small", cpu="1")).settle().wait(10)
    live.apply(*gang("pair", 2, gpu=1), owned(pod("agent", gpu=1), "DaemonSet", "agent")).settle()
    assert overtakers(live.why(BIG)) == {
        "PodGroup/default/pair": (2, at(30), at(30)),
        "Pod/default/quick": (1, at(20), at(20)),
    }
    assert overtakers(live.why(BIG, at=live.position - 1)).keys() >= {"Pod/default/quick"}


def test_long_lists_of_overtakers_and_blocking_jobs_are_truncated(
    live: Live, monkeypatch: pytest.MonkeyPatch
) -> None:
    live.apply(*(pod(f"p{number}", gpu=1) for number in range(5))).settle()
    monkeypatch.setattr(wait, "MAX_LISTED_JOBS", 2)
    told = live.why(BIG)
    assert (len(told.overtaken_by), told.more_overtakers, told.overtakers_cut_off) == (2, 3, False)
    assert (len(told.holders), told.more_holders) == (2, 4)
    live.delete(*(f"Pod/default/p{number}" for number in range(5)), grace=0)
    monkeypatch.setattr(wait, "MAX_STARTS", 3)
    told = live.why(BIG)
    assert (len(told.overtaken_by) + told.more_overtakers, told.overtakers_cut_off) == (3, True)


def _overtakers_by_full_scan(live: Live, since: int) -> dict[str, tuple[int, str, str]]:
    """The overtakers of `big`, found by reading the whole log."""
    created: dict[str, int] = {}
    found: dict[str, list[tuple[int, int]]] = {}
    for stored in live.cluster.log.read():
        payload = live.cluster.event(stored.position).payload
        if isinstance(payload, PodAdded):
            created[payload.key] = stored.at
        elif isinstance(payload, PodBound) and created[payload.pod] > since:
            subject = f"Pod/{payload.pod}" if payload.group is None else f"PodGroup/{payload.group}"
            found.setdefault(subject, []).append((created[payload.pod], stored.at))
    return {
        subject: (len(pods), rfc3339_micro(min(pods)[0]), rfc3339_micro(min(at for _, at in pods)))
        for subject, pods in found.items()
    }


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("seed", range(rounds(3, full=10)))
def test_overtakers_including_deleted_ones_match_a_full_log_scan(sqlite_store: Store, seed: int) -> None:
    random = Random(seed)
    live = Live(sqlite_store, f"seed-{seed}").apply(*NODES, pod("early", gpu=8)).settle().wait(10)
    live.apply(*gang("big", 3)).settle().wait(1)
    running: list[list[str]] = []
    for number in range(12):
        name, pods = f"job-{number}", random.randint(1, 3)
        made = [pod(name, gpu=random.randint(1, 4))] if pods == 1 else gang(name, pods, gpu=2)
        live.apply(*made).settle()
        running.append([f"Pod/default/{each['metadata']['name']}" for each in made if each["kind"] == "Pod"])
        if random.random() < 0.7:
            live.delete(*running.pop(random.randrange(len(running))), grace=0)
        if random.random() < 0.2:
            _recreate_members(live)
        live.settle().wait(random.randint(1, 100))
        told = live.why(BIG)
        assert overtakers(told) == _overtakers_by_full_scan(live, VIRTUAL_START_US + 10 * SECOND)
        assert not told.overtakers_cut_off


# In the queue


def test_wide_queue_listing_adds_blocking_jobs_and_overtakers(
    live: Live, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`pair` does not fit, either. The gang `few` lacks Pods, and no nodes."""
    live.apply(
        pod("late", gpu=1), *gang("pair", 2, gpu=9), group("few", 2), pod("few-0", group="few")
    ).settle()
    monkeypatch.setattr(queue_contention, "MAX_WIDE_ENTITIES", 2)
    state, now = live.cluster.state, live.cluster.clock.now()

    narrow, wide = (queue_listing_of(live.cluster, state, now, wide=wide).waiters for wide in (False, True))

    found = {each.entity: (each.held_by, each.overtaken_by) for each in wide}
    assert found == {
        BIG: (("Pod/default/early", "Pod/default/late"), ("Pod/default/late",)),
        "PodGroup/default/pair": ((), ()),
        "PodGroup/default/few": (UNSET, UNSET),
    }
    assert [replace(each, held_by=UNSET, overtaken_by=UNSET) for each in wide] == list(narrow)


def test_in_a_dump_a_job_that_started_before_a_preemption_is_no_overtaker() -> None:
    def created(manifest: dict[str, Any], seconds: int, **status: Any) -> dict[str, Any]:
        manifest["metadata"]["creationTimestamp"] = at(seconds)
        return manifest | {"status": status}

    preempted = {
        "type": "DisruptionTarget",
        "status": "True",
        "reason": "PreemptionByScheduler",
        "lastTransitionTime": at(60),
    }
    objects = [
        node("n", gpu=8),
        created(group("g", 1), 0),
        created(pod("g-0", gpu=6, group="g", node="n"), 0, phase="Failed", conditions=[preempted]),
        created(pod("ended", gpu=1, node="n"), 10, phase="Succeeded", startTime=at(10)),
        created(pod("g-1", gpu=6, group="g"), 61),
        created(pod("late", gpu=4, node="n"), 90, phase="Running", startTime=at(90)),
    ]
    with case_of(objects, "PodGroup/default/g") as case:
        summary = wait.summarize_wait(case.cluster, case.state, case.record)
    assert [each.object for each in summary.overtaken_by] == ["Pod/default/late"]


def test_later_job_with_a_higher_priority_is_no_overtaker(live: Live) -> None:
    live.apply(*CLASSES, pod("urgent", gpu=1, priorityClassName="calm")).settle().wait(10)
    assert live.cluster.state.pods["default/urgent"].node
    assert not overtakers(live.why(BIG))
