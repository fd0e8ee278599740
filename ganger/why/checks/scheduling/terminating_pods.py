"""Pods that were deleted and do not stop: they use what a job needs, or they are its own members."""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.phrase import Ref, RefList
from ganger.domain.kube.taints import UNREACHABLE_KEY, Toleration
from ganger.domain.kube.wording import by_count
from ganger.domain.objects import Pod
from ganger.domain.state.gpu.stuck_pods import is_node_unreachable
from ganger.domain.state.state import State
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Refusal
from ganger.interpreting.workloads.controllers.free_room import FreeRoom
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.trial.setbacks import is_declared_stuck, is_termination_overdue
from ganger.why.case.case import Case
from ganger.why.case.failed_pods import LONGEST_REPLACEMENT_US
from ganger.why.checks.check import Check
from ganger.why.checks.common.node_health import describe_stuck_pods, stuck_pod_remedies
from ganger.why.checks.common.pod_faults import needed_pod_count, unbound_pods
from ganger.why.checks.scheduling.reserved_for_others import nodes_avoided_by_job

_NODE_CAUSES: Final = (CauseKind.RESOURCES, CauseKind.TAINTS, CauseKind.TOPOLOGY)
_TOLERATE_UNREACHABLE: Final = Toleration(UNREACHABLE_KEY, "Exists", "", "")


class BlockedByTerminatingPodsCheck(Check):
    """The job needs the resources of Pods that are stuck in `Terminating`.

    A Pod is stuck a minute after its grace period, or when the policy `gpu` says so. Check the nodes of these
    Pods. ganger does not propose `--force`, since the containers may still use the devices. No tested remedy
    counts on these resources. See docs/reference/gpu-policy.md#when-things-fail.
    """

    codes = (Code.SCHEDULING_HELD_BY_TERMINATING,)

    def run(self, case: Case) -> Iterator[Finding]:
        state, logged = case.state, case.state.gpu.setbacks.stuck
        if (state.observed is None and not logged) or case.forked_at is not None:
            return
        if not (stuck := case.cached_for_all_jobs(_overdue_terminating_pods)) or case.placement is None:
            return
        if (cause := case.placement.cause) is None or cause.kind not in _NODE_CAUSES:
            return
        if cause.kind is not CauseKind.RESOURCES and not logged:
            return
        if not (blockers := _blocking_stuck_pods(case, stuck)):
            return
        who = RefList.of(*(pod.subject for pod in blockers[:1]))
        more = f" and {len(blockers) - 1} more are" if blockers[1:] else " is"
        still = f"stuck in Terminating and still {by_count(len(blockers), 'uses', 'use')}"
        yield Finding(
            code=self.codes[0],
            status=Effect.BLOCKS,
            refusal=Refusal.BY_NODES,
            summary=(who, f"{more} {still} the capacity that it needs"),
            clauses=(describe_stuck_pods(state, blockers),),
            objects=tuple(Ref.parse(pod.subject) for pod in blockers[:3]),
            remedies=tuple(replace(each, stops_no_work=True) for each in stuck_pod_remedies(state, blockers)),
            resource=cause.resource,
        )


def _overdue_terminating_pods(case: Case) -> list[Pod]:
    return [pod for pod in _terminating_pods(case.state) if is_termination_overdue(case.state, pod, case.now)]


@once_per_state
def _terminating_pods(state: State) -> list[Pod]:
    return [pod for pod in state.pods.values() if pod.exceptions.deletion and pod.node and not pod.terminal]


def _blocking_stuck_pods(case: Case, stuck: list[Pod]) -> list[Pod]:
    """Return the stuck Pods that must end for the job to fit; empty if ending all is not enough."""
    if not stuck or not (pods := unbound_pods(case)):
        return []
    needed = needed_pod_count(case.job)
    bound = sum(pod.key not in case.state.gpu.setbacks.stuck for pod in case.job.bound)
    lacking = len(pods) if needed is None else min(needed - bound, len(pods))
    room, blockers = FreeRoom(case.state), []
    room.exclude_nodes(case.cached(nodes_avoided_by_job))
    # An unreachable node with a logged Pod counts as if it were back: that is also how the Pod would end.
    dead = {str(pod.node) for pod in stuck if pod.key in case.state.gpu.setbacks.stuck}
    if dead := {node for node in dead if is_node_unreachable(case.state, node)}:
        others = (node for node in case.state.nodes.names() if node not in dead)
        room.exclude_nodes(node for node in others if is_node_unreachable(case.state, node))
        pods = list(map(_with_unreachable_toleration, pods))
    room.subtract_pods(stuck, -1)
    if room.count_fitting_pods(pods) < lacking:
        return []
    for pod in sorted(stuck, key=lambda pod: pod.key):
        room.subtract_pods([pod])
        if room.count_fitting_pods(pods) < lacking:
            room.subtract_pods([pod], -1)
            blockers.append(pod)
    return blockers


def _with_unreachable_toleration(pod: Pod) -> Pod:
    shape = replace(pod.spec.shape, tolerations=(*pod.spec.shape.tolerations, _TOLERATE_UNREACHABLE))
    return replace(pod, spec=replace(pod.spec, shape=shape))


class OwnPodsStuckTerminatingCheck(Check):
    """A Pod of the job is stuck in `Terminating`, and is replaced only once it has ended.

    Its containers may still run. So first shut down the machine of an unreachable Node. Only then delete the
    Node, or give it the taint `node.kubernetes.io/out-of-service`.
    """

    codes = (Code.SCHEDULING_MEMBER_STUCK,)

    def run(self, case: Case) -> Iterator[Finding]:
        state, job = case.state, case.job
        stuck = [pod for pod in job.bound if is_declared_stuck(state, pod)]
        if job.missing and state.observed is not None:  # under any scheduler, its controller may wait for it
            stuck = [pod for pod in job.bound if is_termination_overdue(state, pod, case.now)]
        if not stuck:
            return
        working = sum(pod.deletion is None for pod in job.bound)
        wants_more = job.missing or job.pending or not job.parts
        if not wants_more or working >= (needed_pod_count(job) or len(job.bound)):
            return
        deleted = max(pod.deletion.at for pod in stuck if pod.deletion is not None)
        is_unreplaced = bool(job.missing) and case.now > deleted + LONGEST_REPLACEMENT_US
        them, count = by_count(len(stuck), "it", "them"), len(stuck)
        then = f"ganger counts {them} as lost, and does not wait for {them}"
        if job.missing:
            have = by_count(count, "it has", "they have")
            then = f"its controller has not replaced {them}, and may wait until {have} terminated"
        who = "it" if case.ref.kind == "Pod" and len(job.pods) == 1 else f"{count} of its Pods"
        yield Finding(
            code=self.codes[0],
            status=Effect.BLOCKS if is_unreplaced else Effect.WAITS,
            summary=(f"{who} {by_count(count, 'is', 'are')} stuck in Terminating",),
            clauses=(describe_stuck_pods(state, stuck), (then,)),
            objects=tuple(Ref.parse(pod.subject) for pod in stuck[:3]),
            remedies=stuck_pod_remedies(state, stuck),
        )
