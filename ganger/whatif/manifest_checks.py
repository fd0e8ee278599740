"""Refuses the manifests that kubectl, an API server or an operator would refuse, for `whatif` and `apply`.

ganger assumes that KubeRay's feature gates are on if they are on by default, as for `deletionStrategy`. It
does not validate the Services in a Ray job. Only a dry run finds a change of the immutable `subGroupSize`
or `gcsFaultToleranceOptions.backend`. An older operator may have accepted a job that runs already. So a
rule of its controller gives only a warning, unless ganger sees that the change breaks it.
"""

from collections.abc import Mapping
from typing import Any, Final
from zoneinfo import available_timezones

from ganger.domain.errors import FieldError
from ganger.interpreting.admission import faults
from ganger.interpreting.admission.api_types.go_types import to_plain_json
from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.workloads.jobs.manifests import fault_of
from ganger.interpreting.workloads.jobs.pods_of_jobs import MAX_PODS, qualified_kind
from ganger.interpreting.workloads.jobs.registry import READER_OF, ReadersByKind
from ganger.interpreting.workloads.queues.kueue.rules import kueue_object_faults
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_KINDS
from ganger.interpreting.workloads.validation.manifest_faults import (
    is_built_in_kind,
    manifest_faults,
    raise_if_invalid,
    without_pruned_nulls,
)
from ganger.interpreting.workloads.validation.operators.registry import raise_if_operator_refuses
from ganger.interpreting.workloads.validation.placeholders import (
    POD_COUNT_FIELDS,
    placeholder_faults,
    walk_leaf_values,
)

_OLD_ZONE: Final = "US/Pacific"


def validate_submitted_manifest(
    written: Mapping[str, Any],
    readers: ReadersByKind = READER_OF,
    *,
    is_accepted: bool = False,
    is_running: bool = False,
) -> dict[str, Any]:
    """Return `written` without the nulls that an API server drops.

    Raises BadRequest if it has a placeholder, is an invalid job, Pod or queue, or wants too many Pods.
    If it passed a dry run (`is_accepted`), field validation is skipped for built-in kinds only.
    """
    manifest: dict[str, Any] = without_pruned_nulls(written)
    raise_if_invalid(manifest, placeholder_faults(manifest))
    if qualified_kind(manifest) in (each.name for each in KUEUE_KINDS):
        raise_if_invalid(manifest, kueue_object_faults(to_plain_json(manifest), is_accepted=is_accepted))
    is_of_user = readers[qualified_kind(manifest)].is_of_user
    hint = ". If it is valid, check the paths in its JobKind" if is_of_user else ""
    if not (is_accepted and is_built_in_kind(manifest)):
        found = list(manifest_faults(manifest, readers, is_accepted=is_accepted))
        raise_if_invalid(manifest, found or _time_zone_faults(manifest), hint)
    raise_if_operator_refuses(manifest, is_accepted=is_accepted, is_running=is_running)
    raise_if_invalid(manifest, _pod_count_faults(manifest, readers), hint)
    return manifest


def _time_zone_faults(manifest: Mapping[str, Any]) -> Faults:
    """Yield an error for an unknown `spec.timeZone`; none if this machine's zone list is incomplete."""
    for path, parent, field, name in walk_leaf_values(manifest):
        if (parent, field) == ("spec", "timeZone") and qualified_kind(manifest) in READER_OF:
            zones = available_timezones() - {"localtime"}
            if name is not None and name not in zones and _OLD_ZONE in zones:
                yield faults.invalid(path, name, "unknown time zone: must be a name such as Europe/Berlin")


def _pod_count_faults(manifest: Mapping[str, Any], readers: ReadersByKind) -> list[FieldError]:
    if (reader := readers.get(qualified_kind(manifest))) is None:
        return []
    try:
        number = sum(role.number for role in reader.parse_job({**manifest, "status": {}}).roles)
    except ValueError as error:
        return [fault_of(error)]
    if number <= MAX_PODS:
        return []
    counts = [
        (value, path)
        for path, _, field, value in walk_leaf_values(manifest)
        if field in POD_COUNT_FIELDS - {"completions"} and isinstance(value, int)
    ]
    value, path = max(counts, default=(number, "spec"))
    return [faults.invalid(path, value, f"the job wants {number:,} Pods, and must want at most {MAX_PODS:,}")]
