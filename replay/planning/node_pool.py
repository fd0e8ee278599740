"""The nodes of a run: those of one kind vary in number, and all others stay."""

from collections import Counter
from collections.abc import Hashable, Iterator, Mapping
from itertools import accumulate, cycle, islice
from typing import Final

import msgspec
from msgspec.structs import replace

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.resources import CPU, MEMORY, amounts_of
from ganger.domain.kube.times import LATEST
from ganger.domain.kube.wording import so_many
from ganger.domain.log.envelope import canonical
from ganger.domain.state.stored_manifests import read_node
from ganger.domain.state.totals import is_extended
from ganger.replay.planning.load import CannotPlan, Load, Node
from ganger.replay.simulating.trace_jobs import GPU_MODEL
from ganger.replay.simulating.traces import node_manifest, without_limits

_HOSTNAME: Final = "kubernetes.io/hostname"
_MODELS: Final = (GPU_MODEL, "nvidia.com/gpu.product", "cloud.google.com/gke-accelerator")
_SHOWN: Final = 3


def with_nodes_like(load: Load, has: Mapping[str, str], most: int | None = None) -> Load:
    """`load`, which has no nodes, with nodes that each `has` these quantities; others set no limit.

    Their number is the first guess of a search: what the busiest time needs if no job waits.
    It is cut to the `most` that any run will have.
    """
    requests = {
        number: {name: int(amount) for name, amount in shape.requests}
        for number, shape in load.shapes().items()
    }
    count = 1
    for resource, of_node in amounts_of(has).items():
        changes: Counter[int] = Counter()
        for job in load.jobs:
            for pods in job.pods:
                amount = min(requests[pods.template].get(resource, 0), of_node) * pods.count
                changes[job.submitted_us] += amount
                changes[LATEST if pods.run_us is None else job.submitted_us + pods.run_us] -= amount
        peak = max(accumulate(changes[at] for at in sorted(changes)), default=0)
        count = max(count, -(-peak // max(of_node, 1)))
    load = replace(load, has_made_nodes=True)
    allocatable = {**without_limits(requests.values()), **has}
    names = (f"node-{number:05}" for number in range(count if most is None else min(count, max(most, 1))))
    return replace(
        load, nodes=tuple(Node(name, canonical(node_manifest(name, allocatable, {}))) for name in names)
    )


def pool_like(load: Load, like: str | None) -> tuple[int, ...]:
    """The numbers of the nodes that are like the one with this name. Without a name, all must be alike.

    Nodes are alike if they agree in resources, taints, GPU model, and the labels that Pods select.
    """
    selected = sorted({*_selected_labels(load), *_MODELS} - {_HOSTNAME})
    kinds: dict[Hashable, list[int]] = {}
    for number, node in enumerate(load.nodes):
        kinds.setdefault(_kind(read_node(msgspec.Raw(node.manifest)), selected), []).append(number)
    pools = sorted(kinds.values(), key=len, reverse=True)
    for pool in pools:
        if (like is None and len(pools) == 1) or any(load.nodes[each].name == like for each in pool):
            return tuple(pool)
    some = ", ".join(f"{load.nodes[pool[0]].name} ({len(pool)} like it)" for pool in pools[:_SHOWN])
    problem = f"there are {len(pools)} kinds of node" if like is None else f"there is no node {like!r}"
    raise CannotPlan(f"{problem}: say with --like which kind varies, such as {some}")


def what_nodes_counts(load: Load, pool: tuple[int, ...]) -> str | None:
    """A sentence on the column NODES; None if it counts all nodes."""
    if not (others := len(load.nodes) - len(pool)):
        return None
    node = load.nodes[pool[0]]
    labels = read_node(msgspec.Raw(node.manifest)).labels
    model = next((f" ({labels[key]})" for key in _MODELS if key in labels), "")
    return (
        f"NODES counts the nodes like {node.name}{model}. Each run also has {so_many(others, 'other node')}."
    )


def _selected_labels(load: Load) -> Iterator[str]:
    for shape in set(load.shapes().values()):
        yield from (key for key, _ in shape.node_selector)
        yield from (each.key for term in shape.required or () for each in term.labels)


def _kind(node: NodeFacts, selected: list[str]) -> Hashable:
    has = {name: int(amount) for name, amount in node.allocatable.items()}
    devices = tuple(sorted((name, amount) for name, amount in has.items() if amount and is_extended(name)))
    memory_gib = (has.get(MEMORY, 0) + 2**29) >> 30  # equal machines report a few KiB more or less
    labels = tuple(map(node.labels.get, selected))
    return has.get(CPU), memory_gib, devices, node.taints, node.unschedulable, labels


def nodes_of(load: Load, pool: tuple[int, ...], count: int) -> list[Node]:
    """With `count` nodes of `pool`: its first ones, and then copies of them in turn, in the same racks."""
    gone = set(pool[count:])
    more = islice(cycle(pool), max(count - len(pool), 0))
    copies = (_copy(load.nodes[each], f"more-{number:05}") for number, each in enumerate(more, 1))
    return [*(node for number, node in enumerate(load.nodes) if number not in gone), *copies]


def _copy(node: Node, suffix: str) -> Node:
    manifest, name = msgspec.json.decode(node.manifest), f"{node.name}-{suffix}"
    metadata = manifest["metadata"]
    manifest["metadata"] = {"name": name, "labels": {**(metadata.get("labels") or {}), _HOSTNAME: name}}
    return Node(name, canonical(manifest), node.daemons)
