"""The fields that a user wrote differently in two runs of a job, and which of them must agree."""

from collections.abc import Hashable, Mapping
from typing import Any, Final

from ganger.domain.kube.job_indexes import COMPLETION_INDEX, JOB_NAME
from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.interpreting.describing.field_changes import changed_fields
from ganger.interpreting.findings.changes import FieldChange
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader
from ganger.interpreting.workloads.trimming.trimmed_objects import KAI_MINIMUM

_OF_ONE_RUN: Final = frozenset(
    (*BatchJobReader.uid_labels, JOB_NAME, "job-name", COMPLETION_INDEX, GANG_NAME, "suspend")
)
"""The labels and fields that only name a run, or that a queue sets."""
_SET_IN_PODS: Final = (("spec", "nodeName"), ("spec", "schedulingGates"))
_SET_BY_PRIORITY_CLASS: Final = (("spec", "priority"), ("spec", "preemptionPolicy"))
_SIZES: Final = ("parallelism", "replicas", "numNodes", "completions", "minReplicas", "maxReplicas")
_MINIMUMS: Final = ("minCount", "minAvailable", GANG_MINIMUM, KAI_MINIMUM)
_PRIORITY: Final = ("priorityClassName", "priority", "preemptionPolicy")
_ORDER: Final = (*_SIZES, *_MINIMUMS, *_PRIORITY)


def written_differences(
    kind: str, before: Mapping[str, Any], after: Mapping[str, Any]
) -> list[tuple[FieldChange, ...]]:
    """Return the differing fields in sets that are undone together, each with its main field first."""
    fields = sorted(filter(_is_written_by_user, changed_fields(kind, before, after)), key=_main_field_first)
    if _name_same_priority_class(before, after):
        fields = [field for field in fields if field.path not in _SET_BY_PRIORITY_CLASS]
    size = next((field for field in fields if field.path[-1] in _SIZES), None)
    sets: dict[Hashable, list[FieldChange]] = {}
    for field in fields:
        leader = size if size is not None and is_gang_minimum(field) else field
        sets.setdefault(_topic_of(leader), []).append(field)
    return [tuple(each) for each in sets.values()]


def is_gang_minimum(field: FieldChange) -> bool:
    return field.path[-1] in _MINIMUMS


def _name_same_priority_class(*manifests: Mapping[str, Any]) -> bool:
    names = {(each.get("spec") or {}).get("priorityClassName") for each in manifests}
    return len(names) == 1 and all(names)


def _is_written_by_user(field: FieldChange) -> bool:
    if field.path[-1] in _OF_ONE_RUN or field.path[:2] in _SET_IN_PODS:
        return False
    if field.path[0] == "metadata":
        return field.path[1] in ("labels", "annotations")
    return field.path[0] in ("spec", "wrapped")  # the log has the components of an AppWrapper in `wrapped`


def _main_field_first(field: FieldChange) -> tuple[int, bool]:
    name = field.path[-1]
    return _ORDER.index(name) if name in _ORDER else len(_ORDER), "limits" in field.path


def _topic_of(field: FieldChange) -> Hashable:
    match field.path:
        case (*parent, "requests" | "limits", resource):
            return *parent, resource
        case (*_, "labels" | "matchLabels", label):  # a Job without labels gets those of its template
            return label
        case (*parent, name) if name in _SIZES:
            return *parent, _SIZES
        case (*parent, name) if name in _PRIORITY:
            return *parent, _PRIORITY
        case _:
            return field.path
