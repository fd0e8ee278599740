"""What Cluster Autoscaler or Karpenter does for a job that lacks nodes. Today's nodes are not all nodes."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.advising.scheduler_verdicts import find_scheduler_refusal
from ganger.advising.unread_kinds import unread_kinds_hint
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Fix, Quoted, Refusal, Remedy, Stage
from ganger.domain.findings.phrase import Phrase, Private, Ref
from ganger.domain.findings.shortage import NodeShortage
from ganger.domain.kube.ages import format_duration
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.times import SECOND
from ganger.domain.kube.wording import by_count, count_noun, first_few
from ganger.domain.state.objects import Pod
from ganger.domain.workloads.controllers.autoscaler_signs import is_autoscaler_pod
from ganger.domain.workloads.controllers.disk_affinity import disk_requirements, shape_with_disks
from ganger.domain.workloads.controllers.free_room import FreeRoom
from ganger.domain.workloads.controllers.node_pools import POOL_LABEL, read_node_pools
from ganger.domain.workloads.controllers.scale_up import (
    SCALE_UP_TIMEOUT_US,
    SINGLE_ZONE_REMEDY,
    autoscaler_of,
    count_pods_without_room,
    nearest_obstacle,
    need_hidden_from_autoscaler,
    predict_autoscaler_help,
)
from ganger.domain.workloads.jobs.operators import OperatorSignature
from ganger.domain.workloads.read_kinds.autoscaler_status import autoscaler_status, status_key
from ganger.domain.workloads.read_kinds.node_pools import NODE_POOL
from ganger.domain.workloads.read_kinds.published_policy import published_policy
from ganger.domain.workloads.reporters.cluster_autoscaler import (
    CLUSTER_AUTOSCALER,
    HALTED,
    PRIORITY_CUTOFF,
    REFUSAL,
    Distance,
    ScaleUpAnswer,
    ScaleUpObstacle,
    has_reason,
    unknown_reason_obstacle,
)
from ganger.domain.workloads.reporters.karpenter import KARPENTER, NODE_CLAIM_EVENT_NAMESPACE
from ganger.why.case.case import Case
from ganger.why.case.message_causes import names_cause
from ganger.why.checks.check import Check
from ganger.why.checks.common.pod_faults import describe_pod_count, needed_pod_count, untested_remedy
from ganger.why.checks.common.program_logs import ClusterComponent, read_program_log_remedy
from ganger.why.checks.common.scale_up import autoscaler_replies_to_pods

_FIRST_ANSWER_US: Final = 60 * SECOND
"""Cluster Autoscaler lets new Pods with GPUs wait for 30 seconds, and then answers in its next loop."""
_ANSWERS: Final = (Code.SCHEDULING_NODE_COMING, Code.SCHEDULING_NO_SCALE_UP)
_LACKS: Final = frozenset(
    {
        Code.SCHEDULING_AFFINITY,
        Code.SCHEDULING_CORDONS,
        Code.SCHEDULING_PORTS,
        Code.SCHEDULING_RESOURCE_ABSENT,
        Code.SCHEDULING_RESOURCES,
        Code.SCHEDULING_TAINTS,
        Code.SCHEDULING_TOPOLOGY,
    }
)


class AutoscalerReportCheck(Check):
    """Reports what an autoscaler says about the Pods. `with_autoscaler_in_mind` adds what its pools allow.

    - `scheduling.nodeComing`: Cluster Autoscaler or Karpenter is adding nodes, or may add them. 15 minutes
      after the first scale-up for a Pod, ganger calls its node overdue.
    - `scheduling.noScaleUp`: The autoscaler adds no node that would help, by its own words or by its
      NodePools. For Karpenter, the answer names the pool that is nearest to success. If the cloud has no
      capacity for a NodeClaim, only Events in the namespace `default` show it. For Cluster Autoscaler, the
      answer has the reasons of the node groups that may suit the Pods.
    """

    codes = _ANSWERS

    def run(self, case: Case) -> Iterator[Finding]:
        replies = autoscaler_replies_to_pods(case)
        if (
            not replies
            or case.placement is None
            or (case.placement.cause is None and case.state.node_records)
        ):
            return
        coming, refused = (
            [each for _, each in replies if each.coming],
            [each for each in replies if not each[1].coming],
        )
        if not refused:
            yield _nodes_coming_finding(case, coming)
            return
        pod, answer = refused[0]
        obstacle = _obstacle_in(case, pod, answer, has_nodes_coming=bool(coming))
        if obstacle and obstacle.distance is Distance.INSTANCE_TYPE and _suits_only_static_nodes(case, pod):
            return
        own_count = len({each.key for each in case.job.pods} & {each.key for each, _ in refused})
        found = _no_scale_up_finding(case, own_count, answer.autoscaler, obstacle, answer.said)
        if not own_count:
            found = replace(
                found, summary=("its gang needs ", case.job_of(pod), ", which cannot get a new node")
            )
        if answer.autoscaler == KARPENTER and _are_suitable_nodes_outside_pools(case, pod):
            found = replace(found, allows_manual_nodes=True)
        more = [(_describe_coming_nodes(coming),)] if coming else []
        if answer.autoscaler == KARPENTER and not case.has_read_kind(NODE_POOL):
            more.append((f"its NodePools were not read: {unread_kinds_hint(case.state, [NODE_POOL.kind])}",))
        is_of_group_state = obstacle is not None and obstacle.distance <= Distance.NOT_READY
        if answer.said.reason == REFUSAL and is_of_group_state and autoscaler_status(case.state) is None:
            more.append(("its status was not read, and its Events can lag by 5 minutes",))
        yield replace(found, clauses=(*found.clauses, *more))


def is_lack_of_nodes(finding: Finding) -> bool:
    """Whether more nodes of the right kind would end this cause."""
    is_of_room = finding.code == Code.SCHEDULING_ROOM and finding.resource is not None
    return finding.needs_change and (finding.code in _LACKS or is_of_room)


def _may_end_with_new_nodes(case: Case, finding: Finding) -> bool:
    if not finding.needs_change:
        return False
    if finding.code == Code.SCHEDULING_VOLUMES:
        return finding.lacks_nodes and _lacks_nodes_for_disks(case, finding)
    if case.state.node_records:
        return is_lack_of_nodes(finding)
    # Without any node, no filter refuses a Pod, so the lack has another code.
    if finding.code == Code.SCHEDULING_MINIMUM:
        return _has_followers(case)
    return finding.code in (*_LACKS, Code.SCHEDULING_PLUGIN, Code.SCHEDULING_ROOM)


def _lacks_nodes_for_disks(case: Case, finding: Finding) -> bool:
    """Whether a count shows too few nodes where the disks are, and a new node could attach them."""
    from ganger.why.checks.scheduling.shared_disks import may_share_one_node_disk

    pods = _pods_without_nodes(case, [finding])
    return any(map(disk_requirements, _count_lacking(case, pods))) and not may_share_one_node_disk(case, pods)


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
    if not (autoscaler := autoscaler_of((case.original or case).state)):
        return [_with_zone_cures(case, each) if each is causes[0] else each for each in findings]
    others = [each for each in findings if each not in causes and each.code not in _ANSWERS]
    lack = _LackOfNodes(causes, _pods_without_nodes(case, causes), others)
    answer = _reported_or_predicted_answer(case, autoscaler, lack, findings)
    if answer is None:
        return findings
    if answer.code == Code.SCHEDULING_NODE_COMING:
        return [*others, *_findings_if_nodes_may_come(case, autoscaler, lack, answer)]
    return [*others, *_findings_if_no_node_comes(case, lack, answer)]


def _reported_or_predicted_answer(
    case: Case, autoscaler: str, lack: _LackOfNodes, findings: Sequence[Finding]
) -> Finding | None:
    """Return None if the autoscaler has no bearing on the job."""
    reported = next((each for each in findings if each.code in _ANSWERS), None)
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
        return [replace(answer, clauses=answer.clauses[:1], remedies=(), is_unmodelled=False)]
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
    cure = f"to ask an autoscaler for nodes, if you have one: {need.remedy}; or {SINGLE_ZONE_REMEDY}"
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
    from ganger.why.case.planned_pods import plan_job_with_all_pods

    return plan_job_with_all_pods(case).pods


def _count_lacking(case: Case, pods: Sequence[Pod], *, is_later: bool = False) -> Counter[PodShape]:
    total = len(pods) + len(case.job.bound)
    spare = total - (needed_pod_count(case.job) or total)
    shapes = (shape_with_disks(case.state, pod) for pod in pods)
    return count_pods_without_room(case.state, shapes, spare, is_empty=is_later)


def _prediction(
    case: Case, who: str, pods: Sequence[Pod], lacks: Sequence[Finding], coming: Finding | None
) -> Finding | None:
    """Return what the autoscaler is expected to do; `coming` if nothing speaks against those nodes."""
    if not pods:
        return coming
    codes, status = {each.code for each in lacks}, lacks[0].status
    # A job that is not admitted yet will not need today's nodes and new ones at once.
    lacking = _count_lacking(case, pods, is_later=status is Effect.WOULD_BLOCK and case.forked_at is None)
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
    outlook = max(outlooks, key=lambda each: each.may_come, default=None)
    if outlook is None or (all(map(_is_due_to_taints, lacks)) and not outlook.has_pools):
        return coming  # without its pools, new nodes are taken to be like the old ones
    obstacle = outlook.obstacle or (_hidden_need(case, pods) if outlook.may_come else None)
    if obstacle is not None and coming is not None and outlook.may_come:
        cures = obstacle.remedy, *obstacle.other_remedies
        return replace(
            coming,
            status=Effect.BLOCKS,
            is_unmodelled=True,
            clauses=(*coming.clauses, (f"but {obstacle.why}",)),
            remedies=tuple(Remedy(kind=Fix.SCALE_UP, phrase=(each,), is_exact_repair=True) for each in cures),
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
            _no_scale_up_finding(case, lacking.total() or len(pods), who, obstacle, None), status=status
        )
        if obstacle.distance is Distance.LIMIT:  # some of its Pods may get a node
            found = replace(found, summary=("it cannot get enough new nodes",))
        return (
            found
            if is_meant or Code.SCHEDULING_RESOURCE_ABSENT in codes or not case.state.node_records
            else None
        )
    if not outlook.may_come:
        return None
    is_unanswered = status is Effect.BLOCKS and case.forked_at is None
    ask = read_program_log_remedy(case, _component(who), "if no node comes, ")
    return Finding(
        code=Code.SCHEDULING_NODE_COMING,
        status=Effect.UNKNOWN,
        summary=("it needs new nodes",),
        clauses=(
            (f"the present nodes are not enough, but {outlook.may_come}",),
            *([(f"no answer of {who} to its Pods was read",)] * is_unanswered),
        ),
        remedies=(ask,) * is_unanswered,
        not_judged=() if outlook.has_pools else (who,),
        is_unmodelled=is_unanswered,
    )


def _is_due_to_taints(lack: Finding) -> bool:
    """Whether taints close the nodes. If only those beside a disk are closed, the code is that of volumes."""
    if lack.code == Code.SCHEDULING_VOLUMES and isinstance(lack.shortage, NodeShortage):
        row = lack.shortage.rows[0]
        return not row.usable and any(nodes.verb == "has" for nodes in row.closed)
    return lack.code == Code.SCHEDULING_TAINTS


def _with_halt(case: Case, obstacle: ScaleUpObstacle | None) -> ScaleUpObstacle | None:
    """Put the halt of Cluster Autoscaler before the obstacle that would remain after it."""
    status = autoscaler_status(case.state)
    if status is None or not status.is_halted:
        return obstacle
    if obstacle is None:
        return HALTED
    return obstacle._replace(
        why=f"{HALTED.why}; also, {obstacle.why}",
        remedy=f"{HALTED.remedy}; and {obstacle.remedy}",
        other_remedies=tuple(f"{HALTED.remedy}; and {each}" for each in obstacle.other_remedies),
        distance=HALTED.distance,
    )


def _priority_obstacle(pods: Sequence[Pod]) -> ScaleUpObstacle | None:
    if (priority := max(pod.spec.priority for pod in pods)) >= PRIORITY_CUTOFF:
        return None
    return ScaleUpObstacle(
        f"by default it ignores Pods with a priority below {PRIORITY_CUTOFF}, and these Pods have {priority}",
        f"submit the job with a priority of at least {PRIORITY_CUTOFF}, or lower the autoscaler's "
        "--expendable-pods-priority-cutoff",
    )


def _obstacle_in_status(case: Case, shapes: Iterable[PodShape]) -> ScaleUpObstacle | None:
    from ganger.domain.workloads.controllers.node_groups import node_groups_for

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
        summary=("it needs new nodes",),
        clauses=(
            (f"{CLUSTER_AUTOSCALER} has not answered yet: it lets new Pods wait for up to 30 seconds",),
        ),
        remedies=untested_remedy(Fix.WAIT, "wait a minute, and ask again"),
    )


def _needs_neighbour(shape: PodShape) -> bool:
    terms = shape.peer.terms.affinity if shape.peer and shape.peer.terms else ()
    return any(each.topology_key == "kubernetes.io/hostname" for each in terms)


def _suits_only_static_nodes(case: Case, pod: Pod) -> bool:
    """Whether the Pod fits an empty node of today, and no NodePool shows its devices."""
    pools = read_node_pools(case.state)
    is_of_no_pool = bool(pools) and all(each.doubt_about_devices(pod.spec.shape) for each in pools or ())
    return is_of_no_pool and FreeRoom(case.state, is_empty=True).count_fitting_pods([pod]) > 0


def _are_suitable_nodes_outside_pools(case: Case, pod: Pod) -> bool:
    from ganger.domain.workloads.controllers.node_groups import node_groups_for

    nodes = node_groups_for(case.state, shape_with_disks(case.state, pod)).suitable_nodes
    return bool(nodes) and not any(POOL_LABEL in node.labels for node in nodes)


def _obstacle_in(
    case: Case, pod: Pod, answer: ScaleUpAnswer, *, has_nodes_coming: bool
) -> ScaleUpObstacle | None:
    """Return the obstacle in a refusal that matters to the Pod; None if the refusal is not understood."""
    shape = shape_with_disks(case.state, pod)
    if answer.said.reason == REFUSAL:
        from ganger.domain.workloads.controllers.node_groups import node_groups_for

        groups = node_groups_for(case.state, shape)
        return groups.obstacle_in_refusal(answer.said.message, has_nodes_coming=has_nodes_coming)
    pools = read_node_pools(case.state) if answer.autoscaler == KARPENTER else None
    if not pools or answer.claim or answer.said.reason != "FailedScheduling" or not answer.obstacles:
        return min(answer.obstacles, key=lambda each: each.distance, default=None)
    lacking = _count_lacking(case, [each for each in case.job.pending if each.deletion is None])
    return nearest_obstacle(pools, shape, lacking[shape] or 1, answer.obstacles)


def _no_scale_up_finding(
    case: Case, count: int, who: str, obstacle: ScaleUpObstacle | None, said: Quoted | None
) -> Finding:
    is_unexplained = obstacle is None and not (said and has_reason(said.message) and names_cause(case, said))
    obstacle = obstacle or unknown_reason_obstacle(who)
    clause: Phrase = (f"{who} {'adds no node' if said else 'cannot help'}: {obstacle.why}",)
    if obstacle.provider_error:
        clause += (_private_error(case, who, obstacle),)
    commands = (obstacle.command,) if obstacle.command else ()
    found = Finding(
        code=Code.SCHEDULING_NO_SCALE_UP,
        refusal=Refusal.BY_NODES,
        status=Effect.BLOCKS,
        summary=(f"{describe_pod_count(case, count)} cannot get a new node",),
        clauses=(clause,),
        said=said,
        remedies=(
            Remedy(kind=Fix.SCALE_UP, phrase=(obstacle.remedy,), commands=commands),
            *(Remedy(kind=Fix.SCALE_UP, phrase=(each,)) for each in obstacle.other_remedies),
        ),
        allows_manual_nodes=obstacle.allows_manual_nodes,
    )
    if is_unexplained:
        return replace(
            found,
            clauses=((f"{who} adds no node, and its message gives no reason",),),
            remedies=(read_program_log_remedy(case, _component(who)),),
            allows_manual_nodes=True,
        )
    if obstacle.is_certain:
        return found
    return replace(found, summary=("it needs new nodes",), clauses=((obstacle.why,),), is_unmodelled=True)


def _private_error(case: Case, who: str, obstacle: ScaleUpObstacle) -> Private:
    """Quote a provider's error for the readers who may see where it was written."""
    error = obstacle.provider_error
    if who == KARPENTER:
        return Private(
            Ref.parse(f"Namespace/{NODE_CLAIM_EVENT_NAMESPACE}"), f"; its Event says {error!r}", ""
        )
    group = first_few(obstacle.pools)
    status = Ref.parse(f"ConfigMap/{status_key(case.state)}")
    return Private(status, f"; the status of node group {group} says {error!r}", "")


def _nodes_coming_finding(case: Case, coming: Sequence[ScaleUpAnswer]) -> Finding:
    first = min(coming, key=lambda each: each.said.since)
    age = case.now - first.said.since
    nodes = max(len({each.claim for each in coming}), min(first.node_count, len(coming)))
    pods = describe_pod_count(case, len(coming))
    found = Finding(
        code=Code.SCHEDULING_NODE_COMING,
        status=Effect.WAITS,
        summary=(f"{pods} must wait for {by_count(nodes, 'a new node', 'new nodes')}",),
        clauses=((_describe_coming_nodes(coming),),),
        said=first.said if first.said.message else None,
        remedies=untested_remedy(
            Fix.WAIT, f"wait until the new {by_count(nodes, 'node is', 'nodes are')} ready"
        ),
    )
    if age <= SCALE_UP_TIMEOUT_US:
        return found
    late = (f"the node is overdue: the first scale-up was {format_duration(age)} ago",)
    log = read_program_log_remedy(case, _component(first.autoscaler))
    return replace(
        found, status=Effect.BLOCKS, is_unmodelled=True, clauses=(*found.clauses, late), remedies=(log,)
    )


def _describe_coming_nodes(coming: Sequence[ScaleUpAnswer]) -> str:
    first, claims = coming[0], {each.claim for each in coming}
    return f"{first.autoscaler} " + (
        f"starts {count_noun(len(claims), 'node')}" if len(claims) > 1 else first.coming
    )


def _component(who: str) -> ClusterComponent:
    return ClusterComponent(
        who, OperatorSignature(who.lower().replace(" ", "-")), is_own_pod=is_autoscaler_pod
    )
