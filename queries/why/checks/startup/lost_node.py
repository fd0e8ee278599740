"""A Pod is bound to a node on which no kubelet starts it."""

from typing import Final

from ganger.domain.findings.commands import kubectl, kubectl_delete
from ganger.queries.why.case.case import Case
from ganger.queries.why.checks.pod_faults import PodFault, advice
from ganger.queries.why.checks.startup.stuck_pods import StartupCheck, StuckPod

_NOT_READY: Final = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable")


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
        if _is_ready(case, node):
            return None
        why = "the kubelet of the node is not ready, or does not answer"
        remedy = advice(
            "repairNode", "repair the node, or delete these Pods", kubectl("describe", "node", node)
        )
        return PodFault(
            self.codes[0], "cannot start on a node that is not ready", ((why,),), remedy, names_nodes=True
        )


def _is_ready(case: Case, node: str) -> bool:
    """The condition decides. A node without one is judged by its taints."""
    if case.state.observed is None:
        return True  # the simulated kubelet starts Pods on every node
    position = case.state.node_records[node].manifest
    for condition in (case.manifests_at([position])[position].get("status") or {}).get("conditions") or ():
        if condition.get("type") == "Ready":
            return bool(condition.get("status") == "True")
    return not any(taint.key in _NOT_READY for taint in case.state.nodes.facts(node).taints)


CHECK = LostNode()
