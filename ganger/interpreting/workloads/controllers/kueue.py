"""The changes of Kueue's webhooks to a new job or Pod, and the Workload for Pods without a job.

Source: Kueue 0.20, jobframework/defaults.go, the Pod webhook, and the default configuration of its manager.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import accumulate
from operator import getitem
from typing import Any, Final

from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.times import rfc3339
from ganger.domain.state.state import State
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.workloads.controllers.named_queues import named_queues
from ganger.interpreting.workloads.gang_systems.kueue import GROUP_NAME, GROUP_SIZE, MANAGED
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.pods_of_jobs import owner_reference, qualified_kind
from ganger.interpreting.workloads.jobs.reader import FieldPath, JobReader
from ganger.interpreting.workloads.jobs.registry import READER_OF
from ganger.interpreting.workloads.queues.kueue.job_workloads import PRIORITY_LABEL
from ganger.interpreting.workloads.queues.kueue.reading import QUEUE_LABEL, kueue_reading
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD, LOCAL_QUEUE
from ganger.interpreting.workloads.validation.manifest_faults import pod_template_paths
from ganger.interpreting.workloads.validation.placeholders import walk_leaf_values
from ganger.text.counts import parse_count

DEFAULT_QUEUE: Final = "default"
_GATE: Final = "kueue.x-k8s.io/admission"
_SUSPENDING_PARENT: Final = "kueue.x-k8s.io/pod-suspending-parent"
_DEFAULT_CLASS: Final = "default"
_UNMANAGED_NAMESPACES: Final = ("kube-system", "kueue-system")


def queue_name_of(manifest: Mapping[str, Any]) -> str:
    return ManifestSection(manifest).at("metadata", "labels").text(QUEUE_LABEL)


def has_default_queue(state: State, namespace: str) -> bool:
    queues = state.read_objects.get(LOCAL_QUEUE.name, {})
    return namespace not in _UNMANAGED_NAMESPACES and f"{namespace}/{DEFAULT_QUEUE}" in queues


def is_kueue_managed_kind(manifest: Mapping[str, Any]) -> bool:
    """Whether Kueue manages this kind by default. Kinds added in Kueue's Configuration are not seen."""
    kind = qualified_kind(manifest)
    return kind == "Pod" or READER_OF[kind].is_managed_by_kueue


def with_queue_labels(
    state: State,
    new: Mapping[str, Any],
    written: Mapping[str, Any],
    readers: Mapping[str, JobReader],
    *,
    has_passed: bool = False,
) -> Manifest | None:
    """Return a new job or Pod with the queue and priority labels Kueue would add; None if unchanged.

    If only the templates in the user's manifest (`written`) name a queue, the job inherits their labels,
    since its parts need the same quota as the whole job. If the job went through the real webhooks already
    (`has_passed`), only template labels are added.
    """
    metadata, labels = new["metadata"], {} if _is_cron_like_job(new) else _queue_labels(new)
    if metadata.get("ownerReferences") or (has_passed and QUEUE_LABEL in labels):
        return None
    has_default = has_default_queue(state, metadata["namespace"]) and not (
        has_passed and is_kueue_managed_kind(new)
    )
    if QUEUE_LABEL not in labels and has_default and is_kueue_managed_kind(new):
        labels[QUEUE_LABEL] = DEFAULT_QUEUE
    elif (reader := readers.get(qualified_kind(new))) and QUEUE_LABEL not in labels:
        paths = () if reader.parse_job(written).suspended else pod_template_paths(written, readers)
        of_parts = [_outermost_queue_labels(written, path, has_default=has_default) for path in paths]
        if of_parts and all(each == of_parts[0] for each in of_parts):
            labels |= of_parts[0]
    if QUEUE_LABEL in labels and _DEFAULT_CLASS in kueue_reading(state).priorities:
        labels.setdefault(PRIORITY_LABEL, _DEFAULT_CLASS)
    if labels == (own := _queue_labels(new)):
        return None
    others = {key: value for key, value in (metadata.get("labels") or {}).items() if key not in own}
    return {**new, "metadata": {**metadata, "labels": others | labels}}


def queue_labels_patch(job: Mapping[str, Any], labels: Mapping[str, str]) -> dict[str, Any] | None:
    """Return a merge patch that sets Kueue labels on a job, or on a CronJob's job template.

    Return None if the labels would have to go into the job's Pod templates.
    """
    patch = {"metadata": {"labels": labels}}
    if _is_cron_like_job(job):
        return {"spec": {"jobTemplate": patch}}
    is_in_templates = any(each.key == QUEUE_LABEL for each in named_queues({"spec": job.get("spec")}))
    return None if is_in_templates and not is_kueue_managed_kind(job) else patch


def is_ignored_by_kueue(new: Mapping[str, Any]) -> bool:
    """Whether a job or Pod names a queue, but Kueue's webhooks neither suspended nor gated it."""
    values = [(field, value) for *_, field, value in walk_leaf_values(new, ())]
    fields = {field for field, _ in values}
    is_stopped = ("suspend", True) in values or ("name", _GATE) in values or _SUSPENDING_PARENT in fields
    is_own = not (new["metadata"].get("ownerReferences") or _is_cron_like_job(new))
    return bool(queue_name_of(new)) and "image" in fields and is_own and not is_stopped


def describe_assumed_labels(labelled: Mapping[str, Any], written: Mapping[str, Any]) -> Iterator[str]:
    """Yield a sentence for each Kueue label (queue, priority) that ganger assumed and the user omitted."""
    given = {value for *_, key, value in walk_leaf_values(written) if key == PRIORITY_LABEL}
    if (queue := queue_name_of(labelled)) and queue != queue_name_of(written):
        if queue in (each.name for each in named_queues(written)):
            yield f"Only its templates name the LocalQueue {queue}. It is assumed that Kueue queues its Pods."
        else:
            yield "It names no queue, so it is assumed that Kueue puts it into the LocalQueue default."
    if _queue_labels(labelled).get(PRIORITY_LABEL) == _DEFAULT_CLASS and _DEFAULT_CLASS not in given:
        yield (
            "It names no WorkloadPriorityClass, so it is assumed that it gets the class default, "
            "as in Kueue 0.20 and later."
        )


def has_several_workloads(labelled: Mapping[str, Any], written: Mapping[str, Any]) -> bool:
    """Return whether Kueue makes several Workloads for a job, such as one for each Pod of a Deployment."""
    is_of_parts = queue_name_of(labelled) not in (
        queue_name_of(written),
        DEFAULT_QUEUE,
    ) and not _is_cron_like_job(labelled)
    return is_of_parts or qualified_kind(labelled) == "Deployment.apps"


def _is_cron_like_job(job: Mapping[str, Any]) -> bool:
    """Return whether Kueue ignores `job`, and sees each of its runs as a new Job."""
    return READER_OF[qualified_kind(job)].repeats


def _outermost_queue_labels(job: Mapping[str, Any], path: FieldPath, *, has_default: bool) -> dict[str, str]:
    """Return the Kueue labels of the outermost template on a field path that names a queue.

    Kueue ignores the labels of the templates nested inside it.
    """
    whole: Any = job
    for part in accumulate(path, getitem, initial=whole):
        if part is not job and QUEUE_LABEL in (labels := _queue_labels(part)):
            return labels
        if has_default and _is_cron_like_job(job) and part is job["spec"]["jobTemplate"]:
            return {**_queue_labels(part), QUEUE_LABEL: DEFAULT_QUEUE}
    return {}


def _queue_labels(part: Any) -> dict[str, str]:
    """Return the Kueue queue and priority labels of an object or template; empty for a malformed one."""
    for field in ("metadata", "labels"):
        part = part.get(field) if isinstance(part, Mapping) else None
    keys = (QUEUE_LABEL, PRIORITY_LABEL) if isinstance(part, Mapping) else ()
    return {key: str(part[key]) for key in keys if part.get(key)}


def with_admission_gate(pod: Mapping[str, Any]) -> Manifest:
    """Return the Pod with Kueue's admission gate (added once) and managed label, as its webhook does."""
    gates = list(pod["spec"].get("schedulingGates") or ())
    gates += [] if {"name": _GATE} in gates else [{"name": _GATE}]
    return _with_labels({**pod, "spec": {**pod["spec"], "schedulingGates": gates}}, {MANAGED: "true"})


def pod_group_name_of(pod: Mapping[str, Any]) -> str:
    """Return the Pod's Kueue pod group name, from its annotation or label; empty if it has none."""
    metadata = ManifestSection(pod).at("metadata")
    return metadata.at("annotations").text(GROUP_NAME) or metadata.at("labels").text(GROUP_NAME)


def build_workload(state: State, pods: Sequence[Mapping[str, Any]], created: int) -> Manifest:
    """Build the Workload of a Pod, or of one group of Pods.

    Raises ValueError with the reason if the Workload cannot be predicted.
    """
    first, first_metadata = pods[0], pods[0]["metadata"]
    if group := pod_group_name_of(first):
        size = parse_count(ManifestSection(first).at("metadata", "annotations").text(GROUP_SIZE))
        if not size:
            raise ValueError(f"its annotation {GROUP_SIZE} is missing, or not a valid number of Pods")
        if len(pods) < size:
            raise ValueError(f"only {len(pods)} of the {size} Pods of its group {group} were given")
    name = group or f"pod-{first_metadata['name'][:240]}"
    if f"{first_metadata['namespace']}/{name}" in state.groups:
        raise ValueError(f"a Workload or a PodGroup with the name {name} exists already")
    priority, priorities = first["spec"].get("priority") or 0, kueue_reading(state).priorities
    if named := ManifestSection(first).at("metadata", "labels").text(PRIORITY_LABEL):
        if named not in priorities:
            raise ValueError(f"its WorkloadPriorityClass {named} does not exist or was not read")
        priority = priorities[named]
    alike: dict[bytes, list[Mapping[str, Any]]] = {}
    for pod in pods:
        alike.setdefault(canonical_json(pod["spec"]), []).append(pod)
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
        "namespace": first_metadata["namespace"],
        "uid": f"{first_metadata['uid']}.workload",
        "creationTimestamp": rfc3339(created),
        "ownerReferences": [owner_reference(pod, pod["metadata"]["uid"]) for pod in pods],
    }
    kind, spec = (
        KUEUE_WORKLOAD.kind,
        {"queueName": queue_name_of(first), "priority": priority, "podSets": sets},
    )
    status = {"conditions": [{"type": "QuotaReserved", "status": "False", "reason": "Pending"}]}
    return {
        "apiVersion": kind.api_version,
        "kind": kind.name,
        "metadata": metadata,
        "spec": spec,
        "status": status,
    }


def _with_labels(manifest: Mapping[str, Any], added: Mapping[str, str]) -> Manifest:
    labels = {**(manifest["metadata"].get("labels") or {}), **added}
    return {**manifest, "metadata": {**manifest["metadata"], "labels": labels}}
