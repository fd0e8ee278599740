"""Rules of Pods about other Pods: affinity, anti-affinity and topology spread constraints.

A rule can depend on the Pod that has it: by default it is about the Pod's own namespace, and matchLabelKeys
takes labels from the Pod (KEP-3633, KEP-3243). Both are filled in here, so that a rule can be read without
its Pod.
"""

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from ganger.domain.kube.node_selectors import (
    LabelSelector,
    Requirement,
    equals_requirement,
    parse_selector,
    selects_labels,
    selects_sorted_labels,
    sorted_unique_requirements,
)

NAME_LABEL = "kubernetes.io/metadata.name"
"""The label that every namespace has, with its name."""

Namespaces = Mapping[str, Mapping[str, str]]
"""The labels of namespaces by name, without NAME_LABEL."""

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"


class PodTerm(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A parsed Pod affinity or anti-affinity term: a topology key, a label selector and namespaces.

    A matching Pod's namespace must be in `namespaces`, or be selected by `namespace_selector`.
    """

    topology_key: str
    selector: LabelSelector
    namespaces: tuple[str, ...]
    namespace_selector: LabelSelector


class WeightedPodTerm(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A preference: `weight` is 1 to 100 for affinity, -1 to -100 for anti-affinity."""

    weight: int
    term: PodTerm


class PodTerms(msgspec.Struct, frozen=True, kw_only=True, gc=False, array_like=True):
    """The affinity and anti-affinity terms of a Pod."""

    affinity: tuple[PodTerm, ...] = ()
    anti_affinity: tuple[PodTerm, ...] = ()
    preferred: tuple[WeightedPodTerm, ...] = ()


class Peer(msgspec.Struct, frozen=True, kw_only=True, gc=False, array_like=True, cache_hash=True):
    """A Pod's namespace, labels and affinity terms: all that affinity and spread rules need to know of it.

    `labels` are sorted. `leaving` is whether it is being deleted; spread constraints do not count such Pods.
    """

    namespace: str
    labels: tuple[tuple[str, str], ...]
    terms: PodTerms | None = None
    leaving: bool = False


class SpreadConstraint(msgspec.Struct, frozen=True, kw_only=True, gc=False, array_like=True):
    """A parsed topology spread constraint (KEP-895).

    `hard` means DoNotSchedule, and `least_domains` is minDomains (KEP-3022). `honors_affinity` and
    `honors_taints` mean that nodeAffinityPolicy and nodeTaintsPolicy are Honor (KEP-3094).
    """

    topology_key: str
    max_skew: int
    hard: bool
    selector: LabelSelector
    least_domains: int = 1
    honors_affinity: bool = True
    honors_taints: bool = False


def parse_pod_affinity_view(spec: Mapping[str, Any], namespace: str, labels: Mapping[str, str]) -> Peer:
    """Return a Pod's namespace, labels and affinity terms, which the rules between Pods need."""
    affinity = spec.get("affinity") or {}
    near, far = affinity.get("podAffinity") or {}, affinity.get("podAntiAffinity") or {}
    terms = PodTerms(
        affinity=_parse_terms(near.get(REQUIRED) or (), namespace, labels),
        anti_affinity=_parse_terms(far.get(REQUIRED) or (), namespace, labels),
        preferred=tuple(
            WeightedPodTerm(sign * one["weight"], _parse_term(one["podAffinityTerm"], namespace, labels))
            for sign, rules in ((1, near), (-1, far))
            for one in rules.get(PREFERRED) or ()
        ),
    )
    return Peer(
        namespace=namespace,
        labels=tuple(sorted(labels.items())),
        terms=None if terms == PodTerms() else terms,
    )


def spread_constraints_of(spec: Mapping[str, Any], labels: Mapping[str, str]) -> tuple[SpreadConstraint, ...]:
    return tuple(
        SpreadConstraint(
            topology_key=one["topologyKey"],
            max_skew=one["maxSkew"],
            hard=one["whenUnsatisfiable"] == "DoNotSchedule",
            selector=_selector_with_match_label_keys(one, labels),
            least_domains=one.get("minDomains") or 1,
            honors_affinity=(one.get("nodeAffinityPolicy") or "Honor") == "Honor",
            honors_taints=one.get("nodeTaintsPolicy") == "Honor",
        )
        for one in spec.get("topologySpreadConstraints") or ()
    )


def term_selects_peer(term: PodTerm, peer: Peer, namespaces: Namespaces) -> bool:
    return _selects_namespace(term, peer.namespace, namespaces) and selects_sorted_labels(
        term.selector, peer.labels
    )


def counts_for_spread(constraint: SpreadConstraint, namespace: str, peer: Peer) -> bool:
    """Return True if another Pod counts towards the skew of a topology spread constraint.

    Unlike that of an affinity term, an empty selector counts no Pod. Source: kube-scheduler 1.37,
    PodTopologySpread.
    """
    if not constraint.selector or peer.leaving or peer.namespace != namespace:
        return False
    return selects_sorted_labels(constraint.selector, peer.labels)


def _selects_namespace(term: PodTerm, namespace: str, namespaces: Namespaces) -> bool:
    if namespace in term.namespaces:
        return True
    if not term.namespace_selector:  # nothing or everything
        return term.namespace_selector is not None
    return selects_labels(term.namespace_selector, {**namespaces.get(namespace, {}), NAME_LABEL: namespace})


def _parse_terms(manifests: Iterable[Any], namespace: str, labels: Mapping[str, str]) -> tuple[PodTerm, ...]:
    return tuple(_parse_term(one, namespace, labels) for one in manifests)


def _parse_term(manifest: Mapping[str, Any], namespace: str, labels: Mapping[str, str]) -> PodTerm:
    namespaces = tuple(sorted(set(manifest.get("namespaces") or ())))
    namespace_selector = parse_selector(manifest.get("namespaceSelector"))
    if not namespaces and namespace_selector is None:
        namespaces = (namespace,)
    return PodTerm(
        topology_key=manifest["topologyKey"],
        selector=_selector_with_match_label_keys(manifest, labels),
        namespaces=namespaces,
        namespace_selector=namespace_selector,
    )


def _selector_with_match_label_keys(manifest: Mapping[str, Any], labels: Mapping[str, str]) -> LabelSelector:
    selector = parse_selector(manifest.get("labelSelector"))
    if selector is None:
        return None
    alike = [
        equals_requirement(key, labels[key]) for key in manifest.get("matchLabelKeys") or () if key in labels
    ]
    unlike = [
        Requirement(key, "NotIn", (labels[key],))
        for key in manifest.get("mismatchLabelKeys") or ()
        if key in labels
    ]
    return sorted_unique_requirements((*selector, *alike, *unlike))
