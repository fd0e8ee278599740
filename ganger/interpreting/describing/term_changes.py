"""ganger's terms for a gang as fields that can be compared, and the words for their changes."""

from typing import Any, Final

import msgspec
from msgspec import UNSET, Raw, UnsetType

from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.wording import count_noun
from ganger.domain.state.stored_manifests import FOLLOWERS, PREFERRED_TOPOLOGY_FIELD, REFUSED_BECAUSE
from ganger.interpreting.findings.changes import FieldChange

TERMS: Final = "gangerTerms"
"""The part of a compared manifest that has the terms. No object has such a part."""


def with_terms_beside(manifest: Raw, terms: Raw | UnsetType) -> Raw:
    """Return a manifest for comparisons, in which each term is one value below `TERMS`."""
    if terms is UNSET:
        return manifest
    spec: dict[str, Any] = msgspec.json.decode(terms)
    policy = spec.get("schedulingPolicy", {})
    levels = spec.get("schedulingConstraints", {}).get("topology") or [{}]
    values = {
        "minCount": policy.get("gang", {}).get("minCount"),
        "basic": "basic" in policy or None,
        "topology": levels[0].get("key"),
        PREFERRED_TOPOLOGY_FIELD: spec.get(PREFERRED_TOPOLOGY_FIELD, {}).get("key"),
        FOLLOWERS: sum(each["count"] for each in spec.get(FOLLOWERS, ())) or None,
        REFUSED_BECAUSE: spec.get(REFUSED_BECAUSE),
    }
    present = {name: value for name, value in values.items() if value is not None}
    return Raw(canonical_json({**msgspec.json.decode(manifest), TERMS: present}))


def describe_term(term: FieldChange) -> str:
    """Return what ganger does with a gang since a term has changed. The text completes "The gang is"."""
    match term.path[-1], term.after:
        case "minCount", None:
            return "scheduled by ganger with its own minimum again"
        case "minCount", minimum:
            return f"scheduled by ganger with a lower minimum of {minimum}, as its job needs fewer Pods now"
        case "basic", None:
            return "scheduled by ganger as a gang again"
        case "basic", _:
            return "scheduled by ganger Pod by Pod, since its job is no gang"
        case "topology", None:
            return "no longer kept by ganger within the topology that its Pods required"
        case "topology", key:
            return f"kept by ganger within one {key}, as its Pods require"
        case "preferredTopology", None:
            return "placed by ganger without a preferred topology"
        case "preferredTopology", key:
            return f"placed by ganger within one {key} if possible, as its job prefers"
        case "followers", None:
            return "no longer expected by ganger to get more Pods"
        case "followers", count:
            return f"expected by ganger to get {count_noun(count, 'more Pod')} after its leaders have nodes"
        case _, None:
            return "no longer rejected by ganger for its topology"
        case _, reason:
            return f"rejected by ganger: {reason}"
