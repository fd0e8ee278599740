"""Taints keep the Pods from nodes, and the conditions of these nodes say why they have them."""

from collections.abc import Iterator

from ganger.domain.describing.figures import CauseKind
from ganger.domain.findings.commands import kubectl_on
from ganger.domain.findings.finding import Effect, Finding
from ganger.domain.findings.phrase import Ref
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.node_health import fault_of
from ganger.why.checks.pod_faults import advice


class FailingNodes(Check):
    codes = ("scheduling.nodeFails",)

    def run(self, case: Case) -> Iterator[Finding]:
        if case.state.observed is None or case.forked_at is not None or case.placement is None:
            return
        if (cause := case.placement.cause) is None or cause.kind is not CauseKind.TAINTS:
            return
        for node in map(Ref.of, cause.objects):
            if node.kind == "Node" and (found := fault_of(case, node.name)):
                fault, said = found
                yield Finding(
                    code=self.codes[0],
                    status=Effect.BLOCKS,
                    summary=("a node that it could use is out of order",),
                    clauses=((node, f" {fault}"),),
                    said=said,
                    remedies=advice(
                        "repairNode", f"read the conditions of node {node.name}", kubectl_on("describe", node)
                    ),
                )
                return
