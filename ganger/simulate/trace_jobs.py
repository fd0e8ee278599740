"""The jobs of a trace as manifests. Several Pods are a gang with a PodGroup; a single Pod has no group."""

from collections.abc import Mapping
from dataclasses import dataclass
from math import ceil
from typing import Any

from ganger.domain.kube.gpu_names import is_accelerator
from ganger.domain.state.stored_manifests import RUN_SECONDS
from ganger.simulate.trace_tables import Seconds

GPU = "nvidia.com/gpu"
GPU_MODEL = "ganger.dev/gpu-model"
QUEUE = "ganger.dev/queue"
NAMESPACE = "default"
MAX_PODS_PER_JOB = 100_000
MAX_DEADLINE_S = 2**31 - 1


@dataclass(frozen=True, slots=True)
class TraceJob:
    """A job of a trace. `submit_s` counts from the trace's start; `duration_s` is None if it never ran."""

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
    """The time that the job really waited."""
    other_pods: tuple[tuple[int, Mapping[str, str]], ...] = ()
    """So many of its `pods` have these requests instead."""

    @property
    def is_gang(self) -> bool:
        return self.pods > 1

    @property
    def needs_no_gpus(self) -> bool:
        """Whether the job's requests are known and have no accelerator."""
        return all(
            requests and not any(map(is_accelerator, requests))
            for _, requests in self.pod_counts_and_requests
        )

    @property
    def pod_counts_and_requests(self) -> tuple[tuple[int, Mapping[str, str]], ...]:
        return ((self.pods - sum(count for count, _ in self.other_pods), self.requests), *self.other_pods)

    def manifests(self) -> list[dict[str, Any]]:
        """The objects of the job, the group first."""
        if not self.is_gang:
            return [self.pod_manifest(self.name, self.requests)]
        of_each = (requests for count, requests in self.pod_counts_and_requests for _ in range(count))
        return [
            self.pod_group_manifest(),
            *(self.pod_manifest(f"{self.name}-{index}", each) for index, each in enumerate(of_each)),
        ]

    def pod_group_manifest(self) -> dict[str, Any]:
        return {
            "apiVersion": "scheduling.k8s.io/v1beta1",
            "kind": "PodGroup",
            "metadata": {"name": self.name, "namespace": self.namespace},
            "spec": {"schedulingPolicy": {"gang": {"minCount": self.min_count}}, **self._priority_fields()},
        }

    def pod_manifest(self, name: str, requests: Mapping[str, str]) -> dict[str, Any]:
        resources: dict[str, Any] = {"requests": dict(requests)}
        if GPU in requests:
            resources["limits"] = {GPU: requests[GPU]}
        metadata: dict[str, Any] = {"name": name, "namespace": self.namespace}
        if self.duration_s is not None:
            metadata["annotations"] = {RUN_SECONDS: str(ceil(self.duration_s))}
        spec = {
            "containers": [{"name": "main", "image": "job", "resources": resources}],
            **self._priority_fields(),
        }
        if self.is_gang:
            spec["schedulingGroup"] = {"podGroupName": self.name}
        if self.limit_s is not None:
            spec["activeDeadlineSeconds"] = self.limit_s
        if self.queue is not None:
            spec["nodeSelector"] = {QUEUE: self.queue}
        if self.gpu_models:
            spec["affinity"] = _gpu_model_affinity(self.gpu_models)
        return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}

    def _priority_fields(self) -> dict[str, Any]:
        if not self.priority:
            return {}
        return {
            "priorityClassName": priority_class_manifest(self.priority)["metadata"]["name"],
            "priority": self.priority,
        }


def priority_class_manifest(value: int) -> dict[str, Any]:
    metadata = {"name": f"priority-{value}"}
    return {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": metadata,
        "value": value,
    }


def resource_quantities(cpu_milli: int | None, memory_mib: int | None, gpus: int | None) -> dict[str, str]:
    """Return the Kubernetes quantities by resource name, without the unknown amounts."""
    amounts = {}
    if cpu_milli is not None:
        amounts["cpu"] = f"{cpu_milli}m"
    if memory_mib is not None:
        amounts["memory"] = f"{memory_mib}Mi"
    if gpus:
        amounts[GPU] = str(gpus)
    return amounts


def _gpu_model_affinity(models: tuple[str, ...]) -> dict[str, Any]:
    expression = {"key": GPU_MODEL, "operator": "In", "values": list(models)}
    terms = [{"matchExpressions": [expression]}]
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}
