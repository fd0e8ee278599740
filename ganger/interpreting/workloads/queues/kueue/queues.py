"""Reads queues, cohorts and flavors of both API versions.

Each function raises ValueError as a ManifestSection.
"""

from collections.abc import Mapping
from fractions import Fraction
from typing import Final

from ganger.domain.kube.node_selectors import (
    LabelSelector,
    Requirement,
    equals_requirement,
    sorted_unique_requirements,
)
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.resources import parse_amounts
from ganger.domain.kube.taints import Taint, Toleration
from ganger.interpreting.quota.objects import (
    ClusterQueue,
    Cohort,
    FlavorResource,
    LocalQueue,
    PairQuota,
    ResourceFlavor,
    ResourceGroup,
)
from ganger.interpreting.workloads.jobs.manifests import (
    ManifestSection,
    field_value_error,
    format_path,
)

_OF_V1BETA1: Final = {"Borrow": "MayStopSearch", "Preempt": "MayStopSearch"}


def read_cluster_queue(whole: ManifestSection) -> ClusterQueue:
    spec = whole.at("spec")
    fungibility, preemption = spec.at("flavorFungibility"), spec.at("preemption")
    borrowing = preemption.at("borrowWithinCohort")
    can_borrow, can_preempt = fungibility.text("whenCanBorrow"), fungibility.text("whenCanPreempt")
    rules = spec.at("admissionChecksStrategy").items_of("admissionChecks")
    return ClusterQueue(
        name=whole.at("metadata").text("name"),
        cohort=spec.text("cohortName") or spec.text("cohort") or None,
        groups=tuple(
            ResourceGroup(
                _read_string_list(group, "coveredResources"),
                tuple(each.text("name") for each in group.items_of("flavors")),
            )
            for group in spec.items_of("resourceGroups")
        ),
        quotas=_read_quotas(spec),
        namespace_selector=_read_label_selector(spec.at("namespaceSelector"))
        if "namespaceSelector" in spec.fields
        else None,
        queueing_strategy=spec.text("queueingStrategy") or "BestEffortFIFO",
        stop_policy=spec.text("stopPolicy") or "None",
        when_can_borrow=_OF_V1BETA1.get(can_borrow, can_borrow) or "MayStopSearch",
        when_can_preempt=_OF_V1BETA1.get(can_preempt, can_preempt) or "TryNextFlavor",
        preference=fungibility.text("preference") or "BorrowingOverPreemption",
        within_cluster_queue=preemption.text("withinClusterQueue") or "Never",
        reclaim_within_cohort=preemption.text("reclaimWithinCohort") or "Never",
        borrow_within_cohort=borrowing.text("policy") or "Never",
        max_priority_threshold=read_signed_int(borrowing, "maxPriorityThreshold"),
        admission_mode=spec.at("admissionScope").text("admissionMode") or "NoAdmissionFairSharing",
        weight=_read_fair_share_weight(spec),
        checks={
            **dict.fromkeys(_read_string_list(spec, "admissionChecks"), ()),
            **{rule.text("name"): _read_string_list(rule, "onFlavors") for rule in rules},
        },
    )


def read_cohort(whole: ManifestSection) -> Cohort:
    name, spec = whole.at("metadata").text("name"), whole.at("spec")
    parent = spec.text("parentName") or None
    return Cohort(name=name, parent=parent, quotas=_read_quotas(spec), weight=_read_fair_share_weight(spec))


def read_local_queue(whole: ManifestSection) -> LocalQueue:
    metadata, spec = whole.at("metadata"), whole.at("spec")
    return LocalQueue(
        namespace=metadata.text("namespace"),
        name=metadata.text("name"),
        cluster_queue=spec.text("clusterQueue"),
        stop_policy=spec.text("stopPolicy") or "None",
    )


def read_flavor(whole: ManifestSection) -> ResourceFlavor:
    spec = whole.at("spec")
    return ResourceFlavor(
        name=whole.at("metadata").text("name"),
        node_labels=labels_in(spec.at("nodeLabels")),
        node_taints=tuple(
            Taint(each.text("key"), each.text("value"), each.text("effect"))
            for each in spec.items_of("nodeTaints")
        ),
        tolerations=tolerations_in(spec),
        topology=spec.text("topologyName") or None,
    )


def is_admission_check_active(whole: ManifestSection) -> bool:
    return whole.at("status").first_true_condition("", "Active") is not None


def read_topology_levels(whole: ManifestSection) -> tuple[str, ...]:
    """The node labels of a Topology, from the widest to the narrowest."""
    return tuple(each.text("nodeLabel") for each in whole.at("spec").required_items("levels"))


def read_priority_class_value(whole: ManifestSection) -> int:
    return read_signed_int(whole, "value") or 0


def read_signed_int(section: ManifestSection, name: str) -> int | None:
    value = section.fields.get(name)
    if value is not None and type(value) is not int:
        raise section.invalid_value_error(name, "must be a whole number")
    return value


def labels_in(section: ManifestSection) -> dict[str, str]:
    return {key: section.text(key) for key in section.fields}


def amounts_in(section: ManifestSection) -> dict[str, int]:
    """A resource list in base units."""
    return {resource: _read_amount(section, resource, resource) or 0 for resource in section.fields}


def tolerations_in(spec: ManifestSection) -> tuple[Toleration, ...]:
    return tuple(
        Toleration(
            key=each.text("key"),
            operator=each.text("operator") or "Equal",
            value=each.text("value"),
            effect=each.text("effect"),
        )
        for each in spec.items_of("tolerations")
    )


def requirements_in(section: ManifestSection, name: str) -> tuple[Requirement, ...]:
    return tuple(
        Requirement(each.text("key"), each.text("operator"), _read_string_list(each, "values"))
        for each in section.items_of(name)
    )


def _read_label_selector(section: ManifestSection) -> LabelSelector:
    equal = (equals_requirement(key, value) for key, value in labels_in(section.at("matchLabels")).items())
    return sorted_unique_requirements((*equal, *requirements_in(section, "matchExpressions")))


def _read_quotas(spec: ManifestSection) -> Mapping[FlavorResource, PairQuota]:
    quotas = {}
    for flavor in (each for group in spec.items_of("resourceGroups") for each in group.items_of("flavors")):
        for each in flavor.items_of("resources"):
            resource = each.text("name")
            if (nominal := _read_amount(each, "nominalQuota", resource)) is None:
                raise field_value_error(format_path((*each.path, "nominalQuota")), "Required value")
            limits = (
                _read_amount(each, "borrowingLimit", resource),
                _read_amount(each, "lendingLimit", resource),
            )
            quotas[FlavorResource(flavor.text("name"), resource)] = PairQuota(nominal, *limits)
    return quotas


def _read_fair_share_weight(spec: ManifestSection) -> Fraction:
    weight = _read_quantity(spec.at("fairSharing"), "weight")
    return Fraction(1) if weight is None else weight


def _read_amount(section: ManifestSection, name: str, resource: str) -> int | None:
    if _read_quantity(section, name) is None:
        return None
    return parse_amounts({resource: section.fields[name]})[resource]


def _read_quantity(section: ManifestSection, name: str) -> Fraction | None:
    if (value := section.fields.get(name)) is None:
        return None
    try:
        amount = parse_quantity(str(value))
    except ValueError:
        raise section.invalid_value_error(name, "must be a quantity") from None
    if amount < 0:
        raise section.invalid_value_error(name, "must be at least 0")
    return amount


def _read_string_list(section: ManifestSection, name: str) -> tuple[str, ...]:
    values = section.fields.get(name) or []
    if not isinstance(values, list) or not all(isinstance(each, str) for each in values):
        raise section.invalid_value_error(name, "must be a list of strings")
    return tuple(values)
