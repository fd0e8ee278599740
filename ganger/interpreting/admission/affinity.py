"""Validates affinity and topology spread constraints. Source: Kubernetes 1.37, pkg/apis/core/validation."""

from collections.abc import Iterator, Sequence

from ganger.domain.errors import FieldError
from ganger.domain.kube.pod_affinity import PREFERRED, REQUIRED
from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.api_types.core import (
    Affinity,
    NodeAffinity,
    NodeSelector,
    NodeSelectorRequirement,
    NodeSelectorTerm,
    PodAffinity,
    PodAffinityTerm,
    PodAntiAffinity,
    TopologySpreadConstraint,
)
from ganger.interpreting.admission.api_types.meta import (
    LabelSelector,
    label_selector_faults,
    selector_operator_faults,
)

_WHEN_UNSATISFIABLE = ("DoNotSchedule", "ScheduleAnyway")
_NODE_POLICIES = ("Honor", "Ignore")
_MAX_WEIGHT = 100


def affinity_faults(path: str, affinity: Affinity) -> Iterator[FieldError]:
    if affinity.node_affinity is not None:
        yield from _node_affinity_faults(f"{path}.nodeAffinity", affinity.node_affinity)
    if affinity.pod_affinity is not None:
        yield from _pod_affinity_faults(f"{path}.podAffinity", affinity.pod_affinity)
    if affinity.pod_anti_affinity is not None:
        yield from _pod_affinity_faults(f"{path}.podAntiAffinity", affinity.pod_anti_affinity)


def topology_spread_faults(
    path: str, constraints: Sequence[TopologySpreadConstraint] | None
) -> Iterator[FieldError]:
    seen: set[tuple[str, str]] = set()
    for index, constraint in enumerate(constraints or ()):
        at = f"{path}[{index}]"
        if (constraint.max_skew or 0) <= 0:
            yield faults.invalid(f"{at}.maxSkew", constraint.max_skew or 0, "must be greater than zero")
        yield from _topology_key_faults(at, constraint.topology_key)
        when = constraint.when_unsatisfiable or ""
        if when not in _WHEN_UNSATISFIABLE:
            yield faults.not_supported(f"{at}.whenUnsatisfiable", when, _WHEN_UNSATISFIABLE)
        pair = (constraint.topology_key or "", when)
        if pair in seen:
            yield faults.duplicate(f"{at}.{{topologyKey, whenUnsatisfiable}}", f"{{{pair[0]}, {pair[1]}}}")
        seen.add(pair)
        yield from _min_domains_faults(at, constraint)
        policies = {
            "nodeAffinityPolicy": constraint.node_affinity_policy,
            "nodeTaintsPolicy": constraint.node_taints_policy,
        }
        for field, policy in policies.items():
            if policy is not None and policy not in _NODE_POLICIES:
                yield faults.not_supported(f"{at}.{field}", policy, _NODE_POLICIES)
        yield from _match_label_keys_faults(
            f"{at}.matchLabelKeys", constraint.match_label_keys, constraint.label_selector
        )
        yield from label_selector_faults(f"{at}.labelSelector", constraint.label_selector)


def node_selector_faults(path: str, selector: NodeSelector) -> Iterator[FieldError]:
    """Validate a required node selector, which needs at least one term."""
    at = f"{path}.nodeSelectorTerms"
    if not selector.node_selector_terms:
        yield faults.required(at, "must have at least one node selector term")
        return
    terms = enumerate(selector.node_selector_terms)
    yield from (
        fault for index, term in terms for fault in _node_term_faults(f"{at}[{index}]", term, required=True)
    )


def _min_domains_faults(path: str, constraint: TopologySpreadConstraint) -> list[FieldError]:
    least = constraint.min_domains
    if least is None:
        return []
    errors: list[FieldError] = []
    if least <= 0:
        errors.append(faults.invalid(f"{path}.minDomains", least, "must be greater than zero"))
    if constraint.when_unsatisfiable != "DoNotSchedule":
        text = "can only use minDomains if whenUnsatisfiable=DoNotSchedule, not ScheduleAnyway"
        errors.append(faults.invalid(f"{path}.minDomains", least, text))
    return errors


def _node_affinity_faults(path: str, affinity: NodeAffinity) -> Iterator[FieldError]:
    required = affinity.required_during_scheduling_ignored_during_execution
    if required is not None:
        yield from node_selector_faults(f"{path}.{REQUIRED}", required)
    preferred = affinity.preferred_during_scheduling_ignored_during_execution
    for index, item in enumerate(preferred or ()):
        at = f"{path}.{PREFERRED}[{index}]"
        yield from _weight_faults(at, item.weight)
        if item.preference is not None:
            yield from _node_term_faults(f"{at}.preference", item.preference, required=False)


def _node_term_faults(path: str, term: NodeSelectorTerm, *, required: bool) -> Iterator[FieldError]:
    """Validate a node selector term. Label values are checked only in required terms."""
    for index, requirement in enumerate(term.match_expressions or ()):
        at = f"{path}.matchExpressions[{index}]"
        yield from _match_expression_faults(at, requirement)
        for place, value in enumerate(requirement.values or () if required else ()):
            yield from [
                faults.invalid(f"{at}.values[{place}]", value, text)
                for text in names.label_value_errors(value)
            ]
    for index, requirement in enumerate(term.match_fields or ()):
        yield from _match_field_faults(f"{path}.matchFields[{index}]", requirement)


def _match_expression_faults(path: str, requirement: NodeSelectorRequirement) -> list[FieldError]:
    operator, values = requirement.operator or "", requirement.values or []
    errors: list[FieldError] = []
    if operator not in ("Gt", "Lt"):
        errors += selector_operator_faults(path, operator, values)
    elif len(values) != 1:
        text = "must be specified single value when `operator` is 'Lt' or 'Gt'"
        errors.append(faults.required(f"{path}.values", text))
    key = requirement.key or ""
    return errors + [faults.invalid(f"{path}.key", key, text) for text in names.qualified_name_errors(key)]


def _match_field_faults(path: str, requirement: NodeSelectorRequirement) -> Iterator[FieldError]:
    operator, values = requirement.operator or "", requirement.values or []
    if operator not in ("In", "NotIn"):
        yield faults.invalid(f"{path}.operator", operator, "not a valid selector operator")
    elif len(values) != 1:
        text = "must be only one value when `operator` is 'In' or 'NotIn' for node field selector"
        yield faults.required(f"{path}.values", text)
    if requirement.key != "metadata.name":
        yield faults.invalid(f"{path}.key", requirement.key or "", "not a valid field selector key")
        return
    for index, value in enumerate(values):
        yield from [
            faults.invalid(f"{path}.values[{index}]", value, text) for text in names.subdomain_errors(value)
        ]


def _pod_affinity_faults(path: str, affinity: PodAffinity | PodAntiAffinity) -> Iterator[FieldError]:
    required = affinity.required_during_scheduling_ignored_during_execution
    for index, term in enumerate(required or ()):
        yield from _pod_affinity_term_faults(f"{path}.{REQUIRED}[{index}]", term)
    preferred = affinity.preferred_during_scheduling_ignored_during_execution
    for index, item in enumerate(preferred or ()):
        at = f"{path}.{PREFERRED}[{index}]"
        yield from _weight_faults(at, item.weight)
        yield from _pod_affinity_term_faults(
            f"{at}.podAffinityTerm", item.pod_affinity_term or PodAffinityTerm()
        )


def _pod_affinity_term_faults(path: str, term: PodAffinityTerm) -> Iterator[FieldError]:
    yield from label_selector_faults(f"{path}.labelSelector", term.label_selector)
    yield from label_selector_faults(f"{path}.namespaceSelector", term.namespace_selector)
    for name in term.namespaces or ():
        yield from [faults.invalid(f"{path}.namespace", name, text) for text in names.dns_label_errors(name)]
    yield from _topology_key_faults(path, term.topology_key)
    alike, unlike = term.match_label_keys or [], term.mismatch_label_keys or []
    yield from _match_label_keys_faults(f"{path}.matchLabelKeys", alike, term.label_selector)
    yield from _match_label_keys_faults(f"{path}.mismatchLabelKeys", unlike, term.label_selector)
    in_both = set(alike).intersection(unlike)
    for index, key in enumerate(alike):
        if key in in_both:
            text = "exists in both matchLabelKeys and mismatchLabelKeys"
            yield faults.invalid(f"{path}.matchLabelKeys[{index}]", key, text)


def _match_label_keys_faults(
    path: str, keys: Sequence[str] | None, selector: LabelSelector | None
) -> Iterator[FieldError]:
    """Validate `matchLabelKeys` or `mismatchLabelKeys`, which need a `selector` beside them."""
    if not keys:
        return
    if selector is None:
        yield faults.forbidden(path, "must not be specified when labelSelector is not set")
        return
    yield from (
        faults.invalid(f"{path}[{index}]", key, text)
        for index, key in enumerate(keys)
        for text in names.qualified_name_errors(key)
    )


def _topology_key_faults(path: str, key: str | None) -> list[FieldError]:
    if not key:
        return [faults.required(f"{path}.topologyKey", "can not be empty")]
    return [faults.invalid(f"{path}.topologyKey", key, text) for text in names.qualified_name_errors(key)]


def _weight_faults(path: str, weight: int | None) -> list[FieldError]:
    if 1 <= (weight or 0) <= _MAX_WEIGHT:
        return []
    return [faults.invalid(f"{path}.weight", weight or 0, "must be in the range 1-100")]
