"""The GPUs that count for the order `fair`: those on the nodes for which several namespaces wait.

So the use of one pool does not count against a team in another pool.
"""

from collections import Counter
from collections.abc import Iterator, Mapping

import numpy as np

from ganger.domain.caches import bounded_cache
from ganger.domain.kube.gpu_names import is_gpu
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.eligibility import node_eligibility
from ganger.domain.nodes.node_columns import Mask
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.state.state import State


def nodes_fitting_if_empty(usage: NodeUsage, shape: PodShape) -> Mask:
    ask = usage.request_vector(shape)
    mask: Mask = node_eligibility(usage, shape).allowed & (not ask.unknown)
    for column, amount in ask.columns:
        mask &= usage.allocatable[column] >= amount
    return mask


def gpus_on_contested_nodes(state: State) -> Mapping[str, int]:
    """The GPUs that each namespace uses on the nodes that waiting Pods of several namespaces could use."""
    if not len(state.nodes):
        return state.gpu.in_use
    waiting = set(_pools_awaited_by_namespaces(state))
    stamp = state.nodes.current_columns(), waiting
    if not (nodes := state.cached(_uncontested_nodes, stamp, lambda: _uncontested_nodes(state, waiting))):
        return state.gpu.in_use
    elsewhere = _gpus_by_namespace_on(state, nodes)
    return {namespace: gpus - elsewhere[namespace] for namespace, gpus in state.gpu.in_use.items()}


def _pools_awaited_by_namespaces(state: State) -> Iterator[tuple[str, PodShape]]:
    """Yield (namespace, Pod shape) pairs that show which GPU node pools each namespace waits for.

    Of a namespace's jobs that were not tried yet, only the first counts.
    """
    named, claims = state.gpu_claims.named, bool(state.gpu_claims.pods)
    queue, backlog = state.queue, state.gpu.backlog
    shapes = [
        (part.namespace, shape)
        for rounded, each in backlog.classes.by_rounded.items()
        for shape, _ in rounded.counts
        for part in each.heads
    ]
    for namespace, line in backlog.without_demand.lines.items():
        first = queue.entities[line[0][1]]
        shapes += {(namespace, pod.spec.shape) for pod in state.pending_pods_of(first)}
    for namespace, shape in shapes:
        if (pool := _node_pool_selecting_shape(shape, named)).requests or claims:
            yield namespace, pool


@bounded_cache(4096, key_bytes=2048)
def _node_pool_selecting_shape(shape: PodShape, named: tuple[str, ...]) -> PodShape:
    """Reduce a Pod shape to what selects its node pool: GPU types, and what the node filters read."""
    return PodShape(
        requests=tuple((name, 1) for name, _ in shape.requests if is_gpu(name, named)),
        tolerations=shape.tolerations,
        node_selector=shape.node_selector,
        required=shape.required,
        features=shape.features,
    )


def _uncontested_nodes(state: State, waiting: set[tuple[str, PodShape]]) -> frozenset[str]:
    """The nodes with GPUs for which at most one namespace waits."""
    usage = state.nodes.usage_for_cycle()
    wanted: dict[str, Mask] = {}
    for namespace, pool in waiting:
        wanted[namespace] = nodes_fitting_if_empty(usage, pool) | wanted.get(namespace, False)
    namespaces = sum(wanted.values(), np.zeros(len(usage), dtype=np.int64))
    return frozenset(usage.names[row] for row in np.flatnonzero((namespaces <= 1) & usage.columns.has_gpus))


def _gpus_by_namespace_on(state: State, nodes: frozenset[str]) -> Counter[str]:
    """The GPUs in use on `nodes`, by namespace. Only the nodes that have changed are counted again."""
    cache, changed = state.pods_by_node.cache_and_changed_nodes(_gpus_by_namespace_on)
    if cache.get("nodes") != nodes:
        cache.update(nodes=nodes, by_node={}, total=Counter())
        changed |= nodes
    total: Counter[str] = cache["total"]
    for node in changed & nodes:
        total.subtract(cache["by_node"].get(node, ()))
        here = cache["by_node"][node] = Counter[str]()
        for pod in map(state.pods.__getitem__, state.pods_by_node.pods_on(node)):
            here[pod.namespace] += state.gpus_of(pod)
        total.update(here)
    changed.clear()
    return total
