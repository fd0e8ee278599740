"""The PodGroup that Volcano or KAI would make for new Pods which name none.

For most kinds they make groups with a minimum of 1, and ask the Queue for one Pod after the other. A job has
started only when all the Pods that it needs have passed. So here one group has all of them as its minimum.

Sources: Volcano, createOrUpdatePodGroup and buildPodGroupFromPod; KAI, the default plugin of the podgrouper.
"""

from collections.abc import Container, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from ganger.domain.kube.resources import effective_requests, to_quantity
from ganger.domain.state.state import State
from ganger.domain.volumes.facts import with_annotation
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.quota.gang_queues import sum_by_resource
from ganger.interpreting.workloads.controllers.named_queues import named_queues
from ganger.interpreting.workloads.gang_systems.kai import KAI_GROUP, Kai
from ganger.interpreting.workloads.gang_systems.volcano import VOLCANO_GROUP, Volcano
from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.owners import VOLCANO_JOB
from ganger.interpreting.workloads.jobs.pods_of_jobs import owner_reference, qualified_kind
from ganger.interpreting.workloads.queues.kai import NODE_POOL
from ganger.interpreting.workloads.read_kinds.gang_queues import (
    KAI_POD_GROUP,
    KAI_QUEUE,
    VOLCANO_POD_GROUP,
    VOLCANO_QUEUE,
)
from ganger.interpreting.workloads.read_kinds.objects import find_manifest
from ganger.interpreting.workloads.trimming.declaration import ReadKind
from ganger.interpreting.workloads.trimming.required_topologies import KAI_PLACEMENT
from ganger.text.counts import parse_count

_OPERATOR_QUEUE_PATHS: Final = (
    "labels.volcano.sh/queue-name",
    "schedulingPolicy.queue",
    "batchSchedulerOptions.queue",
)
"""The fields in which a job of Ray, Kubeflow or Spark names the Queue of its PodGroup."""
_KAI_PRIORITIES: Final = {"Deployment": "inference", "Notebook": "build"}


class PodGroupWithPods(NamedTuple):
    """A predicted PodGroup and the Pods annotated to join it. `doubt` describes any uncertainty."""

    objects: Sequence[Manifest]
    pods: Sequence[Manifest]
    doubt: str = ""


def make_pod_group(
    job: Mapping[str, Any], pods: Sequence[Manifest], needed: int, classes: Container[str]
) -> PodGroupWithPods:
    """Build the PodGroup that Volcano or KAI would create for a job's Pods, and annotate the Pods.

    `job` is the submitted manifest with a uid, or a single Pod. `classes` are the PriorityClass names. Raises
    ValueError that names the invalid field and the rule it breaks.
    """
    schedulers = {pod["spec"].get("schedulerName") for pod in pods}
    annotated = {name for pod in pods for name in pod["metadata"].get("annotations") or ()}
    if not pods or annotated & {VOLCANO_GROUP, KAI_GROUP}:
        return PodGroupWithPods((), pods)
    minimum, kind, doubt = max(min(needed, len(pods)), 1), qualified_kind(job), ""
    if kind == VOLCANO_JOB or schedulers <= Volcano.schedulers:
        group, naming = _volcano_pod_group(job, pods, minimum), VOLCANO_GROUP
        if _is_non_volcano_custom_kind(kind):
            queue = group["spec"].get("queue", "default")
            doubt = f"it is not known which PodGroup its operator makes for Volcano's Queue {queue}"
    elif schedulers <= Kai.schedulers:
        group, naming = _kai_pod_group(job, pods[0], minimum, classes), KAI_GROUP
    else:
        return PodGroupWithPods((), pods)
    return PodGroupWithPods(
        [group], [with_annotation(pod, naming, group["metadata"]["name"]) for pod in pods], doubt
    )


def _is_non_volcano_custom_kind(kind: str) -> bool:
    return kind != VOLCANO_JOB and "." in kind.partition(".")[2]


def with_inqueue_phase(group: Manifest) -> Manifest:
    """Return a Volcano PodGroup with its phase set to Inqueue; return a KAI PodGroup unchanged."""
    return (
        {**group, "status": {"phase": "Inqueue"}}
        if qualified_kind(group) == VOLCANO_POD_GROUP.name
        else group
    )


def queue_names_of_job(state: State, job: JobView) -> Iterator[str]:
    """Yield the names of the Volcano or KAI Queues that a job uses, if these Queues were read."""
    schedulers = {pod.spec.scheduler for pod in job.pods}
    for system, of_groups, of_queues in (
        (Volcano, VOLCANO_POD_GROUP, VOLCANO_QUEUE),
        (Kai, KAI_POD_GROUP, KAI_QUEUE),
    ):
        for group in job.groups if schedulers & system.schedulers else ():
            if (found := find_manifest(state, of_groups, group.key)) is not None:
                name = ManifestSection(found).at("spec").text("queue") or "default"
                yield from [name] if find_manifest(state, of_queues, name) else ()


def _volcano_pod_group(job: Mapping[str, Any], pods: Sequence[Manifest], minimum: int) -> Manifest:
    first = sorted(pods, key=lambda pod: -(pod["spec"].get("priority") or 0))[:minimum]
    requests = sum_by_resource(effective_requests(pod["spec"]) for pod in first)
    spec: Manifest = {
        "minMember": minimum,
        "minResources": {name: to_quantity(name, amount) for name, amount in requests.items()},
    }
    if qualified_kind(job) == VOLCANO_JOB:
        job_spec = ManifestSection(job).at("spec")
        spec["queue"], spec["priorityClassName"] = job_spec.text("queue"), job_spec.text("priorityClassName")
        spec["minTaskMember"] = {
            task.text("name") or f"default{index}": task.number("minAvailable", task.number("replicas", 0))
            for index, task in enumerate(job_spec.items_of("tasks"))
        }
        spec["networkTopology"] = job_spec.at("networkTopology").fields
    else:
        pod = ManifestSection(pods[0])
        notes = pod.at("metadata", "annotations")
        named = (each.name for each in named_queues(job) if each.path.endswith(_OPERATOR_QUEUE_PATHS))
        of_operator = next(named, "") if _is_non_volcano_custom_kind(qualified_kind(job)) else ""
        spec["queue"] = of_operator or notes.text("scheduling.volcano.sh/queue-name")
        spec["priorityClassName"] = pod.at("spec").text("priorityClassName")
        mode, tier = (notes.text(f"volcano.sh/network-topology-{each}") for each in ("mode", "highest-tier"))
        if mode or tier:
            if (highest := parse_count(tier)) is None:
                highest = 1
            spec["networkTopology"] = {"mode": mode.lower() or "hard", "highestTierAllowed": highest}
    return _pod_group_manifest(VOLCANO_POD_GROUP, job, spec, {})


def _kai_pod_group(job: Mapping[str, Any], pod: Manifest, minimum: int, classes: Container[str]) -> Manifest:
    """Build KAI's PodGroup. The labels of the job take precedence over those of its Pod."""
    of_job, of_pod = (ManifestSection(each).at("metadata", "labels") for each in (job, pod))
    notes = ManifestSection(job).at("metadata", "annotations")

    def label_value(name: str) -> str:
        return of_job.text(name) or of_pod.text(name)

    project = label_value("project") and "-".join(
        filter(None, (label_value("project"), of_pod.text(NODE_POOL)))
    )
    priority_class = label_value("priorityClassName") or ManifestSection(pod).at("spec").text(
        "priorityClassName"
    )
    topology = {
        "topology": notes.text("kai.scheduler/topology"),
        "requiredTopologyLevel": notes.text(KAI_PLACEMENT),
    }
    spec = {
        "minMember": minimum,
        "queue": label_value("kai.scheduler/queue") or project or "default-queue",
        "priorityClassName": priority_class
        if priority_class in classes
        else _KAI_PRIORITIES.get(job["kind"], "train"),
        "preemptibility": label_value("kai.scheduler/preemptibility"),
        "topologyConstraint": {name: value for name, value in topology.items() if value},
    }
    return _pod_group_manifest(
        KAI_POD_GROUP, job, spec, {NODE_POOL: label_value(NODE_POOL)} if label_value(NODE_POOL) else {}
    )


def _pod_group_manifest(
    declared: ReadKind, job: Mapping[str, Any], spec: Manifest, labels: Mapping[str, str]
) -> Manifest:
    kind, job_metadata = declared.kind, job["metadata"]
    metadata = {
        "name": f"{job_metadata['name'][:200]}-{job_metadata['uid']}",
        "namespace": job_metadata["namespace"],
        "uid": f"{job_metadata['uid']}.podgroup",
        "labels": labels,
        "ownerReferences": [owner_reference(job, job_metadata["uid"])],
    }
    set_fields = {name: value for name, value in spec.items() if value}
    return {"apiVersion": kind.api_version, "kind": kind.name, "metadata": metadata, "spec": set_fields}
