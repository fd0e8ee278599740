"""The Pods that have a node and do not run. Their state decides whether a warning still counts."""

from abc import abstractmethod
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Pod
from ganger.interpreting.findings.finding import Effect, Finding, Quoted
from ganger.interpreting.workloads.read_kinds.pod_status import stored_trouble_status
from ganger.interpreting.workloads.reporters.kubelet import (
    KUBELET,
    ContainerReport,
    container_reports,
    mount_or_sandbox_failure,
)
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.common.pod_faults import PodFault, findings_from_pod_faults, needed_pod_count
from ganger.why.checks.started import enough_pods_run, is_pod_running


class StuckPod(NamedTuple):
    """A bound Pod that does not run. Its trimmed `status` is empty while containers are pulled or created.

    `is_replaced`: it failed, and its replacement is bound. `is_retried`: no replacement has failed yet.
    """

    pod: Pod
    status: Mapping[str, Any]
    is_replaced: bool = False
    is_retried: bool = False

    @property
    def ref(self) -> Ref:
        return Ref.parse(self.pod.subject)

    @property
    def container_reports(self) -> Iterable[ContainerReport]:
        return container_reports(self.status)

    def quote_kubelet(self, reason: str, message: str) -> Quoted | None:
        """Quote a message from the Pod's status, dated at the Pod's start; None if it is empty."""
        since = self.pod.started_us or self.pod.created_us
        return (
            Quoted(by=KUBELET, reason=reason, message=message, since=since, last=since) if message else None
        )

    def mount_or_sandbox_warning(self, case: Case) -> Quoted | None:
        """Return the Pod's mount or sandbox warning Event; None once a container is past that step."""
        if not self.awaits_volumes_or_sandbox:
            return None
        return mount_or_sandbox_failure(case.kube_events_about(self.pod.uid))

    @property
    def awaits_volumes_or_sandbox(self) -> bool:
        is_further = any(each.is_running or each.waits or each.failure for each in self.container_reports)
        return self.pod.phase == "Pending" and not is_further


class StartupCheck(Check):
    """The base class of checks that look for a fault in each bound Pod that does not run."""

    def run(self, case: Case) -> Iterable[Finding]:
        return findings_from_pod_faults(case, self.find_faults(case))

    def find_faults(self, case: Case) -> list[tuple[Pod, PodFault]]:
        return [
            (each.pod, fault._replace(status=Effect.WAITS) if each.is_retried else fault)
            for each in case.cached(_stuck_pods)
            if (fault := self.find_fault(case, each)) is not None
        ]

    @abstractmethod
    def find_fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        """Return the fault that this check finds in the Pod, or None."""


def describe_container(container: ContainerReport) -> str:
    return f"{'init ' if container.is_init else ''}container {container.name}"


def _stuck_pods(case: Case) -> list[StuckPod]:
    """Return the job's bound Pods that do not run; empty if enough of its Pods run.

    A failed Pod counts until another one runs in its place.
    """
    job = case.job
    facts = job.parts[0].facts if job.parts else None
    if facts is not None and facts.succeeded is not None:
        return []
    has_failed = facts is not None and facts.failed is not None  # its controller deletes what did not start
    left = (pod for pod in job.pods if pod.deletion is None or (has_failed and pod.phase == "Pending"))
    present = [pod for pod in left if pod.phase != "Succeeded"]
    bound = (pod for pod in present if pod.bound_to is not None and not is_pod_running(case, pod))
    every = [StuckPod(pod, stored_trouble_status(case.state, pod) or {}) for pod in bound]
    if has_failed:
        return sorted(every, key=lambda each: each.pod.terminal)
    if case.cached(enough_pods_run):
        return []
    stuck, failed = ([each for each in every if each.pod.terminal is ended] for ended in (False, True))
    needed = needed_pod_count(job)
    if needed is None:
        return stuck if any(pod.phase != "Failed" for pod in job.pods) else failed
    failed.sort(key=lambda each: (-each.pod.created_us, each.pod.key))
    missing = max(needed - sum(not pod.terminal for pod in present), 0)
    newest = max((each.pod.created_us for each in stuck), default=-1)
    replaced = [each for each in failed[missing:] if each.pod.created_us <= newest][: len(stuck)]
    is_first = len(failed) <= missing + len(stuck)
    return (
        stuck + failed[:missing] + [each._replace(is_replaced=True, is_retried=is_first) for each in replaced]
    )
