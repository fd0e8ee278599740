"""The capacity that the Pods need is used by Pods which were deleted, and do not end."""

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.describing.figures import CauseKind
from ganger.domain.findings.commands import kubectl
from ganger.domain.findings.finding import Effect, Finding, Remedy
from ganger.domain.findings.phrase import Listed, Phrase, Ref
from ganger.domain.kube.taints import UNREACHABLE_KEY, Toleration
from ganger.domain.kube.wording import named, number_of
from ganger.domain.state.gpu.stuck import is_unreachable
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.per_state import once_per_state
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.pod_faults import advice, pods_needed, unbound_pods
from ganger.why.checks.scheduling.empty_nodes import fits_alone
from ganger.why.checks.scheduling.free_room import FreeRoom
from ganger.why.checks.scheduling.kept_off import avoided_by
from ganger.why.trial.overdue_pods import is_overdue

_OF_NODES: Final = (CauseKind.RESOURCES, CauseKind.TAINTS, CauseKind.TOPOLOGY)
_IF_SHUT_DOWN: Final = "delete a Node or taint it out-of-service only once its machine is certainly shut down"
_BACK: Final = Toleration(UNREACHABLE_KEY, "Exists", "", "")


class StuckHolders(Check):
    codes = ("scheduling.heldByTerminating",)

    def run(self, case: Case) -> Iterator[Finding]:
        state, logged = case.state, case.state.gpu.setbacks.stuck
        if (state.observed is None and not logged) or case.forked_at is not None:
            return
        if not (stuck := case.once_for_all(_overdue)) or case.placement is None:
            return
        if (cause := case.placement.cause) is None or cause.kind not in _OF_NODES:
            return
        if cause.kind is not CauseKind.RESOURCES and not logged:
            return
        if not (holders := _in_the_way(case, stuck)):
            return
        who = number_of(len(holders), "a Pod that is", "Pods that are")
        yield Finding(
            code=self.codes[0],
            status=Effect.BLOCKS,
            summary=(f"the capacity that it needs is used by {who} stuck in Terminating",),
            clauses=(why_stuck(state, holders),),
            objects=tuple(Ref.of(pod.subject) for pod in holders[:3]),
            remedies=tuple(replace(each, stops_no_work=True) for each in steps_for_stuck(state, holders)),
            resource=cause.resource,
            is_used_by_others=bool(logged) and fits_alone(case, case.once(avoided_by)),
        )


def _overdue(case: Case) -> list[Pod]:
    return [pod for pod in _leaving(case.state) if is_overdue(case.state, pod, case.now)]


def why_stuck(state: State, pods: Sequence[Pod]) -> Phrase:
    """Which Pods have not ended, and where."""
    nodes, count = sorted({str(pod.node) for pod in pods}), len(pods)
    which = Listed.of(*(pod.subject for pod in pods))
    what = f" on {named(nodes)} {number_of(count, 'has', 'have')} not ended"
    if all(is_unreachable(state, node) for node in nodes):
        return which, f"{what}: {number_of(len(nodes), 'the node is', 'the nodes are')} unreachable"
    return which, f"{what} within the grace period"


def steps_for_stuck(state: State, pods: Sequence[Pod]) -> tuple[Remedy, ...]:
    """None is a forced deletion: the containers may still run, and use the devices."""
    nodes = sorted({str(pod.node) for pod in pods})
    if state.observed is None and all(pod.held_back for pod in pods):  # a simulated kubelet stops every Pod
        phrase = ("check the finalizers of ", Listed.of(*(pod.subject for pod in pods)))
        return (Remedy(kind="checkPod", phrase=phrase),)
    look = f"check the kubelet and the container runtime of {named(nodes)}"
    if all(is_unreachable(state, node) for node in nodes):
        look = f"bring {named(nodes)} back; {_IF_SHUT_DOWN}"
    commands = () if state.observed is None else (kubectl("describe", "node", nodes[0]),)
    return advice("repairNode", look, *commands)


@once_per_state
def _leaving(state: State) -> list[Pod]:
    return [pod for pod in state.pods.values() if pod.exceptions.deletion and pod.node and not pod.terminal]


def _in_the_way(case: Case, stuck: list[Pod]) -> list[Pod]:
    """Those of `stuck` that must end so that the job has room; none if it has none without all of them."""
    if not stuck or not (pods := unbound_pods(case)):
        return []
    needed = pods_needed(case.job)
    bound = sum(pod.key not in case.state.gpu.setbacks.stuck for pod in case.job.bound)
    lacking = len(pods) if needed is None else min(needed - bound, len(pods))
    room, holders = FreeRoom(case.state), []
    room.leave_out(case.once(avoided_by))
    # An unreachable node with a logged Pod counts as if it were back: that is also how the Pod would end.
    dead = {str(pod.node) for pod in stuck if pod.key in case.state.gpu.setbacks.stuck}
    if dead := {node for node in dead if is_unreachable(case.state, node)}:
        others = (node for node in case.state.nodes.names() if node not in dead)
        room.leave_out(node for node in others if is_unreachable(case.state, node))
        pods = list(map(_tolerating_unreachable, pods))
    room.take(stuck, -1)
    if room.places(pods) < lacking:
        return []
    for pod in sorted(stuck, key=lambda pod: pod.key):
        room.take([pod])
        if room.places(pods) < lacking:
            room.take([pod], -1)
            holders.append(pod)
    return holders


def _tolerating_unreachable(pod: Pod) -> Pod:
    shape = replace(pod.spec.shape, tolerations=(*pod.spec.shape.tolerations, _BACK))
    return replace(pod, spec=replace(pod.spec, shape=shape))
