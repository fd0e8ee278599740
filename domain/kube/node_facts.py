"""Parses the parts of a Node that scheduling reads, and determines whether it is ready."""

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from ganger.domain.kube.resources import Amount, parse_amounts, to_int64_or_text
from ganger.domain.kube.taints import NOT_READY_TAINTS, Taint, parse_taint


class NodeFacts(msgspec.Struct, frozen=True, kw_only=True, gc=False, array_like=True):
    """The parts of a Node that filters and scores read. Equal Nodes serialize identically.

    `allocatable` is in base units and includes `pods`. `images` maps each image name to its size in bytes.
    `features` are its `status.declaredFeatures`, or None if the log does not show them.
    """

    name: str
    labels: dict[str, str]
    allocatable: dict[str, Amount]
    taints: tuple[Taint, ...] = ()
    unschedulable: bool = False
    images: dict[str, int] = {}
    features: tuple[str, ...] | None = ()


def node_facts(manifest: Mapping[str, Any], *, is_observed: bool = False) -> NodeFacts:
    """Parse a Node. An observed one has `declaredFeatures`, also empty ones, if its recorder kept them."""
    metadata, spec, status = (manifest.get(part) or {} for part in ("metadata", "spec", "status"))
    allocatable = parse_amounts(status.get("allocatable") or {})
    features = status.get("declaredFeatures")
    return NodeFacts(
        name=metadata["name"],
        labels=dict(sorted((metadata.get("labels") or {}).items())),
        allocatable={name: to_int64_or_text(amount) for name, amount in allocatable.items()},
        taints=tuple(map(parse_taint, spec.get("taints") or ())),
        unschedulable=bool(spec.get("unschedulable")),
        images=dict(sorted(_image_sizes(status).items())),
        features=None if features is None and is_observed else tuple(sorted(features or ())),
    )


def _image_sizes(status: Mapping[str, Any]) -> dict[str, int]:
    return {
        name: image.get("sizeBytes") or 0
        for image in status.get("images") or ()
        for name in image.get("names") or ()
    }


def is_node_ready(conditions: Iterable[Mapping[str, Any]], taints: Iterable[Taint]) -> bool:
    """Return True if the condition Ready is True; without that condition, the taints decide."""
    for condition in conditions:
        if condition.get("type") == "Ready":
            return bool(condition.get("status") == "True")
    return not any(taint.key in NOT_READY_TAINTS for taint in taints)
