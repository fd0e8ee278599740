"""The Pods of an attempt in the order in which they are tried, each with the node usage that it finds."""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from ganger.domain.errors import PluginError
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.place import place_pods
from ganger.domain.objects import POD_GROUP, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.group_to_try import pods_to_try
from ganger.domain.scheduling.group_tree import (
    GroupOutcome,
    GroupStatus,
    PlacedPod,
    assume_placed,
    unassume_placed_pods,
    usage_in_domain,
)
from ganger.domain.scheduling.pod_rules import pods_with_shapes
from ganger.domain.scheduling.policies import group_to_try_for, policy_of
from ganger.domain.scheduling.tree_fit import try_to_fit_tree
from ganger.domain.state.state import State


class TriedPod(NamedTuple):
    """One Pod's step in a replayed scheduling attempt.

    `usage` is the node usage that the Pod saw; later steps mutate it. `where` is the topology domain in which
    it was tried. `node` is the node that it got or would have got; None if it did not fit. With
    `is_searched`, the exact search chose that node.
    """

    pod: Pod
    shape: PodShape
    usage: NodeUsage
    where: str | None
    node: str | None
    is_searched: bool = False


def first_unfit_pod(state: State, entity: Entity, now: int, among: Collection[str] = ()) -> TriedPod | None:
    """Simulate scheduling a Pod or gang now, and return the first Pod that fits on no node.

    `among`, if not empty, limits the result to these Pod keys. Returns None if there is no such Pod, the
    entity is gated, or a plugin fails.
    """
    if entity.gate is not None:
        return None
    try:
        refused = (turn for turn in _simulate_attempt_pod_by_pod(state, entity, now) if turn.node is None)
        return next((turn for turn in refused if not among or turn.pod.key in among), None)
    except PluginError:
        return None


def _simulate_attempt_pod_by_pod(state: State, entity: Entity, now: int) -> Iterator[TriedPod]:
    pods = pods_to_try(state, entity)
    usage = policy_of(state).node_usage_for(entity, pods, now)
    if not entity.is_pod:
        trial = policy_of(state).node_usage_for(entity, pods, now)
        outcome = try_to_fit_tree(state, group_to_try_for(state, entity), trial)
        # An outcome with an error does not say where the members before the error were placed.
        if outcome.status is not GroupStatus.ERROR:
            yield from replay_refused_tree(outcome, usage, None)
            return
    for pod, shape in pods_with_shapes(state, pods):
        if not place_pods(usage, shape, 1):
            yield TriedPod(pod, shape, usage, None, None)


def replay_placed_pods(outcome: GroupOutcome, usage: NodeUsage) -> Iterator[TriedPod]:
    """Yield each Pod of a group tree that was scheduled, with the node usage just before its placement."""
    domains = dict(_chosen_domains_by_group(outcome, ()))
    searched = {key for each in outcome.walk_outcomes() for key in each.searched}
    for placed in outcome.placed:
        inner, where = usage, None
        for key, name in domains[f"{POD_GROUP}/{placed.pod.group}"]:
            inner, where = inner.for_named_domain(key, name), name
        yield TriedPod(placed.pod, placed.shape, inner, where, placed.node, placed.pod.key in searched)
        usage.assume(usage.columns.row[placed.node], placed.shape)


_Domains = tuple[tuple[str, str], ...]
"""Topology labels with the values that were chosen for a group and the groups above it, the root first."""


def _chosen_domains_by_group(outcome: GroupOutcome, above: _Domains) -> Iterator[tuple[str, _Domains]]:
    """Yield each group's name with the topology domains chosen for it and its ancestors."""
    key = outcome.branch.group.topology_key
    chosen = above if key is None or outcome.domain is None else (*above, (key, outcome.domain))
    yield outcome.branch.group.subject, chosen
    for child in outcome.children:
        yield from _chosen_domains_by_group(child, chosen)


def replay_refused_tree(outcome: GroupOutcome, usage: NodeUsage, where: str | None) -> Iterator[TriedPod]:
    """Replay a group tree's failed attempt, yielding each Pod tried. Restores `usage` at the end."""
    inner = usage_in_domain(outcome, usage)
    if inner is not usage:
        where = outcome.domain
    if outcome.branch.is_leaf:
        yield from _replay_leaf_group(outcome, inner, where)
        return
    assumed: list[PlacedPod] = []
    for child in outcome.children:
        yield from replay_refused_tree(child, inner, where)
        if child.succeeded:
            assumed += child.placed
            assume_placed(child.placed, inner)
    unassume_placed_pods(assumed, inner)


def _replay_leaf_group(outcome: GroupOutcome, usage: NodeUsage, where: str | None) -> Iterator[TriedPod]:
    for number, placed in enumerate(outcome.placed):
        yield from _unfit_pods_at_step(outcome, number, usage, where)
        yield TriedPod(
            placed.pod, placed.shape, usage, where, placed.node, placed.pod.key in outcome.searched
        )
        assume_placed([placed], usage)
    yield from _unfit_pods_at_step(outcome, len(outcome.placed), usage, where)
    unassume_placed_pods(outcome.placed, usage)


def _unfit_pods_at_step(
    outcome: GroupOutcome, after: int, usage: NodeUsage, where: str | None
) -> Iterator[TriedPod]:
    """Yield the Pods that failed to fit at the point when exactly `after` Pods had been placed."""
    for misfit in outcome.misfits:
        if misfit.after == after:
            yield TriedPod(misfit.pods[0], misfit.shape, usage, where, None)
