"""A Pod is bound to a node on which no kubelet starts it."""

from ganger.domain.findings.commands import kubectl, kubectl_delete
from ganger.queries.why.case.case import Case
from ganger.queries.why.checks.node_health import fault_of, is_ready
from ganger.queries.why.checks.pod_faults import PodFault, advice
from ganger.queries.why.checks.startup.stuck_pods import StartupCheck, StuckPod


class LostNode(StartupCheck):
    codes = ("startup.nodeNotReady", "startup.nodeGone")

    def fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        state, node = case.state, str(stuck.pod.node)
        if stuck.pod.phase not in ("Pending", "Unknown") or not state.node_records:
            return None
        delete = kubectl_delete(stuck.ref)
        if node not in state.node_records:
            why = "the node is not among the Nodes of the cluster"
            remedy = advice("delete", "delete these Pods, so that new ones get other nodes", delete)
            return PodFault(
                self.codes[1], "cannot start on a node that is gone", ((why,),), remedy, names_nodes=True
            )
        if is_ready(case, node):
            return None
        fault, said = fault_of(case, node) or ("", None)
        why = f"the node {fault}" if fault else "the kubelet of the node is not ready, or does not answer"
        remedy = advice(
            "repairNode", "repair the node, or delete these Pods", kubectl("describe", "node", node)
        )
        return PodFault(
            self.codes[0],
            "cannot start on a node that is not ready",
            ((why,),),
            remedy,
            said,
            names_nodes=True,
        )


CHECK = LostNode()
