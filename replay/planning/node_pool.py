"""The nodes of a run: those of one kind vary in number, and all others stay."""

from collections.abc import Hashable, Iterator
from itertools import cycle, islice
from typing import Final

import msgspec

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.resources import CPU, MEMORY
from ganger.domain.log.envelope import canonical
from ganger.domain.state.stored_manifests import read_node
from ganger.domain.state.totals import is_extended
from ganger.replay.planning.load import CannotPlan, Load, Node

_HOSTNAME: Final = "kubernetes.io/hostname"
_SHOWN: Final = 3


def pool_like(load: Load, like: str | None) -> tuple[int, ...]:
    """The numbers of the nodes that are like the one with this name. Without a name, all must be alike.

    Nodes are alike if they have the same resources and taints, and the same labels of those that Pods select.
    """
    selected = sorted(set(_selected_labels(load)) - {_HOSTNAME})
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
