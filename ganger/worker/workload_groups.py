"""The PodGroups that follow a Workload in a simulated cluster, which has no controller for them.

They are those of Pods with the `workloadRef` of Kubernetes 1.35, and those of Jobs that join a Workload.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from ganger.domain.kube.alpha_groups import V1ALPHA1, alpha_version_of, group_from_template
from ganger.domain.kube.kinds import POD, POD_GROUP, WORKLOAD, Kind
from ganger.interpreting.admission.claims.other_writers import OtherObjects
lazy from ganger.interpreting.workloads.jobs.owners import controller_reference


def pod_groups_to_apply(
    world: OtherObjects, kind: Kind, manifest: Mapping[str, Any]
) -> Iterator[dict[str, Any]]:
    """Yield the PodGroups to generate or update when a Pod with a `workloadRef`, or a Workload, is stored."""
    if kind is POD and (named := _workload_ref_names(manifest)) is not None:
        namespace, (owner, name, template) = manifest["metadata"]["namespace"], named
        workload = world.get(WORKLOAD.name, f"{namespace}/{owner}")
        is_missing = world.get(POD_GROUP.name, f"{namespace}/{name}") is None
        if workload is not None and is_missing and (group := group_from_template(workload, name, template)):
            yield group
    elif kind is WORKLOAD and _is_v1alpha1(manifest):
        pods = filter(None, map(_workload_ref_names, _objects_in_namespace_of(world, POD, manifest)))
        gangs = {name: template for owner, name, template in pods if owner == manifest["metadata"]["name"]}
        for name, template in sorted((gangs | templates_by_generated_group(world, manifest)).items()):
            if (group := group_from_template(manifest, name, template)) is not None:
                yield group
    elif kind is WORKLOAD:
        yield from _resized_groups_of_joined_jobs(world, manifest)


def _resized_groups_of_joined_jobs(
    world: OtherObjects, workload: Mapping[str, Any]
) -> Iterator[dict[str, Any]]:
    """Give the gang of each Job that has joined a changed Workload the minimum of its template.

    Source: the Job controller, ensureDelegatedPodGroup.
    """
    metadata = workload["metadata"]
    if world.get(WORKLOAD.name, WORKLOAD.key_of(metadata["namespace"], metadata["name"])) is None:
        return
    policies = {
        each["name"]: each["schedulingPolicy"] for each in workload["spec"].get("podGroupTemplates", ())
    }
    for group in _objects_in_namespace_of(world, POD_GROUP, workload):
        made_from, owner = group["spec"].get("workloadRef", {}), controller_reference(group["metadata"]) or {}
        is_of_job = owner.get("apiVersion") == "batch/v1" and owner != controller_reference(metadata)
        if is_of_job and made_from.get("workloadName") == metadata["name"]:
            policy = policies.get(made_from["templateName"], {})
            if "gang" in policy and "gang" in group["spec"]["schedulingPolicy"]:
                yield {**group, "spec": {**group["spec"], "schedulingPolicy": policy}}


def templates_by_generated_group(world: OtherObjects, workload: Mapping[str, Any]) -> dict[str, str]:
    """Map the name of each PodGroup generated from a Workload to the name of its template."""
    groups = (
        filter(_is_v1alpha1, _objects_in_namespace_of(world, POD_GROUP, workload))
        if _is_v1alpha1(workload)
        else ()
    )
    return {
        group["metadata"]["name"]: reference["templateName"]
        for group in groups
        if (reference := group["spec"].get("workloadRef", {})).get("workloadName")
        == workload["metadata"]["name"]
    }


def _workload_ref_names(pod: Mapping[str, Any]) -> tuple[str, str, str] | None:
    """The names of the Workload, the PodGroup and the template of a Pod with a `workloadRef`."""
    match pod["spec"]:
        case {
            "workloadRef": {"name": owner, "podGroup": template},
            "schedulingGroup": {"podGroupName": name},
        }:
            return owner, name, template
        case _:
            return None


def _is_v1alpha1(manifest: Mapping[str, Any]) -> bool:
    return alpha_version_of(manifest["metadata"].get("annotations")) == V1ALPHA1


def _objects_in_namespace_of(
    world: OtherObjects, kind: Kind, workload: Mapping[str, Any]
) -> Iterator[Mapping[str, Any]]:
    prefix = f"{workload['metadata']['namespace']}/"
    return filter(
        None, (world.get(kind.name, key) for key in world.keys_of(kind.name) if key.startswith(prefix))
    )
