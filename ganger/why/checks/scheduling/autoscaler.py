"""What Cluster Autoscaler or Karpenter said of the Pods that fit no node."""

from collections.abc import Iterable
from typing import Final

from ganger.domain.findings.finding import Effect, Finding, Remedy
from ganger.domain.kube.ages import duration
from ganger.domain.kube.times import SECOND
from ganger.domain.kube.wording import named
from ganger.domain.state.objects import Pod
from ganger.domain.workloads.jobs.operators import Operator
from ganger.domain.workloads.read_kinds.events import events_about
from ganger.domain.workloads.reporters import cluster_autoscaler, karpenter
from ganger.domain.workloads.reporters.cluster_autoscaler import ScaleUpAnswer, ScaleUpObstacle
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.node_health import is_ready
from ganger.why.checks.pod_faults import PodFault, advice, findings_for, unbound_pods
from ganger.why.checks.program_logs import Program, reading_program_log

_PATIENCE_US: Final = 900 * SECOND
"""After this time, both autoscalers give up a node that has not registered."""


class Autoscaler(Check):
    codes = ("scheduling.nodeComing", "scheduling.noScaleUp")

    def run(self, case: Case) -> Iterable[Finding]:
        answers = scale_up_answers(case)
        if not answers or case.placement is None or case.placement.cause is None:
            return ()
        return findings_for(case, ((pod, self._fault(case, answer)) for pod, answer in answers))

    def _fault(self, case: Case, answer: ScaleUpAnswer) -> PodFault:
        who, said = answer.autoscaler, answer.said
        if answer.coming:
            late = ("the node is overdue: it has not come within 15 minutes",)
            is_late = case.now - said.last > _PATIENCE_US
            program = Program(who, Operator(who.lower().replace(" ", "-")))
            wait = advice("wait", "wait until the new node is ready")
            return PodFault(
                self.codes[0],
                "must wait for a new node",
                ((f"{who} {answer.coming}",), *([late] if is_late else [])),
                (reading_program_log(case, program),) if is_late else wait,
                said,
                Effect.WAITS,
            )
        why = "; ".join(each.why for each in answer.obstacles) or "it finds no node that would help"
        remedies = [each.remedy for each in answer.obstacles] or [
            f"give {who} a kind of node that suits the Pods"
        ]
        return PodFault(
            self.codes[1],
            "cannot get a new node",
            ((f"{who} adds no node: {why}",),),
            tuple(Remedy(kind="scaleUp", phrase=(each,)) for each in remedies),
            said,
        )


def scale_up_answers(case: Case) -> list[tuple[Pod, ScaleUpAnswer]]:
    """The last answer to each Pod without a node. On a changed copy of the cluster, none holds any more."""
    if case.forked_at is not None or case.state.observed is None:
        return []
    found = []
    for pod in unbound_pods(case):
        answers = (
            cluster_autoscaler.answer_in(said) or karpenter.answer_in(said) for said in case.said(pod.uid)
        )
        if (answer := next(filter(None, answers), None)) and not _has_come(case, answer.node):
            failures = events_about(case.state, karpenter.CLAIM_EVENTS, answer.claim) if answer.claim else []
            answer = _if_stalled(case, pod, answer)
            found.append((pod, karpenter.after_failed_launch(answer, failures[0]) if failures else answer))
    return found


def _if_stalled(case: Case, pod: Pod, answer: ScaleUpAnswer) -> ScaleUpAnswer:
    """Karpenter keeps naming a node that has come long ago, and never got its devices or lost its taints."""
    node, record = answer.node, case.state.node_records.get(answer.node)
    if record is None or (age := case.now - record.created_us) <= _PATIENCE_US:
        return answer
    has = case.state.nodes.facts(node).allocatable
    lacks = named([name for name, _ in pod.spec.shape.requests if "/" in name and not int(has.get(name, 0))])
    if not is_ready(case, node):
        why, remedy = "is not ready", f"check the kubelet and the network plugin of {node}"
    elif lacks:
        why, remedy = (
            f"has not registered {lacks}",
            f"install the device plugin and check the driver on {node}",
        )
    else:
        why, remedy = "is not initialized", f"check the startup taints of {node}"
    obstacle = ScaleUpObstacle(f"it counts on {node}, which came {duration(age)} ago and {why}", remedy)
    return answer._replace(coming="", obstacles=(obstacle,))


def _has_come(case: Case, node: str) -> bool:
    """Karpenter also names old nodes, since it judges each Pod of a gang alone."""
    if node not in case.state.node_records:
        return False
    return is_ready(case, node) and not karpenter.is_initializing(case.state.nodes.facts(node).labels)
