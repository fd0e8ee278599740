"""The container runtime cannot make the sandbox of a Pod, or start one of its containers."""

from typing import Final

from ganger.domain.findings.commands import kubectl_on
from ganger.domain.workloads.reporters import kubelet
from ganger.why.case.case import Case
from ganger.why.checks.pod_faults import PodFault, advice
from ganger.why.checks.startup.stuck_pods import StartupCheck, StuckPod, container_named

_STARTS: Final = {
    "devices": (
        "the node cannot give it its devices",
        advice("repairNode", "repair the driver and the container toolkit of the node"),
    ),
    "command": (
        "its command is not in the image",
        advice("fixTemplate", "correct the command of the container, or use an image that has it"),
    ),
}
_ANY_START: Final = (
    "",
    advice("fixTemplate", "check the command, the mounts and the hooks of the container"),
)


class RuntimeFails(StartupCheck):
    codes = ("startup.sandboxFailed", "startup.runtimeFailed")

    def fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        if container := next((each for each in stuck.containers if each.cannot_be_started), None):
            ended = container.failure
            reason = ended.reason if ended else container.waits
            message = (ended.message if ended else "") or container.message
            cause = kubelet.start_cause(message)
            detail, remedies = _STARTS[cause] if cause else _ANY_START
            why = f"the runtime cannot start {container_named(container)} ({reason})"
            return PodFault(
                self.codes[1],
                "cannot start a container",
                tuple((each,) for each in (why, detail) if each),
                remedies,
                stuck.quote(reason, message),
                names_nodes=True,
            )
        said = stuck.setup_failure(case)
        if said is None or said.reason not in kubelet.SANDBOX_FAILURES:
            return None
        if handler := kubelet.missing_handler(said.message):
            why = f"the container runtime has no handler {handler}"
            remedy = "install the handler on the node, or change runtimeClassName"
        elif said.reason == kubelet.DEVICES_FAILED:
            why, remedy = "the claimed devices cannot be prepared", "check the DRA driver on the node"
        elif kubelet.lacks_sandbox_image(said.message):
            why = "the container runtime cannot pull its sandbox image (pause)"
            remedy = "let the node reach that image, or change it in the configuration of the runtime"
        elif kubelet.is_about_network(said):
            why, remedy = (
                "the network of the Pod cannot be set up",
                "check the CNI plugin and its free addresses",
            )
        else:
            why, remedy = (
                "the container runtime fails to create it",
                "check the container runtime of the node",
            )
        remedies = advice("repairNode", remedy, kubectl_on("describe", stuck.ref))
        return PodFault(self.codes[0], "cannot get a sandbox", ((why,),), remedies, said, names_nodes=True)
