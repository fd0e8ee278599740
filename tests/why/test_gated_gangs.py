"""Gangs that another system gates before they have Pods: the queue lists them, and whatif seeks room."""

from pathlib import Path

import pytest

from ganger.domain.kube.kinds import NODE, POD_GROUP
from ganger.domain.kube.phrase import Audience
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.workloads.gang_systems.missing_quota import parse_missing_quota
from ganger.queue.listing import queue_listing_of
from ganger.whatif.whatif import whatif
from ganger.why.question import why
from support.objects.build import node
from support.running.observed import RECORDINGS, observed, read_changes, recorded

HELD = [
    pytest.param(
        "kueue/not-admitted-quota",
        20,
        "when Kueue admits it: it needs 6 nvidia.com/gpu, and its queue allows 4",
        id="Kueue: quota",
    ),
    pytest.param("kueue/no-such-queue", 10, "when Kueue admits it: LocalQueue team-a", id="Kueue: no queue"),
    pytest.param("kueue/preempted", 122, "when Kueue admits it: it needs 6 ", id="Kueue: preempted"),
    pytest.param("volcano/gang-lacks-gpus", 40, "when Volcano admits it: resource", id="Volcano"),
    pytest.param(
        "kueue/admitted-but-not-ready-in-time",
        119,
        "none: its Workload is deactivated",
        id="Kueue: deactivated",
    ),
]


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("listed", [False, True])
@pytest.mark.parametrize(("recording", "lines", "waits_for"), HELD)
def test_queue_lists_gangs_gated_by_kueue_or_volcano(
    recording: str, lines: int, waits_for: str, tmp_path: Path, *, listed: bool
) -> None:
    with observed(tmp_path, recorded(recording)[:lines], listed=listed) as cluster:
        waiters = queue_listing_of(cluster, cluster.state, cluster.clock.now()).waiters
    (gang,) = [each for each in waiters if each.waits_for.startswith(waits_for)]
    assert gang.lane == "gated"
    assert gang.pods == 3
    assert gang.entity.startswith("PodGroup/default/")


@pytest.mark.parametrize("name", ["kueue", "volcano"])
def test_queue_does_not_list_running_kueue_or_volcano_gang(name: str, tmp_path: Path) -> None:
    with observed(tmp_path, recorded(f"{name}/gang-fits")) as cluster:
        assert not queue_listing_of(cluster, cluster.state, cluster.clock.now()).waiters


def test_whatif_reports_that_new_node_makes_room_for_gated_gang(tmp_path: Path) -> None:
    with observed(tmp_path, recorded("volcano/gang-lacks-gpus")[:40]) as cluster:
        large = whatif(cluster, lambda fork: fork.apply([node("n9", cpu=32, gpu=4, memory="256Gi")]))
        small = whatif(cluster, lambda fork: fork.apply([node("n9", cpu=32, memory="256Gi")]))
    (gang,) = large.held
    assert (gang.system, gang.room_without, gang.room) == ("Volcano", "", "3 Pods fit on n1, n2, n9")
    assert not large.same
    assert [each.room for each in small.held] == [""]
    assert small.same


def test_whatif_reports_that_node_deletion_takes_room_from_gated_gang(tmp_path: Path) -> None:
    with observed(tmp_path, recorded("kueue/not-admitted-quota")[:20]) as cluster:
        found = whatif(cluster, lambda fork: fork.delete([(NODE, "n1")]))
    assert [(bool(each.room_without), bool(each.room)) for each in found.held] == [(True, False)]
    assert not found.same


@pytest.mark.parametrize(
    ("message", "texts", "remedies"),
    [
        pytest.param(
            "couldn't assign flavors to pod set main: insufficient quota for memory in flavor default, "
            "previously considered podsets requests (1Gi) + current podset request (2Gi) > maximum "
            "capacity (2Gi)",
            ["it needs 3 GiB memory, and its queue allows 2 GiB"],
            ["raise the quota for memory in flavor default by 1 GiB"],
            id="too small",
        ),
        pytest.param(
            "couldn't assign flavors to pod set main: insufficient unused quota for cpu in flavor a, 500m "
            "more needed, insufficient unused quota for nvidia.com/gpu in flavor b, 4 more needed. Pending "
            "the preemption of 1 workload(s)",
            [
                "it needs 0.5 more cpu than its queue has free",
                "it needs 4 more nvidia.com/gpu than its queue has free",
            ],
            [
                "raise the quota for cpu in flavor a by 0.5",
                "raise the quota for nvidia.com/gpu in flavor b by 4",
            ],
            id="in use",
        ),
        pytest.param(
            "insufficient quota for cpu in flavor a, request > maximum capacity (6 > 4)",
            ["it needs 6 cpu, and its queue allows 4"],
            ["raise the quota for cpu in flavor a by 2"],
            id="too small, until 0.14",
        ),
        pytest.param("LocalQueue team-a doesn't exist", [], [], id="something else"),
        pytest.param(
            "insufficient unused quota for cpu in flavor a, x more needed", [], [], id="no quantity"
        ),
    ],
)
def test_missing_quota_is_parsed_from_kueue_message(
    message: str, texts: list[str], remedies: list[str]
) -> None:
    found = parse_missing_quota(message)
    assert [each.text for each in found] == texts
    assert [Audience().render(each.remedy) for each in found] == remedies


@pytest.mark.parametrize(
    ("recording", "lines", "gang", "remedies"),
    [
        pytest.param(
            "kueue/not-admitted-quota",
            20,
            "default/job-train-ca753",
            ["raise the quota for nvidia.com/gpu in flavor h100 by 2"],
            id="the nodes have room",
        ),
        pytest.param(
            "kueue/preempted",
            128,
            "default/job-batch-96345",
            [
                "wait for Job urgent to finish",
                "raise nominalQuota of ClusterQueue research in flavor h100 from 8 to 12 nvidia.com/gpu",
            ],
            id="there is no room either",
        ),
    ],
)
def test_why_names_missing_kueue_quota_with_unproved_remedies(
    recording: str, lines: int, gang: str, remedies: list[str], tmp_path: Path
) -> None:
    with observed(tmp_path, recorded(recording)[:lines]) as cluster:
        told = why(cluster, POD_GROUP, gang)
    assert told.cause is not None
    assert (told.cause.kind, told.cause.resource) == (CauseKind.QUOTA, "nvidia.com/gpu")
    assert [each.change for each in told.would_help] == remedies
    assert not any(each.proved for each in told.would_help)


def test_the_queue_counts_the_attempts_of_a_gang_that_lacks_members(tmp_path: Path) -> None:
    with observed(tmp_path, recorded("volcano/below-minimum")[:22]) as cluster:
        (waiter,) = queue_listing_of(cluster, cluster.state, cluster.clock.now()).waiters
        assert waiter.attempts == why(cluster, POD_GROUP, "default/ring").attempts == 9


def test_queue_shows_gang_with_mixed_priorities_waits_for_its_own_change(tmp_path: Path) -> None:
    changes = read_changes(RECORDINGS / "priority-mismatch.jsonl")
    with observed(tmp_path, changes) as cluster:
        (waiter,) = queue_listing_of(cluster, cluster.state, cluster.clock.now()).waiters
    assert waiter.waits_for.startswith("when one of its own Pods or groups changes: ")
    assert all(each in waiter.waits_for for each in ("priority 0", "100", "hi-0, hi-1"))
