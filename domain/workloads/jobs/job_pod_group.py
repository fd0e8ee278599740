"""The Workload and the PodGroup that the Job controller makes of a Job's `spec.scheduling`.

Source: KEP-5547 (gate WorkloadWithJob), and the Job controller's job_scheduling_manager.go after 1.37.
"""

import hashlib
from collections.abc import Mapping
from copy import deepcopy
from typing import Any, Final, NamedTuple

from ganger.domain.kube.kinds import POD_GROUP, WORKLOAD, Kind
from ganger.domain.workloads.jobs.manifests import ManifestSection, name_spec_and_status
from ganger.domain.workloads.trimming.declaration import fields

GROUP_TEMPLATE: Final = "scheduling.k8s.io/group-template-name"
"""The annotation of a Job whose PodGroup is made from another's Workload, and not from `spec.scheduling`."""

SCHEDULING: Final = fields(
    schedulingPolicy=fields(basic=fields(), gang=fields("minCount")),
    schedulingConstraints=fields(topology=fields(names="key")),
    disruptionMode=fields(single=fields(), all=fields()),
    resourceClaims=fields(names="name resourceClaimName resourceClaimTemplateName"),
)
MIN_COUNT: Final = ("scheduling", "schedulingPolicy", "gang", "minCount")
"""Below the spec of a Job. Nothing else in `scheduling` can be changed."""

_TEMPLATE_SUFFIX: Final = "-pgt-0"
_LONGEST_LABEL: Final = 63


class JobGangObjects(NamedTuple):
    """A Job's Workload and PodGroup, and the spec fields that link each Pod to the PodGroup."""

    objects: tuple[dict[str, Any], ...]
    pod_spec: dict[str, Any]


def build_job_gang(job: Mapping[str, Any]) -> JobGangObjects | None:
    """Return the Workload and PodGroup that the controller makes of a Job's `spec.scheduling`, or None.

    The hashes in the names are not the controller's. The PodGroup names the PriorityClass of the Pods, and
    lacks the numeric `priority`, which admission sets. Raises ValueError if a field of the Job is invalid.
    """
    name, spec, _ = name_spec_and_status(job)
    metadata = ManifestSection(job).at("metadata")
    if not uses_spec_scheduling(job):
        return None
    scheduling, minimum = spec.at("scheduling"), gang_minimum(spec)
    terms = {each: deepcopy(scheduling.fields[each]) for each in SCHEDULING if scheduling.fields.get(each)}
    terms["schedulingPolicy"] = {"basic": {}} if minimum is None else {"gang": {"minCount": minimum}}
    if priority_class := spec.at("template", "spec").text("priorityClassName"):
        terms["priorityClassName"] = priority_class
    uid = metadata.text("uid")
    digest = hashlib.blake2b(uid.encode(), digest_size=4).hexdigest()
    template = name.replace(".", "-")[: _LONGEST_LABEL - len(_TEMPLATE_SUFFIX)] + _TEMPLATE_SUFFIX
    workload, group = f"{name}-{digest}", f"{name}-{digest}-{template}-{digest}"
    by_job = {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": uid, "controller": True}
    first = _manifest_without_spec(WORKLOAD, workload, metadata, [by_job])
    first["spec"] = {
        "controllerRef": {"apiGroup": "batch", "kind": "Job", "name": name},
        "podGroupTemplates": [{"name": template, **deepcopy(terms)}],
    }
    by_workload = {
        "apiVersion": WORKLOAD.api_version,
        "kind": WORKLOAD.name,
        "name": workload,
        "uid": first["metadata"]["uid"],
    }
    second = _manifest_without_spec(POD_GROUP, group, metadata, [dict(by_job), by_workload])
    second["spec"] = {"workloadRef": {"workloadName": workload, "templateName": template}, **terms}
    return JobGangObjects((first, second), {"schedulingGroup": {"podGroupName": group}})


def uses_spec_scheduling(job: Mapping[str, Any]) -> bool:
    """Whether the Job controller creates this Job's PodGroup from the Job's `spec.scheduling`."""
    whole = ManifestSection(job)
    return (
        whole.at("spec").fields.get("scheduling") is not None
        and whole.at("spec", "template", "spec").fields.get("schedulingGroup") is None
        and GROUP_TEMPLATE not in whole.at("metadata", "annotations").fields
    )


def gang_minimum(spec: ManifestSection) -> int | None:
    """The minCount of the Job with this `spec`, which is its parallelism by default; None without a gang."""
    policy = spec.at("scheduling", "schedulingPolicy")
    if policy.fields.get("gang") is None:
        return None
    gang = policy.at("gang")
    if gang.path_if_zero("minCount"):
        raise gang.invalid_value_error("minCount", "must be at least 1")
    return gang.number("minCount", max(1, spec.number("parallelism", 1)))


def _manifest_without_spec(
    kind: Kind, name: str, job: ManifestSection, owners: list[dict[str, Any]]
) -> dict[str, Any]:
    """Build the apiVersion, kind and metadata of an object that the Job controller creates for a Job."""
    metadata = {
        "name": name,
        "namespace": job.text("namespace"),
        "uid": f"{job.text('uid')}.{kind.name.lower()}",
        "ownerReferences": owners,
    }
    if created := job.text("creationTimestamp"):
        metadata["creationTimestamp"] = created
    return {"apiVersion": kind.api_version, "kind": kind.name, "metadata": metadata}
