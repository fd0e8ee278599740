"""A Pod is bound to a node on which no kubelet starts it, or whose kubelet no longer reports on it."""

from ganger.domain.findings.commands import kubectl, kubectl_delete
from ganger.why.case.case import Case
from ganger.why.checks.node_health import fault_of, is_ready
from ganger.why.checks.pod_faults import PodFault, advice
from ganger.why.checks.started import runs_on_lost_node
from ganger.why.checks.startup.stuck_pods import StartupCheck, StuckPod


class LostNode(StartupCheck):
    codes = ("startup.nodeNotReady", "startup.nodeGone")

    def fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        state, node = case.state, str(stuck.pod.node)
        was_running = runs_on_lost_node(case, stuck.pod)
        if not was_running and (stuck.pod.phase not in ("Pending", "Unknown") or not state.node_records):
            return None
        happens = "ran" if was_running else "cannot start"
        delete = kubectl_delete(stuck.ref)
        if node not in state.node_records:
            why = "the node is not among the Nodes of the cluster"
            remedy = advice("delete", "delete these Pods, so that new ones get other nodes", delete)
            return PodFault(
                self.codes[1], f"{happens} on a node that is gone", ((why,),), remedy, names_nodes=True
            )
        if not was_running and is_ready(case, node):
            return None
        fault, said = fault_of(case, node) or ("", None)
        why = f"the node {fault}" if fault else "the kubelet of the node is not ready, or does not answer"
        if was_running:
            why, said = "the kubelet of the node does not answer, so the phase Running is out of date", None
        remedy = advice(
            "repairNode", "repair the node, or delete these Pods", kubectl("describe", "node", node)
        )
        return PodFault(
            self.codes[0],
            f"{happens} on a node that is {'now unreachable' if was_running else 'not ready'}",
            ((why,),),
            remedy,
            said,
            names_nodes=True,
        )
