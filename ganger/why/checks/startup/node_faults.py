"""The node of a Pod is lost, or its kubelet has rejected or evicted the Pod."""

from typing import Final

from ganger.domain.kube.phrase import Phrase
from ganger.interpreting.describing.stop_words import describe_kubelet_eviction
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl_delete, kubectl_describe_node
from ganger.interpreting.findings.remedy_kinds import Fix
from ganger.interpreting.findings.stops import POD_LIMITS
from ganger.interpreting.workloads.reporters import kubelet
from ganger.interpreting.workloads.reporters.disruptions import parse_pod_reason
from ganger.why.case.case import Case
from ganger.why.checks.common.node_health import is_node_ready, kubelet_reported_fault
from ganger.why.checks.common.pod_faults import OfNodes, OfPods, PodFault, untested_remedy
from ganger.why.checks.common.stop_cures import pod_limit_cure, reboot_cure
from ganger.why.checks.started import runs_on_lost_node
from ganger.why.checks.startup.stuck_pods import StartupCheck, StuckPod

_DEVICES: Final = (
    "the node could not provide the requested devices",
    "check the devices and the device plugin of the node",
)
_NUMA: Final = (
    "the node's free resources do not satisfy its CPU and topology policies",
    "request whole cores and devices that fit one NUMA node, or loosen the kubelet's policy",
)
_REJECTIONS: Final = {
    "UnexpectedAdmissionError": _DEVICES,
    "TopologyAffinityError": _NUMA,
    "SMTAlignmentError": _NUMA,
    "NodeAffinity": ("the node does not have the required labels", "correct the labels of the node"),
    "NodePorts": ("a host port is already in use", "free the host port"),
    "Evicted": ("the node is low on memory, disk or process IDs", "reduce the load on the node"),
}


class RejectedByKubeletCheck(StartupCheck):
    """Reports Pods that the kubelet of their node has refused to admit, or has evicted.

    - `startup.rejected`: The kubelet did not admit a Pod, for a reason such as `UnexpectedAdmissionError`,
      `OutOfcpu` or `TopologyAffinityError`.
    - `startup.evicted`: The kubelet evicted a Pod, and no replacement runs.
    """

    codes = ("startup.rejected", Code.STARTUP_EVICTED)

    def find_fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        if not kubelet.is_pod_rejected(stuck.status):
            return self._eviction_fault(stuck) if _was_evicted(case, stuck) else None
        reason = stuck.status.get("reason") or ""
        meaning, remedy = _REJECTIONS.get(reason, ("", "check the kubelet of the node"))
        if resource := kubelet.parse_exhausted_resource(reason):
            meaning = f"the node had too little {resource} left"
            remedy = "look for Pods that bypass the scheduler, or for a second scheduler"
        message, node = stuck.status.get("message") or "", str(stuck.pod.node)
        clauses: list[Phrase] = []
        then = "" if stuck.is_replaced else ", then run the Pods again"
        remedies = untested_remedy(Fix.REPAIR_NODE, remedy + then, kubectl_describe_node(node))
        if sysctl := kubelet.parse_forbidden_sysctl(message):
            meaning = f"the node does not allow the sysctl {sysctl}"
            remedies = (
                *untested_remedy(
                    Fix.FIX_TEMPLATE, f"submit it again without {sysctl} in securityContext.sysctls"
                ),
                *untested_remedy(Fix.REPAIR_NODE, f"add {sysctl} to allowedUnsafeSysctls of the kubelet"),
            )
        elif resource and _template_sets_node_name(case, node):
            meaning = f"the node in its nodeName had too little {resource} left"
            clauses.append(("nodeName in the template bypasses the scheduler",))
            change = f"submit it again without nodeName, or with a lower request for {resource}"
            remedies = untested_remedy(Fix.FIX_TEMPLATE, change)
        if meaning and reason:
            clauses.append((f"the kubelet reported {reason}",))
        if stuck.is_replaced:
            clauses.append(("a replacement Pod has already been bound",))
        why = f"with the reason {reason}" if reason else "without a reason"
        return PodFault(
            self.codes[0],
            OfPods("was", "were", f"rejected by the kubelet {f'because {meaning}' if meaning else why}"),
            tuple(clauses),
            remedies,
            stuck.quote_kubelet(reason or "no reason", message),
            names_nodes=True,
            names_pods=True,
        )

    def _eviction_fault(self, stuck: StuckPod) -> PodFault:
        remedy = untested_remedy(
            Fix.FIX_TEMPLATE, "request more of the resource that the kubelet names, or use less of it"
        )
        said = stuck.quote_kubelet(stuck.status["reason"], stuck.status.get("message") or "")
        sign = parse_pod_reason(said) if said else None
        if sign and sign.detail in POD_LIMITS:
            remedy = (pod_limit_cure(sign),)
        cause = OfPods("was", "were", describe_kubelet_eviction(sign) if sign else "evicted by the kubelet")
        return PodFault(self.codes[1], cause, remedies=remedy, said=said, names_nodes=True, names_pods=True)


def _was_evicted(case: Case, stuck: StuckPod) -> bool:
    reason = stuck.status.get("reason")
    return reason == "Evicted" or (reason == kubelet.DEADLINE_EXCEEDED and _is_about_pods_alone(case))


def _is_about_pods_alone(case: Case) -> bool:
    """Whether the question has no job whose failure or next wait would tell the stop."""
    return case.ref.kind == "Pod" or not any(part.facts for part in case.job.parts)


def _has_failed_by_reboot(stuck: StuckPod) -> bool:
    exits = (each.failure for each in stuck.container_reports if each.failure)
    return stuck.pod.terminal and any(each.is_reboot for each in exits)


def _template_sets_node_name(case: Case, node: str) -> bool:
    roles = (role for part in case.job.parts if part.facts for role in part.facts.roles)
    return any(((role.template or {}).get("spec") or {}).get("nodeName") == node for role in roles)


class LostNodeCheck(StartupCheck):
    """A Pod is bound to a node on which no kubelet starts it, or whose kubelet no longer reports on it.

    - `startup.nodeNotReady`: The Pod's node is not ready, or is unreachable.
    - `startup.nodeGone`: The Pod's node is not among the Nodes that were read.
    - `startup.nodeRebooted`: A Pod has failed because its node rebooted. For a job, the stop says so.
    """

    codes = (Code.STARTUP_NODE_NOT_READY, Code.STARTUP_NODE_GONE, Code.STARTUP_NODE_REBOOTED)

    def find_fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        state, node = case.state, str(stuck.pod.node)
        if _has_failed_by_reboot(stuck) and _is_about_pods_alone(case):
            why = "its containers were gone when the container runtime started again"
            return PodFault(
                self.codes[2],
                OfNodes("rebooted", "rebooted", "while the job was running"),
                ((why,),),
                (reboot_cure(node),),
            )
        was_running = runs_on_lost_node(case, stuck.pod)
        if not was_running and (stuck.pod.phase not in ("Pending", "Unknown") or not state.node_records):
            return None
        delete = kubectl_delete(stuck.ref)
        if node not in state.node_records:
            gone = OfNodes("is", "are", "no longer in the cluster")
            why = (
                "the phase Running is out of date"
                if was_running
                else "a bound Pod never moves to another node"
            )
            remedy = untested_remedy(
                Fix.DELETE, "delete these Pods, so that new ones get other nodes", delete
            )
            return PodFault(self.codes[1], gone, ((why,),), remedy)
        if not was_running and is_node_ready(case, node):
            return None
        fault, quote = kubelet_reported_fault(case, node) or ("", None)
        state_of_node = "not ready"
        why = f"the node {fault}" if fault else "the kubelet is not ready, or is not responding"
        if was_running:
            state_of_node = "unreachable"
            why, quote = "the kubelet is not responding, so the phase Running is out of date", None
        remedy = untested_remedy(
            Fix.REPAIR_NODE, "repair the node, or delete these Pods", kubectl_describe_node(node)
        )
        return PodFault(self.codes[0], OfNodes("is", "are", state_of_node), ((why,),), remedy, quote)
