"""The Workload that Kueue has made for a job. Nothing here loads the model, so any question may ask."""

from collections.abc import Mapping
from typing import Any

from ganger.domain.objects import Group
from ganger.domain.state.state import State
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.interpreting.workloads.read_kinds.objects import find_manifest
from ganger.interpreting.workloads.trimming.declaration import REPLACED_SLICE
from ganger.why.case.case import Case
lazy from ganger.interpreting.observing.gangs.memberships import suffixed_gang_key


def stored_workload_manifest(case: Case) -> dict[str, Any] | None:
    return case.cached(_find_stored_workload)


def _find_stored_workload(case: Case) -> dict[str, Any] | None:
    if KUEUE_WORKLOAD.name not in case.state.read_objects:
        return None
    groups = case.job.groups or (case.unit.group if case.unit else None,)
    found = [manifest for each in groups if each and (manifest := workload_of_group(case.state, each))]
    return min(
        found, key=lambda each: (has_finished(each), not _is_pending_elastic_slice(each)), default=None
    )


def workload_of_group(state: State, group: Group) -> dict[str, Any] | None:
    """Return the manifest of the Workload that `group` stands for."""
    if not group.foreign:
        return None
    return find_manifest(state, KUEUE_WORKLOAD, group.key.removesuffix(suffixed_gang_key("", "Kueue")))


def group_of_workload(state: State, key: str) -> Group | None:
    """Return the group that stands for the Workload `key` in the State."""
    group = state.groups.get(suffixed_gang_key(key, "Kueue")) or state.groups.get(key)
    return group if group is not None and group.foreign else None


def _is_pending_elastic_slice(workload: Mapping[str, Any]) -> bool:
    """Return True for the larger Workload of an elastic job, if that waits for quota."""
    annotations = workload["metadata"].get("annotations") or {}
    return REPLACED_SLICE in annotations and not (workload.get("status") or {}).get("admission")


def condition_of(manifest: object, name: str) -> dict[str, Any]:
    """Return a condition of an object; empty if it has none. A custom kind's status can have any shape."""
    match manifest:
        case {"status": {"conditions": [*conditions]}}:
            readable = (each for each in conditions if isinstance(each, dict))
            return next((each for each in readable if each.get("type") == name), {})
        case _:
            return {}


def is_workload_admitted(case: Case) -> bool:
    return condition_of(stored_workload_manifest(case) or {}, "Admitted").get("status") == "True"


def has_finished(workload: Mapping[str, Any]) -> bool:
    return condition_of(workload, "Finished").get("status") == "True"


def worker_cluster(workload: Mapping[str, Any]) -> str:
    """Return the cluster to which MultiKueue has sent `workload`; empty if its Pods run here."""
    return str((workload.get("status") or {}).get("clusterName") or "")


def is_finished_or_remote(case: Case) -> bool:
    """Return True if the job has no pending Pods, and its Workload finished or runs in another cluster."""
    workload = stored_workload_manifest(case)
    return (
        workload is not None
        and not case.job.pending
        and (has_finished(workload) or bool(worker_cluster(workload)))
    )
