"""The Workload and the PodGroup that the Job controller of Kubernetes 1.36 or 1.37 creates for a new Job.

It creates them before any Pod, and also for a Job that is suspended or asks for no gang. The names of both
objects end in a hash, which is left out here. Source: pkg/controller/job/job_scheduling_manager.go.
"""

from collections.abc import Mapping
from typing import Any, Final

from ganger.domain.kube.kinds import POD_GROUP, WORKLOAD, Kind
from ganger.domain.kube.version_rules import ClusterVersion
from ganger.interpreting.workloads.jobs.job_groups import group_terms
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.reader import GroupRequest, JobFacts
from ganger.interpreting.workloads.jobs.readers.batch import TEMPLATE_SUFFIX, controller_of

_Manifest = dict[str, Any]

_NEW: Final = "new"
"""Stands for the hash in a name."""


def is_new_job(job: Mapping[str, Any]) -> bool:
    """Whether the status of a Job shows that the Job controller has never got past its Workload."""
    status = ManifestSection(job).at("status")
    was_suspended = any(each.text("type") == "Suspended" for each in status.items_of("conditions"))
    has_counted_pods = status.number("succeeded", 0) or status.number("failed", 0)
    return not (status.text("startTime") or has_counted_pods or was_suspended)


def job_of_cron_job(cron_job: Mapping[str, Any]) -> _Manifest:
    """Return a Job that a CronJob would create, under the CronJob's own name."""
    metadata = cron_job["metadata"]
    owner = {"kind": cron_job["kind"], "name": metadata["name"], "controller": True}
    return {
        "metadata": {
            "name": metadata["name"],
            "namespace": metadata["namespace"],
            "ownerReferences": [owner],
        },
        "spec": ManifestSection(cron_job).at("spec", "jobTemplate", "spec").fields,
    }


def group_request_of(job: Mapping[str, Any], facts: JobFacts, version: ClusterVersion) -> GroupRequest | None:
    """Return the group that a Job gets if the feature gate WorkloadWithJob is on; None if it gets none."""
    whole = ManifestSection(job)
    spec = whole.at("spec")
    pod = spec.at("template", "spec")
    if facts.manager or pod.fields.get("schedulingGroup") is not None:
        return None
    name = job["metadata"]["name"] + TEMPLATE_SUFFIX
    if version.makes_gangs_of_indexed_jobs:
        size = spec.number("parallelism", 1)
        is_gang = spec.text("completionMode") == "Indexed" and 1 < size == spec.number("completions", None)
        return GroupRequest(name, (), is_gang=True, min_count=size, terms={}) if is_gang else None
    if facts.groups:
        return facts.groups[0]
    if controller_of(whole) is not None:
        return None
    terms = {"priorityClassName": named} if (named := pod.text("priorityClassName")) else {}
    return GroupRequest(name, (), is_gang=False, min_count=None, terms=terms)


def objects_for_request(
    job: Mapping[str, Any], request: GroupRequest, name_of_sibling: str | None
) -> list[_Manifest]:
    """Return the Job's Workload, unless it joins one, and then its PodGroup.

    The name of a PodGroup follows from its Workload and template alone. So it is `name_of_sibling`, if
    another Job has a group from the same template.
    """
    name, namespace = job["metadata"]["name"], job["metadata"]["namespace"]
    terms = group_terms(request, ManifestSection(job).at("spec").number("parallelism", 1))
    terms.pop("preemptionPolicy", None)  # the controller does not copy it from a template
    workload = request.workload or f"{name}-{_NEW}"
    made_from = {"workloadName": workload, "templateName": request.name}
    group_name = name_of_sibling or f"{workload[:150].rstrip('.-')}-{request.name}-{_NEW}"
    group = _manifest(POD_GROUP, namespace, group_name, {"workloadRef": made_from, **terms})
    if request.workload:
        return [group]
    controller = {"apiGroup": "batch", "kind": "Job", "name": name}
    spec = {"controllerRef": controller, "podGroupTemplates": [{"name": request.name, **terms}]}
    return [_manifest(WORKLOAD, namespace, workload, spec), group]


def _manifest(kind: Kind, namespace: str, name: str, spec: _Manifest) -> _Manifest:
    metadata = {"name": name, "namespace": namespace}
    return {"apiVersion": kind.api_version, "kind": kind.name, "metadata": metadata, "spec": spec}
