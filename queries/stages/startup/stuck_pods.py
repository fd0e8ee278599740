"""The Pods that have a node and do not run. Their state decides whether a warning still counts."""

from abc import abstractmethod
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from ganger.domain.findings.finding import Finding, Quoted
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.resources import is_sidecar
from ganger.domain.state.objects import Pod
from ganger.live.read_kinds.pod_status import trouble_of
from ganger.live.reporters.kubelet import KUBELET, ContainerReport, containers_in, setup_failure
from ganger.queries.stages.case import Case
from ganger.queries.stages.check import Check
from ganger.queries.stages.pod_faults import PodFault, findings_for, pods_needed


class StuckPod(NamedTuple):
    """A Pod and its kept `status`, which is empty while its containers are being pulled or created."""

    pod: Pod
    status: Mapping[str, Any]

    @property
    def ref(self) -> Ref:
        return Ref.of(self.pod.subject)

    @property
    def containers(self) -> Iterable[ContainerReport]:
        return containers_in(self.status)

    def quote(self, reason: str, message: str) -> Quoted | None:
        """What the kubelet wrote into the status, which has no time of its own."""
        since = self.pod.started_us or self.pod.created_us
        return (
            Quoted(by=KUBELET, reason=reason, message=message, since=since, last=since) if message else None
        )

    def setup_failure(self, case: Case) -> Quoted | None:
        """The warning about its volumes or its sandbox, if no container has come further than that."""
        is_further = any(each.is_running or each.waits or each.failure for each in self.containers)
        return None if is_further or self.pod.phase != "Pending" else setup_failure(case.said(self.pod.uid))

    def is_sidecar(self, case: Case, container: ContainerReport) -> bool:
        spec = case.manifests_at([self.pod.manifest])[self.pod.manifest]["spec"]
        return any(
            is_sidecar(each)
            for each in spec.get("initContainers") or ()
            if each.get("name") == container.name
        )


class StartupCheck(Check):
    """A check of each Pod that has a node and does not run."""

    def run(self, case: Case) -> Iterable[Finding]:
        faults = ((each.pod, self.fault(case, each)) for each in case.once(_stuck_pods))
        return findings_for(case, ((pod, fault) for pod, fault in faults if fault is not None))

    @abstractmethod
    def fault(self, case: Case, stuck: StuckPod) -> PodFault | None:
        """None if the Pod does not have the fault of this check."""


def container_named(container: ContainerReport) -> str:
    return f"{'init ' if container.is_init else ''}container {container.name}"


def _stuck_pods(case: Case) -> list[StuckPod]:
    """Empty if enough Pods run. A failed Pod counts until another one has taken its place."""
    job = case.job
    facts = job.parts[0].facts if job.parts else None
    if facts is not None and facts.succeeded is not None:
        return []
    stuck, failed, running, present = [], [], 0, 0
    for pod in job.pods:
        if pod.deletion is not None or pod.phase == "Succeeded":
            continue
        present += pod.phase != "Failed"
        if pod.bound_to is None:
            continue
        status = trouble_of(case.state, pod)
        if pod.phase == "Failed":
            failed.append(StuckPod(pod, status or {}))
        elif status is not None or pod.phase == "Pending":
            stuck.append(StuckPod(pod, status or {}))
        else:
            running += 1
    if facts is not None and facts.failed is not None:
        return stuck + failed
    needed = pods_needed(job)
    if needed is None:
        return stuck if any(pod.phase != "Failed" for pod in job.pods) else failed
    if running >= needed:
        return []
    newest_first = sorted(failed, key=lambda each: (-each.pod.created_us, each.pod.key))
    return stuck + newest_first[: max(needed - present, 0)]
