"""What Kueue's webhooks do to a new job or Pod, and the Workload that it makes for Pods without a job.

Source: Kueue 0.19, ApplyDefaultLocalQueue, the Pod webhook, and the default configuration of its manager.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from ganger.domain.admission import faults
from ganger.domain.errors import FieldError
from ganger.domain.findings.edits import Manifest
from ganger.domain.kube.times import rfc3339
from ganger.domain.log.envelope import canonical
from ganger.domain.state.state import State
from ganger.domain.workloads.foreign.kueue import GROUP_NAME, GROUP_SIZE, MANAGED
from ganger.domain.workloads.jobs.manifests import Section
from ganger.domain.workloads.jobs.pods_of_jobs import owner_reference, qualified_kind
from ganger.domain.workloads.kept.declaration import MIN_PARALLELISM
from ganger.domain.workloads.queues.kueue.job_workloads import PRIORITY_LABEL
from ganger.domain.workloads.queues.kueue.reading import QUEUE_LABEL, kueue_reading
from ganger.domain.workloads.read_kinds.kueue import KUEUE_WORKLOAD, LOCAL_QUEUE

DEFAULT_QUEUE: Final = "default"
IN_DEFAULT_QUEUE: Final = (
    "It names no queue, so it is assumed that Kueue puts it into the LocalQueue default."
)
_UNMANAGED_NAMESPACES: Final = ("kube-system", "kueue-system")
_MANAGED_KINDS: Final = frozenset(
    """AppWrapper.workload.codeflare.dev Deployment.apps Job.batch JobSet.jobset.x-k8s.io
    LeaderWorkerSet.leaderworkerset.x-k8s.io MPIJob.kubeflow.org Pod RayCluster.ray.io RayJob.ray.io
    RayService.ray.io StatefulSet.apps TrainJob.trainer.kubeflow.org""".split()
)


def queue_of(manifest: Mapping[str, Any]) -> str:
    return Section(manifest).at("metadata", "labels").text(QUEUE_LABEL)


def has_default_queue(state: State, namespace: str) -> bool:
    queues = state.read_objects.get(LOCAL_QUEUE.name, {})
    return namespace not in _UNMANAGED_NAMESPACES and f"{namespace}/{DEFAULT_QUEUE}" in queues


def is_managed_kind(manifest: Mapping[str, Any]) -> bool:
    """Whether Kueue manages its kind by default. Its Configuration can add kinds, and is not read."""
    return qualified_kind(manifest) in _MANAGED_KINDS


def in_default_queue(state: State, manifest: Mapping[str, Any]) -> Manifest | None:
    """A new object with the label that the webhook gives it; None if it gets none."""
    metadata = manifest["metadata"]
    if queue_of(manifest) or metadata.get("ownerReferences") or not is_managed_kind(manifest):
        return None
    if not has_default_queue(state, metadata["namespace"]):
        return None
    return _labelled(manifest, QUEUE_LABEL, DEFAULT_QUEUE)


def job_faults(job: Mapping[str, Any]) -> Iterator[FieldError]:
    """Why the webhook refuses a Job that asks for partial admission."""
    least = Section(job).at("metadata", "annotations").text(MIN_PARALLELISM)
    if qualified_kind(job) == "Job.batch" and least.isascii() and least.isdecimal():
        parallelism = Section(job).at("spec").number("parallelism", 1)
        if not 0 < int(least) < parallelism:
            rule = f"Kueue needs more than 0, and less than spec.parallelism ({parallelism})"
            yield faults.invalid(f"metadata.annotations[{MIN_PARALLELISM}]", least, rule)


def gated(pod: Mapping[str, Any]) -> Manifest:
    """A Pod that names a queue, as the webhook leaves it."""
    gates = [*(pod["spec"].get("schedulingGates") or ()), {"name": "kueue.x-k8s.io/admission"}]
    return _labelled({**pod, "spec": {**pod["spec"], "schedulingGates": gates}}, MANAGED, "true")


def group_of(pod: Mapping[str, Any]) -> str:
    """The name of its group of Pods; empty if it has a Workload of its own."""
    metadata = Section(pod).at("metadata")
    return metadata.at("annotations").text(GROUP_NAME) or metadata.at("labels").text(GROUP_NAME)


def workload_for(state: State, pods: Sequence[Mapping[str, Any]], created: int) -> Manifest:
    """That of a Pod or of one group of Pods.

    Raises ValueError, with a clause, if it is not known.
    """
    first, own = pods[0], pods[0]["metadata"]
    size = Section(first).at("metadata", "annotations").text(GROUP_SIZE)
    if group_of(first) and size.isascii() and size.isdecimal() and len(pods) < int(size):
        raise ValueError(f"only {len(pods)} of the {size} Pods of its group {group_of(first)} were given")
    name = group_of(first) or f"pod-{own['name'][:240]}"
    if f"{own['namespace']}/{name}" in state.groups:
        raise ValueError(f"a Workload or a PodGroup with the name {name} exists already")
    priority, priorities = first["spec"].get("priority") or 0, kueue_reading(state).priorities
    if named := Section(first).at("metadata", "labels").text(PRIORITY_LABEL):
        if named not in priorities:
            raise ValueError(f"its WorkloadPriorityClass {named} does not exist or was not read")
        priority = priorities[named]
    alike: dict[bytes, list[Mapping[str, Any]]] = {}
    for pod in pods:
        alike.setdefault(canonical(pod["spec"]), []).append(pod)
    sets = [
        {
            "name": f"role-{index}" if index else "main",
            "count": len(some),
            "template": {"spec": some[0]["spec"]},
        }
        for index, some in enumerate(alike.values())
    ]
    metadata = {
        "name": name,
        "namespace": own["namespace"],
        "uid": f"{own['uid']}.workload",
        "creationTimestamp": rfc3339(created),
        "ownerReferences": [owner_reference(pod, pod["metadata"]["uid"]) for pod in pods],
    }
    kind, spec = KUEUE_WORKLOAD.kind, {"queueName": queue_of(first), "priority": priority, "podSets": sets}
    status = {"conditions": [{"type": "QuotaReserved", "status": "False", "reason": "Pending"}]}
    return {
        "apiVersion": kind.api_version,
        "kind": kind.name,
        "metadata": metadata,
        "spec": spec,
        "status": status,
    }


def _labelled(manifest: Mapping[str, Any], key: str, value: str) -> Manifest:
    labels = {**(manifest["metadata"].get("labels") or {}), key: value}
    return {**manifest, "metadata": {**manifest["metadata"], "labels": labels}}
