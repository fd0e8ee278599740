"""Avoid a node that refuses: which nodes are closed after device errors, and which have refused a job.

A job tries the nodes that have refused it last. From the second refusal in a row it also skips such a node,
for as long as the node has refused it, so that it can wait for other nodes. If it cannot do without the node,
it only backs off, unless a try would strand its other members. `state/gpu/refusals` stores the records.

A job that holds other nodes skips the node at once. After a change of the node's taints or allocatable
resources, jobs try the node again, as their last choice.
"""

from collections.abc import Hashable, Iterable
from typing import Final

import numpy as np
from msgspec.structs import replace

from ganger.domain.events import BINDING_REFUSED
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import GPU_DEVICES, PODS
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.queue.minimum_demand import MinimumDemand
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.gpu.contested_nodes import nodes_fitting_if_empty
from ganger.domain.state.asks import demand_of
from ganger.domain.state.gpu.job_records import job_subject_of_entity
from ganger.domain.state.gpu.node_closures import is_closed_to_namespace
from ganger.domain.state.gpu.pauses import preemption_pause
from ganger.domain.state.gpu.policy_state import NodeRefusal
from ganger.domain.state.state import State
from ganger.domain.state.totals import is_extended_resource

_ONE_SLOT: Final = PodShape()
_MAX_CACHED_ANSWERS: Final = 1024


def nodes_closed_by_device_errors(state: State, namespace: str, now: int) -> list[str]:
    """The nodes whose devices no Pod of `namespace` may use at `now`."""
    return sorted(
        node
        for node, errors in state.gpu.setbacks.device_errors.items()
        if is_closed_to_namespace(errors, namespace) and (now < errors.until_us or errors.probe is not None)
    )


def node_refusals_of_job(state: State, entity: Entity) -> tuple[NodeRefusal, ...]:
    """Return the records of existing nodes that have refused this job's Pods, oldest first."""
    if not (refusals := state.gpu.setbacks.refusals):
        return ()
    return tuple(
        each for each in refusals.get(job_subject_of_entity(state, entity), ()) if each.node in state.nodes
    )


def refusals_still_in_force(state: State, entity: Entity, now: int) -> list[NodeRefusal]:
    """Return the node refusals that still make this job skip those nodes.

    A job that holds nodes skips every refusing node outside its hold, since a failed try would cost the hold.
    """
    refusals, held = node_refusals_of_job(state, entity), state.gpu.holds.get(entity.name)
    if refusals and held is not None:
        return [each for each in refusals if all(room.node != each.node for room in held.room)]
    if not (skipped := [each for each in refusals if now < each.until_us]):
        return skipped
    root = None if entity.is_pod or entity.gate is not None else state.tree_of(entity).group
    if root is not None and state.has_lasting_minimum(root):
        return skipped
    demand = demand_of(state, entity)
    if demand is None or _fits_on_other_nodes(state, demand, frozenset(each.node for each in skipped)):
        return skipped
    starts_over = root is not None and not state.has_bound_pods(root)
    shortened = (
        each if starts_over and each.was_late else _shorten_refusal_to_backoff(each) for each in skipped
    )
    return [each for each in shortened if now < each.until_us]


def _shorten_refusal_to_backoff(refusal: NodeRefusal) -> NodeRefusal:
    """Return a copy of a node refusal that expires when its backoff ends.

    A refused binding expires at once, because the scheduling queue has its own backoff.
    """
    end = refusal.at_us if refusal.reason == BINDING_REFUSED else refusal.backoff_end_us
    return replace(refusal, until_us=end)


def _fits_on_other_nodes(state: State, demand: MinimumDemand, nodes: frozenset[str]) -> bool:
    """Whether the nodes other than `nodes` would have enough places for `demand` if they were empty."""
    cache = state.cached(_fits_on_other_nodes, state.nodes.current_columns(), dict[Hashable, bool])
    if (demand, nodes) not in cache:
        if len(cache) >= _MAX_CACHED_ANSWERS:
            cache.clear()
        usage, places = state.nodes.usage_for_cycle(), 0
        for shape, count in demand.counts:
            others = nodes_fitting_if_empty(usage, shape) & ~usage.columns.mask_of_names(nodes)
            on_node = np.full(np.count_nonzero(others), count)
            for column, amount in usage.request_vector(shape).columns:
                on_node = np.minimum(on_node, usage.allocatable[column, others] // amount)
            places += min(int(on_node.sum()), count)
        cache[demand, nodes] = places >= demand.needed
    return cache[demand, nodes]


def needs_plugin_devices(state: State, demand: MinimumDemand) -> bool:
    """Whether every Pod requests device-plugin devices, and so cannot use a node with device errors."""
    return all(
        any(
            is_extended_resource(name) and not state.devices.class_for_extended_resource(name)
            for name, _ in shape.requests
        )
        for shape, _ in demand.counts
    )


def last_resort_nodes(state: State, entity: Entity) -> list[str]:
    """Return the nodes that a job uses only if no others fit, the worst last.

    First come the nodes that another scheduler filled after this job preempted Pods there, then the nodes
    that refused the job's Pods.
    """
    pause = preemption_pause(state, entity)
    refilled = (node for node in pause.refilled if node in state.nodes) if pause and pause.times else ()
    return list(dict.fromkeys((*refilled, *(each.node for each in node_refusals_of_job(state, entity)))))


def exclude_nodes(usage: NodeUsage, nodes: Iterable[str]) -> None:
    """Mark `nodes` as full in `usage`, so that no Pod fits there even after preemption."""
    _reserve_whole_resource(usage, nodes, PODS, _ONE_SLOT)


def exclude_node_devices(usage: NodeUsage, nodes: Iterable[str]) -> None:
    """Mark all extended resources of `nodes` as used, so that even preemption cannot free them."""
    for node in nodes:
        row = usage.columns.row[node]
        amounts = zip(usage.columns.resources, usage.allocatable[:, row].tolist(), strict=True)
        devices = sorted(each for each in amounts if each[1] and is_extended_resource(each[0]))
        usage.reserve_all({row: 1}, PodShape(requests=tuple(devices)))


def exclude_dra_gpus(usage: NodeUsage, nodes: Iterable[str]) -> None:
    """Mark all DRA GPUs of `nodes` as used, so that even preemption cannot free them."""
    _reserve_whole_resource(usage, nodes, GPU_DEVICES, PodShape(requests=((GPU_DEVICES, 1),)))


def _reserve_whole_resource(usage: NodeUsage, nodes: Iterable[str], resource: str, one: PodShape) -> None:
    if rows := [usage.columns.row[node] for node in nodes]:
        has = usage.allocatable[usage.columns.column[resource]]
        usage.reserve_all({row: int(has[row]) for row in rows}, one)
