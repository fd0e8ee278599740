"""A gang of which another scheduler, or Kueue, has preempted Pods: why says when, and for what."""

from pathlib import Path

import pytest

from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.interpreting.describing.event_summaries import summarize_event
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.questions.named_objects import Purpose, resolve_name
from ganger.questions.notes import collect_notes
from ganger.questions.targets import NameQuery
from ganger.store.engine import Store
from ganger.why.question import why
from support.objects.build import Manifest, group, node, pod
from support.running.advising import Advising
from support.running.observed import observed, recorded


@pytest.mark.parametrize(
    ("recording", "gang", "verdict", "text"),
    [
        pytest.param(
            "coscheduling/preempted",
            "default/batch",
            VerdictKind.PARTLY_SCHEDULED,
            "batch-0, batch-1 were preempted at 2026-12-17T07:27:14Z by PodGroup default/urgent",
            id="some Pods",
        ),
        pytest.param(
            "kueue/preempted",
            "default/job-batch-96345",
            VerdictKind.GATED,
            "it was preempted at 2026-12-17T07:06:07Z by Job default/urgent",
            id="the whole gang",
        ),
    ],
)
def test_why_of_preempted_gang_names_time_and_preemptor(
    recording: str, gang: str, verdict: VerdictKind, text: str, tmp_path: Path
) -> None:
    with observed(tmp_path, recorded(recording)) as cluster:
        told = why(cluster, POD_GROUP, gang)
    assert told.verdict is verdict
    assert told.note.endswith(f"; {text}")


@pytest.mark.parametrize("recording", ["coscheduling/preempted", "kueue/preempted", "volcano/preempted"])
def test_why_of_preemptor_does_not_call_it_preempted(recording: str, tmp_path: Path) -> None:
    with observed(tmp_path, recorded(recording)) as cluster:
        (gang,) = [key for key in cluster.state.groups if "urgent" in key]
        assert "preempted" not in why(cluster, POD_GROUP, gang).note


def test_why_of_preempted_member_names_time_and_preemptor(tmp_path: Path) -> None:
    with observed(tmp_path, recorded("coscheduling/preempted")) as cluster:
        note = why(cluster, POD, "default/batch-0").note
    assert note.endswith("it was preempted at 2026-12-17T07:27:14Z by PodGroup default/urgent")


def _disrupted_pod(uid: str = "u", status: str = "True", reason: str = "PreemptionByScheduler") -> Manifest:
    made = pod("p", node="n1")
    made["metadata"]["uid"] = uid
    return {
        **made,
        "status": {"conditions": [{"type": "DisruptionTarget", "status": status, "reason": reason}]},
    }


@pytest.mark.parametrize(
    ("change", "then", "is_told"),
    [
        pytest.param("MODIFIED", _disrupted_pod(), True, id="still there"),
        pytest.param("DELETED", _disrupted_pod(), True, id="deleted"),
        pytest.param("MODIFIED", _disrupted_pod(status="False", reason=""), False, id="taken back"),
        pytest.param(
            "ADDED", _disrupted_pod("v", reason="EvictionByEvictionAPI"), False, id="another Pod, drained"
        ),
    ],
)
def test_why_reports_pod_preemption_unless_revoked_or_pod_replaced(
    sqlite_store: Store, change: str, then: Manifest, is_told: bool
) -> None:
    record = Advising(sqlite_store, node("n1"), _disrupted_pod())
    record.write([{"type": change, "object": then}])
    assert ("it was preempted at " in why(record.cluster, POD, "default/p").note) is is_told


@pytest.mark.parametrize(
    ("reason", "author"),
    [
        ("PreemptionByScheduler", "default-scheduler"),
        ("EvictionByEvictionAPI", "kube-apiserver"),
        ("DeletionByTaintManager", "kube-controller-manager"),
        ("TerminationByKubelet", "kubelet"),
    ],
)
def test_history_names_what_has_disrupted_a_pod(sqlite_store: Store, reason: str, author: str) -> None:
    cluster = Advising(sqlite_store, node("n1"), _disrupted_pod(reason=reason)).cluster
    (said,) = cluster.log.events_of_type("VerdictObserved")
    assert (
        summarize_event(cluster.event(said.position).payload, "Pod/default/p") == f"{author} says: {reason}"
    )


@pytest.mark.parametrize(
    ("reason", "verb"), [("PreemptionByScheduler", "preempted"), ("EvictionByEvictionAPI", "evicted")]
)
def test_preemption_or_eviction_is_still_reported_after_pod_is_replaced(
    sqlite_store: Store, reason: str, verb: str
) -> None:
    record = Advising(sqlite_store, node("n1"))
    pods = {
        "etl-a": _disrupted_pod("a", reason=reason),
        "etl2-a": _disrupted_pod("b", reason=reason),
        "etl-b": pod("p"),
    }
    for name, made in pods.items():
        made["metadata"] |= {"name": name, "ownerReferences": [{"kind": "Job", "name": name[:-2]}]}
    record.see(*pods.values())
    record.write([{"type": "DELETED", "object": pods[name]} for name in ("etl-a", "etl2-a")])

    with collect_notes() as notes:
        target = NameQuery(("job/default/etl",), "default", only=False)
        assert resolve_name(record.cluster, target, Purpose.OBJECT).subject == "Pod/default/etl-b"
    assert f"of its deleted Pods, etl-a was {verb} at " in notes[-1]
    assert f"it was {verb} at " in why(record.cluster, POD, "default/etl-a").note


@pytest.mark.parametrize(("phase", "verdict"), [("Succeeded", "Scheduled"), ("Failed", "PartlyScheduled")])
def test_succeeded_member_counts_toward_minimum_but_failed_one_does_not(
    sqlite_store: Store, phase: str, verdict: str
) -> None:
    victim, stays, replacement = (pod(name, group="g", node="n1") for name in "abc")
    record = Advising(
        sqlite_store, node("n1"), group("g", 2), victim | {"status": _disrupted_pod()["status"]}, stays
    )
    record.write([{"type": "DELETED", "object": victim}])
    record.see(replacement, replacement | {"status": {"phase": phase}})
    assert why(record.cluster, POD_GROUP, "default/g").verdict == verdict
