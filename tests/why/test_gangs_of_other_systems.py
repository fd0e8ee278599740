"""Why each recorded gang of another system waits, according to its scheduler and to ganger."""

from pathlib import Path
from typing import NamedTuple

import pytest

from ganger.domain.kube.kinds import kind_named
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.why.question import search_budget, why
from support.questions.findings_text import findings_text
from support.running.observed import observed, recorded


class Moment(NamedTuple):
    """After so many `lines` of a recording, what is said of `name`: what the scheduler's words contain, what
    ganger finds, and whether they agree."""

    recording: str
    lines: int
    name: str
    verdict: VerdictKind
    said: str
    facts: tuple[str, ...]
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
        ("needs 3 Pods", "only 2 exist"),
        agrees=True,
    ),
    Moment(
        "coscheduling/gang-lacks-gpus",
        208,
        "podgroup/train",
        REFUSED,
        "2 Insufficient nvidia.com/gpu",
        ("needs 3 nodes with 1 nvidia.com/gpu", "only 2"),
        agrees=True,
    ),
    Moment(
        "coscheduling/gang-lacks-gpus",
        209,
        "podgroup/train",
        REFUSED,
        "2 Insufficient nvidia.com/gpu",
        ("it fits now", "scheduler-plugins-scheduler has not tried", "3 Pods fit on n1, n2, n3"),
        agrees=True,
    ),
    Moment(
        "coscheduling/gang-lacks-gpus",
        209,
        "pod/train-0",
        REFUSED,
        "2 Insufficient nvidia.com/gpu",
        ("it fits now", "scheduler-plugins-scheduler has not tried", "3 Pods fit on n1, n2, n3"),
        agrees=True,
    ),
    Moment(
        "coscheduling/preempted",
        43,
        "podgroup/urgent",
        PREEMPTING,
        "2 Insufficient nvidia.com/gpu",
        ("after preempting 2 Pods", "2 Pods with 1 nvidia.com/gpu", "PodGroup batch (4)"),
        agrees=True,
    ),
    Moment(
        "jobset/no-room-for-one",
        35,
        "pod/train-workers-0-2-cjscn",
        REFUSED,
        "1 Insufficient nvidia.com/gpu",
        ("needs a node with 1 nvidia.com/gpu free", "JobSet train (2)"),
        agrees=True,
    ),
    Moment(
        "jobset/no-room-for-one",
        36,
        "pod/train-workers-0-2-cjscn",
        REFUSED,
        "1 Insufficient nvidia.com/gpu",
        ("it fits now", "default-scheduler has not tried", "1 Pod fits on n2"),
        agrees=True,
    ),
    Moment(
        "kai/below-minimum",
        27,
        "podgroup/ring",
        HELD,
        "Waiting for 3 pods, currently 2 exist",
        ("needs 3 Pods", "only 2 exist"),
        agrees=True,
    ),
    Moment(
        "kai/gang-lacks-gpus",
        63,
        "podgroup/train",
        REFUSED,
        "Resources were found for 2 pods while 3 are required",
        ("needs 3 nodes with 1 nvidia.com/gpu", "only 2"),
        agrees=True,
    ),
    Moment(
        "kai/gang-lacks-gpus",
        64,
        "podgroup/train",
        REFUSED,
        "Resources were found for 2 pods while 3 are required",
        ("it fits now", "kai-scheduler has not tried", "3 Pods fit on n1, n2, n3"),
        agrees=True,
    ),
    Moment(
        "kai/job-by-podgrouper",
        58,
        "podgroup/pg-sweep-3e4588db-3848-4b13-a06f-f0307bb9cfe1",
        PARTLY,
        "1 node(s) didn't have enough resources: GPUs",
        ("next Pod needs a node with 1 nvidia.com/gpu", "Job sweep (2)", "all 3 will never fit"),
        agrees=True,
    ),
    Moment(
        "kueue/admitted-but-no-room",
        38,
        "workload/job-train-97682",
        PARTLY,
        "1 Insufficient nvidia.com/gpu",
        (
            "3 Pods with 2 nvidia.com/gpu",
            "accelerator=h100",
            "only 2 will fit",
            "n1",
            "Kueue has admitted it",
        ),
        agrees=True,
    ),
    Moment(
        "kueue/admitted-but-no-room",
        39,
        "podgroup/job-train-97682",
        PARTLY,
        "1 Insufficient nvidia.com/gpu",
        ("it fits now", "default-scheduler has not tried", "1 Pod fits on n2"),
        agrees=True,
    ),
    Moment(
        "kueue/admitted-but-not-ready-in-time",
        40,
        "podgroup/job-train-16720",
        PARTLY,
        "Exceeded the PodsReady timeout",
        ("3 Pods with 2 nvidia.com/gpu", "accelerator=h100", "only 2 will fit", "n1"),
        agrees=True,
    ),
    Moment(
        "kueue/admitted-but-not-ready-in-time",
        119,
        "podgroup/job-train-16720",
        HELD,
        "exceeding the maximum number of re-queuing retries",
        ("3 Pods with 2 nvidia.com/gpu", "accelerator=h100", "only 2 will fit", "n1"),
        agrees=None,
    ),
    Moment(
        "kueue/no-such-queue",
        10,
        "podgroup/job-train-a0c15",
        HELD,
        "LocalQueue team-a doesn't exist",
        ("would fit", "3 Pods fit on n1, n2"),
        agrees=None,
    ),
    Moment(
        "kueue/not-admitted-quota",
        20,
        "podgroup/job-train-ca753",
        HELD,
        "insufficient quota for nvidia.com/gpu in flavor h100",
        ("would fit", "3 Pods fit on n1, n2"),
        agrees=None,
    ),
    Moment(
        "kueue/pod-group-incomplete",
        14,
        "podgroup/ring",
        HELD,
        "'ring' group has fewer runnable pods than expected",
        ("needs 3 Pods", "only 2 exist"),
        agrees=True,
    ),
    Moment(
        "kueue/preempted",
        128,
        "podgroup/job-batch-96345",
        HELD,
        "insufficient unused quota for nvidia.com/gpu",
        ("3 Pods with 2 nvidia.com/gpu", "accelerator=h100", "only 1 fits", "Job urgent (6)"),
        agrees=None,
    ),
    Moment(
        "lws/lacks-gpus",
        61,
        "podgroup/serve-0-69b46c47bf",
        REFUSED,
        "overused nvidia.com/gpu",
        ("3 Pods with 1 nvidia.com/gpu", "only 2 will fit", "n1"),
        agrees=True,
    ),
    Moment(
        "lws/lacks-gpus",
        62,
        "podgroup/serve-0-69b46c47bf",
        REFUSED,
        "overused nvidia.com/gpu",
        ("it fits now", "volcano has not tried", "3 Pods fit on n1, n2"),
        agrees=True,
    ),
    Moment(
        "volcano/below-minimum",
        22,
        "podgroup/ring",
        HELD,
        "pod group is not ready, 2 Pending, 3 minAvailable",
        ("needs 3 Pods", "only 2 exist"),
        agrees=True,
    ),
    Moment(
        "volcano/gang-fragmented",
        64,
        "pod/train-worker-0",
        REFUSED,
        "Origin reason is train-worker-2: 0/2 nodes are unavailable: 2 Insufficient nvidia.com/gpu",
        ("needs 3 nodes with 2 nvidia.com/gpu", "only 2"),
        agrees=True,
    ),
    Moment(
        "volcano/gang-fragmented",
        65,
        "podgroup/train-a9e22db8-5c37-4db2-8bcc-e37fd8ea004b",
        REFUSED,
        "2 Insufficient nvidia.com/gpu",
        ("it fits now", "volcano has not tried", "3 Pods fit on n1, n2, n3"),
        agrees=True,
    ),
    Moment(
        "volcano/gang-lacks-gpus",
        40,
        "podgroup/train-79315bb2-7ddb-41e8-bfcd-605a395afd7d",
        HELD,
        "overused nvidia.com/gpu",
        ("needs 3 nodes with 1 nvidia.com/gpu", "only 2"),
        agrees=True,
    ),
    Moment(
        "volcano/gang-lacks-gpus",
        41,
        "podgroup/train-79315bb2-7ddb-41e8-bfcd-605a395afd7d",
        HELD,
        "overused nvidia.com/gpu",
        ("it fits now", "Volcano has not admitted it", "3 Pods fit on n1, n2, n3"),
        agrees=True,
    ),
    Moment(
        "volcano/gang-lacks-gpus",
        47,
        "podgroup/train-79315bb2-7ddb-41e8-bfcd-605a395afd7d",
        PENDING,
        "",
        ("has not bound it yet", "3 Pods fit on n1, n2, n3"),
        agrees=None,
    ),
    Moment(
        "volcano/high-priority-held-at-enqueue",
        64,
        "podgroup/urgent-ffbe2ee3-0936-45ab-8fe0-90091790642d",
        HELD,
        "overused nvidia.com/gpu",
        ("after preempting 2 Pods", "Volcano does not preempt"),
        agrees=True,
    ),
    Moment(
        "volcano/preempted",
        49,
        "podgroup/urgent",
        PREEMPTING,
        "2 Pipelined, 2 minAvailable",
        ("after preempting 2 Pods", "2 Pods with 1 nvidia.com/gpu", "Job batch (4)"),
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
    assert [each for each in moment.facts if each not in findings_text(told)] == []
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
            assert "gate" not in f"{told.hold.text} {findings_text(told)} {told.note} {told.summary}"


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
    for fact in ("does not retry", "train-0-9k95b, train-2-p7pbs", "07:07:43Z", "RequeuingLimitExceeded"):
        assert fact in told.note
    assert told.would_help[0].change == "set spec.active of Workload job-train-16720 to true"
