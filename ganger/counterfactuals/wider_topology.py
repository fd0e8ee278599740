"""Recreate a group with a wider topology level, such as a zone instead of a rack."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from ganger.counterfactuals.looser_rules import describe_recreated_group
from ganger.counterfactuals.search_context import SearchContext, leave_unchanged
from ganger.counterfactuals.trials import Prover
from ganger.domain.objects import Group, TopologyDomainRequest
from ganger.domain.scheduling.gpu.rack import topology_labels_down_to
from ganger.domain.state.gating import has_rules_of_ganger_schedule
from ganger.domain.state.state import State
from ganger.interpreting.findings.edits import Manifest, RewriteGroup
from ganger.interpreting.findings.finding import RECREATE, Fix, Remedy
from ganger.interpreting.workloads.read_kinds.gang_queues import KAI_POD_GROUP
from ganger.interpreting.workloads.read_kinds.objects import find_manifest

_LEVEL_NAMES: Final = (
    "clique",
    "rack",
    "leaf",
    "subblock",
    "block",
    "row",
    "spine",
    "hall",
    "datacenter",
    "zone",
    "region",
)
"""The usual names of topology levels. Of two labels with equal domains, the earlier is the narrower."""

_LEVEL_LABEL: Final = re.compile(rf"(?:.*/)?(?:.*topology-|gpu\.)?({'|'.join(_LEVEL_NAMES)})")
_TOPOLOGY_PREFIX: Final = re.compile(r"(?:network\.)?topology\.(?!.*csi)[^/]*/.*")
"""Such as `network.topology.nvidia.com/core`. A CSI driver uses such a prefix also for its storage pools."""


def search_wider_topology(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy with the narrowest wider level that starts the job, if possible without preemption."""
    recreate_unchanged = context.recreate_entity_edit(leave_unchanged)
    if recreate_unchanged is None:
        return
    for group in context.groups:
        helpful = []
        for level in _wider_levels(context, group):
            if (proved := prover.prove(_widening_remedy(context, group, level))) is not None:
                helpful.append(proved)
                if not proved.evicts:
                    break
        if helpful and not prover.job_starts_after((recreate_unchanged,)):
            yield min(helpful, key=lambda each: bool(each.evicts))
            return


def _wider_levels(context: SearchContext, group: Group) -> Sequence[str]:
    """Return the node labels that `group` can require instead of its own, the narrowest first."""
    state, key = context.state, group.topology_key
    if key is None:
        return ()
    if not group.foreign or has_rules_of_ganger_schedule(state, group):
        return _wider_node_labels(state, key)
    # Of the other schedulers, only KAI takes a label. It must be a level of the group's Topology.
    spec = (find_manifest(state, KAI_POD_GROUP, context.groups[0].key) or {}).get("spec", {})
    names = {
        each.get("topologyConstraint", {}).get("topology") for each in (spec, *spec.get("subGroups", ()))
    }
    names.discard(None)
    return _levels_above(state, key, names.pop()) if len(names) == 1 else ()


def _levels_above(state: State, key: str, topology: str = "") -> list[str]:
    """Return the levels above `key` in KAI's `topology`, or else in any Topology; the narrowest first."""
    *above, _ = topology_labels_down_to(
        state, TopologyDomainRequest(key, is_required=True, topology=topology)
    )
    return above[::-1]


def _wider_node_labels(state: State, key: str) -> list[str]:
    """Return the levels above `key` in a Topology, and the topology labels that contain its domains."""
    every_node = (state.nodes.facts(name).labels for name in state.nodes.names())
    nodes = [labels for labels in every_node if key in labels]
    named = filter(_means_topology, {label for labels in nodes for label in labels} - {key})
    wider = [label for label in sorted(named, key=_name_sort_key) if _contains_domains(nodes, label, key)]

    def domain_count(label: str) -> int:
        return len({labels.get(label) for labels in nodes})

    return sorted(dict.fromkeys((*_levels_above(state, key), *wider)), key=domain_count, reverse=True)


def _means_topology(label: str) -> bool:
    return bool(_LEVEL_LABEL.fullmatch(label) or _TOPOLOGY_PREFIX.fullmatch(label))


def _name_sort_key(label: str) -> tuple[int, bool, str]:
    """Sort labels by the usual order of levels, and that of Kubernetes before a vendor's copy."""
    known = _LEVEL_LABEL.fullmatch(label)
    rank = _LEVEL_NAMES.index(known[1]) if known else _LEVEL_NAMES.index("spine")
    return rank, not label.startswith("topology.kubernetes.io/"), label


def _contains_domains(nodes: Sequence[Mapping[str, str]], label: str, key: str) -> bool:
    """Return True if each domain of `key` lies within one domain of `label`."""
    if not all(label in labels for labels in nodes):
        return False
    return len({(labels[key], labels[label]) for labels in nodes}) == len({labels[key] for labels in nodes})


def _widening_remedy(context: SearchContext, group: Group, level: str) -> Remedy:
    def widen(manifest: Manifest) -> None:
        if (manifest["kind"], manifest["metadata"]["name"]) == (group.kind, group.name):
            manifest["spec"]["schedulingConstraints"] = {"topology": [{"key": level}]}

    edit = (
        RewriteGroup(group.kind, group.key, widen) if group.foreign else context.recreate_entity_edit(widen)
    )
    assert edit is not None, "no Pod of the job runs"
    what = describe_recreated_group(context, group)
    return Remedy(
        kind=Fix.WIDEN_TOPOLOGY,
        phrase=(
            RECREATE,
            *what,
            f" with the topology constraint {level} instead of {group.topology_key}",
        ),
        edits=(edit,),
        subjects=(group.subject,),
        before=group.topology_key,
        after=level,
    )
