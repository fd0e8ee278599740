"""The Workload of a job: the one that exists, or the one that Kueue would make."""

from collections.abc import Mapping, Sequence
from functools import reduce
from operator import getitem
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import REQUIRED_TOPOLOGY
from ganger.interpreting.admission.priority import SYSTEM_CLASSES, default_priority_class_name
from ganger.interpreting.quota.answers import QueueStop
from ganger.interpreting.quota.objects import KueuePodSet, KueueWorkload
from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.interpreting.workloads.jobs.manifests import ManifestSection, fault_of, field_value_error
from ganger.interpreting.workloads.jobs.reader import JobPart, PodRole
from ganger.interpreting.workloads.queues.kueue.reading import (
    QUEUE_LABEL,
    ParsedKueueObjects,
    invalid_object_stop,
    kueue_reading,
)
from ganger.interpreting.workloads.queues.kueue.workloads import (
    StoredWorkload,
    admission_gate_annotation,
    build_pod_set,
    format_claim_names,
)
from ganger.interpreting.workloads.trimming.declaration import (
    MAX_POD_SETS,
    MIN_PARALLELISM,
    SLICE_LAYERS,
    SLICE_TOPOLOGY,
    TOPOLOGY_ANNOTATIONS,
)
from ganger.text.counts import parse_count

PRIORITY_LABEL: Final = "kueue.x-k8s.io/priority-class"
_RAY: Final = "ray.io"


class JobWorkload(NamedTuple):
    """A job's Kueue Workload: the existing one, or else the one that Kueue would create.

    `stops` are obstacles to admission, such as a missing WorkloadPriorityClass or an invalid object. They
    take precedence over the obstacles that the quota model finds.
    """

    workload: KueueWorkload
    stops: tuple[QueueStop, ...] = ()


def workload_of(state: State, job: JobView) -> JobWorkload | None:
    """Return a job's existing or predicted Kueue Workload; None if it has none and names no queue.

    Until quota is reserved, the Workload reflects edits of the job's queue, priority class, size and
    templates. A predicted Workload counts as the newest in its queue.
    """
    reading = kueue_reading(state)
    stored = _find_stored_workload(reading, job)
    existing = None if stored is None else reading.objects.workloads[stored.workload.key]
    top = next((part for part in job.parts if queue_named_by(part)), None)
    stops: list[QueueStop] = []
    if top is None or (existing is not None and (existing.reservation is not None or existing.finished)):
        return None if existing is None else JobWorkload(existing, reading.extra_admission_stops(existing))
    workload = replace(existing or _build_empty_workload(state, top), queue=queue_named_by(top))
    try:
        workload = replace(
            workload,
            kept_out=admission_gate_annotation(ManifestSection(top.manifest or {})) or workload.kept_out,
        )
        if stored is None or not (job.pods or workload.replaces):
            workload = replace(workload, pod_sets=_current_pod_sets(state, top, workload, stored, stops))
        workload = replace(workload, priority=_workload_priority(state, top, stored, stops))
    except ValueError as error:
        stops.append(invalid_object_stop(top.ref.kind, top.ref.key, fault_of(error)))
    return JobWorkload(workload, (*stops, *reading.extra_admission_stops(workload)))


def queue_named_by(part: JobPart) -> str:
    """Return the LocalQueue in an object's `kueue.x-k8s.io/queue-name` label; empty if it has none."""
    return _label_value(part, QUEUE_LABEL)


def _label_value(part: JobPart, key: str) -> str:
    return str(((part.manifest or {}).get("metadata", {}).get("labels") or {}).get(key, ""))


def _find_stored_workload(reading: ParsedKueueObjects, job: JobView) -> StoredWorkload | None:
    uids = (*(part.uid for part in job.parts), *(pod.uid for pod in job.pods[:1]))
    keys = (*(group.key for group in job.groups if group.foreign), *(pod.group for pod in job.pods[:1]))
    found = (*map(reading.owned.get, uids), *(reading.stored.get(key or "") for key in keys))
    return next(filter(None, found), None)


def _build_empty_workload(state: State, top: JobPart) -> KueueWorkload:
    ref, read = top.ref, top.declared and state.read_objects.get(top.declared.name, {}).get(top.ref.key)
    created = state.at + (read.arrival if read else state.position)  # jobs of one request stay in order
    name = f"{ref.kind.lower()}-{ref.name}"
    return KueueWorkload(namespace=ref.namespace, name=name, queue="", uid=top.uid, created_us=created)


def _current_pod_sets(
    state: State, top: JobPart, workload: KueueWorkload, stored: StoredWorkload | None, stops: list[QueueStop]
) -> tuple[KueuePodSet, ...]:
    """Return a Workload's PodSets, updated to match the job's current Pod templates and counts."""
    reading, roles = kueue_reading(state), _roles_needing_quota(top)
    if stored is None and not (roles and all(role.template for role in roles)):
        if top.fault is not None:
            raise ValueError(top.fault)
        raise field_value_error("spec", top.problem or "it does not say what each of its Pods requests")
    if stored is None and len(roles) > MAX_POD_SETS:
        stops.append(QueueStop("keptOut", top.ref.kind, top.ref.key, "podSets", str(len(roles))))
    before = {pods.name: pods for pods in stored.workload.pod_sets} if stored else {}
    sets = {pods.name: pods for pods in workload.pod_sets}
    for role in roles:
        if role.template is None or (stored is not None and role.name.lower() not in before):
            continue
        whole = role.template
        if stored is not None and top.declared is not None and top.declared.kind.group == _RAY:
            manifest: Any = top.manifest
            own = reduce(getitem, role.path, manifest) if role.path else whole
            whole = _with_extra_workload_containers(own, stored.specs[role.name.lower()])
        template = ManifestSection(whole, role.path)
        pods, spec = _pod_set_of_role(top, role, template), template.at("spec").fields
        old = before.get(pods.name)
        if old is not None and old.requests == pods.requests:
            sets[pods.name] = replace(pods, requests=sets[pods.name].requests)
        else:
            sets[pods.name] = reading.with_counted_requests(state, workload.namespace, pods, spec)
            if claims := format_claim_names(spec):
                stops.append(QueueStop("notModelled", top.ref.kind, top.ref.key, "resourceClaims", claims))
        stops += (
            QueueStop("notModelled", top.ref.kind, top.ref.key, name, level)
            for name in (SLICE_TOPOLOGY, SLICE_LAYERS)
            if stored is None and (level := template.at("metadata", "annotations").text(name))
        )
    return tuple(sets.values())


def _roles_needing_quota(top: JobPart) -> Sequence[PodRole]:
    if top.facts is None or top.reader is None or top.manifest is None:
        return ()
    return top.reader.roles_for_quota(top.manifest, top.facts)


def _with_extra_workload_containers(
    template: Mapping[str, Any], counted: Mapping[str, Any]
) -> Mapping[str, Any]:
    """Add to a Pod template the containers that only the Workload's Pod spec (`counted`) has.

    Not every version of Kueue counts the sidecars that KubeRay adds.
    """
    spec = ManifestSection(template).at("spec")
    names = {each.text("name") for each in spec.items_of("containers")}
    added = (
        each for each in ManifestSection(counted).items_of("containers") if each.text("name") not in names
    )
    containers = [each.fields for each in (*spec.items_of("containers"), *added)]
    return {**template, "spec": {**spec.fields, "containers": containers}}


def _pod_set_of_role(top: JobPart, role: PodRole, template: ManifestSection) -> KueuePodSet:
    of_job = ManifestSection(top.manifest or {}).at("metadata", "annotations")
    least, annotations = of_job.text(MIN_PARALLELISM), template.at("metadata", "annotations")
    min_count = parse_count(least)
    if least and min_count is None:
        raise of_job.invalid_value_error(MIN_PARALLELISM, "must be a whole number")
    return replace(
        build_pod_set(role.name.lower(), role.number, template.at("spec")),
        min_count=None if min_count is None else min(min_count, role.number),
        required_topology=annotations.text(REQUIRED_TOPOLOGY) or None,
        wants_topology=any(map(annotations.text, TOPOLOGY_ANNOTATIONS)),
    )


def _workload_priority(
    state: State, top: JobPart, stored: StoredWorkload | None, stops: list[QueueStop]
) -> int:
    """Return the value of the WorkloadPriorityClass, else of the Pods' or the default PriorityClass."""
    reading, named = kueue_reading(state), _label_value(top, PRIORITY_LABEL)
    specs = (
        ManifestSection(role.template or {}).at("spec") for role in (top.facts.roles if top.facts else ())
    )
    name = next(filter(None, (spec.text("priorityClassName") for spec in specs)), None)
    if stored is not None:
        of_pods = {
            None,
            stored.priority_class,
            *(each.get("priorityClassName") for each in stored.specs.values()),
        }
        if named == stored.priority_class if named else name in of_pods:
            return stored.workload.priority
    if named:
        if named not in reading.priorities:
            stops.append(reading.missing_object_stop("WorkloadPriorityClass", named))
        return reading.priorities.get(named, 0)
    name = name or default_priority_class_name(state.priority_classes) or ""
    found = state.priority_classes.get(name) or SYSTEM_CLASSES.get(name)
    if name and found is None:
        stops.append(QueueStop("missing" if state.priority_classes else "unread", "PriorityClass", name))
    return 0 if found is None else found.value
