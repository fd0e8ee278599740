"""The last answer of Cluster Autoscaler or Karpenter to each Pod without a node, and whether it matters."""

from collections.abc import Sequence
from itertools import takewhile

from msgspec.structs import replace

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.wording import first_few
from ganger.domain.objects import Pod
from ganger.interpreting.workloads.controllers.disk_affinity import shape_with_disks
from ganger.interpreting.workloads.controllers.free_room import FreeRoom
from ganger.interpreting.workloads.controllers.node_pools import read_node_pools
from ganger.interpreting.workloads.controllers.scale_up import (
    SCALE_UP_TIMEOUT_US,
    autoscaler_of,
    scale_up_answers,
)
from ganger.interpreting.workloads.read_kinds.events import events_about
from ganger.interpreting.workloads.read_kinds.node_pools import NODE_POOL
from ganger.interpreting.workloads.reporters import cluster_autoscaler, karpenter
from ganger.interpreting.workloads.reporters.cluster_autoscaler import ScaleUpAnswer, ScaleUpObstacle
from ganger.text.ages import format_duration
from ganger.why.case.case import Case
from ganger.why.checks.common.node_health import is_node_ready
from ganger.why.checks.common.pod_faults import unbound_pods
lazy from ganger.interpreting.workloads.controllers.fixed_pools import selects_fixed_pool
lazy from ganger.why.case.planned_pods import plan_job_with_all_pods
lazy from ganger.why.checks.common.aged_events import current_answer


def autoscaler_replies_to_pods(case: Case) -> list[tuple[Pod, ScaleUpAnswer]]:
    """Return each unbound Pod with the autoscaler's latest response; none in a simulated cluster.

    For a node on its way, `said.since` is the time of the first scale-up in a row: Karpenter replaces a
    NodeClaim that never registers. On a copy of the cluster, only refusals count that can still hold there.
    """
    return [] if case.state.observed is None else case.cached(_latest_replies)


def _latest_replies(case: Case) -> list[tuple[Pod, ScaleUpAnswer]]:
    replies = []
    current_answers: dict[tuple[PodShape, ScaleUpAnswer], ScaleUpAnswer | None] = {}
    others = _with_answers(case, _other_members_without_room(case))
    for pod, parsed in (*case.cached(_answers_to_unbound_pods), *others):
        answers = list(takewhile(lambda each: not _is_node_initialized(case, each.node), parsed))
        if not answers:
            continue
        answer, in_a_row = answers[0], takewhile(lambda each: each.coming, answers)
        since = min((each.said.since for each in in_a_row), default=answer.said.since)
        answer = _with_stalled_node_obstacle(
            case, pod, answer._replace(said=replace(answer.said, since=since))
        )
        if answer.claim and (
            failures := events_about(case.state, karpenter.NODE_CLAIM_EVENT_NAMESPACE, answer.claim)
        ):
            answer = karpenter.failed_launch_answer(answer, failures[0])
        if answer.autoscaler == cluster_autoscaler.CLUSTER_AUTOSCALER:
            key = (shape_with_disks(case.state, pod), answer)
            if key not in current_answers:
                current_answers[key] = current_answer(case, *key)
            if (current := current_answers[key]) is None:
                continue
            answer = current
        if case.forked_at is None or not (answer.coming or _may_be_lifted(case, pod, case.forked_at)):
            replies.append((pod, answer))
    return replies


def _answers_to_unbound_pods(case: Case) -> list[tuple[Pod, list[ScaleUpAnswer]]]:
    return _with_answers(case, unbound_pods(case))


def _with_answers(case: Case, pods: Sequence[Pod]) -> list[tuple[Pod, list[ScaleUpAnswer]]]:
    """Return each Pod with all answers in its Events, the latest first."""
    return [(pod, list(scale_up_answers(case.kube_events_about(pod.uid)))) for pod in pods]


def pods_of_fixed_pools(case: Case, pods: Sequence[Pod]) -> list[Pod]:
    """Return the Pods that select existing nodes which no autoscaler manages.

    A copy of the cluster is judged by the original, since a test may remove such nodes or replace the Pods.
    """
    if not pods:
        return []
    actual = case.original or case
    replies = {pod.spec.shape: answer for pod, answer in autoscaler_replies_to_pods(actual)}
    shapes = {pod.spec.shape for pod in pods} - _shapes_that_caused_a_scale_up(actual)
    fixed = {shape for shape in shapes if selects_fixed_pool(actual.state, shape, replies.get(shape))}
    return [pod for pod in pods if pod.spec.shape in fixed]


def _shapes_that_caused_a_scale_up(case: Case) -> set[PodShape]:
    """A node group that has tried to grow for a Pod suits it, whatever the name of that group is."""
    return {
        pod.spec.shape
        for pod, answers in case.cached(_answers_to_unbound_pods)
        if any(answer.groups for answer in answers)
    }


def autoscaler_for_job(case: Case) -> str:
    """Return the name of the cluster's autoscaler; empty without one, or if the job selects a fixed pool."""
    if not (autoscaler := autoscaler_of((case.original or case).state)):
        return ""
    pods = plan_job_with_all_pods(case).pods
    is_of_fixed_pool = bool(pods) and len(pods_of_fixed_pools(case, pods)) == len(pods)
    return "" if is_of_fixed_pool else autoscaler


def _other_members_without_room(case: Case) -> list[Pod]:
    """Return the Pods of other jobs that the job's gang needs, and that fit on no node."""
    if not case.gangs or (unit := case.unit) is None or unit.group is None:
        return []
    own = {pod.key for pod in case.job.pods}
    if len(own) >= unit.group.min_count:
        return []
    others = (pod for pod in unit.pods if pod.key not in own and case.kube_events_about(pod.uid))
    return [pod for pod in others if not FreeRoom(case.state).count_fitting_pods([pod])]


def _may_be_lifted(case: Case, pod: Pod, forked_at: int) -> bool:
    """Whether a copy has a changed NodePool, or an emptied node whose share of a limit comes back."""
    stored = case.state.read_objects.get(NODE_POOL.name, {}).values()
    pools = (
        each
        for each in read_node_pools(case.state) or ()
        if each.limits and not any(each.obstacles(shape_with_disks(case.state, pod)))
    )
    return any(each.revision > forked_at for each in stored) or any(
        each.has_nodes_to_replace(pod.spec.shape) for each in pools
    )


def _with_stalled_node_obstacle(case: Case, pod: Pod, answer: ScaleUpAnswer) -> ScaleUpAnswer:
    """Add an obstacle to the answer if the node that Karpenter nominated is overdue and still unusable."""
    node, record = answer.node, case.state.node_records.get(answer.node)
    if record is None or (age := case.now - record.created_us) <= SCALE_UP_TIMEOUT_US:
        return answer
    has = case.state.nodes.facts(node).allocatable
    lacks = first_few(
        [name for name, _ in pod.spec.shape.requests if "/" in name and not int(has.get(name, 0))]
    )
    if not is_node_ready(case, node):
        why, remedy = "is not ready", f"check the kubelet and the network plugin of {node}"
    elif lacks:
        why, remedy = (
            f"has not registered {lacks}",
            f"install the device plugin and check the driver on {node}",
        )
    else:
        why, remedy = "is not initialized", f"check the startup taints of {node}"
    obstacle = ScaleUpObstacle(
        f"it is waiting for {node}, which joined {format_duration(age)} ago and {why}", remedy
    )
    return answer._replace(coming=(), obstacles=(obstacle,))


def _is_node_initialized(case: Case, node: str) -> bool:
    """Return True if `node` is ready and initialized.

    Karpenter also nominates such existing nodes, because it judges each Pod of a gang alone.
    """
    if node not in case.state.node_records:
        return False
    return is_node_ready(case, node) and not karpenter.is_node_initializing(
        case.state.nodes.facts(node).labels
    )
