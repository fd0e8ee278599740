"""PodGroups and CompositePodGroups: defaults, validation, and which fields an update may change.

The errors are in the order of the fields in the API's structs. Source: Kubernetes 1.37, declarative
validation of scheduling.k8s.io (KEP-4671, KEP-6012).
"""

from collections.abc import Iterator, Sequence
from typing import Any

from ganger.domain.errors import FieldError
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD_GROUP
from ganger.domain.kube.version_rules import ClusterVersion
from ganger.domain.objects import PREEMPT_LOWER
from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.api_types import meta
from ganger.interpreting.admission.api_types.scheduling import (
    CompositePodGroup,
    CompositePodGroupSchedulingConstraints,
    CompositePodGroupSchedulingPolicy,
    CompositePodGroupSpec,
    CompositePodGroupTemplate,
    DisruptionMode,
    PodGroup,
    PodGroupResourceClaim,
    PodGroupSchedulingConstraints,
    PodGroupSchedulingPolicy,
    PodGroupSpec,
    PodGroupTemplate,
    WorkloadReference,
)
from ganger.interpreting.admission.api_types.structs import fields_of
from ganger.interpreting.admission.priority import HIGHEST_SYSTEM, HIGHEST_USER_DEFINABLE

PROTECTION_FINALIZER = "scheduling.k8s.io/podgroup-protection"
"""The finalizer that blocks the deletion of a PodGroup while unfinished Pods refer to it."""

ALL_NEEDS_A_GANG = "the disruptionMode `all` is not supported with the Basic scheduling policy"

Policy = PodGroupSchedulingPolicy | CompositePodGroupSchedulingPolicy
Constraints = PodGroupSchedulingConstraints | CompositePodGroupSchedulingConstraints
Named = PodGroupTemplate | CompositePodGroupTemplate | PodGroupResourceClaim

_PREEMPTION_POLICIES = ("Never", PREEMPT_LOWER)
_MAX_CONSTRAINTS = 1
_MAX_CLAIMS = 4

IMMUTABLE_AFTER_POLICY = (
    "scheduling_constraints",
    "resource_claims",
    "disruption_mode",
    "priority_class_name",
    "priority",
    "preemption_policy",
)


def set_defaults(group: PodGroup | CompositePodGroup) -> None:
    """Set the defaults that the API server sets before priority admission."""
    spec = group.ensured_spec
    if spec.disruption_mode is None:
        spec.disruption_mode = DisruptionMode.read({"single": {}})


def add_protection_finalizer(group: PodGroup) -> None:
    finalizers = group.meta.finalizers or []
    if PROTECTION_FINALIZER not in finalizers:
        group.meta.finalizers = [*finalizers, PROTECTION_FINALIZER]


def group_faults(group: PodGroup, version: ClusterVersion) -> Iterator[FieldError]:
    spec = group.ensured_spec
    yield from meta.meta_faults(POD_GROUP, group.meta)
    if spec.parent_composite_pod_group_name is not None and spec.workload_ref is None:
        text = "must be set when parentCompositePodGroupName is set"
        yield faults.required("spec.workloadRef", text)
    yield from _parent_name_faults(spec.parent_composite_pod_group_name)
    if spec.workload_ref is not None:
        yield from _workload_ref_faults("spec.workloadRef", spec.workload_ref)
    yield from scheduling_policy_faults("spec.schedulingPolicy", spec.scheduling_policy)
    yield from topology_constraint_faults("spec.schedulingConstraints", spec.scheduling_constraints)
    yield from resource_claim_faults("spec.resourceClaims", spec.resource_claims)
    yield from _disruption_and_priority_faults(spec, version)


def composite_faults(group: CompositePodGroup, version: ClusterVersion) -> Iterator[FieldError]:
    spec = group.ensured_spec
    yield from meta.meta_faults(COMPOSITE_POD_GROUP, group.meta)
    yield from _parent_name_faults(spec.parent_composite_pod_group_name)
    if spec.workload_ref is None:
        yield faults.required("spec.workloadRef")
    else:
        yield from _workload_ref_faults("spec.workloadRef", spec.workload_ref)
    yield from scheduling_policy_faults("spec.schedulingPolicy", spec.scheduling_policy)
    yield from topology_constraint_faults("spec.schedulingConstraints", spec.scheduling_constraints)
    yield from _disruption_and_priority_faults(spec, version)


def group_update_faults(
    group: PodGroup | CompositePodGroup, old: PodGroup | CompositePodGroup
) -> Iterator[FieldError]:
    """All errors in an update of `old` to `group`, if only the minimum of a gang may change."""
    new, before = group.ensured_spec, old.ensured_spec
    yield from meta.meta_update_faults(group.meta, old.meta)
    yield from immutable_faults("spec", new, before, ("parent_composite_pod_group_name", "workload_ref"))
    yield from policy_update_faults("spec.schedulingPolicy", new.scheduling_policy, before.scheduling_policy)
    yield from immutable_faults("spec", new, before, IMMUTABLE_AFTER_POLICY)


def composite_update_faults(group: CompositePodGroup, old: CompositePodGroup) -> Iterator[FieldError]:
    """Validate a CompositePodGroup update before Kubernetes 1.38: its whole spec is immutable."""
    new, before = group.ensured_spec, old.ensured_spec
    yield from meta.meta_update_faults(group.meta, old.meta)
    fields = ("parent_composite_pod_group_name", "workload_ref", "scheduling_policy")
    yield from immutable_faults("spec", new, before, (*fields, *IMMUTABLE_AFTER_POLICY))


def immutable_faults(path: str, new: Any, old: Any, fields: Sequence[str]) -> list[FieldError]:
    """Return an error for each of the immutable `fields` that differs between two structs."""
    known = fields_of(type(new))
    return [
        faults.immutable(f"{path}.{known[name].alias}")
        for name in fields
        if name in known and getattr(new, name) != getattr(old, name)
    ]


def scheduling_policy_faults(path: str, policy: Policy | None) -> list[FieldError]:
    """The errors in a scheduling policy: exactly one must be set, and a gang needs its minimum."""
    gang = None if policy is None else policy.gang
    found = basic_or_gang_faults(path, policy)
    if gang is not None:
        found += _min_count_faults(f"{path}.gang", gang)
    return found


def policy_update_faults(path: str, policy: Policy | None, old: Policy | None) -> list[FieldError]:
    """The errors in an update of a policy: only the minimum of a gang may change."""
    if policy == old:
        return []
    basic, gang = (None, None) if policy is None else (policy.basic, policy.gang)
    old_basic, old_gang = (None, None) if old is None else (old.basic, old.gang)
    errors = basic_or_gang_faults(path, policy)
    if (basic is None) != (old_basic is None):
        errors.append(faults.immutable(f"{path}.basic"))
    if gang is None and old_gang is not None:
        errors.append(faults.invalid(f"{path}.gang", None, faults.CANNOT_BE_CLEARED))
    elif gang is not None and old_gang is None:
        errors.append(faults.invalid(f"{path}.gang", None, faults.CANNOT_BE_SET))
    elif gang is not None:
        errors += _min_count_faults(f"{path}.gang", gang)
    return errors


def topology_constraint_faults(path: str, constraints: Constraints | None) -> list[FieldError]:
    """The errors in topology constraints: at most one is allowed, and its key must be a label key."""
    topology = (None if constraints is None else constraints.topology) or []
    if len(topology) > _MAX_CONSTRAINTS:
        return [faults.too_many(f"{path}.topology", len(topology), _MAX_CONSTRAINTS)]
    errors: list[FieldError] = []
    for index, constraint in enumerate(topology):
        at = f"{path}.topology[{index}].key"
        if not constraint.key:
            errors.append(faults.required(at))
        else:
            errors += [
                faults.invalid(at, constraint.key, text)
                for text in names.qualified_name_errors(constraint.key)
            ]
    return errors


def resource_claim_faults(path: str, claims: Sequence[PodGroupResourceClaim] | None) -> list[FieldError]:
    if len(claims or ()) > _MAX_CLAIMS:
        return [faults.too_many(path, len(claims or ()), _MAX_CLAIMS)]
    errors = list(duplicate_name_faults(path, claims or ()))
    for index, claim in enumerate(claims or ()):
        at = f"{path}[{index}]"
        sources = {
            "resourceClaimName": claim.resource_claim_name,
            "resourceClaimTemplateName": claim.resource_claim_template_name,
        }
        given = [name for name, value in sources.items() if value is not None]
        errors += faults.exactly_one_faults(at, given, tuple(sources))
        errors += required_dns_label_faults(f"{at}.name", claim.name)
        for name, value in sources.items():
            if value is not None:
                errors += [
                    faults.invalid(f"{at}.{name}", value, text) for text in names.subdomain_errors(value)
                ]
    return errors


def duplicate_name_faults(path: str, items: Sequence[Named]) -> Iterator[FieldError]:
    seen: set[str | None] = set()
    for index, item in enumerate(items):
        if item.name in seen:
            yield faults.duplicate(f"{path}[{index}]", item.dump())
        seen.add(item.name)


def disruption_mode_faults(path: str, mode: DisruptionMode | None) -> list[FieldError]:
    """The errors in a disruption mode: exactly one must be set."""
    if mode is None:
        return []
    modes = {"single": mode.single, "all": mode.all_}
    given = [name for name, value in modes.items() if value is not None]
    return faults.exactly_one_faults(path, given, tuple(modes))


def basic_disruption_faults(
    path: str, spec: PodGroupSpec | CompositePodGroupSpec | PodGroupTemplate | CompositePodGroupTemplate
) -> list[FieldError]:
    """Refuse the mode `all` with the policy `basic` (KEP-5710). The text is that of workloadbuilder."""
    if not is_basic(spec.scheduling_policy) or not is_mode_all(spec.disruption_mode):
        return []
    return [faults.invalid(f"{path}.disruptionMode", "all", ALL_NEEDS_A_GANG)]


def is_basic(policy: Policy | None) -> bool:
    return policy is not None and policy.basic is not None


def is_mode_all(mode: DisruptionMode | None) -> bool:
    return mode is not None and mode.all_ is not None


def priority_faults(
    path: str, class_name: str | None, priority: int | None, policy: str | None, version: ClusterVersion
) -> list[FieldError]:
    errors: list[FieldError] = []
    if class_name:
        at = f"{path}.priorityClassName"
        errors += [faults.invalid(at, class_name, text) for text in names.subdomain_errors(class_name)]
    highest = HIGHEST_SYSTEM if version.groups_may_have_system_priority else HIGHEST_USER_DEFINABLE
    if priority is not None and priority > highest:
        text = f"must be less than or equal to {highest}"
        errors.append(faults.invalid(f"{path}.priority", priority, text))
    if policy is not None and policy not in _PREEMPTION_POLICIES:
        errors.append(faults.not_supported(f"{path}.preemptionPolicy", policy, _PREEMPTION_POLICIES))
    return errors


def required_dns_label_faults(path: str, name: str | None) -> list[FieldError]:
    if not name:
        return [faults.required(path)]
    return [faults.invalid(path, name, text) for text in names.dns_label_errors(name)]


def _disruption_and_priority_faults(
    spec: PodGroupSpec | CompositePodGroupSpec, version: ClusterVersion
) -> list[FieldError]:
    found = disruption_mode_faults("spec.disruptionMode", spec.disruption_mode)
    found += priority_faults("spec", spec.priority_class_name, spec.priority, spec.preemption_policy, version)
    if version.has_beta_trees:
        found += basic_disruption_faults("spec", spec)
    return found


def _parent_name_faults(parent: str | None) -> list[FieldError]:
    if parent is None:
        return []
    path = "spec.parentCompositePodGroupName"
    return [faults.invalid(path, parent, text) for text in names.subdomain_errors(parent)]


def _workload_ref_faults(path: str, reference: WorkloadReference) -> list[FieldError]:
    errors: list[FieldError] = []
    workload = reference.workload_name
    if not workload:
        errors.append(faults.required(f"{path}.workloadName"))
    else:
        errors += [
            faults.invalid(f"{path}.workloadName", workload, text)
            for text in names.subdomain_errors(workload)
        ]
    return errors + required_dns_label_faults(f"{path}.templateName", reference.template_name)


def basic_or_gang_faults(path: str, policy: Policy | None) -> list[FieldError]:
    basic, gang = (None, None) if policy is None else (policy.basic, policy.gang)
    given = [name for name, value in (("basic", basic), ("gang", gang)) if value is not None]
    return faults.exactly_one_faults(path, given, ("basic", "gang"))


def _min_count_faults(path: str, gang: Any) -> list[FieldError]:
    """Validate a gang's minimum. Zero counts as missing, since the field is a plain integer."""
    (field,) = fields_of(type(gang)).values()
    minimum, at = getattr(gang, field.name), f"{path}.{field.alias}"
    if not minimum:
        return [faults.required(at)]
    return [] if minimum >= 1 else [faults.below_minimum(at, minimum, 1)]
