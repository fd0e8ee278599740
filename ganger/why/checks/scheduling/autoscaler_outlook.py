"""What an autoscaler means for a job that lacks nodes: by its replies, or else by a prediction."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.advising.scheduler_verdicts import find_scheduler_refusal
from ganger.domain.kube.phrase import phrase
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Pod
from ganger.interpreting.findings.codes import Code, Trait, codes_with
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy, Stage
from ganger.interpreting.findings.shortage import NodeShortage
from ganger.interpreting.workloads.controllers.disk_affinity import disk_requirements, shape_with_disks
from ganger.interpreting.workloads.controllers.scale_up import (
    SINGLE_ZONE_REMEDY,
    autoscaler_of,
    need_hidden_from_autoscaler,
    predict_autoscaler_help,
)
from ganger.interpreting.workloads.read_kinds.autoscaler_status import autoscaler_status
from ganger.interpreting.workloads.read_kinds.kueue import PROVISIONING
from ganger.interpreting.workloads.read_kinds.published_policy import published_policy
from ganger.interpreting.workloads.reporters.cluster_autoscaler import (
    CLUSTER_AUTOSCALER,
    HALTED,
    PRIORITY_CUTOFF,
    Distance,
    ScaleUpObstacle,
)
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import awaits_check_of
from ganger.why.checks.common.pod_faults import untested_remedy
from ganger.why.checks.common.program_logs import read_program_log_remedy
from ganger.why.checks.common.scale_up import autoscaler_replies_to_pods, pods_of_fixed_pools
from ganger.why.checks.scheduling.autoscaler import (
    autoscaler_component,
    count_lacking,
    no_scale_up_finding,
)
lazy from ganger.interpreting.workloads.controllers.node_groups import node_groups_for
lazy from ganger.why.case.planned_pods import plan_job_with_all_pods
lazy from ganger.why.checks.scheduling.shared_disks import may_share_one_node_disk

_FIRST_ANSWER_US: Final = 60 * SECOND
"""Cluster Autoscaler lets new Pods with GPUs wait for 30 seconds, and then answers in its next loop."""


def is_lack_of_nodes(finding: Finding) -> bool:
    """Whether more nodes of the right kind would end this cause."""
    is_of_room = finding.code == Code.SCHEDULING_ROOM and finding.resource is not None
    is_lifted = _code_at_scheduling(finding) in codes_with(Trait.LIFTED_BY_NEW_NODES)
    return finding.needs_change and (is_lifted or is_of_room)


def _code_at_scheduling(finding: Finding) -> str:
    return finding.later_code or finding.code


def _may_end_with_new_nodes(case: Case, finding: Finding) -> bool:
    if not finding.needs_change:
        return False
    if finding.code == Code.SCHEDULING_VOLUMES:
        return finding.lacks_nodes and _lacks_nodes_for_disks(case, finding)
    if case.state.node_records:
        return is_lack_of_nodes(finding)
    # Without any node, no filter refuses a Pod, so the lack can have another code.
    if finding.code == Code.SCHEDULING_MINIMUM:
        return _has_followers(case)
    return finding.has(Trait.LIFTED_BY_NEW_NODES) or finding.code == Code.SCHEDULING_ROOM


def _lacks_nodes_for_disks(case: Case, finding: Finding) -> bool:
    """Whether a count shows too few nodes where the disks are, and a new node could attach them."""
    pods = _pods_without_nodes(case, [finding])
    return any(map(disk_requirements, count_lacking(case, pods))) and not may_share_one_node_disk(case, pods)


class _LackOfNodes(NamedTuple):
    """The `causes` that new nodes may end, the `pods` that need these nodes, and all other findings."""

    causes: list[Finding]
    pods: list[Pod]
    others: list[Finding]

    @property
    def is_only_obstacle(self) -> bool:
        return not any(each.needs_change and each.stage is Stage.SCHEDULING for each in self.others)

    @property
    def absent_resources(self) -> list[str | None]:
        return [each.resource for each in self.causes if each.code == Code.SCHEDULING_RESOURCE_ABSENT]

    @property
    def on_present_nodes(self) -> list[Finding]:
        """The causes to show beside an autoscaler's answer. A count of today's nodes proves no `never`."""
        shown = (each for each in self.causes if each.code != Code.SCHEDULING_RESOURCE_ABSENT)
        return [replace(each, never=False) for each in shown]


def with_autoscaler_in_mind(case: Case, findings: Sequence[Finding]) -> Sequence[Finding]:
    """Return the findings with the autoscaler's answer, or with a prediction, before any lack of nodes."""
    if case.state.observed is None:
        return findings
    causes = [each for each in findings if _may_end_with_new_nodes(case, each)]
    if not causes:
        return findings
    autoscaler = seen = autoscaler_of((case.original or case).state)
    if not seen and awaits_check_of(case, PROVISIONING):
        autoscaler = CLUSTER_AUTOSCALER  # it answers ProvisioningRequests, even if it shows no other sign
    if not autoscaler:
        return [_with_zone_cures(case, each) if each is causes[0] else each for each in findings]
    others = [each for each in findings if each not in causes and not each.has(Trait.OF_AUTOSCALER)]
    lack = _LackOfNodes(causes, _pods_without_nodes(case, causes), others)
    fixed = pods_of_fixed_pools(case, lack.pods) if seen else []
    if fixed and len(fixed) == len(lack.pods):
        return findings
    answer = _reported_or_predicted_answer(case, autoscaler, lack, findings)
    if answer is None:
        return findings
    if answer.code == Code.SCHEDULING_NODE_COMING:
        if fixed and count_lacking(case, fixed):  # new nodes serve only its other Pods
            return [*others, *lack.on_present_nodes, answer]
        return [*others, *_findings_if_nodes_may_come(case, autoscaler, lack, answer)]
    return [*others, *_findings_if_no_node_comes(case, lack, answer)]


def _reported_or_predicted_answer(
    case: Case, autoscaler: str, lack: _LackOfNodes, findings: Sequence[Finding]
) -> Finding | None:
    """Return None if the autoscaler has no bearing on the job."""
    reported = next((each for each in findings if each.has(Trait.OF_AUTOSCALER)), None)
    if reported is None and autoscaler_replies_to_pods(case):
        return None  # its Pods are meant for nodes that no autoscaler manages
    if reported is not None and reported.code == Code.SCHEDULING_NO_SCALE_UP:
        return reported
    return _prediction(case, autoscaler, lack.pods, lack.causes, reported)


def _findings_if_nodes_may_come(
    case: Case, autoscaler: str, lack: _LackOfNodes, answer: Finding
) -> list[Finding]:
    """Return the answer alone, or after the lack of nodes if the autoscaler should have answered by now."""
    is_unanswered = answer.status is Effect.UNKNOWN and answer.is_unmodelled
    if not is_unanswered:
        return [answer]
    if not lack.is_only_obstacle:  # its Pods may not have asked for nodes yet
        return [replace(answer, clauses=(), remedies=(), is_unmodelled=False)]
    if autoscaler == CLUSTER_AUTOSCALER and _awaits_first_answer(case, lack.pods, lack.causes):
        return [_first_answer_finding()]
    return [*lack.on_present_nodes, answer]


def _findings_if_no_node_comes(case: Case, lack: _LackOfNodes, refusal: Finding) -> list[Finding]:
    """Return the autoscaler's refusal, and then the lack on today's nodes if these could serve the job."""
    cures = tuple(
        replace(each, is_exact_repair=lack.is_only_obstacle and each.kind == Fix.SCALE_UP)
        for each in refusal.remedies
    )
    resources = (*lack.absent_resources, *(each.resource for each in lack.causes))
    refusal = replace(refusal, remedies=cures, resource=next(filter(None, resources), None))
    if case.state.node_records and not lack.absent_resources and refusal.is_blocking:
        return [refusal, *lack.on_present_nodes]
    return [refusal]


def _with_zone_cures(case: Case, lack: Finding) -> Finding:
    """Add how a gang that needs one zone can ask for nodes. An autoscaler may show no sign until then."""
    need = _hidden_need(case, case.job.pending)
    if need is None or SINGLE_ZONE_REMEDY not in need.other_remedies:
        return lack
    cure = phrase("if you have an autoscaler, ", need.remedy, f", or {SINGLE_ZONE_REMEDY}")
    return replace(lack, remedies=(*lack.remedies, *untested_remedy(Fix.SCALE_UP, cure)))


def _hidden_need(case: Case, pods: Sequence[Pod]) -> ScaleUpObstacle | None:
    """Return the need that an autoscaler cannot see. If ganger's settings are unread, its Pods show them."""
    need = need_hidden_from_autoscaler(case.state, pods)
    if need is None or SINGLE_ZONE_REMEDY not in need.other_remedies:
        return need
    actual = case.original or case
    if actual.state.schedules or published_policy(actual.state, pods[0].spec.scheduler):
        return need
    return None if any(_asks_for_node(actual, pod) for pod in actual.job.pending[:1]) else need


def _asks_for_node(case: Case, pod: Pod) -> bool:
    refusal = find_scheduler_refusal(case.cluster, case.state, pod)
    return refusal is not None and (refusal.words.subject, refusal.words.reason) == (
        pod.subject,
        "Unschedulable",
    )


def _has_followers(case: Case) -> bool:
    groups = (case.state.groups.get(pod.group or "") for pod in case.job.pending[:1])
    return any(each and each.followers for each in groups)


def _pods_without_nodes(case: Case, lacks: Sequence[Finding]) -> list[Pod]:
    """Return the job's waiting Pods, and its future ones if a finding is about those."""
    if all(each.status is Effect.BLOCKS and each.code != Code.SCHEDULING_ROOM for each in lacks):
        return [pod for pod in case.job.pending if pod.deletion is None]
    return plan_job_with_all_pods(case).pods


def _prediction(
    case: Case, who: str, pods: Sequence[Pod], lacks: Sequence[Finding], coming: Finding | None
) -> Finding | None:
    """Return what the autoscaler is expected to do; `coming` if nothing speaks against those nodes."""
    if not pods:
        return coming
    codes, status = {each.code for each in lacks}, lacks[0].status
    # A job that is not admitted yet will not need today's nodes and new ones at once.
    lacking = count_lacking(case, pods, is_later=status is Effect.WOULD_BLOCK and case.forked_at is None)
    # If there is room by the counts, another rule excludes a Pod. A new node is beside no other Pod.
    wishes: list[Mapping[PodShape, int]] = (
        [lacking]
        if lacking
        else [
            {shape: 1}
            for shape in dict.fromkeys(shape_with_disks(case.state, pod) for pod in pods)
            if not _needs_neighbour(shape)
        ]
    )
    outlooks = (predict_autoscaler_help(case.state, who, each) for each in wishes)
    outlook = max(outlooks, key=lambda each: each.may_come[:1], default=None)
    if outlook is None or (all(map(_is_due_to_taints, lacks)) and not outlook.has_pools):
        return coming  # without its pools, new nodes are taken to be like the old ones
    obstacle = outlook.obstacle or (_hidden_need(case, pods) if outlook.may_come else None)
    if obstacle is not None and coming is not None and outlook.may_come:
        cures = obstacle.remedy, *obstacle.other_remedies
        return replace(
            coming,
            status=Effect.BLOCKS,
            is_unmodelled=True,
            summary=phrase(f"{who} is adding nodes, but ", obstacle.why),
            remedies=tuple(
                Remedy(kind=Fix.SCALE_UP, phrase=phrase(each), is_exact_repair=True) for each in cures
            ),
        )
    if coming is not None:
        return coming
    if who == CLUSTER_AUTOSCALER and outlook.may_come:
        in_status = [_obstacle_in_status(case, each) for each in wishes]
        obstacle = _priority_obstacle(pods) or obstacle or (in_status[0] if all(in_status) else None)
        obstacle = _with_halt(case, obstacle)
    if obstacle is not None:
        # A pool with a taint or other labels may be meant for other jobs than those on today's nodes.
        is_meant = obstacle.distance in (Distance.LIMIT, Distance.NOT_READY, Distance.OTHER)
        found = replace(
            no_scale_up_finding(case, lacking.total() or len(pods), who, obstacle, None), status=status
        )
        if obstacle.distance is Distance.LIMIT:  # some of its Pods may get a node
            found = replace(found, summary=phrase(f"{who} cannot add enough nodes because ", obstacle.why))
        return (
            found
            if is_meant or Code.SCHEDULING_RESOURCE_ABSENT in codes or not case.state.node_records
            else None
        )
    if not outlook.may_come:
        return None
    is_unanswered = status is Effect.BLOCKS and case.forked_at is None
    ask = read_program_log_remedy(case, autoscaler_component(who), "if no node comes, ")
    return Finding(
        code=Code.SCHEDULING_NODE_COMING,
        status=Effect.UNKNOWN,
        summary=("it needs new nodes, and ", *outlook.may_come),
        clauses=((f"ganger found no answer of {who} to its Pods",),) * is_unanswered,
        remedies=(ask,) * is_unanswered,
        not_judged=() if outlook.has_pools else (who,),
        is_unmodelled=is_unanswered,
    )


def _is_due_to_taints(lack: Finding) -> bool:
    """Whether taints close the nodes. If only those beside a disk are closed, the code is that of volumes."""
    if lack.code == Code.SCHEDULING_VOLUMES and isinstance(lack.shortage, NodeShortage):
        row = lack.shortage.rows[0]
        return not row.usable and any(nodes.verb == "has" for nodes in row.closed)
    return _code_at_scheduling(lack) == Code.SCHEDULING_TAINTS


def _with_halt(case: Case, obstacle: ScaleUpObstacle | None) -> ScaleUpObstacle | None:
    """Put the halt of Cluster Autoscaler before the obstacle that would remain after it."""
    status = autoscaler_status(case.state)
    if status is None or not status.is_halted:
        return obstacle
    if obstacle is None:
        return HALTED
    return obstacle._replace(
        why=phrase(HALTED.why, ", and also ", obstacle.why),
        remedy=phrase(HALTED.remedy, "; and ", obstacle.remedy),
        other_remedies=tuple(phrase(HALTED.remedy, "; and ", each) for each in obstacle.other_remedies),
        distance=HALTED.distance,
    )


def _priority_obstacle(pods: Sequence[Pod]) -> ScaleUpObstacle | None:
    if (priority := max(pod.spec.priority for pod in pods)) >= PRIORITY_CUTOFF:
        return None
    return ScaleUpObstacle(
        f"by default it ignores Pods with a priority below {PRIORITY_CUTOFF}, and these have {priority}",
        f"submit the job with a priority of at least {PRIORITY_CUTOFF}, or lower the autoscaler's "
        "--expendable-pods-priority-cutoff",
    )


def _obstacle_in_status(case: Case, shapes: Iterable[PodShape]) -> ScaleUpObstacle | None:
    obstacles = (node_groups_for(case.state, shape).obstacle_in_status() for shape in shapes)
    return next(filter(None, obstacles), None)


def _awaits_first_answer(case: Case, pods: Sequence[Pod], lacks: Sequence[Finding]) -> bool:
    """Whether the Pods are new. A selector stays the cause, unless an empty node group may match it."""
    status = autoscaler_status(case.state)
    has_empty_group = status is not None and any(not each.registered for each in status.groups)
    if not has_empty_group and any(each.code == Code.SCHEDULING_AFFINITY for each in lacks):
        return False
    return all(case.now - pod.created_us < _FIRST_ANSWER_US for pod in pods)


def _first_answer_finding() -> Finding:
    return Finding(
        code=Code.SCHEDULING_NODE_COMING,
        status=Effect.WAITS,
        summary=(f"it needs new nodes, and {CLUSTER_AUTOSCALER} has not answered yet",),
        clauses=(("the autoscaler lets new Pods wait for up to 30 seconds",),),
        remedies=untested_remedy(Fix.WAIT, "wait a minute, and ask again"),
    )


def _needs_neighbour(shape: PodShape) -> bool:
    terms = shape.peer.terms.affinity if shape.peer and shape.peer.terms else ()
    return any(each.topology_key == "kubernetes.io/hostname" for each in terms)
