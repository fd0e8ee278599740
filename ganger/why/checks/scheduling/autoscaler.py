"""What Cluster Autoscaler or Karpenter has replied to the Pods of a job that lacks nodes."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.advising.unread_kinds import unread_kinds_hint
from ganger.domain.kube.phrase import Phrase, Private, QuotedText, Ref, phrase
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.wording import by_count, count_noun, first_few
from ganger.domain.objects import Pod
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Quoted, Refusal, Remedy
from ganger.interpreting.workloads.controllers.autoscaler_signs import is_autoscaler_pod
from ganger.interpreting.workloads.controllers.disk_affinity import shape_with_disks
from ganger.interpreting.workloads.controllers.free_room import FreeRoom
from ganger.interpreting.workloads.controllers.node_pools import POOL_LABEL, read_node_pools
from ganger.interpreting.workloads.controllers.scale_up import (
    SCALE_UP_TIMEOUT_US,
    count_pods_without_room,
    nearest_obstacle,
)
from ganger.interpreting.workloads.jobs.operators import OperatorSignature
from ganger.interpreting.workloads.read_kinds.autoscaler_status import autoscaler_status, status_key
from ganger.interpreting.workloads.read_kinds.node_pools import NODE_POOL
from ganger.interpreting.workloads.reporters.cluster_autoscaler import (
    REFUSAL,
    Distance,
    ScaleUpAnswer,
    ScaleUpObstacle,
    unknown_reason_obstacle,
)
from ganger.interpreting.workloads.reporters.karpenter import KARPENTER, NODE_CLAIM_EVENT_NAMESPACE
from ganger.text.ages import format_duration
from ganger.why.case.case import Case
from ganger.why.case.message_causes import names_cause
from ganger.why.checks.check import Check
from ganger.why.checks.common.pod_faults import describe_pod_count, needed_pod_count, untested_remedy
from ganger.why.checks.common.program_logs import ClusterComponent, read_program_log_remedy
from ganger.why.checks.common.scale_up import autoscaler_replies_to_pods, pods_of_fixed_pools
lazy from ganger.interpreting.workloads.controllers.node_groups import node_groups_for

_HAS_ERROR: Final = "has the provider's error, which an administrator can read"


class AutoscalerReportCheck(Check):
    """Reports what an autoscaler says about the Pods. `with_autoscaler_in_mind` adds what its pools allow.

    - `scheduling.nodeComing`: Cluster Autoscaler or Karpenter is adding nodes, or may add them. 15 minutes
      after the first scale-up for a Pod, ganger calls its node overdue.
    - `scheduling.noScaleUp`: The autoscaler adds no node that would help, by its own words or by its
      NodePools. For Karpenter, the answer names the pool that is nearest to success. If the cloud has no
      capacity for a NodeClaim, only Events in the namespace `default` show it. For Cluster Autoscaler, the
      answer has the reasons of the node groups that may suit the Pods. An autoscaler is no cause if the job
      selects existing nodes that it does not manage.
    """

    codes = (Code.SCHEDULING_NODE_COMING, Code.SCHEDULING_NO_SCALE_UP)

    def run(self, case: Case) -> Iterator[Finding]:
        replies = autoscaler_replies_to_pods(case)
        of_fixed_pools = {pod.key for pod in pods_of_fixed_pools(case, [pod for pod, _ in replies])}
        replies = [(pod, answer) for pod, answer in replies if pod.key not in of_fixed_pools]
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
        found = no_scale_up_finding(case, own_count, answer.autoscaler, obstacle, answer.said)
        if not own_count:
            member = case.job_of(pod)
            summary = ("its gang needs ", member, ", for which ", *found.summary)
            found = replace(found, summary=summary, members=(member,))
        if answer.autoscaler == KARPENTER and _are_suitable_nodes_outside_pools(case, pod):
            found = replace(found, allows_manual_nodes=True)
        more = [_describe_coming_nodes(coming)] if coming else []
        if answer.autoscaler == KARPENTER and not case.has_read_kind(NODE_POOL):
            more.append((f"the NodePools were not read ({unread_kinds_hint(case.state, [NODE_POOL.kind])})",))
        is_of_group_state = obstacle is not None and obstacle.distance <= Distance.NOT_READY
        if answer.said.reason == REFUSAL and is_of_group_state and autoscaler_status(case.state) is None:
            more.append(("the autoscaler's status was not read, and its Events can lag by 5 minutes",))
        yield replace(found, clauses=(*found.clauses, *more))


def count_lacking(case: Case, pods: Sequence[Pod], *, is_later: bool = False) -> Counter[PodShape]:
    total = len(pods) + len(case.job.bound)
    spare = total - (needed_pod_count(case.job) or total)
    shapes = (shape_with_disks(case.state, pod) for pod in pods)
    return count_pods_without_room(case.state, shapes, spare, is_empty=is_later)


def _suits_only_static_nodes(case: Case, pod: Pod) -> bool:
    """Whether the Pod fits an empty node of today, and no NodePool shows its devices."""
    pools = read_node_pools(case.state)
    is_of_no_pool = bool(pools) and all(each.doubt_about_devices(pod.spec.shape) for each in pools or ())
    return is_of_no_pool and FreeRoom(case.state, is_empty=True).count_fitting_pods([pod]) > 0


def _are_suitable_nodes_outside_pools(case: Case, pod: Pod) -> bool:
    nodes = node_groups_for(case.state, shape_with_disks(case.state, pod)).suitable_nodes
    return bool(nodes) and not any(POOL_LABEL in node.labels for node in nodes)


def _obstacle_in(
    case: Case, pod: Pod, answer: ScaleUpAnswer, *, has_nodes_coming: bool
) -> ScaleUpObstacle | None:
    """Return the obstacle in a refusal that matters to the Pod; None if the refusal is not understood."""
    shape = shape_with_disks(case.state, pod)
    if answer.said.reason == REFUSAL:
        groups = node_groups_for(case.state, shape)
        return groups.obstacle_in_refusal(answer.said.message, has_nodes_coming=has_nodes_coming)
    pools = read_node_pools(case.state) if answer.autoscaler == KARPENTER else None
    if not pools or answer.claim or answer.said.reason != "FailedScheduling" or not answer.obstacles:
        return min(answer.obstacles, key=lambda each: each.distance, default=None)
    lacking = count_lacking(case, [each for each in case.job.pending if each.deletion is None])
    return nearest_obstacle(pools, shape, lacking[shape] or 1, answer.obstacles)


def no_scale_up_finding(
    case: Case, count: int, who: str, obstacle: ScaleUpObstacle | None, said: Quoted | None
) -> Finding:
    is_unexplained = obstacle is None and not names_cause(case, said)
    obstacle = obstacle or unknown_reason_obstacle(who)
    is_unknown = obstacle == unknown_reason_obstacle(who)
    clauses: list[Phrase] = [(_private_error(case, who, obstacle),)] if obstacle.provider_error else []
    clauses += map(phrase, obstacle.details)
    if 0 < count < len(case.job.pending) + len(case.job.bound):
        clauses.append((f"{describe_pod_count(case, count)} {by_count(count, 'needs', 'need')} a new node",))
    commands = (obstacle.command,) if obstacle.command else ()
    found = Finding(
        code=Code.SCHEDULING_NO_SCALE_UP,
        refusal=Refusal.BY_NODES,
        status=Effect.BLOCKS,
        summary=phrase(f"{who} {'does not add a node' if said else 'cannot help'} because ", obstacle.why),
        clauses=tuple(clauses),
        said=said,
        remedies=(
            Remedy(kind=Fix.SCALE_UP, phrase=phrase(obstacle.remedy), commands=commands),
            *(Remedy(kind=Fix.SCALE_UP, phrase=phrase(each)) for each in obstacle.other_remedies),
        ),
        allows_manual_nodes=obstacle.allows_manual_nodes,
    )
    if is_unexplained:
        return replace(
            found,
            summary=(f"{who} does not add a node, and its message gives no reason",),
            remedies=(read_program_log_remedy(case, autoscaler_component(who)),),
            allows_manual_nodes=True,
        )
    if is_unknown:
        return replace(
            found, summary=(f"{who} does not add a node, for a reason that only its message explains",)
        )
    if obstacle.is_certain:
        return found
    return replace(found, summary=phrase("it needs new nodes, but ", obstacle.why), is_unmodelled=True)


def _private_error(case: Case, who: str, obstacle: ScaleUpObstacle) -> Private:
    """Quote a provider's error for the readers who may see where it was written."""
    error = obstacle.provider_error
    if who == KARPENTER:
        namespace = Ref.parse(f"Namespace/{NODE_CLAIM_EVENT_NAMESPACE}")
        return Private(namespace, ("its Event says ", QuotedText(repr(error))), f"an Event {_HAS_ERROR}")
    where = f"the status of node group {first_few(obstacle.pools)}"
    status = Ref.parse(f"ConfigMap/{status_key(case.state)}")
    return Private(status, f"{where} says {error!r}", f"the autoscaler's status {_HAS_ERROR}")


def _nodes_coming_finding(case: Case, coming: Sequence[ScaleUpAnswer]) -> Finding:
    first = min(coming, key=lambda each: each.said.since)
    age = case.now - first.said.since
    nodes = max(len({each.claim for each in coming}), min(first.node_count, len(coming)))
    pods, new_nodes = describe_pod_count(case, len(coming)), by_count(nodes, "a new node", "new nodes")
    found = Finding(
        code=Code.SCHEDULING_NODE_COMING,
        status=Effect.WAITS,
        summary=(f"{pods} must wait for {new_nodes}",),
        clauses=(_describe_coming_nodes(coming),),
        said=first.said if first.said.message else None,
        remedies=untested_remedy(
            Fix.WAIT, f"wait until the new {by_count(nodes, 'node is', 'nodes are')} ready"
        ),
    )
    if age <= SCALE_UP_TIMEOUT_US:
        return found
    late = (f"{first.autoscaler} began to add a node {format_duration(age)} ago, and that node is overdue",)
    log = read_program_log_remedy(case, autoscaler_component(first.autoscaler))
    return replace(found, status=Effect.BLOCKS, is_unmodelled=True, summary=late, remedies=(log,))


def _describe_coming_nodes(coming: Sequence[ScaleUpAnswer]) -> Phrase:
    first, claims = coming[0], {each.claim for each in coming}
    if len(claims) > 1:
        return (f"{first.autoscaler} is starting {count_noun(len(claims), 'node')}",)
    return f"{first.autoscaler} ", *first.coming


def autoscaler_component(who: str) -> ClusterComponent:
    return ClusterComponent(
        who, OperatorSignature(who.lower().replace(" ", "-")), is_own_pod=is_autoscaler_pod
    )
