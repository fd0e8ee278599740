"""The domains that Volcano's HyperNodes form. Source: topology.volcano.sh/v1alpha1."""

import re
from collections.abc import Mapping
from typing import Any

import msgspec

from ganger.domain.kube.node_selectors import parse_selector, selects_labels
from ganger.domain.state.state import State
from ganger.interpreting.workloads.read_kinds.gang_queues import HYPER_NODE
from ganger.interpreting.workloads.read_kinds.objects import manifests_of_kind
from ganger.interpreting.workloads.trimming.trimmed_objects import Trimmed


class _HyperSelector(Trimmed):
    exact_match: dict[str, str] | None = None
    label_match: dict[str, Any] | None = None
    regex_match: dict[str, str] | None = None


class _HyperMember(Trimmed):
    selector: _HyperSelector
    type: str


class _HyperSpec(Trimmed):
    members: tuple[_HyperMember, ...] = ()
    tier: int = 0
    tier_name: str = ""


def hyper_node_by_node(state: State, topology: Mapping[str, Any]) -> dict[str, str] | None:
    """Map each node to its largest HyperNode within the tier limit of a gang's `networkTopology`.

    Return None if a HyperNode is invalid or has no node, or if no HyperNode has the limit's tier.
    """
    try:
        specs = {
            each["metadata"]["name"]: msgspec.convert(each.get("spec", {}), _HyperSpec)
            for each in manifests_of_kind(state, HYPER_NODE)
        }
        tiers = {each.tier_name: each.tier for each in specs.values()}
        highest = topology.get("highestTierAllowed", tiers.get(topology.get("highestTierName") or "-"))
        if highest not in {each.tier for each in specs.values()}:
            return None
        nodes: dict[str, set[str]] = {}
        for name, spec in sorted(specs.items(), key=lambda pair: (pair[1].tier, pair[0])):
            if spec.tier <= highest:
                nodes[name] = {
                    node for member in spec.members for node in _nodes_of_member(state, member, nodes)
                }
    except KeyError, TypeError, ValueError, re.error:
        return None
    return {node: name for name, some in nodes.items() for node in some} if all(nodes.values()) else None


def _nodes_of_member(state: State, member: _HyperMember, lower: Mapping[str, set[str]]) -> set[str]:
    selector = member.selector
    if selector.exact_match is not None:
        name = selector.exact_match["name"]
        return lower[name] if member.type == "HyperNode" else {name} & state.node_records.keys()
    if selector.regex_match is not None:
        return set(filter(re.compile(selector.regex_match["pattern"]).search, state.nodes.names()))
    labels = parse_selector(selector.label_match)
    return {name for name in state.nodes.names() if selects_labels(labels, state.nodes.facts(name).labels)}
