"""A Pod is bound and does not run yet, but nothing is known to be wrong: an init container runs, say."""

from typing import Final

from ganger.interpreting.findings.commands import kubectl_logs, kubectl_on_object
from ganger.interpreting.findings.finding import Effect, Fix, Quoted
from ganger.interpreting.workloads.read_scope import is_snapshot_without_history
from ganger.interpreting.workloads.reporters import kubelet
from ganger.why.case.case import Case
from ganger.why.checks.common.pod_faults import PodFault, untested_remedy
from ganger.why.checks.started import enough_pods_are_bound, is_sidecar_of
from ganger.why.checks.startup.config_and_volumes import MissingConfigMapOrSecretCheck, VolumeNotMountedCheck
from ganger.why.checks.startup.crash import CrashAtStartCheck
from ganger.why.checks.startup.image_and_runtime import ImageNotPulledCheck, RuntimeFailureCheck
from ganger.why.checks.startup.node_faults import LostNodeCheck
from ganger.why.checks.startup.stuck_pods import StartupCheck, StuckPod, describe_container


class InitContainerRunningCheck(StartupCheck):
    """An init container, other than a sidecar, is still running."""

    codes = ("startup.initRunning",)

    def find_fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        running = (each for each in stuck.container_reports if each.is_init and each.is_running)
        container = next((each for each in running if not is_sidecar_of(case, stuck.pod, each)), None)
        if container is None or stuck.pod.phase != "Pending":
            return None
        name = describe_container(container)
        logs = kubectl_logs(stuck.ref, "-c", container.name)
        return PodFault(
            self.codes[0],
            (f"{name} is still running", " after a restart" if container.restarts else ""),
            (),
            untested_remedy(Fix.READ_LOGS, f"read the log of {name} to see what it is waiting for", logs),
            status=Effect.WAITS,
            since=container.began,
        )


_FAULT_CHECKS: Final = (
    LostNodeCheck(),
    ImageNotPulledCheck(),
    MissingConfigMapOrSecretCheck(),
    VolumeNotMountedCheck(),
    RuntimeFailureCheck(),
    CrashAtStartCheck(),
    InitContainerRunningCheck(),
)


class StartupInProgressCheck(StartupCheck):
    """A Pod is bound, nothing is known to be wrong with it, and it does not run yet.

    It takes every Pod that no other check explains, so an unknown fault is never an all-clear.

    - `startup.sidecarNotStarted`: A sidecar has not passed its startup probe, so the containers after it
      wait.
    - `startup.pulling`: The kubelet is pulling an image, and has reported no error.
    - `startup.inHook`: A container's postStart hook has not ended. A record lacks the Event that shows this,
      and reports `startup.creating`.
    - `startup.creating`: The kubelet is creating the Pod's containers, or pulling an image.
    - `startup.noWord`: The Pod is bound, and the kubelet has not reported on it.
    - `startup.noStatus`: The source has no status of a bound Pod. An audit policy can leave out
      `pods/status`.
    """

    codes = (
        "startup.noWord",
        "startup.sidecarNotStarted",
        "startup.pulling",
        "startup.inHook",
        "startup.creating",
        "startup.noStatus",
    )

    def applies(self, case: Case) -> bool:
        """Return True once enough Pods are bound; False on a simulated copy, which has no kubelet."""
        return case.forked_at is None and enough_pods_are_bound(case)

    def find_fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        pod, events = stuck.pod, case.kube_events_about(stuck.pod.uid)
        if pod.terminal or any(check.find_fault(case, stuck) for check in _FAULT_CHECKS):
            return None
        starting = (each for each in stuck.container_reports if each.is_init and each.is_running)
        if sidecar := next((each for each in starting if not each.has_passed_probe), None):
            why = f"sidecar {sidecar.name} has not passed its startup probe yet"
            said = kubelet.find_startup_probe_failure(events)
            return _still_starting_fault("startup.sidecarNotStarted", stuck, why, sidecar.began, said)
        if pull := kubelet.find_ongoing_pull_event(events):
            return _still_starting_fault(
                "startup.pulling", stuck, "the kubelet is still pulling an image", pull.since, pull
            )
        hooked = next((each for each in stuck.container_reports if each.has_hook), None)
        if hooked and (start := kubelet.find_last_started_event(events)):
            why = f"the postStart hook of {describe_container(hooked)} has not finished yet"
            return _still_starting_fault("startup.inHook", stuck, why, start.last, None)
        if pod.started_us is not None or stuck.status:
            why = "the kubelet is still creating the containers or pulling their images"
            last = next(iter(events), None)
            fault = _still_starting_fault("startup.creating", stuck, why, pod.started_us or 0, last)
            if hooked is None:
                return fault
            return fault._replace(clauses=((f"{describe_container(hooked)} also has a postStart hook",),))
        if _source_lacks_pod_status(case, stuck):
            why = "ganger cannot tell whether it is running because the source has no status from the kubelet"
            return PodFault("startup.noStatus", (why,), status=Effect.UNKNOWN, names_nodes=True)
        bound = (
            pod.created_us
            if pod.condition is None or is_snapshot_without_history(case.state)
            else pod.condition.since
        )
        return _still_starting_fault(
            "startup.noWord", stuck, "the kubelet has not reported a Pod status yet", bound, None
        )


def _still_starting_fault(code: str, stuck: StuckPod, why: str, since: int, quote: Quoted | None) -> PodFault:
    remedy = untested_remedy(
        Fix.WAIT,
        "wait, and read the Pod's Events if it takes too long",
        kubectl_on_object("describe", stuck.ref),
    )
    return PodFault(code, (why,), (), remedy, quote, Effect.WAITS, names_nodes=True, since=since)


def _source_lacks_pod_status(case: Case, stuck: StuckPod) -> bool:
    """Return True if the source omits kubelet statuses, as audit logs and stripped files can."""
    if (observed := case.state.observed) is None:
        return False
    position = stuck.pod.manifest
    status = case.manifests_at([position])[position].get("status") or {}
    return "audit" in observed.source.split() or not status.get("phase")
