"""Why each recorded gang of another system waits, according to its scheduler and to ganger."""

from pathlib import Path
from typing import NamedTuple

import pytest

from ganger.domain.kube.kinds import kind_named
from ganger.interpreting.describing.figures import VerdictKind
from ganger.why.question import search_budget, why
from support.running.observed import observed, recorded


class Moment(NamedTuple):
    """After so many `lines` of a recording, what is said of `name`: what the scheduler's words contain, what
    ganger finds, and whether they agree."""

    recording: str
    lines: int
    name: str
    verdict: VerdictKind
    said: str
    finding: str
    agrees: bool | None


HELD, REFUSED, PARTLY = VerdictKind.GATED, VerdictKind.UNSCHEDULABLE, VerdictKind.PARTLY_SCHEDULED
PREEMPTING, PENDING = VerdictKind.WAITING_ON_PREEMPTION, VerdictKind.PENDING

MOMENTS = [
    Moment(
        "coscheduling/below-minimum",
        11,
        "podgroup/ring",
        HELD,
        "cannot find enough sibling pods",
        "2 of 3 members exist",
        agrees=True,
    ),
    Moment(
        "coscheduling/gang-lacks-gpus",
        208,
        "podgroup/train",
        REFUSED,
        "2 Insufficient nvidia.com/gpu",
        "it needs 3 nodes with 1 nvidia.com/gpu, and there are only 2; "
        "each of its 3 Pods requests 1 nvidia.com/gpu, and needs a node of its own",
        agrees=True,
    ),
    Moment(
        "coscheduling/gang-lacks-gpus",
        209,
        "podgroup/train",
        REFUSED,
        "2 Insufficient nvidia.com/gpu",
        "it fits now: 3 Pods fit on n1, n2, n3; scheduler-plugins-scheduler has not tried it since",
        agrees=True,
    ),
    Moment(
        "coscheduling/gang-lacks-gpus",
        209,
        "pod/train-0",
        REFUSED,
        "2 Insufficient nvidia.com/gpu",
        "it fits now: 3 Pods fit on n1, n2, n3; scheduler-plugins-scheduler has not tried it since",
        agrees=True,
    ),
    Moment(
        "coscheduling/preempted",
        43,
        "podgroup/urgent",
        PREEMPTING,
        "2 Insufficient nvidia.com/gpu",
        "it needs room for 2 Pods of 1 nvidia.com/gpu, and none fits; "
        "both nodes with nvidia.com/gpu are in use; nvidia.com/gpu is used by PodGroup batch (4); "
        "it fits after evicting 2 Pods of lower priority",
        agrees=True,
    ),
    Moment(
        "jobset/no-room-for-one",
        35,
        "pod/train-workers-0-2-cjscn",
        REFUSED,
        "1 Insufficient nvidia.com/gpu",
        "it needs a node with 1 nvidia.com/gpu free, none has that; "
        "nvidia.com/gpu is used by JobSet train (2)",
        agrees=True,
    ),
    Moment(
        "jobset/no-room-for-one",
        36,
        "pod/train-workers-0-2-cjscn",
        REFUSED,
        "1 Insufficient nvidia.com/gpu",
        "it fits now: 1 Pod fits on n2; default-scheduler has not tried it since",
        agrees=True,
    ),
    Moment(
        "kai/below-minimum",
        27,
        "podgroup/ring",
        HELD,
        "Waiting for 3 pods, currently 2 exist",
        "2 of 3 members exist",
        agrees=True,
    ),
    Moment(
        "kai/gang-lacks-gpus",
        63,
        "podgroup/train",
        REFUSED,
        "Resources were found for 2 pods while 3 are required",
        "it needs 3 nodes with 1 nvidia.com/gpu, and there are only 2; "
        "each of its 3 Pods requests 1 nvidia.com/gpu, and needs a node of its own",
        agrees=True,
    ),
    Moment(
        "kai/gang-lacks-gpus",
        64,
        "podgroup/train",
        REFUSED,
        "Resources were found for 2 pods while 3 are required",
        "it fits now: 3 Pods fit on n1, n2, n3; kai-scheduler has not tried it since",
        agrees=True,
    ),
    Moment(
        "kai/job-by-podgrouper",
        58,
        "podgroup/pg-sweep-3e4588db-3848-4b13-a06f-f0307bb9cfe1",
        PARTLY,
        "1 node(s) didn't have enough resources: GPUs",
        "its next Pod needs a node with 1 nvidia.com/gpu free, none has that; "
        "nvidia.com/gpu is used by Job sweep (2); "
        "if its Pods need each other, it cannot start: all 3 never fit at once",
        agrees=True,
    ),
    Moment(
        "kueue/admitted-but-no-room",
        38,
        "workload/job-train-97682",
        PARTLY,
        "1 Insufficient nvidia.com/gpu",
        "it needs room for 3 Pods of 2 nvidia.com/gpu (accelerator=h100), "
        "and its nodes have room for 2, even without other jobs; "
        "its 3 Pods do not fit on the only node that it can use: n1; Kueue has admitted it",
        agrees=True,
    ),
    Moment(
        "kueue/admitted-but-no-room",
        39,
        "podgroup/job-train-97682",
        PARTLY,
        "1 Insufficient nvidia.com/gpu",
        "it fits now: 1 Pod fits on n2; default-scheduler has not tried it since",
        agrees=True,
    ),
    Moment(
        "kueue/admitted-but-not-ready-in-time",
        40,
        "podgroup/job-train-16720",
        PARTLY,
        "Exceeded the PodsReady timeout",
        "there is no room for it: it needs room for 3 Pods of 2 nvidia.com/gpu (accelerator=h100), "
        "and its nodes have room for 2, even without other jobs; "
        "its 3 Pods do not fit on the only node that it can use: n1",
        agrees=True,
    ),
    Moment(
        "kueue/admitted-but-not-ready-in-time",
        119,
        "podgroup/job-train-16720",
        HELD,
        "exceeding the maximum number of re-queuing retries",
        "there is no room for it: it needs room for 3 Pods of 2 nvidia.com/gpu (accelerator=h100), "
        "and its nodes have room for 2, even without other jobs; "
        "its 3 Pods do not fit on the only node that it can use: n1",
        agrees=None,
    ),
    Moment(
        "kueue/no-such-queue",
        10,
        "podgroup/job-train-a0c15",
        HELD,
        "LocalQueue team-a doesn't exist",
        "there is room for it: 3 Pods fit on n1, n2",
        agrees=None,
    ),
    Moment(
        "kueue/not-admitted-quota",
        20,
        "podgroup/job-train-ca753",
        HELD,
        "insufficient quota for nvidia.com/gpu in flavor h100",
        "there is room for it: 3 Pods fit on n1, n2",
        agrees=None,
    ),
    Moment(
        "kueue/pod-group-incomplete",
        14,
        "podgroup/ring",
        HELD,
        "'ring' group has fewer runnable pods than expected",
        "2 of 3 Pods exist",
        agrees=True,
    ),
    Moment(
        "kueue/preempted",
        128,
        "podgroup/job-batch-96345",
        HELD,
        "insufficient unused quota for nvidia.com/gpu",
        "there is no room for it: it needs room for 3 Pods of 2 nvidia.com/gpu (accelerator=h100), "
        "and its nodes have room for 1; both nodes that it selects are in use; "
        "nvidia.com/gpu is used by Job urgent (6)",
        agrees=None,
    ),
    Moment(
        "lws/lacks-gpus",
        61,
        "podgroup/serve-0-69b46c47bf",
        REFUSED,
        "overused nvidia.com/gpu",
        "it needs room for 3 Pods of 1 nvidia.com/gpu, "
        "and its nodes have room for 2, even without other jobs; "
        "its 3 Pods do not fit on the only node that it can use: n1",
        agrees=True,
    ),
    Moment(
        "lws/lacks-gpus",
        62,
        "podgroup/serve-0-69b46c47bf",
        REFUSED,
        "overused nvidia.com/gpu",
        "it fits now: 3 Pods fit on n1, n2; volcano has not tried it since",
        agrees=True,
    ),
    Moment(
        "volcano/below-minimum",
        22,
        "podgroup/ring",
        HELD,
        "pod group is not ready, 2 Pending, 3 minAvailable",
        "2 of 3 members exist",
        agrees=True,
    ),
    Moment(
        "volcano/gang-fragmented",
        64,
        "pod/train-worker-0",
        REFUSED,
        "Origin reason is train-worker-2: 0/2 nodes are unavailable: 2 Insufficient nvidia.com/gpu",
        "it needs 3 nodes with 2 nvidia.com/gpu, and there are only 2; "
        "each of its 3 Pods requests 2 nvidia.com/gpu, and needs a node of its own",
        agrees=True,
    ),
    Moment(
        "volcano/gang-fragmented",
        65,
        "podgroup/train-a9e22db8-5c37-4db2-8bcc-e37fd8ea004b",
        REFUSED,
        "2 Insufficient nvidia.com/gpu",
        "it fits now: 3 Pods fit on n1, n2, n3; volcano has not tried it since",
        agrees=True,
    ),
    Moment(
        "volcano/gang-lacks-gpus",
        40,
        "podgroup/train-79315bb2-7ddb-41e8-bfcd-605a395afd7d",
        HELD,
        "overused nvidia.com/gpu",
        "there is no room for it: it needs 3 nodes with 1 nvidia.com/gpu, and there are only 2; "
        "each of its 3 Pods requests 1 nvidia.com/gpu, and needs a node of its own",
        agrees=True,
    ),
    Moment(
        "volcano/gang-lacks-gpus",
        41,
        "podgroup/train-79315bb2-7ddb-41e8-bfcd-605a395afd7d",
        HELD,
        "overused nvidia.com/gpu",
        "it fits now: 3 Pods fit on n1, n2, n3; Volcano has not let it into its queue since",
        agrees=True,
    ),
    Moment(
        "volcano/gang-lacks-gpus",
        47,
        "podgroup/train-79315bb2-7ddb-41e8-bfcd-605a395afd7d",
        PENDING,
        "",
        "3 Pods fit on n1, n2, n3",
        agrees=None,
    ),
    Moment(
        "volcano/high-priority-held-at-enqueue",
        64,
        "podgroup/urgent-ffbe2ee3-0936-45ab-8fe0-90091790642d",
        HELD,
        "overused nvidia.com/gpu",
        "it would fit after evicting 2 Pods of lower priority, but Volcano evicts none for a "
        "gang that it has not admitted",
        agrees=True,
    ),
    Moment(
        "volcano/preempted",
        49,
        "podgroup/urgent",
        PREEMPTING,
        "2 Pipelined, 2 minAvailable",
        "it needs room for 2 Pods of 1 nvidia.com/gpu, and none fits; "
        "both nodes with nvidia.com/gpu are in use; nvidia.com/gpu is used by Job batch (4); "
        "it fits after evicting 2 Pods of lower priority",
        agrees=True,
    ),
]


SAME_SECOND = ("kai/gang-lacks-gpus", 64)
"""Here a node came in the second of the last refusal. A list does not tell which was first."""


@pytest.mark.slow(one_in=12)
@pytest.mark.parametrize("moment", MOMENTS, ids=lambda moment: f"{moment.recording}:{moment.lines}")
@pytest.mark.parametrize("listed", [False, True], ids=["watched", "listed"])
def test_why_gives_expected_verdict_and_finding_at_each_recorded_moment(
    moment: Moment, listed: bool, tmp_path: Path
) -> None:
    if listed and moment[:2] == SAME_SECOND:
        return
    kind, _, name = moment.name.partition("/")
    with observed(tmp_path, recorded(moment.recording)[: moment.lines], listed=listed) as cluster:
        told = why(cluster, kind_named(kind), f"default/{name}")
    assert told.verdict is moment.verdict
    assert moment.said in told.summary
    words = "" if told.scheduler is None else told.scheduler.message
    assert told.summary in (words, f"not admitted: {words}", f"not admitted to its queue: {words}")
    assert told.finding in {moment.finding.format(which) for which in (1, 2)}
    assert told.agrees is moment.agrees
    assert bool(told.not_judged) is (moment.agrees is None and bool(moment.said) and told.admission is None)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("recording", "name"),
    [
        ("coscheduling/gang-fits", "train"),
        ("coscheduling/gang-lacks-gpus", "train"),
        ("kai/gang-fits", "train"),
        ("kueue/gang-fits", None),
        ("kueue/not-admitted-quota", None),
        ("kueue/pod-group-incomplete", "ring"),
        ("lws/lacks-gpus", None),
        ("volcano/gang-fits", None),
        ("volcano/gang-fragmented", None),
        ("volcano/gang-lacks-gpus", None),
    ],
)
def test_running_gang_is_scheduled_despite_earlier_refusals(
    recording: str, name: str | None, tmp_path: Path
) -> None:
    with observed(tmp_path, recorded(recording)) as cluster:
        (key,) = cluster.state.groups
        told = why(cluster, kind_named("podgroup"), key)
    assert name in (None, key.removeprefix("default/"))
    assert (told.verdict, told.note) == (VerdictKind.SCHEDULED, "3 members running, none pending")


def test_why_never_advises_removing_kueue_scheduling_gates(tmp_path: Path) -> None:
    with observed(tmp_path, recorded("kueue/pod-group-incomplete")[:14]) as cluster:
        for kind, name in (("podgroup", "ring"), ("pod", "ring-0")):
            told = why(cluster, kind_named(kind), f"default/{name}", budget=search_budget(5))
            logs = ("kubectl logs deployment/kueue-controller-manager -n kueue-system",)
            assert [(each.kind, each.commands) for each in told.would_help] == [("nextStep", logs)]
            assert told.hold is not None
            assert told.quorum is not None
            assert told.quorum.missing == ("1 Pod",)
            assert told.summary == "not admitted: 'ring' group has fewer runnable pods than expected"
            assert "gate" not in f"{told.hold.text} {told.finding} {told.note} {told.summary}"


@pytest.mark.parametrize(
    ("recording", "lines", "attempts"),
    [
        ("volcano/gang-lacks-gpus", 40, 15),
        ("kai/gang-lacks-gpus", 63, 10),
        ("volcano/gang-fragmented", 64, 7),
    ],
)
def test_attempt_count_is_derived_from_scheduler_events(
    recording: str, lines: int, attempts: int, tmp_path: Path
) -> None:
    with observed(tmp_path, recorded(recording)[:lines]) as cluster:
        (key,) = cluster.state.groups
        assert why(cluster, kind_named("podgroup"), key).attempts == attempts


def test_why_notes_that_kueue_does_not_retry_deactivated_workload(tmp_path: Path) -> None:
    with observed(tmp_path, recorded("kueue/admitted-but-not-ready-in-time")) as cluster:
        told = why(cluster, kind_named("podgroup"), "default/job-train-16720")
    assert told.note == (
        "Kueue does not try it again: set spec.active of Workload job-train-16720 to true"
        "; train-0-9k95b, train-2-p7pbs were evicted at 2026-12-17T07:07:43Z"
        " (DeactivatedDueToRequeuingLimitExceeded)"
    )
