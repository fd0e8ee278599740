"""The wait of a gang in a cluster that another scheduler runs: from a list, and from what was watched."""

from pathlib import Path
from typing import Any

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.history.timeline import build_timeline
from ganger.interpreting.describing.queue_listing import list_queue
from ganger.why.answer.explanation import Explanation
from ganger.why.question import why
from support.objects.build import group, node, pod
from support.running.observed import Change, added, observed


def _made(manifest: dict[str, Any], minute: int, *, node: str | None = None) -> dict[str, Any]:
    """`manifest` as an API server has it, created at a minute; with a `node`, it started a second later."""
    name = manifest["metadata"]["name"]
    metadata = {
        "uid": f"uid-of-{name}",
        "resourceVersion": str(minute),
        "creationTimestamp": f"2026-12-17T07:{minute:02}:00Z",
        **manifest["metadata"],
    }
    if node is None:
        return {**manifest, "metadata": metadata}
    status = {"phase": "Running", "startTime": f"2026-12-17T07:{minute:02}:01Z"}
    return {
        **manifest,
        "metadata": metadata,
        "spec": {**manifest["spec"], "nodeName": node},
        "status": status,
    }


def _story() -> list[Change]:
    """A gang of two waits for `early` to end. `late` and `brief` come later and start; `brief` is deleted."""
    waiting = [
        _made(group("big", 2), 10),
        *(_made(pod(f"big-{each}", gpu=8, group="big"), 10) for each in "ab"),
    ]
    refused = {
        "type": "PodScheduled",
        "status": "False",
        "reason": "Unschedulable",
        "message": "0/2 nodes are available: 1 Insufficient nvidia.com/gpu.",
        "lastTransitionTime": "2026-12-17T07:10:01Z",
    }
    told = {**waiting[1], "status": {"phase": "Pending", "conditions": [refused]}}
    later = [pod("late", gpu=1), pod("brief", gpu=2)]
    return [
        *({"type": "ADDED", "object": _made(node(each, gpu=8), 1)} for each in ("n1", "n2")),
        {"type": "ADDED", "object": _made(pod("early", gpu=4), 2, node="n1")},
        *({"type": "ADDED", "object": each} for each in waiting),
        {"type": "MODIFIED", "object": told},
        *({"type": "ADDED", "object": _made(each, 20)} for each in later),
        *({"type": "MODIFIED", "object": _made(each, 20, node="n2")} for each in later),
        {"type": "DELETED", "object": _made(later[1], 20, node="n2")},
    ]


def _why(folder: Path, *, listed: bool) -> Explanation:
    with observed(folder, _story(), listed=listed) as cluster:
        (waiter,) = list_queue(cluster.state, cluster.clock.now()).waiters
        told = why(cluster, POD_GROUP, "default/big")
        assert waiter.since == told.waiting_since == "2026-12-17T07:10:00.000000Z"
        return told


@pytest.mark.parametrize(
    ("listed", "overtakers"),
    [
        pytest.param(True, ["Pod/default/late"], id="a list has only what is still there"),
        pytest.param(False, ["Pod/default/brief", "Pod/default/late"], id="a watch has all"),
    ],
)
def test_why_lists_overtakers_and_gpu_users_for_observed_gang(
    tmp_path: Path, listed: bool, overtakers: list[str]
) -> None:
    told = _why(tmp_path, listed=listed)
    assert sorted(each.object for each in told.overtaken_by) == overtakers
    assert [(each.object, each.amount) for each in told.holders] == [
        ("Pod/default/early", "4"),
        ("Pod/default/late", "1"),
    ]
    assert {each.created for each in told.overtaken_by} == {"2026-12-17T07:20:00.000000Z"}


def test_timeline_of_observed_gang_has_usage_attempts_and_gpu_users(tmp_path: Path) -> None:
    """Its scheduler's refusal counts as an attempt, and the users of the nodes have their end times."""
    with observed(tmp_path, _story()) as cluster:
        found = build_timeline(cluster, about=(POD_GROUP, "default/big"))

    last = found.moments[-1].resources["nvidia.com/gpu"]
    assert (last.allocatable, last.in_use, last.waiting) == (16, 5, 16)
    assert [each.outcome for each in found.attempts] == ["unschedulable"]
    assert {(each.object, each.amount, each.until is None) for each in found.held} == {
        ("Pod/default/early", "4", True),
        ("Pod/default/late", "1", True),
        ("Pod/default/brief", "2", False),
    }


def _of_job(name: str, job: str, minute: int, *, on: str | None = None) -> dict[str, Any]:
    """A Pod with one GPU that a Job has made."""
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": job, "uid": f"uid-of-{job}", "controller": True}
    manifest = pod(name, gpu=1)
    metadata = {**manifest["metadata"], "ownerReferences": [owner]}
    return _made({**manifest, "metadata": metadata}, minute, node=on)


@pytest.mark.parametrize("others", [0, 1])
def test_pods_of_same_job_are_neither_listed_as_users_nor_deleted(tmp_path: Path, others: int) -> None:
    objects = [
        _made(node("n1", gpu=2 + others), 1),
        *(_of_job(f"train-{each}", "train", 10 + each, on="n1") for each in range(2)),
        *(_of_job(f"other-{each}", "other", 5, on="n1") for each in range(others)),
        _of_job("train-2", "train", 12),
    ]
    with observed(tmp_path, added(*objects)) as cluster:
        told = why(cluster, POD, "default/train-2", budget=SearchBudget(60))
    assert told.note.startswith("2 other Pods of Job train run and use 2 nvidia.com/gpu; ")
    assert [each.workload for each in told.holders] == ["Job/default/other"] * others
    deleted = [each.subjects for each in told.would_help if each.kind == "delete"]
    assert deleted == [("Job/default/other",)] * others
