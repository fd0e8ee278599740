"""A gang of another system as groups of Kubernetes' own: a PodGroup, or a tree with a CompositePodGroup."""

from collections.abc import Callable
from typing import Any, Final, NamedTuple

import msgspec

from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD_GROUP, Kind
from ganger.domain.state.stored_manifests import (
    NEEDS_NO_POD,
    PREFERRED_TOPOLOGY_FIELD,
    SYSTEM_ANNOTATION,
    TASK_MINIMUMS,
    encode_preferred_topology,
)
from ganger.interpreting.workloads.gang_systems.adapter import ForeignGang, SubGroup
from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedMetadata

OBJECT_NAME: Final = "ganger.dev/object-name"
"""Annotation: the name that a gang of another system has there, if the log had to call it otherwise."""

ORIGINAL: Final = "ganger.dev/original"
"""Annotation: the object that a gang of another system is there, as JSON, if the log stores all."""

MIN_RESOURCES: Final = "minResources"
"""The field of a group's spec that has Coscheduling's field of that name. No State or cycle reads it."""


class TranslatedGroup(NamedTuple):
    """A native PodGroup or CompositePodGroup that stands in the log for a gang of another system."""

    key: str
    manifest: dict[str, Any]

    @property
    def kind(self) -> Kind:
        return POD_GROUP if self.manifest["kind"] == POD_GROUP.name else COMPOSITE_POD_GROUP


def to_native_groups(
    system: str,
    metadata: TrimmedMetadata,
    gang: ForeignGang,
    key_for: Callable[[str], str],
    original: str | None,
) -> list[TranslatedGroup]:
    """Translate another system's gang into native PodGroups and CompositePodGroups, parents first.

    `key_for` maps a group's name to its key in the log.
    """
    root = SubGroup(metadata.name, None, gang.minimum, gang.topology_key, gang.preference)
    parts = [SubGroup(each.name, each.parent or root.name, *each[2:]) for each in gang.subgroups]
    groups = []
    for part in (root, *parts):
        below = sum(each.parent == part.name for each in parts)
        kind = COMPOSITE_POD_GROUP if below else POD_GROUP
        key = key_for(part.name)
        spec = _group_spec(part, below)
        if part.parent is not None:
            spec["parentCompositePodGroupName"] = key_for(part.parent).rpartition("/")[2]
        if gang.pod_sets and part is root:
            spec["podSets"] = [msgspec.to_builtins(each._asdict()) for each in gang.pod_sets]
        if gang.requests and part is root:
            spec["requests"] = gang.requests
        if gang.min_resources and part is root:
            spec[MIN_RESOURCES] = gang.min_resources
        if gang.not_judged and part is root:
            spec["notJudged"] = list(gang.not_judged)
        if gang.task_minimums and part is root:
            tasks = sorted(gang.task_minimums.items())
            spec[TASK_MINIMUMS] = [{"task": task, "count": count} for task, count in tasks]
        if gang.priority_class:
            spec["priorityClassName"] = gang.priority_class
        group_metadata = msgspec.to_builtins(metadata)
        group_metadata.pop("finalizers", None)
        group_metadata["name"] = key.rpartition("/")[2]
        group_metadata["annotations"] = {**(metadata.annotations or {}), SYSTEM_ANNOTATION: system}
        if group_metadata["name"] != part.name:
            group_metadata["annotations"][OBJECT_NAME] = part.name
        if original is not None and part is root:
            group_metadata["annotations"][ORIGINAL] = original
        manifest = {
            "apiVersion": kind.api_version,
            "kind": kind.name,
            "metadata": group_metadata,
            "spec": spec,
        }
        groups.append(TranslatedGroup(key, manifest))
    return groups


def _group_spec(part: SubGroup, below: int) -> dict[str, Any]:
    """Build the native group spec for a gang or subgroup. `below` is its number of direct children."""
    minimum = {"minGroupCount": part.minimum or below} if below else {"minCount": max(part.minimum or 1, 1)}
    spec: dict[str, Any] = {"schedulingPolicy": {"gang": minimum}}
    if part.parent and part.minimum == 0 and not below:
        spec[NEEDS_NO_POD] = True
    if part.topology_key is not None:
        spec["schedulingConstraints"] = {"topology": [{"key": part.topology_key}]}
    if part.preference is not None:
        spec[PREFERRED_TOPOLOGY_FIELD] = encode_preferred_topology(part.preference)
    return spec
