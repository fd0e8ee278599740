"""Every type of event in one line of plain English, as seen from one of its subjects."""

from typing import Any

import msgspec
import pytest

from ganger.domain import events as ev
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import CLAIM_KINDS
from ganger.interpreting.describing.event_summaries import summarize_event
from support.objects.build import VIRTUAL_START_US, Manifest, MemoryLog, event_for_manifest, group, node, pod
from support.objects.claim_kinds import example

POD = "Pod/default/a"
GROUP = "PodGroup/default/trainer"
NODE = "Node/n1"
DELETION = ev.Deletion(at=VIRTUAL_START_US, grace=30)


def raw(value: Any) -> msgspec.Raw:
    return msgspec.Raw(canonical_json(value))


def updated(manifest: Manifest) -> ev.Payload:
    return event_for_manifest(manifest, "Updated")


def attempt(number: int = 1, outcome: str = "unschedulable", **fields: Any) -> ev.GroupAttempted:
    return ev.GroupAttempted(
        at=VIRTUAL_START_US,
        entity=GROUP,
        number=number,
        outcome=outcome,
        scheduler="ganger",
        snapshot=1,
        **fields,
    )


def finding(**fields: Any) -> ev.GroupFinding:
    return ev.GroupFinding(created=3, group=GROUP, minimum=3, policy="gang", status="Unschedulable", **fields)


def refused(subject: str) -> ev.VerdictObserved:
    return ev.VerdictObserved(
        condition="PodScheduled",
        message="no room",
        reason="Unschedulable",
        scheduler="volcano",
        since=VIRTUAL_START_US,
        subject=subject,
        uid="u",
    )


def bare_manifest(kind: str, name: str = "x") -> Manifest:
    return {"kind": kind, "metadata": {"name": name}}


TAINTS = [{"key": "gpu", "effect": "NoSchedule"}]

UNBOUND = {
    "PersistentVolume": ": phase Pending",
    "PersistentVolumeClaim": ": phase Pending",
    "ResourceClaim": ": devices none",
}

CASES = [
    pytest.param(event_for_manifest(pod("a")), POD, "created", id="PodAdded"),
    pytest.param(event_for_manifest(pod("a", node="n1")), POD, "created on n1", id="PodAdded on a node"),
    pytest.param(
        event_for_manifest(pod("a", group="trainer")), GROUP, "Pod a created", id="PodAdded to its group"
    ),
    pytest.param(
        event_for_manifest(pod("a", node="n1")),
        NODE,
        "Pod default/a created on n1",
        id="PodAdded to its node",
    ),
    pytest.param(updated(pod("a")), POD, "changed", id="PodUpdated"),
    pytest.param(
        ev.PodUpdated(key="default/a", status=raw({"phase": "Running"})),
        POD,
        "is Running",
        id="PodUpdated, status",
    ),
    pytest.param(
        ev.PodUpdated(key="default/a", deletion=DELETION),
        POD,
        "is being deleted, grace period 30s",
        id="PodUpdated, deletion",
    ),
    pytest.param(ev.PodDeleted(key="default/a", uid="u"), POD, "deleted", id="PodDeleted"),
    pytest.param(
        ev.PodDeleted(key="default/a", uid="u", node="n1"),
        NODE,
        "Pod default/a deleted from n1",
        id="PodDeleted, bound",
    ),
    pytest.param(ev.PodBound(pod="default/a", uid="u", node="n1"), POD, "bound to n1", id="PodBound"),
    pytest.param(
        ev.PodNominated(pod="default/a", uid="u", node="n1"), POD, "nominated to n1", id="PodNominated"
    ),
    pytest.param(
        ev.PodNominated(pod="default/a", uid="u"),
        POD,
        "no longer nominated to a node",
        id="PodNominated, no more",
    ),
    pytest.param(
        ev.PodEvicted(
            at=VIRTUAL_START_US,
            grace=0,
            message="preempted",
            node="n1",
            pod="default/a",
            preemptor="default/b",
            uid="u",
        ),
        POD,
        "preempted on n1 by default/b: preempted",
        id="PodEvicted",
    ),
    pytest.param(
        ev.BindingFailed(message="no", node="n1", pod="default/a", uid="u"),
        POD,
        "binding to n1 failed: no",
        id="BindingFailed",
    ),
    pytest.param(
        ev.PodAssumed(pod="default/a", uid="u", node="n1"),
        POD,
        "has a place on n1, but is not bound yet",
        id="PodAssumed",
    ),
    pytest.param(
        ev.BindingCompleted(pod="default/a", uid="u", node="n1"), POD, "bound to n1", id="completed"
    ),
    pytest.param(
        ev.VolumeChosen(claim="default/c", node="n1"),
        "PersistentVolumeClaim/default/c",
        "gets a new volume for n1",
        id="VolumeChosen",
    ),
    *(
        pytest.param(event, "ResourceClaim/default/c", text, id=type(event).__name__)
        for event, text in [
            (
                ev.DevicesAllocated(
                    claim="default/c",
                    allocation=msgspec.Raw(
                        b'{"devices":{"results":[{"device":"d","driver":"g","pool":"p"}]}}'
                    ),
                ),
                "allocated: g/p/d",
            ),
            (ev.ClaimReserved(claim="default/c", consumer=POD, uid="u"), f"reserved for {POD}"),
            (ev.DevicesDeallocated(claim="default/c"), "deallocated"),
        ]
    ),
    pytest.param(
        ev.NodesHeld(entity=POD, room=(ev.HeldRoom(node="n1", pod="default/a", pods=1),)),
        POD,
        "reserves 1 node: n1",
        id="NodesHeld",
    ),
    pytest.param(ev.NodesHeld(entity=POD), POD, "no longer reserves nodes", id="a hold ends"),
    pytest.param(
        ev.HoldPaused(entity=POD, until=VIRTUAL_START_US),
        POD,
        "keeps losing its reserved nodes to higher priorities; "
        "it reserves no nodes until 2026-01-01T00:00:00Z",
        id="HoldPaused",
    ),
    pytest.param(
        ev.PreemptionPaused(entity=POD, until=VIRTUAL_START_US),
        POD,
        "has lost the capacity that its victims freed; its preemption is paused until 2026-01-01T00:00:00Z",
        id="PreemptionPaused",
    ),
    pytest.param(
        ev.PodStuck(pod="default/a", uid="u", node="n1", unreachable=True),
        POD,
        "is stuck in Terminating on n1: the node is unreachable; ganger no longer waits for its resources",
        id="PodStuck",
    ),
    pytest.param(
        ev.NodeRefused(pod="default/a", uid="u", node="n1", reason=ev.BINDING_REFUSED),
        POD,
        "may not be bound to n1; its job now avoids that node and tries other nodes first",
        id="NodeRefused",
    ),
    pytest.param(ev.PodPlaced(pod="default/a", uid="u", node="n1"), POD, "bound to n1", id="PodPlaced"),
    pytest.param(refused(POD), POD, "volcano says: Unschedulable: no room", id="VerdictObserved"),
    pytest.param(
        refused(POD),
        GROUP,
        "volcano says of Pod a: Unschedulable: no room",
        id="VerdictObserved, of a member",
    ),
    pytest.param(
        msgspec.structs.replace(refused(POD), reason="PreemptionByScheduler", message="other: preempting"),
        POD,
        "other says: PreemptionByScheduler: other: preempting",
        id="VerdictObserved, preempted by another scheduler",
    ),
    pytest.param(
        ev.ClusterObserved(source="watch"),
        "Scheduler",
        "the log begins to follow a cluster",
        id="ClusterObserved",
    ),
    pytest.param(
        ev.NotUnderstood(kind="Pod", key="default/a", error="no name"),
        POD,
        "cannot be read: no name",
        id="NotUnderstood",
    ),
    pytest.param(
        ev.NotWatched(cause="stopped", kinds=("nodes", "pods"), since=0),
        POD,
        "pods, nodes have not been watched since 1970-01-01T00:00:00Z because the recorder did not run",
        id="NotWatched",
    ),
    *(
        pytest.param(
            ev.ObjectObserved(kind=kind, key="default/a", uid="u", object=msgspec.Raw(body)),
            POD,
            text,
            id=kind,
        )
        for kind, body, text in [
            ("Job.batch", b"{}", "Job a created or changed"),
            ("PodStatus", b'{"status":{"phase":"Failed","reason":"OutOfcpu"}}', "is Failed: OutOfcpu"),
            (
                "Event",
                (
                    b'{"about":{"kind":"Pod","name":"a"},"by":"kubelet","message":"no","reason":"FailedMount",'
                    b'"metadata":{"namespace":"default"}}'
                ),
                "kubelet says: FailedMount: no",
            ),
        ]
    ),
    pytest.param(ev.ObjectGone(kind="Job.batch", key="default/a", uid="u"), POD, "Job a deleted", id="Gone"),
    pytest.param(ev.KindListed(kind="CSINode"), POD, "each CSINode of the cluster was read", id="KindListed"),
    pytest.param(
        ev.Advised(
            agreement=ev.DIFFERS,
            at=0,
            entity=POD,
            outcome=ev.WOULD_START,
            places=(ev.PodAndNode(node="n1", pod="default/a"),),
            scheduler="1",
            snapshot=1,
            uid="u",
        ),
        POD,
        "ganger finds: 1 Pod fits on n1 (its scheduler decided otherwise)",
        id="Advised",
    ),
    pytest.param(
        event_for_manifest(group("trainer", 3)), GROUP, "created: gang, minCount 3", id="PodGroupAdded"
    ),
    pytest.param(event_for_manifest(group("trainer")), GROUP, "created: basic", id="PodGroupAdded, basic"),
    pytest.param(updated(group("trainer", 2)), GROUP, "changed: gang, minCount 2", id="PodGroupUpdated"),
    pytest.param(
        ev.PodGroupUpdated(key="default/trainer", deletion=DELETION),
        GROUP,
        "is being deleted",
        id="PodGroupUpdated, deletion",
    ),
    pytest.param(ev.PodGroupDeleted(key="default/trainer", uid="u"), GROUP, "deleted", id="PodGroupDeleted"),
    pytest.param(
        event_for_manifest(node("n1", gpu=8)),
        NODE,
        "created: cpu 8, memory 32Gi, nvidia.com/gpu 8, pods 110",
        id="NodeAdded",
    ),
    pytest.param(
        updated(node("n1", unschedulable=True, taints=TAINTS)),
        NODE,
        "changed: cpu 8, memory 32Gi, pods 110, cordoned, tainted gpu:NoSchedule",
        id="NodeUpdated",
    ),
    pytest.param(ev.NodeDeleted(key="n1", uid="u"), NODE, "deleted", id="NodeDeleted"),
    pytest.param(
        ev.SchedulerConfigured(), "Scheduler", "the scheduler was configured", id="SchedulerConfigured"
    ),
    *(
        pytest.param(
            event_for_manifest(bare_manifest(kind), change),
            f"{kind}/x",
            summary + (": basic" if kind == "CompositePodGroup" else ""),
            id=f"{kind}{change}",
        )
        for kind in ("CompositePodGroup", "Workload", "PriorityClass", "PodDisruptionBudget", "Namespace")
        for change, summary in (("Added", "created"), ("Updated", "changed"))
    ),
    *(
        pytest.param(
            ev.PAYLOADS[f"{kind}Deleted"](key="x", uid="u"), f"{kind}/x", "deleted", id=f"{kind}Deleted"
        )
        for kind in (
            "CompositePodGroup",
            "Workload",
            "PriorityClass",
            "PodDisruptionBudget",
            "Namespace",
            *(each.name for each in CLAIM_KINDS),
        )
    ),
    *(
        pytest.param(
            ev.PAYLOADS[kind.name + change](
                key="x", object=msgspec.Raw(msgspec.json.encode(example(kind.name)))
            ),
            f"{kind.name}/x",
            summary + UNBOUND.get(kind.name, ""),
            id=kind.name + change,
        )
        for kind in CLAIM_KINDS
        for change, summary in (("Added", "created"), ("Updated", "changed"))
    ),
    pytest.param(
        attempt(groups=(finding(message="too few, and so on", text="too few"),)),
        GROUP,
        "attempt 1: Unschedulable: too few, and so on",
        id="GroupAttempted, refused",
    ),
    pytest.param(
        attempt(groups=(finding(message="too few", fitted=("default/a",)),)),
        POD,
        "attempt 1: Unschedulable: too few; it fits, but its group was not scheduled",
        id="GroupAttempted, to a member that fitted",
    ),
    pytest.param(
        attempt(2, "scheduled", groups=(finding(placed=3),)),
        GROUP,
        "attempt 2: Scheduled, 3 placed",
        id="GroupAttempted",
    ),
    pytest.param(
        attempt(outcome="scheduled"), POD, "attempt 1: Scheduled", id="GroupAttempted, a single Pod"
    ),
    pytest.param(
        attempt(outcome="error", groups=(finding(message="they differ"),)),
        POD,
        "attempt 1: SchedulerError: they differ",
        id="GroupAttempted, error",
    ),
]


@pytest.mark.parametrize(("payload", "subject", "expected"), CASES)
def test_each_log_event_type_has_the_expected_one_line_summary(
    payload: ev.Payload, subject: str, expected: str
) -> None:
    assert summarize_event(payload, subject) == expected


def test_every_type_of_event_has_a_case() -> None:
    assert {type(case.values[0]).__name__ for case in CASES} == set(ev.PAYLOADS)


def test_summary_of_a_repeated_attempt_shows_the_earlier_result() -> None:
    first = attempt(groups=(finding(message="too few"),))
    assert summarize_event(attempt(2, same_as=7), GROUP, first) == (
        "attempt 2: Unschedulable: too few (same result as at position 7)"
    )


def test_summary_of_a_refused_pod_has_the_schedulers_message() -> None:
    story = MemoryLog(node("n1", cpu="1"), pod("a", cpu=2000)).decide()
    assert summarize_event(story.events[-1].payload, POD).startswith(
        "attempt 1: Unschedulable: 0/1 nodes are available: 1 Insufficient cpu."
    )
