"""The PodGroups of KAI that a job has."""

from collections.abc import Mapping
from typing import Any

from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.workloads.read_kinds.gang_queues import KAI_LAST_START, KAI_POD_GROUP
from ganger.why.case.case import Case


def kai_gangs(case: Case) -> list[dict[str, Any]]:
    """Their kept fields."""
    found = ((group, case.get(KAI_POD_GROUP, group.name)) for group in case.job.groups if group.foreign)
    return [gang for group, gang in found if gang is not None and gang["metadata"]["uid"] == group.uid]


def last_start(gang: Mapping[str, Any]) -> int:
    """When KAI last chose nodes for a gang that had none, in microseconds; 0 if that is not known."""
    try:
        return parse_rfc3339(gang["metadata"]["annotations"][KAI_LAST_START])
    except (KeyError, ValueError):  # KAI ignores a time that it cannot read, too
        return 0
