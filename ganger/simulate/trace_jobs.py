"""The jobs of a trace as manifests. Several Pods are a gang with a PodGroup; a single Pod has no group."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from math import ceil
from typing import Any

from ganger.domain.kube.gpu_names import is_accelerator
from ganger.domain.state.stored_manifests import RUN_SECONDS
from ganger.simulate.trace_tables import Seconds

GPU = "nvidia.com/gpu"
GPU_MODEL = "ganger.dev/gpu-model"
QUEUE = "ganger.dev/queue"
NAMESPACE = "default"
MOST_OF_A_JOB = 100_000
LONGEST_DEADLINE = 2**31 - 1


@dataclass(frozen=True, slots=True)
class Job:
    """One job. `submit_s` counts from the trace's own zero; `duration_s` None: it never started."""

    name: str
    submit_s: Seconds
    duration_s: Seconds | None
    pods: int
    min_count: int
    requests: Mapping[str, str]
    gpu_models: tuple[str, ...]
    queue: str | None
    """The part of the cluster in which it must run, if the nodes have such parts."""
    limit_s: int | None = None
    """The activeDeadlineSeconds of its Pods."""
    namespace: str = NAMESPACE
    cluster_queue: str | None = None
    priority: int = 0
    wait_s: Seconds | None = None
    """How long it really waited."""
    other_pods: tuple[tuple[int, Mapping[str, str]], ...] = ()
    """So many of its `pods` have these requests instead."""

    @property
    def is_gang(self) -> bool:
        return self.pods > 1

    @property
    def needs_no_gpus(self) -> bool:
        """False also if its requests are not known."""
        return all(requests and not any(map(is_accelerator, requests)) for _, requests in self.pod_sets)

    @property
    def pod_sets(self) -> tuple[tuple[int, Mapping[str, str]], ...]:
        """How many Pods have which requests."""
        return ((self.pods - sum(count for count, _ in self.other_pods), self.requests), *self.other_pods)

    def manifests(self) -> list[dict[str, Any]]:
        """The objects of the job, the group first."""
        if not self.is_gang:
            return [self.pod(self.name, self.requests)]
        of_each = (requests for count, requests in self.pod_sets for _ in range(count))
        return [self.group(), *(self.pod(f"{self.name}-{index}", each) for index, each in enumerate(of_each))]

    def group(self) -> dict[str, Any]:
        return {
            "apiVersion": "scheduling.k8s.io/v1beta1",
            "kind": "PodGroup",
            "metadata": {"name": self.name, "namespace": self.namespace},
            "spec": {"schedulingPolicy": {"gang": {"minCount": self.min_count}}, **self._priority()},
        }

    def pod(self, name: str, requests: Mapping[str, str]) -> dict[str, Any]:
        resources: dict[str, Any] = {"requests": dict(requests)}
        if GPU in requests:
            resources["limits"] = {GPU: requests[GPU]}
        metadata: dict[str, Any] = {"name": name, "namespace": self.namespace}
        if self.duration_s is not None:
            metadata["annotations"] = {RUN_SECONDS: str(ceil(self.duration_s))}
        spec = {"containers": [{"name": "main", "image": "job", "resources": resources}], **self._priority()}
        if self.is_gang:
            spec["schedulingGroup"] = {"podGroupName": self.name}
        if self.limit_s is not None:
            spec["activeDeadlineSeconds"] = self.limit_s
        if self.queue is not None:
            spec["nodeSelector"] = {QUEUE: self.queue}
        if self.gpu_models:
            spec["affinity"] = _one_of_models(self.gpu_models)
        return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}

    def _priority(self) -> dict[str, Any]:
        if not self.priority:
            return {}
        return {
            "priorityClassName": priority_class(self.priority)["metadata"]["name"],
            "priority": self.priority,
        }


def from_zero(jobs: list[Job]) -> list[Job]:
    """`jobs`, with times that count from the second of the first submission."""
    zero = int(min((job.submit_s for job in jobs), default=0))
    return [replace(job, submit_s=job.submit_s - zero) for job in jobs]


def priority_class(value: int) -> dict[str, Any]:
    """The PriorityClass that the jobs with this priority name."""
    metadata = {"name": f"priority-{value}"}
    return {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": metadata,
        "value": value,
    }


def quantities(cpu_milli: int | None, memory_mib: int | None, gpus: int | None) -> dict[str, str]:
    """The amounts that are known, by resource."""
    found = {}
    if cpu_milli is not None:
        found["cpu"] = f"{cpu_milli}m"
    if memory_mib is not None:
        found["memory"] = f"{memory_mib}Mi"
    if gpus:
        found[GPU] = str(gpus)
    return found


def _one_of_models(models: tuple[str, ...]) -> dict[str, Any]:
    expression = {"key": GPU_MODEL, "operator": "In", "values": list(models)}
    terms = [{"matchExpressions": [expression]}]
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}
