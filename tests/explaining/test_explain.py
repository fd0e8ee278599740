"""`why`, from States that real events fold to."""

from collections.abc import Callable
from typing import Any

import msgspec
import pytest

from ganger.domain import events as ev
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.messages import GATED_MESSAGE, NO_VICTIMS
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.state.snapshots.codec import encode_state
from ganger.interpreting.describing.figures.attempts import Figures, Reason
from ganger.interpreting.describing.figures.node_use import OnNode
from ganger.interpreting.describing.figures.rivals import EntityAhead
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.why.answer.explanation import explanation_at_level
from support.objects.build import GPU, VIRTUAL_START_US, MemoryLog, composite, group, node, pod
from support.questions.analysis import analysis_of

GROUP = "PodGroup/default/trainer"


def gang(members: int, *, gpu: int = 8, **spec: Any) -> list[dict[str, Any]]:
    return [pod(f"trainer-{index}", gpu=gpu, group="trainer", **spec) for index in range(members)]


def refused() -> MemoryLog:
    """A gang of 4, 3 GPUs each, on three nodes with 4 GPUs: one member too many."""
    nodes = [node(f"n{index}", gpu=4) for index in range(3)]
    return MemoryLog(*nodes, group("trainer", 4), *gang(5, gpu=3, cpu="2")).decide()


def two_ahead() -> MemoryLog:
    return (
        MemoryLog(
            node("n1"),
            group("urgent", 1, priority=10),
            pod("urgent-0", group="urgent", priority=10),
            group("early", 1),
            pod("early-0", group="early"),
        )
        .wait(1)
        .add(group("trainer", 1), *gang(1))
    )


def too_few() -> MemoryLog:
    return MemoryLog(node("n1", gpu=8), group("trainer", 8), *gang(5))


def gated_member() -> MemoryLog:
    members = gang(2)
    members[1] = pod("trainer-1", group="trainer", gates=["example.com/data", "example.com/quota"])
    return MemoryLog(node("n1", gpu=80), group("trainer", 2), *members)


def no_group() -> MemoryLog:
    return MemoryLog(node("n1", gpu=8), *gang(1))


def mixed_priorities() -> MemoryLog:
    return MemoryLog(node("n1", gpu=80), group("trainer", 1), *gang(2, priority=5)).decide()


def running() -> MemoryLog:
    return MemoryLog(node("n1", gpu=8), node("n2", gpu=8), group("trainer", 2), *gang(2)).decide()


def one_left_over() -> MemoryLog:
    return MemoryLog(node("n1", gpu=8), node("n2", gpu=8), group("trainer", 2), *gang(3)).decide()


def finished() -> MemoryLog:
    status = msgspec.Raw(canonical_json({"phase": "Succeeded"}))
    story = running()
    for member in list(story.state.pods.values()):
        story.append(ev.PodUpdated(key=member.key, group=member.group, node=member.node, status=status))
    return story


def dying_group() -> MemoryLog:
    deletion = ev.Deletion(at=VIRTUAL_START_US, grace=0)
    return running().append(ev.PodGroupUpdated(key="default/trainer", deletion=deletion))


def binding_failed() -> MemoryLog:
    story = MemoryLog(node("n1", gpu=8), pod("a", gpu=1)).decide()
    return story.append(ev.BindingFailed(pod="default/a", uid="uid-of-a", node="n1", message="no such luck"))


REFUSAL = f"minCount (4) cannot be satisfied: 3 scheduled, 0 remaining, pod group preemption: {NO_VICTIMS}"
RETRIED = "retried when a suitable node appears, or {usage} freed"
SHORT_OF_GPUS = "0/3 nodes are available: 3 Insufficient nvidia.com/gpu."


@pytest.mark.parametrize(
    ("story", "subject", "verdict", "lane", "summary", "note"),
    [
        pytest.param(
            two_ahead,
            GROUP,
            VerdictKind.PENDING,
            "active",
            "",
            "it is number 3 of 3 in the active queue",
            id="a group in line",
        ),
        pytest.param(
            two_ahead,
            "Pod/default/trainer-0",
            VerdictKind.PENDING,
            "active",
            "",
            "it is number 3 of 3 in the active queue",
            id="a member in line",
        ),
        pytest.param(
            too_few,
            GROUP,
            VerdictKind.GATED,
            "gated",
            "waiting for minCount pods from a gang to appear in scheduling queue",
            "5 of 8 members exist",
            id="members missing",
        ),
        pytest.param(
            gated_member,
            GROUP,
            VerdictKind.GATED,
            "gated",
            "waiting for scheduling gates: [example.com/data example.com/quota]",
            "1 of 2 members has scheduling gates, so the whole group is waiting",
            id="a member has gates",
        ),
        pytest.param(
            gated_member,
            "Pod/default/trainer-1",
            VerdictKind.GATED,
            "gated",
            GATED_MESSAGE,
            "1 of 2 members has scheduling gates, so the whole group is waiting",
            id="the member with gates",
        ),
        pytest.param(
            gated_member,
            "Pod/default/trainer-0",
            VerdictKind.GATED,
            "gated",
            "waiting for scheduling gates: [example.com/data example.com/quota]",
            "1 of 2 members has scheduling gates, so the whole group is waiting",
            id="a sibling of the member with gates",
        ),
        pytest.param(
            no_group,
            "Pod/default/trainer-0",
            VerdictKind.GATED,
            "incomplete",
            'waiting for pods\'s pod group "trainer" to appear in scheduling queue',
            "PodGroup default/trainer does not exist",
            id="the group is missing",
        ),
        pytest.param(
            lambda: MemoryLog(group("trainer", 8)),
            GROUP,
            VerdictKind.GATED,
            None,
            "",
            "it has no Pods",
            id="a group without members",
        ),
        pytest.param(
            lambda: MemoryLog(group("trainer", 1), *gang(1, schedulerName="other")),
            GROUP,
            VerdictKind.GATED,
            None,
            "",
            "its 1 Pod uses another scheduler",
            id="a group of another scheduler's Pods",
        ),
        pytest.param(
            lambda: MemoryLog(*gang(1, schedulerName="other")),
            "Pod/default/trainer-0",
            VerdictKind.PRESENT,
            None,
            "",
            "it uses another scheduler: spec.schedulerName is other",
            id="another scheduler's Pod",
        ),
        pytest.param(
            refused,
            GROUP,
            VerdictKind.UNSCHEDULABLE,
            "backoff",
            REFUSAL,
            "it is in backoff until 2026-01-01T00:00:02Z, then retried when something changes",
            id="a refused gang backs off",
        ),
        pytest.param(
            lambda: refused().wait(1).add(node("n9", gpu=8)),
            GROUP,
            VerdictKind.UNSCHEDULABLE,
            "backoff",
            REFUSAL,
            "it is in backoff and will be retried at 2026-01-01T00:00:02Z",
            id="a refused gang backs off, woken",
        ),
        pytest.param(
            lambda: refused().wait(2),
            GROUP,
            VerdictKind.UNSCHEDULABLE,
            "unschedulable",
            REFUSAL,
            RETRIED.format(usage="CPU, GPUs or a Pod slot are"),
            id="a refused gang at rest",
        ),
        pytest.param(
            lambda: refused().wait(2).add(node("n9", gpu=8)),
            GROUP,
            VerdictKind.UNSCHEDULABLE,
            "active",
            REFUSAL,
            "it is number 1 of 1 in the active queue",
            id="a refused gang, due again",
        ),
        pytest.param(
            lambda: refused().wait(2),
            "Pod/default/trainer-0",
            VerdictKind.UNSCHEDULABLE,
            "unschedulable",
            f"pod group is unschedulable, {REFUSAL}",
            "it fits, but its group was not scheduled; "
            + RETRIED.format(usage="CPU, GPUs or a Pod slot are"),
            id="a member that had a place",
        ),
        pytest.param(
            lambda: refused().wait(2),
            "Pod/default/trainer-4",
            VerdictKind.UNSCHEDULABLE,
            "unschedulable",
            SHORT_OF_GPUS,
            f"it does not fit on any node; {RETRIED.format(usage='CPU, GPUs or a Pod slot are')}",
            id="a member that fitted nowhere",
        ),
        pytest.param(
            lambda: refused().add(pod("trainer-9", gpu=1, group="trainer")).wait(1),
            "Pod/default/trainer-9",
            VerdictKind.PENDING,
            "backoff",
            "",
            "it was created after the last attempt of its group; "
            "it is in backoff and will be retried at 2026-01-01T00:00:02Z",
            id="a member that came after the attempt",
        ),
        pytest.param(
            lambda: MemoryLog(node("n1"), group("trainer", 3), *gang(4, gpu=1)).decide().wait(2),
            "Pod/default/trainer-3",
            VerdictKind.UNSCHEDULABLE,
            "unschedulable",
            "minCount (3) cannot be satisfied: 0 scheduled, 2 remaining",
            "it was not tried: its group could no longer reach its minimum; "
            + RETRIED.format(usage="GPUs or a Pod slot is"),
            id="a member that was not tried",
        ),
        pytest.param(
            mixed_priorities,
            GROUP,
            VerdictKind.SCHEDULER_ERROR,
            "backoff",
            "all pods in a single pod group should have the same priority as the pod group's priority, "
            "got 5 and 0",
            "it is in backoff until 2026-01-01T00:00:02Z, then retried when something changes",
            id="members that do not agree",
        ),
        pytest.param(
            running,
            GROUP,
            VerdictKind.SCHEDULED,
            None,
            "",
            "2 members running, none pending",
            id="a gang on nodes",
        ),
        pytest.param(
            running,
            "Pod/default/trainer-0",
            VerdictKind.SCHEDULED,
            None,
            "Successfully assigned default/trainer-0 to n1",
            "it is on n1, bound by attempt 1 at position 6",
            id="a member on its node",
        ),
        pytest.param(
            lambda: running().append(ev.NodeDeleted(key="n1", uid="uid-of-n1")),
            "Pod/default/trainer-0",
            VerdictKind.SCHEDULED,
            None,
            "Successfully assigned default/trainer-0 to n1",
            "it is on n1 (no longer in the cluster), bound by attempt 1 at position 6",
            id="a member on a node that is gone",
        ),
        pytest.param(
            lambda: MemoryLog(node("n1"), pod("a", node="n1")),
            "Pod/default/a",
            VerdictKind.SCHEDULED,
            None,
            "",
            "it is on n1, set by spec.nodeName of its manifest",
            id="a Pod created on its node",
        ),
        pytest.param(
            lambda: running().append(
                ev.PodUpdated(key="default/trainer-0", deletion=ev.Deletion(at=VIRTUAL_START_US, grace=30))
            ),
            "Pod/default/trainer-0",
            VerdictKind.SCHEDULED,
            None,
            "Successfully assigned default/trainer-0 to n1",
            "it is on n1, bound by attempt 1 at position 6; "
            "it was deleted at 2026-01-01T00:00:00Z, with a grace period of 30s",
            id="a member that is being deleted",
        ),
        pytest.param(
            finished,
            GROUP,
            VerdictKind.SCHEDULED,
            None,
            "",
            "2 finished, none pending",
            id="a gang that has ended",
        ),
        pytest.param(
            finished,
            "Pod/default/trainer-0",
            VerdictKind.SCHEDULED,
            None,
            "Successfully assigned default/trainer-0 to n1",
            "it finished (Succeeded) on n1, bound by attempt 1 at position 6",
            id="a member that has ended",
        ),
        pytest.param(
            one_left_over,
            GROUP,
            VerdictKind.PARTLY_SCHEDULED,
            "backoff",
            f"pod group is unschedulable, pod group preemption: {NO_VICTIMS}",
            "2 members running, 1 pending; "
            "it is in backoff until 2026-01-01T00:00:02Z, then retried when something changes",
            id="a gang with a member left over",
        ),
        pytest.param(
            dying_group,
            GROUP,
            VerdictKind.SCHEDULED,
            None,
            "",
            "2 members running, none pending; "
            "it was deleted at 2026-01-01T00:00:00Z and stays until its Pods have ended",
            id="a gang that is to be deleted",
        ),
        pytest.param(
            lambda: MemoryLog(node("n1", gpu=2), pod("a", gpu=4)).decide().wait(2),
            "Pod/default/a",
            VerdictKind.UNSCHEDULABLE,
            "unschedulable",
            "0/1 nodes are available: 1 Insufficient nvidia.com/gpu. preemption: 0/1 nodes are available: "
            "1 Preemption is not helpful for scheduling.",
            RETRIED.format(usage="GPUs or a Pod slot is"),
            id="a single Pod",
        ),
        pytest.param(
            lambda: MemoryLog(pod("a", gates=["example.com/data"])),
            "Pod/default/a",
            VerdictKind.GATED,
            "gated",
            GATED_MESSAGE,
            "it is gated: waiting for scheduling gates: [example.com/data]",
            id="a single Pod with a gate",
        ),
        pytest.param(
            binding_failed,
            "Pod/default/a",
            VerdictKind.SCHEDULER_ERROR,
            "backoff",
            "no such luck",
            "it is in backoff and will be retried at 2026-01-01T00:00:02Z",
            id="a Pod that its node did not take",
        ),
        pytest.param(
            running,
            "Node/n1",
            VerdictKind.PRESENT,
            None,
            "",
            "1 Pod is on it",
            id="a node",
        ),
        pytest.param(
            lambda: MemoryLog(
                node("n1", unschedulable=True, taints=[{"key": "gpu", "value": "a", "effect": "NoSchedule"}])
            ),
            "Node/n1",
            VerdictKind.UNSCHEDULABLE,
            None,
            "",
            "0 Pods are on it; it is cordoned (spec.unschedulable); its taints are gpu=a:NoSchedule",
            id="a cordoned node",
        ),
        pytest.param(
            lambda: MemoryLog({"kind": "PriorityClass", "metadata": {"name": "high"}, "value": 1000}),
            "PriorityClass/high",
            VerdictKind.PRESENT,
            None,
            "",
            "it gives priority 1000",
            id="a priority class",
        ),
        pytest.param(
            lambda: MemoryLog({"kind": "Namespace", "metadata": {"name": "team"}}),
            "Namespace/team",
            VerdictKind.PRESENT,
            None,
            "",
            "it exists; this kind of object is not scheduled",
            id="a namespace",
        ),
    ],
)
def test_why_gives_verdict_lane_summary_and_note_for_each_object_state(
    story: Callable[[], MemoryLog],
    subject: str,
    verdict: VerdictKind,
    lane: str | None,
    summary: str,
    note: str,
) -> None:
    told = analysis_of(story(), subject)
    assert (told.verdict, told.lane, told.summary, told.note) == (verdict, lane, summary, note)


def test_refused_gang_shows_quorum_node_reasons_and_resource_amounts() -> None:
    told = analysis_of(refused().wait(2), GROUP)
    (shape,) = told.shapes
    assert told.quorum is not None
    assert (told.quorum.created, told.quorum.scheduled, told.quorum.placeable) == (5, 0, 3)
    assert (shape.pods, shape.message, shape.total_nodes) == (("trainer-3", "trainer-4"), SHORT_OF_GPUS, 3)
    assert shape.requests == {"cpu": "2", GPU: "3"}
    assert shape.nodes == (
        Reason(
            reason="Insufficient nvidia.com/gpu",
            filter="NodeResourcesFit",
            count=3,
            preemption_may_help=True,
            examples=("n0", "n1", "n2"),
        ),
    )
    assert shape.resources == (
        Figures(name=GPU, asked="3", free_on_best_node="1", free_in_cluster="3"),
        Figures(name="cpu", asked="2", free_on_best_node="6", free_in_cluster="18"),
    )
    assert (told.fitted, told.untried) == (("trainer-0", "trainer-1", "trainer-2"), ())
    assert told.preemption is not None
    assert (told.preemption.tried, told.preemption.outcome) == (True, NO_VICTIMS)
    assert told.next_try is None
    assert {"NodeAdded", "NodeUpdated", "PodDeleted"} <= set(told.woken_by)


def test_explanation_gives_number_outcome_and_log_positions_of_attempt() -> None:
    story = refused().wait(2)
    attempt = analysis_of(story, GROUP).attempt
    assert attempt is not None
    assert (attempt.position, attempt.snapshot_position, attempt.findings_position) == (10, 9, 10)
    assert (attempt.number, attempt.outcome) == (1, "unschedulable")


def test_repeated_attempt_shows_findings_of_earlier_attempt() -> None:
    story = refused().wait(2)
    story.append(ev.SchedulerConfigured(retry="byClock")).decide()
    told = analysis_of(story, GROUP)
    assert told.attempt is not None
    assert (told.attempt.position, told.attempt.findings_position, told.attempt.number) == (12, 10, 2)
    assert told.summary == REFUSAL
    assert told.shapes == analysis_of(refused(), GROUP).shapes


def test_fitting_and_unfitting_members_show_same_failure_details() -> None:
    story = refused()
    fitted, misfit = analysis_of(story, "Pod/default/trainer-0"), analysis_of(story, "Pod/default/trainer-3")
    assert fitted.shapes == misfit.shapes != ()
    assert fitted.entity == misfit.entity == GROUP


def test_queue_position_lists_entities_ahead_with_reasons() -> None:
    line = analysis_of(two_ahead(), GROUP).line
    assert line is not None
    assert (line.place, line.length) == (3, 3)
    assert line.ahead == (
        EntityAhead(entity="PodGroup/default/urgent", because="has priority 10, this one has 0"),
        EntityAhead(
            entity="PodGroup/default/early",
            because=(
                f"queued at {rfc3339_micro(VIRTUAL_START_US)}, "
                f"this one at {rfc3339_micro(VIRTUAL_START_US + 1_000_000)}"
            ),
        ),
    )


@pytest.mark.parametrize(
    ("story", "subject", "missing", "woken_by"),
    [
        pytest.param(too_few, GROUP, ("3 Pods",), ("PodAdded", "PodGroupUpdated"), id="members"),
        pytest.param(
            gated_member,
            GROUP,
            ("scheduling gates of Pod trainer-1: example.com/data, example.com/quota",),
            ("PodUpdated", "PodDeleted"),
            id="gates",
        ),
        pytest.param(lambda: MemoryLog(group("trainer", 1)), GROUP, ("1 Pod",), (), id="all members"),
        pytest.param(refused, GROUP, (), analysis_of(refused(), GROUP).woken_by, id="nothing"),
    ],
)
def test_gang_lists_missing_members_and_events_that_trigger_retry(
    story: Callable[[], MemoryLog], subject: str, missing: tuple[str, ...], woken_by: tuple[str, ...]
) -> None:
    told = analysis_of(story(), subject)
    assert told.quorum is not None
    assert (told.quorum.missing, told.woken_by) == (missing, woken_by)


def test_bound_members_are_listed_by_node() -> None:
    told = analysis_of(one_left_over(), GROUP)
    assert told.bound == (OnNode(node="n1", pods=("trainer-0",)), OnNode(node="n2", pods=("trainer-1",)))
    assert told.since == rfc3339_micro(VIRTUAL_START_US)


def test_why_node_lists_pods_and_allocatable_used_and_free_resources() -> None:
    told = analysis_of(running(), "Node/n1")
    assert told.bound == (OnNode(node="n1", pods=("default/trainer-0",)),)
    figures = {each.name: (each.allocatable, each.used, each.free) for each in told.capacity}
    assert next(iter(figures)) == "pods"
    assert figures["pods"] == ("110", "1", "109")
    assert figures["memory"] == ("32Gi", "0", "32Gi")
    assert figures[GPU] == ("8", "8", "0")


@pytest.mark.parametrize(
    ("story", "subject", "placed"),
    [
        pytest.param(running, GROUP, True, id="on nodes"),
        pytest.param(running, "Node/n1", True, id="nothing to be placed"),
        pytest.param(one_left_over, GROUP, False, id="one left over"),
        pytest.param(refused, GROUP, False, id="refused"),
        pytest.param(
            lambda: MemoryLog(*gang(1, schedulerName="other")), "Pod/default/trainer-0", False, id="foreign"
        ),
    ],
)
def test_placed_is_true_only_if_no_pod_lacks_a_node(
    story: Callable[[], MemoryLog], subject: str, placed: bool
) -> None:
    assert analysis_of(story(), subject).placed is placed


@pytest.mark.parametrize(
    ("story", "proof", "argument"),
    [
        pytest.param(
            lambda: MemoryLog(node("n1", gpu=8), group("trainer", 4), *gang(4, gpu=4)),
            "infeasible",
            "the 4 members needed request 16 nvidia.com/gpu, the whole cluster has 8",
            id="more than the cluster has",
        ),
        pytest.param(
            lambda: MemoryLog(
                node("n1", gpu=8), pod("a", gpu=6, node="n1"), group("trainer", 2), *gang(2, gpu=4)
            ),
            "infeasible",
            "the 2 members needed request 8 nvidia.com/gpu, the whole cluster has 2 free",
            id="more than is free",
        ),
        pytest.param(
            refused,
            "infeasible",
            "at most 3 of the 4 members needed fit",
            id="in pieces too small",
        ),
        pytest.param(
            lambda: MemoryLog(node("n1"), group("trainer", 2), *gang(2, gpu=1)),
            "infeasible",
            "the 2 members needed request 2 nvidia.com/gpu, the whole cluster has 0",
            id="of what no node has",
        ),
        pytest.param(
            lambda: MemoryLog(group("trainer", 1), *gang(1)),
            "infeasible",
            "there are no nodes",
            id="no nodes",
        ),
        pytest.param(
            lambda: MemoryLog(node("n1", gpu=8, unschedulable=True), pod("a", gpu=1)),
            "infeasible",
            "it does not fit on the only node",
            id="a single Pod",
        ),
        pytest.param(
            lambda: MemoryLog(
                node("n1", gpu=4),
                node("n2", gpu=4),
                group("trainer", 3),
                pod("small-0", gpu=1, group="trainer"),
                pod("small-1", gpu=1, group="trainer"),
                pod("big", gpu=4, group="trainer"),
            ),
            "notFound",
            None,
            id="a placement exists that was missed",
        ),
    ],
)
def test_unschedulable_entity_is_proved_infeasible_or_marked_not_found(
    story: Callable[[], MemoryLog], proof: str, argument: str | None
) -> None:
    refusal = story().decide()
    (subject,) = refusal.state.queue.entities
    told = analysis_of(refusal, subject)
    assert told.verdict is VerdictKind.UNSCHEDULABLE
    assert (told.proof, told.proof_by) == (proof, argument)


def test_gang_that_was_not_refused_has_no_infeasibility_proof() -> None:
    for story in (running(), too_few(), mixed_priorities(), two_ahead()):
        told = analysis_of(story, GROUP)
        assert (told.proof, told.proof_by) == (None, None)


def test_explanation_json_has_documented_field_names() -> None:
    told = msgspec.to_builtins(analysis_of(refused(), GROUP))
    assert set(told) >= set(
        "object at verdict summary lane attempts nextTry wokenBy quorum attempt shapes placements preemption "
        "proof wouldHelp".split()
    )
    assert set(told["object"]) == {"kind", "namespace", "name", "uid"}
    assert set(told["at"]) == {"position", "time"}
    assert set(told["quorum"]) >= {"policy", "minCount", "created", "scheduled", "placeable", "missing"}
    assert set(told["attempt"]) >= {"position", "snapshotPosition", "number", "scheduler"}
    assert set(told["shapes"][0]) >= {"pods", "requests", "message", "nodes", "resources"}
    assert set(told["shapes"][0]["nodes"][0]) == {
        "reason",
        "filter",
        "count",
        "preemptionMayHelp",
        "examples",
    }
    assert set(told["shapes"][0]["resources"][0]) == {"name", "asked", "freeOnBestNode", "freeInCluster"}
    assert set(told["preemption"]) >= {"tried", "outcome", "victims"}


def test_level_0_trims_explanation_and_level_4_is_rejected() -> None:
    told = analysis_of(refused(), GROUP)
    assert explanation_at_level(told, 1) is told
    brief = {"headline", "object", "at", "verdict", "summary", "note", "job", "started", "findings"}
    assert set(msgspec.to_builtins(explanation_at_level(told, 0))) == {"kind", *brief}
    with pytest.raises(ValueError, match="level: Invalid value: 4"):
        explanation_at_level(told, 4)


def test_composite_quorum_counts_only_direct_child_groups() -> None:
    story = MemoryLog(composite("job", 2), composite("part", 1, parentCompositePodGroupName="job"))
    story.add(group("trainer", 1, parentCompositePodGroupName="part"), *gang(1))
    told = analysis_of(story, "CompositePodGroup/default/job")
    assert (told.verdict, told.entity) == (VerdictKind.GATED, "CompositePodGroup/default/job")
    assert told.summary == 'waiting for composite pod group "job" tree to meet quorum'
    assert told.quorum is not None
    assert (told.quorum.created, told.quorum.ready, told.quorum.scheduled) == (1, 1, 0)
    assert told.quorum.missing == ("1 group with a quorum",)
    assert "PodGroupAdded" in told.woken_by
    story.add(node("n"), pod("trainer-9", group="trainer", node="n"))
    running = analysis_of(story, "CompositePodGroup/default/part").quorum
    assert running is not None
    assert (running.created, running.ready, running.scheduled) == (1, 1, 1)


def test_why_does_not_modify_state() -> None:
    story = refused()
    before = encode_state(story.state)
    for subject in (GROUP, "Pod/default/trainer-0", "Node/n1"):
        analysis_of(story, subject)
    assert encode_state(story.state) == before
