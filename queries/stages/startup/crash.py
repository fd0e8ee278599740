"""A container fails before the job ever ran."""

from typing import Final

from ganger.domain.findings.commands import kubectl
from ganger.domain.kube.times import SECOND
from ganger.live.reporters import kubelet
from ganger.queries.stages.case import Case
from ganger.queries.stages.pod_faults import PodFault, advice
from ganger.queries.stages.startup.stuck_pods import StartupCheck, StuckPod, container_named

_RAN_US: Final = 600 * SECOND
"""After a run of this length, the kubelet also forgets the earlier crashes of a container."""

_LONGEST_BACK_OFF_US: Final = 300 * SECOND


class CrashAtStart(StartupCheck):
    codes = ("startup.crashed", "startup.initFailed")

    def fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        if stuck.status.get("reason") or stuck.pod.disruption is not None:
            return None  # it was ended from outside
        container = next(
            (each for each in stuck.containers if each.has_crashed and not _ran(case, stuck, each)), None
        )
        if container is None or (ended := container.failure) is None:
            return None
        name = container_named(container)
        logs = kubectl("logs", stuck.pod.name, "-c", container.name, namespace=stuck.pod.namespace)
        if ended.reason == kubelet.OOM_KILLED:
            why, remedy = (
                "ran out of memory (OOMKilled)",
                advice("fixTemplate", f"raise the memory limit of {name}"),
            )
        else:
            why = "ends again and again" if ended.code < 0 else f"ended with exit code {ended.code}"
            remedy = advice("readLogs", f"read the log of {name}, and correct what it reports", logs)
        is_init = container.is_init and not stuck.is_sidecar(case, container)
        return PodFault(
            self.codes[is_init],
            "failed in an init container" if is_init else "crashed at the start",
            ((f"{name} {why}",),),
            remedy,
            stuck.quote(container.waits or ended.reason, ended.message or container.message),
        )


def _ran(case: Case, stuck: StuckPod, container: kubelet.ContainerReport) -> bool:
    """Whether the container worked for a while. A status has only the last run.

    An earlier run was long if the Pod is older than short runs and their back-offs can explain.
    """
    ended = container.failure
    if ended is None or not ended.began or (container.is_init and not stuck.is_sidecar(case, container)):
        return False
    if ended.ended - ended.began >= _RAN_US:
        return True
    explained = (container.restarts + 1) * (_RAN_US + _LONGEST_BACK_OFF_US)
    return container.restarts > 0 and ended.ended - (stuck.pod.started_us or ended.began) > explained


CHECK = CrashAtStart()
