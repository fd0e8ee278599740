"""Chooses the changes of nodes that are worth undoing for a job.

A trial shows only the total: in it, a node that joined makes up for one that left, and a taint hides the
worth of a label. So each change is first judged by what its own node offers the job.
"""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from copy import deepcopy
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.node_facts import NodeFacts, node_facts
from ganger.domain.kube.resources import PODS, to_quantity
from ganger.domain.kube.taints import (
    AUTOSCALER_TAINTS,
    PREFER_NO_SCHEDULE,
    Taint,
    format_taint,
    untolerated_among,
)
from ganger.domain.kube.times import SECOND
from ganger.domain.nodes.node_columns import NodeColumns
from ganger.domain.nodes.node_selection import nodes_matching_any_term
from ganger.domain.nodes.plugins.node_unschedulable import CORDON
from ganger.domain.nodes.topology_counts import HOSTNAME
from ganger.domain.scheduling.policies import group_to_try_for
from ganger.domain.state.stored_manifests import parse_time_or
from ganger.interpreting.findings.changes import Action, Change
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.workloads.controllers.node_pools import POOL_LABEL
from ganger.interpreting.workloads.read_kinds.node_pools import NODE_POOL
from ganger.why.blame.undoing import changes_by_object, current_manifests, manifest_without
from ganger.why.case.case import Case
from ganger.why.case.planned_pods import plan_job_with_all_pods
from ganger.why.checks.shortage.capacity import requests_of

_SURGE_US: Final = 3_600 * SECOND
"""How long before the deletion of a node its replacement may join, and how much younger it is at least."""


class _JobNeeds:
    """What the waiting Pods of a job need of a node."""

    def __init__(self, case: Case) -> None:
        plan = plan_job_with_all_pods(case)
        self._pod_counts = Counter(pod.spec.shape for pod in plan.pods or case.job.pending)
        groups = (
            []
            if plan.entity is None
            or plan.entity.is_pod
            or plan.trial.state.group_of(plan.entity.name) is None
            else group_to_try_for(plan.trial.state, plan.entity).walk_groups()
        )
        self._topology_keys = sorted(
            {branch.group.topology_key or HOSTNAME for branch in groups} - {HOSTNAME}
        )

    def merits_of(self, node: NodeFacts) -> Counter[Hashable]:
        """Return a number for each need, which is higher the better `node` meets that need."""
        merits = self.merits_of_its_kind(node, {})
        merits.subtract(self.barriers_of(node))
        return merits

    def domains_of(self, node: NodeFacts) -> Hashable:
        return tuple(node.labels.get(key) for key in self._topology_keys)

    def barriers_of(self, node: NodeFacts) -> frozenset[Taint]:
        """Return the taints that keep a Pod of the job off `node`, with that of a cordon."""
        taints = (*node.taints, CORDON) if node.unschedulable else node.taints
        return frozenset(
            taint
            for shape in self._pod_counts
            for taint in untolerated_among(taints, shape.tolerations)
            if taint.effect != PREFER_NO_SCHEDULE
        )

    def merits_of_its_kind(self, node: NodeFacts, taken: Mapping[str, int]) -> Counter[Hashable]:
        """Return the merits of a node's labels, and of its size without the `taken` amounts."""
        merits = Counter[Hashable](key for key in self._topology_keys if key in node.labels)
        for shape, count in self._pod_counts.items():
            merits.update(label for label in shape.node_selector if label in node.labels.items())
            if shape.required is not None:
                merits[shape] = int(nodes_matching_any_term(NodeColumns((node,)), shape.required)[0])
            for resource, request in ((PODS, 1), *shape.requests):
                free = max(int(node.allocatable.get(resource, 0)) - taken.get(resource, 0), 0)
                fitting = free // max(int(request), 1)
                merits[shape, resource] = min(fitting, count)
        return merits


def node_changes_worth_undoing(case: Case, changes: Sequence[Change]) -> list[Change]:
    """Return `changes` of nodes without the helpful ones, and without those of nodes that are not missing.

    A node is not missing if an autoscaler would bring it back, or if it has a replacement. That must have the
    labels that the job needs, as much capacity beside its DaemonSets, and no new taint that keeps the job
    off.
    """
    needs = _JobNeeds(case)
    by_node = changes_by_object(change for change in changes if change.action is not Action.CREATED)
    today = current_manifests(case, by_node)
    replacements = _replacements(case, needs, changes)
    replaced = {name for name, barriers in replacements.items() if not barriers}
    kept: list[Change] = []
    for (kind, name), of_node in by_node.items():
        manifest = today[kind, name] or of_node[0].manifest
        if manifest is None or name in replaced or _is_removed_by_autoscaler(case, node_facts(manifest)):
            continue
        if of_node[0].action is Action.DELETED:
            taints = sorted(map(format_taint, replacements.get(name, ())))
            kept.append(replace(of_node[0], successor_taints=tuple(taints)))
        kept += _updates_that_did_not_help(needs, manifest, of_node)
    return kept


def alters_worth_of_node(case: Case, node: Manifest, update: Change) -> bool:
    """Whether `node` would suit the job better or worse without an update."""
    needs = case.cached(_JobNeeds)
    undone = manifest_without(node, [update]) or {}
    return needs.merits_of(node_facts(undone)) != needs.merits_of(node_facts(node))


def _updates_that_did_not_help(
    needs: _JobNeeds, node: Manifest, changes: Iterable[Change]
) -> Iterator[Change]:
    merits = needs.merits_of(node_facts(node))
    for change in changes:
        if change.action is not Action.UPDATED or (undone := manifest_without(node, [change])) is None:
            continue
        merits_if_undone = needs.merits_of(node_facts(undone))
        if not merits_if_undone < merits:
            node, merits = undone, merits_if_undone
            yield change


def _is_removed_by_autoscaler(case: Case, node: NodeFacts) -> bool:
    """Whether an autoscaler drains the node or has deleted it, and so would bring its like back."""
    if any(taint.key in AUTOSCALER_TAINTS for taint in node.taints):
        return True
    is_of_pool = node.labels.get(POOL_LABEL) in case.state.read_objects.get(NODE_POOL.name, {})
    return is_of_pool and node.name not in case.state.node_records


class _KindOfNewcomer(NamedTuple):
    """What nodes that joined offer a job. They have had `barriers` since they joined."""

    domains: Hashable
    merits: frozenset[tuple[Hashable, int]]
    daemon_requests: frozenset[tuple[str, int]]
    barriers: frozenset[Taint]

    def is_as_good_as(self, node: NodeFacts, needs: _JobNeeds) -> bool:
        return Counter(dict(self.merits)) >= needs.merits_of_its_kind(node, dict(self.daemon_requests))


def _replacements(case: Case, needs: _JobNeeds, changes: Sequence[Change]) -> dict[str, frozenset[Taint]]:
    """Map each deleted node for which a like node has joined to the new taints that keep the job off that."""
    deletions = [change for change in changes if change.action is Action.DELETED]
    if not deletions:
        return {}
    updates = changes_by_object(change for change in changes if change.action is Action.UPDATED)

    def constant_barriers(change: Change) -> frozenset[Taint]:
        first = manifest_without(change.manifest, updates.get((change.kind, change.ref.key), ()))
        return needs.barriers_of(node_facts(first or {})) & needs.barriers_of(
            node_facts(change.manifest or {})
        )

    def worth(change: Change) -> tuple[int, int]:
        merits = +needs.merits_of_its_kind(node_facts(change.manifest or {}), {})
        return len(merits) - len(constant_barriers(change)), merits.total()

    taken = case.cached(_daemon_requests_by_node)
    newcomers = defaultdict(list)
    for change in changes:
        if change.action is Action.CREATED:
            node = node_facts(change.manifest or {})
            merits = frozenset(needs.merits_of_its_kind(node, taken[node.name]).items())
            requests = frozenset(taken[node.name].items())
            kind = _KindOfNewcomer(needs.domains_of(node), merits, requests, constant_barriers(change))
            newcomers[kind].append(change)
    kinds_by_domains = defaultdict(list)
    for kind in sorted(newcomers, key=lambda each: len(each.barriers)):
        kinds_by_domains[kind.domains].append(kind)
    replacements = {}
    # The best nodes come first, so that a node which the job cannot use does not take their successors.
    for deletion in sorted(deletions, key=worth, reverse=True):
        node = node_facts(deletion.manifest or {})
        old_barriers = constant_barriers(deletion)
        for kind in kinds_by_domains[needs.domains_of(node)]:
            successor = _index_of_successor(newcomers[kind], deletion)
            if successor is not None and kind.is_as_good_as(node, needs):
                del newcomers[kind][successor]
                replacements[node.name] = kind.barriers - old_barriers
                break
    return replacements


def _daemon_requests_by_node(case: Case) -> dict[str | None, Counter[str]]:
    taken: dict[str | None, Counter[str]] = defaultdict(Counter)
    for pod in case.daemon_pods:
        taken[pod.node].update(requests_of(pod.spec.shape))
    return taken


def _index_of_successor(oldest_first: Sequence[Change], deletion: Change) -> int | None:
    first = bisect_left(oldest_first, deletion.at - _SURGE_US, key=lambda newcomer: newcomer.at)
    indexes = range(first, len(oldest_first))
    return next((index for index in indexes if _may_replace(oldest_first[index], deletion)), None)


def _may_replace(newcomer: Change, deletion: Change) -> bool:
    """Whether a node joined in place of a deleted one. One that joined together with it did not."""
    if newcomer.position > deletion.position:
        return True
    overlap = deletion.at - newcomer.at
    created = parse_time_or((deletion.manifest or {})["metadata"].get("creationTimestamp"), 0)
    return overlap <= _SURGE_US < newcomer.at - created


def with_room_for_daemon_sets(case: Case, change: Change) -> Change:
    """Take from a deleted node what DaemonSets would use if it came back. Other changes stay as they are."""
    if (change.kind, change.action) != ("Node", Action.DELETED):
        return change
    manifest = deepcopy(change.manifest or {})
    node = node_facts(manifest)
    daemons = case.daemon_pods
    if not daemons or any(pod.node == node.name for pod in daemons):
        return change
    others = map(case.state.nodes.facts, case.state.node_records)
    model = max(others, key=lambda other: len(other.labels.items() & node.labels.items()), default=node)
    taken = case.cached(_daemon_requests_by_node)[model.name]
    for name in taken.keys() & node.allocatable.keys():
        left = max(int(node.allocatable[name]) - taken[name], 0)
        manifest["status"]["allocatable"][name] = to_quantity(name, left)
    return replace(change, manifest=manifest)
