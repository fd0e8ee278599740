"""The kubelet did not admit a Pod that the scheduler gave to its node, or has evicted it."""

from typing import Final

from ganger.domain.findings.commands import kubectl
from ganger.live.reporters import kubelet
from ganger.queries.why.case.case import Case
from ganger.queries.why.checks.pod_faults import PodFault, advice
from ganger.queries.why.checks.startup.stuck_pods import StartupCheck, StuckPod

_DEVICES: Final = (
    "it could not give the Pod its devices",
    "check the devices and the device plugin of the node",
)
_NUMA: Final = (
    "its CPU and topology policies cannot be met with what is free",
    "request whole cores that fit one NUMA node, or loosen the kubelet's policy",
)
_MEANINGS: Final = {
    "UnexpectedAdmissionError": _DEVICES,
    "TopologyAffinityError": _NUMA,
    "SMTAlignmentError": _NUMA,
    "NodeAffinity": ("the labels of the node do not match the Pod", "correct the labels of the node"),
    "NodePorts": ("a host port is taken", "free the host port"),
    "Evicted": ("the node is short of memory, disk or process IDs", "relieve the node"),
}


class RejectedByKubelet(StartupCheck):
    codes = ("startup.rejected", "startup.evicted")

    def fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        if not kubelet.is_rejection(stuck.status):
            return self._evicted(stuck) if stuck.status.get("reason") == "Evicted" else None
        reason = stuck.status.get("reason") or "no reason"
        meaning, remedy = _MEANINGS.get(reason, ("", "check the kubelet of the node"))
        if resource := kubelet.lacking_resource(reason):
            meaning = f"the node had too little {resource} left"
            remedy = "look for Pods that bypass the scheduler, or for a second scheduler"
        describe = kubectl("describe", "node", str(stuck.pod.node))
        return PodFault(
            self.codes[0],
            "did not get past the kubelet",
            ((f"the kubelet gave {reason}", f": {meaning}" if meaning else ""),),
            advice("repairNode", f"{remedy}, then run the Pods again", describe),
            stuck.quote(reason, stuck.status.get("message") or ""),
            names_nodes=True,
        )

    def _evicted(self, stuck: StuckPod) -> PodFault:
        why = "the kubelet evicted it, for a limit of the Pod or a shortage on the node"
        remedy = advice(
            "fixTemplate", "request more of the resource that the kubelet names, or use less of it"
        )
        said = stuck.quote("Evicted", stuck.status.get("message") or "")
        return PodFault(self.codes[1], "got evicted", ((why,),), remedy, said, names_nodes=True)


CHECK = RejectedByKubelet()
