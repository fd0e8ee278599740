"""Node selector terms and label selectors."""

import re
from bisect import bisect_left
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import msgspec

NODE_NAME_FIELD = "metadata.name"
_INTEGER = re.compile(r"[+-]?[0-9]+", re.ASCII)
_OPERATORS = {"In": "in", "NotIn": "notin", "Gt": ">", "Lt": "<"}


class Requirement(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """One match expression of a selector, about a label or a field of a node."""

    key: str
    operator: str
    values: tuple[str, ...]


class SelectorTerm(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """Requirements of which a node must meet all; a term without any matches no node."""

    labels: tuple[Requirement, ...]
    fields: tuple[Requirement, ...]


class Preference(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A preferred term; `weight` is 1 to 100."""

    weight: int
    term: SelectorTerm


def parse_selector_terms(selector: Mapping[str, Any] | None) -> tuple[SelectorTerm, ...] | None:
    return None if selector is None else tuple(map(parse_term, selector.get("nodeSelectorTerms") or ()))


def parse_term(manifest: Mapping[str, Any]) -> SelectorTerm:
    return SelectorTerm(
        labels=_parse_requirements(manifest.get("matchExpressions") or ()),
        fields=_parse_requirements(manifest.get("matchFields") or ()),
    )


def _parse_requirements(manifests: Iterable[Mapping[str, Any]]) -> tuple[Requirement, ...]:
    return tuple(
        Requirement(one["key"], one["operator"], tuple(one.get("values") or ())) for one in manifests
    )


LabelSelector = tuple[Requirement, ...] | None
"""Requirements on the labels of an object. An empty tuple selects everything, None selects nothing."""


def parse_selector(manifest: Mapping[str, Any] | None) -> LabelSelector:
    """Parse a label selector into sorted, unique requirements; None if there is no selector."""
    if manifest is None:
        return None
    labels = [equals_requirement(key, value) for key, value in (manifest.get("matchLabels") or {}).items()]
    return sorted_unique_requirements((*labels, *_parse_requirements(manifest.get("matchExpressions") or ())))


def equals_requirement(key: str, value: str) -> Requirement:
    return Requirement(key, "In", (value,))


def sorted_unique_requirements(requirements: Iterable[Requirement]) -> tuple[Requirement, ...]:
    return tuple(sorted(set(requirements), key=lambda one: (one.key, one.operator, one.values)))


def selects_labels(selector: LabelSelector, labels: Mapping[str, str]) -> bool:
    """Whether an object with `labels` is selected. Source: k8s.io/apimachinery, labels.Requirement."""
    return selector is not None and all(_is_requirement_met(one, labels.get(one.key)) for one in selector)


def selects_sorted_labels(selector: LabelSelector, labels: Sequence[tuple[str, str]]) -> bool:
    """Like `selects_labels`, for pairs that are sorted by key. It does not walk through them."""
    for one in selector or ():
        place = bisect_left(labels, (one.key,))
        value = labels[place][1] if place < len(labels) and labels[place][0] == one.key else None
        if not _is_requirement_met(one, value):
            return False
    return selector is not None


def selects_node(terms: Iterable[SelectorTerm], name: str, labels: Mapping[str, str]) -> bool:
    """Whether the node with this `name` and these `labels` meets one of `terms`."""
    return any(
        selects_labels(term.labels, labels) and selects_labels(term.fields, {NODE_NAME_FIELD: name})
        for term in terms
        if term.labels or term.fields
    )


def _is_requirement_met(requirement: Requirement, value: str | None) -> bool:
    match requirement.operator:
        case "In":
            return value in requirement.values
        case "NotIn":
            return value not in requirement.values
        case "Exists":
            return value is not None
        case "Gt":
            return any(is_greater_as_int64(value or "", bound) for bound in requirement.values)
        case "Lt":
            return any(is_greater_as_int64(bound, value or "") for bound in requirement.values)
        case _:
            return value is None


def is_greater_as_int64(one: str, other: str) -> bool:
    """Return True if both strings are 64-bit integers and the first is greater."""
    numbers = [int(text) for text in (one, other) if _INTEGER.fullmatch(text)]
    return len(numbers) == 2 and -(2**63) <= numbers[1] < numbers[0] < 2**63


def term_text(term: SelectorTerm) -> str:
    return " and ".join(map(_requirement_text, (*term.labels, *term.fields)))


def selector_text(selector: LabelSelector) -> str:
    """Format a label selector for a message: `app=a, tier!=b`, `any labels` or `no labels at all`."""
    if selector is None:
        return "no labels at all"
    return ", ".join(map(_requirement_text, selector)) or "any labels"


def _requirement_text(one: Requirement) -> str:
    """A requirement as kubectl writes it."""
    match one.operator:
        case "In" if len(one.values) == 1:
            return f"{one.key}={one.values[0]}"
        case "NotIn" if len(one.values) == 1:
            return f"{one.key}!={one.values[0]}"
        case "Exists":
            return one.key
        case "DoesNotExist":
            return f"!{one.key}"
        case "Gt" | "Lt":
            return f"{one.key} {_OPERATORS[one.operator]} {one.values[0]}"
        case _:
            return f"{one.key} {_OPERATORS[one.operator]} ({','.join(one.values)})"
