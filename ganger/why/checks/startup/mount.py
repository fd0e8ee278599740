"""A volume cannot be attached to the node, or mounted there."""

from ganger.domain.findings.commands import kubectl_on
from ganger.domain.workloads.reporters import kubelet
from ganger.why.case.case import Case
from ganger.why.checks.pod_faults import PodFault, advice
from ganger.why.checks.startup.stuck_pods import StartupCheck, StuckPod


class VolumeNotMounted(StartupCheck):
    codes = ("startup.mountFailed", "startup.attachFailed")

    def fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        said = stuck.setup_failure(case)
        if said is None or said.reason not in kubelet.MOUNT_FAILURES or kubelet.missing_config(said.message):
            return None
        name = kubelet.volume_in(said.message)
        volume = f"volume {name}" if name else "a volume"
        remedy = "check the volume, its server, and its driver on the node"
        if kubelet.is_wrong_host_path(said.message):
            code, verb, why = self.codes[0], "mount", f"the path of {volume} is missing or of another type"
            remedy = f"correct hostPath.path or hostPath.type of {volume}, or create the path on the node"
        elif said.reason != kubelet.ATTACH_FAILED:
            code, verb, why = self.codes[0], "mount", f"the kubelet fails to mount {volume}"
        elif kubelet.is_attached_elsewhere(said.message):
            code, verb, why = (
                self.codes[1],
                "attach",
                f"{volume} is attached to another node, and allows only one",
            )
            remedy = "end the Pod that uses the volume, or use a ReadWriteMany volume"
        else:
            code, verb, why = self.codes[1], "attach", f"the driver fails to attach {volume}"
        remedies = advice("fixVolume", remedy, kubectl_on("describe", stuck.ref))
        return PodFault(code, f"cannot {verb} a volume", ((why,),), remedies, said, names_nodes=True)
