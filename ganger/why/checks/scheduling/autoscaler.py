"""The reports of Cluster Autoscaler or Karpenter about the Pods that fit no node."""

from collections.abc import Iterable

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Fix, Remedy
from ganger.domain.workloads.jobs.operators import OperatorSignature
from ganger.domain.workloads.reporters.cluster_autoscaler import ScaleUpAnswer
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.common.pod_faults import PodFault, findings_from_pod_faults, untested_remedy
from ganger.why.checks.common.program_logs import ClusterComponent, read_program_log_remedy
from ganger.why.checks.common.scale_up import SCALE_UP_TIMEOUT_US, autoscaler_replies_to_pods


class AutoscalerReportCheck(Check):
    """Reports what an autoscaler says about the Pods.

    - `scheduling.nodeComing`: Cluster Autoscaler or Karpenter is adding a node. After 15 minutes, ganger
      calls the node overdue.
    - `scheduling.noScaleUp`: The autoscaler reports why it adds no node. If the cloud has no capacity for a
      NodeClaim, only Events in the namespace `default` show it.
    """

    codes = (Code.SCHEDULING_NODE_COMING, Code.SCHEDULING_NO_SCALE_UP)

    def run(self, case: Case) -> Iterable[Finding]:
        answers = autoscaler_replies_to_pods(case)
        if not answers or case.placement is None or case.placement.cause is None:
            return ()
        return findings_from_pod_faults(
            case, ((pod, self._fault_from_autoscaler_reply(case, answer)) for pod, answer in answers)
        )

    def _fault_from_autoscaler_reply(self, case: Case, answer: ScaleUpAnswer) -> PodFault:
        who, quote = answer.autoscaler, answer.said
        if answer.coming:
            late = ("the node is overdue: it has not come within 15 minutes",)
            is_late = case.now - quote.last > SCALE_UP_TIMEOUT_US
            program = ClusterComponent(who, OperatorSignature(who.lower().replace(" ", "-")))
            wait = untested_remedy(Fix.WAIT, "wait until the new node is ready")
            return PodFault(
                self.codes[0],
                "must wait for a new node",
                ((f"{who} {answer.coming}",), *([late] if is_late else [])),
                (read_program_log_remedy(case, program),) if is_late else wait,
                quote,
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
            tuple(Remedy(kind=Fix.SCALE_UP, phrase=(each,)) for each in remedies),
            quote,
        )
