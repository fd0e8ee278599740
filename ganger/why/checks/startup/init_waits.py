"""An init container runs, and the containers of its Pod wait for its end. A sidecar is not that."""

from ganger.domain.findings.commands import kubectl
from ganger.domain.findings.finding import Effect
from ganger.why.case.case import Case
from ganger.why.checks.pod_faults import PodFault, advice
from ganger.why.checks.started import is_sidecar_of
from ganger.why.checks.startup.stuck_pods import StartupCheck, StuckPod, container_named


class InitContainerRuns(StartupCheck):
    codes = ("startup.initRunning",)

    def fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        running = (each for each in stuck.containers if each.is_init and each.is_running)
        container = next((each for each in running if not is_sidecar_of(case, stuck.pod, each)), None)
        if container is None or stuck.pod.phase != "Pending":
            return None
        name = container_named(container)
        logs = kubectl("logs", stuck.pod.name, "-c", container.name, namespace=stuck.pod.namespace)
        return PodFault(
            self.codes[0],
            "cannot start before an init container ends",
            ((f"{name} still runs", ", after a restart" if container.restarts else ""),),
            advice("readLogs", f"read in the log of {name} what it waits for", logs),
            status=Effect.WAITS,
            since=container.began,
        )
