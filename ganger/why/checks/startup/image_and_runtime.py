"""The image of a container cannot be pulled, or the container runtime cannot start a Pod."""

from typing import Final

from ganger.domain.kube.phrase import Ref, join_first_few
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl_on_object
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.interpreting.workloads.reporters import kubelet
from ganger.why.case.case import Case
from ganger.why.checks.common.pod_faults import PodFault, untested_remedy
from ganger.why.checks.startup.compute_domains import diagnose_domain_daemon, waits_for_compute_domain
from ganger.why.checks.startup.misplaced_pods import misplaced_pod_fault
from ganger.why.checks.startup.stuck_pods import StartupCheck, StuckPod, describe_container

_START_ERRORS: Final = {
    "devices": (
        "the node cannot provide the devices for {container}",
        untested_remedy(Fix.REPAIR_NODE, "repair the driver and the container toolkit of the node"),
    ),
    "command": (
        "the command of {container} is not in its image",
        untested_remedy(
            Fix.FIX_TEMPLATE, "correct the command of the container, or use an image that has it"
        ),
    ),
}
_OTHER_START_ERROR: Final = (
    "the container runtime cannot start {container}",
    untested_remedy(Fix.FIX_TEMPLATE, "check the command, the mounts and the hooks of the container"),
)
_PULL_ERRORS: Final = {
    "disk": ("the node's disk is full", "free or enlarge the disk for images, or use a smaller image"),
    "access": ("the registry denies access", "check the name of the image and the imagePullSecrets"),
    "rate": ("pulls are being rate-limited", "log in to the registry, or use a mirror"),
    "platform": ("it is not built for the node's platform", "build the image for this platform"),
    "name": ("the registry does not have it", "correct the name or the tag of the image, or push it"),
    "network": (
        "the node cannot reach the registry",
        "check the registry's name and the network of the node",
    ),
}
_OTHER_PULL_ERROR: Final = ("", "check the name and the tag of the image, and the imagePullSecrets")


class RuntimeFailureCheck(StartupCheck):
    """The container runtime cannot make the sandbox of a Pod, or start one of its containers.

    - `startup.sandboxFailed`: The Pod's sandbox cannot be created, because of the network, the pause image, a
      RuntimeClass or claimed devices. If these devices are on another node, the answer names it.
    - `startup.runtimeFailed`: The container runtime cannot create or start a container, or give it its
      devices. Or a hook fails.
    """

    codes = ("startup.sandboxFailed", Code.STARTUP_RUNTIME_FAILED)

    def find_fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        if container := next((each for each in stuck.container_reports if each.has_start_error), None):
            ended = container.failure
            reason = ended.reason if ended else container.waits
            message = (ended.message if ended else "") or container.message
            cause = kubelet.classify_start_error(message)
            why, remedies = _START_ERRORS[cause] if cause else _OTHER_START_ERROR
            return PodFault(
                self.codes[1],
                (why.format(container=describe_container(container)),),
                ((f"the kubelet reported {reason}",),),
                remedies,
                stuck.quote_kubelet(reason, message),
                names_nodes=True,
            )
        event = stuck.mount_or_sandbox_warning(case)
        if event is None or event.reason not in kubelet.SANDBOX_FAILURES:
            return None
        if event.reason == kubelet.DEVICES_FAILED and (
            fault := misplaced_pod_fault(case, stuck.pod, "ResourceClaim", self.codes[0], event)
        ):
            return fault
        if event.reason == kubelet.DEVICES_FAILED and waits_for_compute_domain(event):
            daemon_state, step = diagnose_domain_daemon(case, stuck.pod)
            why = "its ComputeDomain is not ready"
            return PodFault(self.codes[0], (why,), ((daemon_state,),), (step,), event, names_nodes=True)
        if handler := kubelet.parse_missing_runtime_handler(event.message):
            why = f"the node's container runtime has no handler {handler}"
            remedy = "install the handler on the node, or change runtimeClassName"
        elif event.reason == kubelet.DEVICES_FAILED:
            why, remedy = "the kubelet cannot prepare the claimed devices", "check the DRA driver on the node"
        elif kubelet.lacks_sandbox_image(event.message):
            why = "the container runtime cannot pull its sandbox image (pause)"
            remedy = "let the node reach that image, or change it in the configuration of the runtime"
        elif kubelet.is_network_event(event):
            why, remedy = (
                "the node cannot set up the Pod network",
                "check the CNI plugin and its free addresses",
            )
        else:
            why, remedy = (
                "the container runtime cannot create the Pod sandbox",
                "check the container runtime of the node",
            )
        remedies = untested_remedy(Fix.REPAIR_NODE, remedy, kubectl_on_object("describe", stuck.ref))
        return PodFault(self.codes[0], (why,), remedies=remedies, said=event, names_nodes=True)


class ImageNotPulledCheck(StartupCheck):
    """The kubelet does not get an image.

    - `startup.imagePull`: An image cannot be pulled, because of a wrong name, missing access, a rate limit, a
      network fault or a full disk.
    - `startup.invalidImageName`: The name of an image cannot be parsed.
    - `startup.imageNeverPulled`: The image is not on the node, and `imagePullPolicy` is `Never`.
    """

    codes = ("startup.imagePull", "startup.invalidImageName", "startup.imageNeverPulled")

    def find_fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        container = next(
            (each for each in stuck.container_reports if each.waits in kubelet.IMAGE_FAILURES), None
        )
        if container is None:
            return None
        quote, cause = stuck.quote_kubelet(container.waits, container.message), None
        image = f"image {container.image}"
        if container.waits == kubelet.INVALID_IMAGE:
            code, why = self.codes[1], f"{container.image} is not a valid image name"
            remedy = "correct the name of the image"
        elif container.waits == kubelet.NEVER_PULL:
            code, why = self.codes[2], f"{image} is not on the node, and imagePullPolicy is Never"
            remedy = "set imagePullPolicy to IfNotPresent, or load the image"
        else:
            code, why = self.codes[0], f"{image} cannot be pulled"
            quote = (
                kubelet.find_failed_pull_event(case.kube_events_about(stuck.pod.uid), container.image)
                or quote
            )
            cause = kubelet.classify_pull_error(quote.message.replace(container.image, "")) if quote else None
            detail, remedy = _PULL_ERRORS[cause] if cause else _OTHER_PULL_ERROR
            why += f" because {detail}" if detail else ""
        fault = PodFault(
            code,
            (why,),
            ((f"{describe_container(container)} uses this image",),),
            untested_remedy(Fix.FIX_IMAGE, remedy),
            quote,
            names_nodes=cause == "disk",
        )
        if cause != "access" or not (
            names := kubelet.missing_pull_secrets(case.kube_events_about(stuck.pod.uid))
        ):
            return fault
        secrets = join_first_few((Ref("Secret", stuck.pod.namespace, name),) for name in names)
        return fault._replace(
            clauses=(
                ("the kubelet could not retrieve ", *secrets, ", which imagePullSecrets names"),
                *fault.clauses,
            ),
            remedies=(
                Remedy(kind=Fix.CREATE, phrase=("create ", *secrets, ", or correct imagePullSecrets")),
            ),
        )
