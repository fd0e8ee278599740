"""Rules about other Pods as they are read from a manifest, and which Pods they are about."""

from typing import Any

import pytest

from ganger.domain.kube.node_selectors import Requirement, parse_selector, selects_labels
from ganger.domain.kube.pod_affinity import (
    Peer,
    PodTerm,
    WeightedPodTerm,
    counts_for_spread,
    parse_pod_affinity_view,
    spread_constraints_of,
    term_selects_peer,
)

Manifest = dict[str, Any]

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
LABELS = {"app": "web", "version": "2"}
WEB = Requirement("app", "In", ("web",))


def term(**fields: Any) -> Manifest:
    return {"topologyKey": "zone", "labelSelector": {"matchLabels": {"app": "web"}}, **fields}


def read(**fields: Any) -> PodTerm:
    """The only required affinity term of a Pod with LABELS in namespace `here`."""
    peer = parse_pod_affinity_view(
        {"affinity": {"podAffinity": {REQUIRED: [term(**fields)]}}}, "here", LABELS
    )
    assert peer.terms is not None
    (only,) = peer.terms.affinity
    return only


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        pytest.param({}, PodTerm("zone", (WEB,), ("here",), None), id="its own namespace"),
        pytest.param(
            {"namespaces": ["b", "a"]}, PodTerm("zone", (WEB,), ("a", "b"), None), id="a list of namespaces"
        ),
        pytest.param(
            {"namespaceSelector": {}}, PodTerm("zone", (WEB,), (), ()), id="every namespace, and no default"
        ),
        pytest.param({"labelSelector": None}, PodTerm("zone", None, ("here",), None), id="nothing"),
        pytest.param({"labelSelector": {}}, PodTerm("zone", (), ("here",), None), id="everything"),
        pytest.param(
            {"matchLabelKeys": ["version", "missing"]},
            PodTerm("zone", (WEB, Requirement("version", "In", ("2",))), ("here",), None),
            id="labels to share",
        ),
        pytest.param(
            {"mismatchLabelKeys": ["version", "missing"]},
            PodTerm("zone", (WEB, Requirement("version", "NotIn", ("2",))), ("here",), None),
            id="labels to differ in",
        ),
        pytest.param(
            {"labelSelector": None, "matchLabelKeys": ["version"]},
            PodTerm("zone", None, ("here",), None),
            id="nothing stays nothing",
        ),
    ],
)
def test_affinity_term_resolves_namespace_and_label_keys_from_its_pod(
    fields: Manifest, expected: PodTerm
) -> None:
    assert read(**fields) == expected


def test_preferred_anti_affinity_gets_a_negative_weight() -> None:
    rules = {PREFERRED: [{"weight": 7, "podAffinityTerm": term()}]}
    peer = parse_pod_affinity_view({"affinity": {"podAffinity": rules, "podAntiAffinity": rules}}, "here", {})
    assert peer.terms is not None
    assert peer.terms.preferred == (WeightedPodTerm(7, read()), WeightedPodTerm(-7, read()))


@pytest.mark.parametrize(
    ("fields", "namespace", "labels", "expected"),
    [
        pytest.param({}, "here", {"app": "web"}, True, id="own namespace"),
        pytest.param({}, "there", {"app": "web"}, False, id="another namespace"),
        pytest.param({}, "here", {"app": "db"}, False, id="other labels"),
        pytest.param({"namespaces": ["there"]}, "there", {"app": "web"}, True, id="named"),
        pytest.param({"namespaces": ["there"]}, "here", {"app": "web"}, False, id="a list has no default"),
        pytest.param({"namespaceSelector": {}}, "anywhere", {"app": "web"}, True, id="all namespaces"),
        pytest.param(
            {"namespaceSelector": {"matchLabels": {"team": "a"}}}, "blue", {"app": "web"}, True, id="labelled"
        ),
        pytest.param(
            {"namespaceSelector": {"matchLabels": {"team": "a"}}},
            "red",
            {"app": "web"},
            False,
            id="unlabelled",
        ),
        pytest.param(
            {"namespaceSelector": {"matchLabels": {"team": "b"}}, "namespaces": ["red"]},
            "red",
            {"app": "web"},
            True,
            id="named beside a selector",
        ),
        pytest.param(
            {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "red"}}},
            "red",
            {"app": "web"},
            True,
            id="every namespace has its name as a label",
        ),
        pytest.param(
            {"labelSelector": None}, "here", {"app": "web"}, False, id="no selector selects nothing"
        ),
        pytest.param({"labelSelector": {}}, "here", {}, True, id="an empty one everything"),
    ],
)
def test_affinity_term_matches_pods_by_namespace_and_labels(
    fields: Manifest, namespace: str, labels: dict[str, str], expected: bool
) -> None:
    peer = Peer(namespace=namespace, labels=tuple(labels.items()))
    assert term_selects_peer(read(**fields), peer, {"blue": {"team": "a"}}) is expected


@pytest.mark.parametrize(
    ("expression", "with_app", "without"),
    [
        pytest.param({"operator": "In", "values": ["web"]}, True, False, id="in"),
        pytest.param({"operator": "In", "values": ["db"]}, False, False, id="not among"),
        pytest.param({"operator": "NotIn", "values": ["web"]}, False, True, id="not in, also without it"),
        pytest.param({"operator": "Exists"}, True, False, id="exists"),
        pytest.param({"operator": "DoesNotExist"}, False, True, id="does not exist"),
    ],
)
def test_label_selector_operators_match_present_and_absent_labels(
    expression: Manifest, with_app: bool, without: bool
) -> None:
    selector = parse_selector({"matchExpressions": [{"key": "app", **expression}]})
    assert selects_labels(selector, {"app": "web"}) is with_app
    assert selects_labels(selector, {}) is without


def test_equivalent_label_selectors_normalize_to_the_same_value() -> None:
    written = {
        "matchLabels": {"a": "1"},
        "matchExpressions": [{"key": "a", "operator": "In", "values": ["1"]}],
    }
    assert parse_selector(written) == parse_selector({"matchLabels": {"a": "1"}})


@pytest.mark.parametrize(
    ("peer", "expected"),
    [
        pytest.param(Peer(namespace="here", labels=(("app", "web"),)), True, id="one of them"),
        pytest.param(Peer(namespace="there", labels=(("app", "web"),)), False, id="elsewhere"),
        pytest.param(Peer(namespace="here", labels=()), False, id="other labels"),
        pytest.param(Peer(namespace="here", labels=(("app", "web"),), leaving=True), False, id="leaving"),
    ],
)
def test_spread_counts_only_matching_non_terminating_pods_in_its_namespace(
    peer: Peer, expected: bool
) -> None:
    (constraint,) = spread_constraints_of(
        {"topologySpreadConstraints": [term(maxSkew=1, whenUnsatisfiable="DoNotSchedule")]}, LABELS
    )
    assert counts_for_spread(constraint, "here", peer) is expected


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        pytest.param({"labelSelector": {}}, False, id="an empty selector: none"),
        pytest.param({"labelSelector": None}, False, id="no selector: none"),
        pytest.param({"labelSelector": {}, "matchLabelKeys": ["version"]}, True, id="with a key: its own"),
        pytest.param({"labelSelector": {}, "matchLabelKeys": ["none"]}, False, id="with a key that it lacks"),
    ],
)
def test_spread_constraint_with_an_empty_selector_counts_no_pod(fields: Manifest, expected: bool) -> None:
    written = term(maxSkew=1, whenUnsatisfiable="DoNotSchedule", **fields)
    (constraint,) = spread_constraints_of({"topologySpreadConstraints": [written]}, LABELS)
    twin = Peer(namespace="here", labels=tuple(LABELS.items()))
    assert counts_for_spread(constraint, "here", twin) is expected


def test_spread_constraint_gets_default_min_domains_and_node_policies() -> None:
    written = term(maxSkew=2, whenUnsatisfiable="ScheduleAnyway", matchLabelKeys=["version"])
    (constraint,) = spread_constraints_of({"topologySpreadConstraints": [written]}, LABELS)
    assert not constraint.hard
    assert constraint.selector == (WEB, Requirement("version", "In", ("2",)))
    assert (constraint.max_skew, constraint.least_domains) == (2, 1)
    assert (constraint.honors_affinity, constraint.honors_taints) == (True, False)
