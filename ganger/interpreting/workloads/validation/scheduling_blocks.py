"""Validates the building blocks that a Job and the operators' jobs share in `spec.scheduling`.

They have the rules of a PodGroup's fields, except that the policy and a gang's `minCount` are optional.
Source: Kubernetes 1.37, the types WorkloadPodGroup… of k8s.io/api/scheduling/v1alpha3, and workloadbuilder.
"""

from collections.abc import Mapping
from typing import Any, Final

from ganger.interpreting.admission import faults, groups
from ganger.interpreting.admission.api_types.go_types import WrongTypes
from ganger.interpreting.admission.api_types.scheduling import PodGroupSchedulingPolicy
from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.workloads.validation.batch import JobSchedulingConfiguration
from ganger.interpreting.workloads.validation.wrong_types import wrong_type_faults

_IMMUTABLE_BLOCKS: Final = ("schedulingConstraints", "disruptionMode", "resourceClaims")
_VARIANT_IS_IMMUTABLE: Final = (
    "the basic/gang policy variant is immutable after creation; "
    "only schedulingPolicy.gang.minCount may be updated"
)


def scheduling_block_faults(
    block: Mapping[str, Any], path: str, *, is_gang_by_default: bool = False
) -> Faults:
    """Yield the errors in the four building blocks of the section at `path`. Other fields are ignored.

    `is_gang_by_default` says that the controller makes a gang if the section has no policy.
    """
    try:
        scheduling = JobSchedulingConfiguration.read(dict(block))
    except WrongTypes as wrong:
        yield from wrong_type_faults(block, wrong, path)
        return
    policy, mode = scheduling.scheduling_policy, scheduling.disruption_mode
    if policy is not None:
        yield from _policy_faults(f"{path}.schedulingPolicy", policy)
    constraints = scheduling.scheduling_constraints
    yield from groups.topology_constraint_faults(f"{path}.schedulingConstraints", constraints)
    yield from groups.disruption_mode_faults(f"{path}.disruptionMode", mode)
    yield from groups.resource_claim_faults(f"{path}.resourceClaims", scheduling.resource_claims)
    is_basic = not is_gang_by_default if policy is None else groups.is_basic(policy)
    if is_basic and groups.is_mode_all(mode):
        yield faults.invalid(f"{path}.disruptionMode", "", groups.ALL_NEEDS_A_GANG)


def scheduling_update_faults(
    new: Mapping[str, Any] | None,
    old: Mapping[str, Any] | None,
    path: str,
    *,
    may_switch_policy: bool = False,
) -> Faults:
    """Yield the errors in an update of a Job's `spec.scheduling`. None means that the section is not set.

    Only `minCount` may change. A CronJob's template may also switch between basic and gang
    (`may_switch_policy`). Source: Kubernetes 1.37, validateJobSchedulingUpdate and the tags of batch/v1.
    """
    if new is None or old is None:
        yield from _set_or_cleared_faults(path, new, old)
        return
    policy, old_policy = new.get("schedulingPolicy"), old.get("schedulingPolicy")
    if policy is None or old_policy is None:
        yield from _set_or_cleared_faults(f"{path}.schedulingPolicy", policy, old_policy)
    elif not may_switch_policy and (policy.get("basic") is None) != (old_policy.get("basic") is None):
        yield faults.invalid(f"{path}.schedulingPolicy", None, _VARIANT_IS_IMMUTABLE)
    for name in _IMMUTABLE_BLOCKS:
        if _without_unset_fields(new.get(name)) != _without_unset_fields(old.get(name)):
            yield faults.immutable(f"{path}.{name}")


def _set_or_cleared_faults(path: str, new: object, old: object) -> Faults:
    if new is not None and old is None:
        yield faults.invalid(path, None, faults.CANNOT_BE_SET)
    elif new is None and old is not None:
        yield faults.invalid(path, None, faults.CANNOT_BE_CLEARED)


def _without_unset_fields(value: Any) -> Any:
    """Return `value` as an API server stores it: an empty list is unset, and an empty struct is not."""
    if isinstance(value, list):
        return [_without_unset_fields(each) for each in value] or None
    if not isinstance(value, dict):
        return value
    inner = {name: _without_unset_fields(each) for name, each in value.items()}
    return {name: each for name, each in inner.items() if each is not None}


def _policy_faults(path: str, policy: PodGroupSchedulingPolicy) -> Faults:
    yield from groups.basic_or_gang_faults(path, policy)
    min_count = None if policy.gang is None else policy.gang.min_count
    if min_count is not None and min_count < 1:
        yield faults.below_minimum(f"{path}.gang.minCount", min_count, 1)
