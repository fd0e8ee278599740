"""The kubelet cannot get the image of a container."""

from typing import Final

from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import Ref, few_of
from ganger.domain.workloads.reporters import kubelet
from ganger.why.case.case import Case
from ganger.why.checks.pod_faults import PodFault, advice
from ganger.why.checks.startup.stuck_pods import StartupCheck, StuckPod, container_named

_PULLS: Final = {
    "disk": ("the disk of the node is full", "free or enlarge the disk for images, or use a smaller image"),
    "access": ("the registry refuses access", "check the name of the image and the imagePullSecrets"),
    "rate": ("the rate of pulls is limited", "log in to the registry, or use a mirror"),
    "platform": ("it is not built for the platform of the node", "build the image for this platform"),
    "name": ("the registry does not have it", "correct the name or the tag of the image, or push it"),
    "network": (
        "the node cannot reach the registry",
        "check the registry's name and the network of the node",
    ),
}
_ANY_PULL: Final = ("", "check the name and the tag of the image, and the imagePullSecrets")


class ImageNotPulled(StartupCheck):
    codes = ("startup.imagePull", "startup.invalidImageName", "startup.imageNeverPulled")

    def fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        container = next((each for each in stuck.containers if each.waits in kubelet.IMAGE_FAILURES), None)
        if container is None:
            return None
        said, detail, cause = stuck.quote(container.waits, container.message), "", None
        if container.waits == kubelet.INVALID_IMAGE:
            code, why, remedy = self.codes[1], "is not a valid name", "correct the name of the image"
        elif container.waits == kubelet.NEVER_PULL:
            code, why = self.codes[2], "is not on the node"
            detail, remedy = (
                "its imagePullPolicy is Never",
                "set imagePullPolicy to IfNotPresent, or load the image",
            )
        else:
            code, why = self.codes[0], "cannot be pulled"
            said = kubelet.failed_pull(case.said(stuck.pod.uid), container.image) or said
            cause = kubelet.pull_cause(said.message.replace(container.image, "")) if said else None
            detail, remedy = _PULLS[cause] if cause else _ANY_PULL
        clauses = (f"image {container.image} of {container_named(container)} {why}", detail)
        fault = PodFault(
            code,
            "cannot get an image",
            tuple((each,) for each in clauses if each),
            advice("fixImage", remedy),
            said,
            names_nodes=cause == "disk",
        )
        if cause != "access" or not (names := kubelet.missing_pull_secrets(case.said(stuck.pod.uid))):
            return fault
        secrets = few_of((Ref("Secret", stuck.pod.namespace, name),) for name in names)
        return fault._replace(
            clauses=(*fault.clauses, ("the kubelet did not get ", *secrets, " of its imagePullSecrets")),
            remedies=(Remedy(kind="create", phrase=("create ", *secrets, ", or correct imagePullSecrets")),),
        )
