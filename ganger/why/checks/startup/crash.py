"""A container fails soon after its start, and has not shown since that it works."""

from typing import Final

from ganger.domain.describing.stop_words import RESTARTED_BY_RULE
from ganger.domain.findings.codes import Code
from ganger.domain.findings.commands import kubectl
from ganger.domain.findings.finding import Effect, Fix
from ganger.domain.findings.stops import OWN_FAILURES
from ganger.domain.kube.times import SECOND
from ganger.domain.workloads.read_kinds.events import events_about
from ganger.domain.workloads.reporters import kubelet
from ganger.why.case.case import Case
from ganger.why.checks.common.pod_faults import PodFault, untested_remedy
from ganger.why.checks.common.stop_cures import restart_rule_cure
from ganger.why.checks.started import is_sidecar_of
from ganger.why.checks.startup.stuck_pods import StartupCheck, StuckPod, describe_container

_LONGEST_START_US: Final = 300 * SECOND
_RESTARTED: Final = "it was restarted, and has not yet run longer than before the crash"


class CrashAtStartCheck(StartupCheck):
    """A container has failed.

    - `startup.crashed`: Within ten minutes of its start, a container or sidecar exited or was stopped by a
      probe. During the first restart or replacement, the status is `waits`.
    - `startup.initFailed`: An init container failed.
    """

    codes = (Code.STARTUP_CRASHED, Code.STARTUP_INIT_FAILED)

    def find_fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        if stuck.status.get("reason") or stuck.pod.disruption is not None or _precedes_eviction(case, stuck):
            return None  # it was ended from outside
        container = next((each for each in stuck.container_reports if _is_crashing(case, stuck, each)), None)
        if container is None or (ended := container.failure or container.before) is None:
            return None
        if ended.is_reboot:
            return None
        if ended.reason == kubelet.RESTARTING_ALL:
            return _restart_of_all_fault()
        is_init = container.is_init and not is_sidecar_of(case, stuck.pod, container)
        name = (
            f"sidecar {container.name}"
            if container.is_init and not is_init
            else describe_container(container)
        )
        logs = kubectl("logs", stuck.pod.name, "-c", container.name, namespace=stuck.pod.namespace)
        quote = stuck.quote_kubelet(container.waits or ended.reason, ended.message or container.message)
        events = events_about(case.state, stuck.pod.namespace, stuck.pod.uid, with_notes=True)
        if ended.reason == kubelet.OOM_KILLED:
            why, remedy = (
                "ran out of memory (OOMKilled)",
                untested_remedy(Fix.FIX_TEMPLATE, f"raise the memory limit of {name}"),
            )
        elif hook := kubelet.find_post_start_failure(events):
            why, quote = "was ended, since a postStart hook failed", hook
            remedy = untested_remedy(Fix.FIX_TEMPLATE, "correct the postStart hook")
        elif probe := kubelet.find_fatal_probe(events, container.name, ended):
            which, quote = probe
            why = f"was stopped by the kubelet, since its {which} probe failed"
            remedy = untested_remedy(
                Fix.FIX_PROBE, f"correct the {which} probe of {name}, or give it more time", logs
            )
        else:
            why = "ends again and again" if ended.code < 0 else f"ended with exit code {ended.code}"
            remedy = untested_remedy(
                Fix.READ_LOGS, f"read the log of {name}, and correct what it reports", logs
            )
        ran_long = ended.began and ended.ended - ended.began > _LONGEST_START_US
        crashed = "crashed" if ran_long else "crashed at the start"
        return PodFault(
            self.codes[is_init],
            "failed in an init container" if is_init else crashed,
            ((f"{name} {why}",), *([] if container.failure else [(_RESTARTED,)])),
            remedy,
            quote,
            Effect.BLOCKS if container.failure or container.restarts > 1 else Effect.WAITS,
            since=container.began,
        )


def _restart_of_all_fault() -> PodFault:
    clauses = ((f"it {RESTARTED_BY_RULE}",),)
    return PodFault(
        Code.STARTUP_CRASHED, "got restarted", clauses, (restart_rule_cure(),), status=Effect.WAITS
    )


def _precedes_eviction(case: Case, stuck: StuckPod) -> bool:
    """Return True if the job's last stop came from outside, and the Pod ended in it or in an earlier stop."""
    stops = (case.original or case).stops.stops if stuck.pod.terminal else ()
    if not stops or stops[-1].cause in OWN_FAILURES:
        return False
    return any(stuck.pod.name in stop.pods and stuck.pod.created_us <= stop.at for stop in stops)


def _is_crashing(case: Case, stuck: StuckPod, container: kubelet.ContainerReport) -> bool:
    if container.is_init and not is_sidecar_of(case, stuck.pod, container):
        return container.has_crashed
    is_suspect = container.has_crashed or (
        container.before is not None and not container.waits and not container.failure
    )
    return is_suspect and not container.is_healthy(case.now)
