"""The container runtime cannot make the sandbox of a Pod, or start one of its containers."""

from ganger.domain.findings.commands import kubectl_on
from ganger.live.reporters import kubelet
from ganger.queries.why.case.case import Case
from ganger.queries.why.checks.pod_faults import PodFault, advice
from ganger.queries.why.checks.startup.stuck_pods import StartupCheck, StuckPod, container_named


class RuntimeFails(StartupCheck):
    codes = ("startup.sandboxFailed", "startup.runtimeFailed")

    def fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        if container := next((each for each in stuck.containers if each.cannot_be_started), None):
            ended = container.failure
            reason, message = (ended.reason, ended.message) if ended else (container.waits, container.message)
            return PodFault(
                self.codes[1],
                "cannot start a container",
                ((f"the runtime cannot start {container_named(container)} ({reason})",),),
                advice("fixTemplate", "check the command, the mounts and the hooks of the container"),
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


CHECK = RuntimeFails()
