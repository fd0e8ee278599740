"""The PodGroups that a simulated cluster makes for Pods with the `workloadRef` of Kubernetes 1.35."""

from collections.abc import Iterator, Mapping
from typing import Any

from ganger.domain.admission.claims.other_writers import OtherObjects
from ganger.domain.kube.kinds import POD, POD_GROUP, WORKLOAD, Kind
from ganger.domain.kube.versions.alpha_groups import V1ALPHA1, alpha_version_of, group_in


def groups_needed(world: OtherObjects, kind: Kind, manifest: Mapping[str, Any]) -> Iterator[dict[str, Any]]:
    """The PodGroups to apply because the admitted `manifest` is stored."""
    if kind is POD and (named := _named_by(manifest)) is not None:
        namespace, (owner, name, template) = manifest["metadata"]["namespace"], named
        workload = world.get(WORKLOAD.name, f"{namespace}/{owner}")
        is_missing = world.get(POD_GROUP.name, f"{namespace}/{name}") is None
        if workload is not None and is_missing and (group := group_in(workload, name, template)):
            yield group
    elif kind is WORKLOAD and _is_of_1_35(manifest):
        pods = filter(None, map(_named_by, _in_namespace_of(world, POD, manifest)))
        gangs = {name: template for owner, name, template in pods if owner == manifest["metadata"]["name"]}
        for name, template in sorted((gangs | groups_made_of(world, manifest)).items()):
            if (group := group_in(manifest, name, template)) is not None:
                yield group


def groups_made_of(world: OtherObjects, workload: Mapping[str, Any]) -> dict[str, str]:
    """The template of each PodGroup that was made of `workload`, by the name of the group."""
    groups = (
        filter(_is_of_1_35, _in_namespace_of(world, POD_GROUP, workload)) if _is_of_1_35(workload) else ()
    )
    return {
        group["metadata"]["name"]: reference["templateName"]
        for group in groups
        if (reference := group["spec"].get("workloadRef", {})).get("workloadName")
        == workload["metadata"]["name"]
    }


def _named_by(pod: Mapping[str, Any]) -> tuple[str, str, str] | None:
    """The names of the Workload, the PodGroup and the template of a Pod with a `workloadRef`."""
    match pod["spec"]:
        case {
            "workloadRef": {"name": owner, "podGroup": template},
            "schedulingGroup": {"podGroupName": name},
        }:
            return owner, name, template
        case _:
            return None


def _is_of_1_35(manifest: Mapping[str, Any]) -> bool:
    return alpha_version_of(manifest["metadata"].get("annotations")) == V1ALPHA1


def _in_namespace_of(
    world: OtherObjects, kind: Kind, workload: Mapping[str, Any]
) -> Iterator[Mapping[str, Any]]:
    """The objects of `kind` in the namespace of `workload`."""
    prefix = f"{workload['metadata']['namespace']}/"
    return filter(
        None, (world.get(kind.name, key) for key in world.keys_of(kind.name) if key.startswith(prefix))
    )
