"""Checks of one level of an operator's `spec.scheduling`, and of the Pod templates that its groups cover.

A *composite* level, such as a whole JobSet, has the building blocks of a CompositePodGroup. The operators
still make one plain PodGroup of it, so it takes neither a minimum nor claims. A *leaf* has the building
blocks of a PodGroup. Groups at several levels would be a tree, which is proposed but not released.
"""

from collections.abc import Sequence
from typing import Final

from ganger.interpreting.admission import faults
from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.validation.operators.field_checks import (
    INTEGER,
    Schema,
    path_of,
    refuse_value,
)
from ganger.interpreting.workloads.validation.scheduling_blocks import scheduling_block_faults

COMPOSITE_BLOCKS: Final = ("schedulingPolicy", "schedulingConstraints", "disruptionMode")
_CLAIM_FIELDS: Final = ("name", "resourceClaimName", "resourceClaimTemplateName")
_CLAIMS: Final[Schema] = [dict.fromkeys(_CLAIM_FIELDS, str)]

LEVEL: Final[dict[str, Schema]] = {
    "schedulingPolicy": {"basic": dict, "gang": {"minCount": INTEGER}},
    "schedulingConstraints": {"topology": [dict]},
    "disruptionMode": dict,
    "resourceClaims": _CLAIMS,
}
POD_TEMPLATE: Final[Schema] = {"spec": {"priorityClassName": str, "resourceClaims": _CLAIMS}}


def is_gang(level: ManifestSection, *, by_default: bool) -> bool:
    policy = level.at("schedulingPolicy").fields
    return "gang" in policy if policy else by_default


def forbid_present(section: ManifestSection, *fields: str, rule: str) -> Faults:
    """Return an error for each of `fields` that is present, even if it is 0 or empty."""
    return [faults.forbidden(path_of(section, name), rule) for name in fields if name in section.fields]


def leaf_faults(level: ManifestSection, *, is_gang_by_default: bool) -> Faults:
    return scheduling_block_faults(level.fields, path_of(level), is_gang_by_default=is_gang_by_default)


def composite_faults(level: ManifestSection, *, is_gang_by_default: bool) -> Faults:
    gang = level.at("schedulingPolicy", "gang")
    yield from forbid_present(
        gang, "minCount", rule="unknown field: at this level, a gang needs all its Pods"
    )
    yield from forbid_present(gang, "minGroupCount", rule="is not supported: a gang needs all its Pods")
    yield from forbid_present(level, "resourceClaims", rule="unknown field: this level cannot have claims")
    yield from leaf_faults(level, is_gang_by_default=is_gang_by_default)


def own_group_faults(pod_spec: ManifestSection) -> Faults:
    rule = "cannot be set together with spec.scheduling, from which the operator makes the groups"
    return forbid_present(pod_spec, "schedulingGroup", rule=rule)


def shared_priority_faults(pod_specs: Sequence[ManifestSection]) -> Faults:
    """Yield an error for each Pod spec whose PriorityClass differs from that of the first."""
    for pod_spec in pod_specs[1:]:
        expected = pod_specs[0].text("priorityClassName")
        actual = pod_spec.text("priorityClassName")
        if actual != expected:
            rule = f'must be "{expected}", as in {path_of(pod_specs[0])}: these Pods need one priority'
            yield faults.invalid(path_of(pod_spec, "priorityClassName"), actual, rule)


def unused_claim_faults(leaf: ManifestSection, pod_spec: ManifestSection) -> Faults:
    """Yield an error for each claim of a group that its Pods do not have, with the same name and source."""
    of_pod = [_claim_identity(claim) for claim in pod_spec.items_of("resourceClaims")]
    for claim in leaf.items_of("resourceClaims"):
        if _claim_identity(claim) not in of_pod:
            yield refuse_value(
                claim, "name", f"needs an equal entry in {path_of(pod_spec, 'resourceClaims')}"
            )


def _claim_identity(claim: ManifestSection) -> list[str]:
    return [claim.text(name) for name in _CLAIM_FIELDS]
