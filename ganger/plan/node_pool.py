"""The nodes of a run: those of one kind vary in number, and all others are as recorded.

A number of nodes means that so many are in service for the whole run, whenever the real ones came and went.
"""

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import accumulate, cycle, islice
from typing import Final

import msgspec
from msgspec.structs import replace

from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.resources import CPU, MEMORY, parse_amounts
from ganger.domain.kube.times import LATEST
from ganger.domain.kube.wording import count_noun
from ganger.domain.state.stored_manifests import read_node
from ganger.domain.state.totals import is_extended_resource
from ganger.interpreting.gpus.cards import MODEL_LABELS, gpu_model_of
from ganger.plan.load import CannotPlan, Load, LoadNode
from ganger.simulate.traces import node_manifest, oversized_node_cpu_and_memory

_HOSTNAME: Final = "kubernetes.io/hostname"
_MAX_KINDS_SHOWN: Final = 8


def with_generated_nodes(load: Load, has: Mapping[str, str], most: int | None = None) -> Load:
    """Return `load` on identical generated nodes. `has` gives their resources; others are ample.

    The node count covers the peak demand if no job waits, capped at `most`. It is the search's first guess.
    """
    requests = {
        number: {name: int(amount) for name, amount in shape.requests}
        for number, shape in load.pod_shapes_by_template().items()
    }
    count = 1
    for resource, of_node in parse_amounts(has).items():
        changes: Counter[int] = Counter()
        for job in load.jobs:
            for pods in job.pods:
                amount = min(requests[pods.template].get(resource, 0), of_node) * pods.count
                changes[job.submitted_us] += amount
                changes[LATEST if pods.run_us is None else job.submitted_us + pods.run_us] -= amount
        peak = max(accumulate(changes[at] for at in sorted(changes)), default=0)
        count = max(count, -(-peak // max(of_node, 1)))
    load = replace(load, has_made_nodes=True)
    allocatable = {**oversized_node_cpu_and_memory(requests.values()), **has}
    names = (f"node-{number:05}" for number in range(count if most is None else min(count, max(most, 1))))
    return replace(
        load,
        nodes=tuple(LoadNode(name, canonical_json(node_manifest(name, allocatable, {}))) for name in names),
    )


def indexes_of_similar_nodes(load: Load, like: str | None) -> tuple[int, ...]:
    """Return the indexes of the nodes of the same type as the node named `like`.

    A type is defined by resources, taints, GPU model and the labels that Pods select. If `like` is None, all
    nodes must be of one type. If nodes came and went, the result is cut to the most that existed at once.
    """
    kinds = sorted(_group_nodes_by_kind(load), key=len, reverse=True)
    for kind in kinds:
        if (like is None and len(kinds) == 1) or any(load.nodes[each].name == like for each in kind):
            return _truncate_to_peak_node_count(load, kind)
    some = ", ".join(
        f"{load.nodes[kind[0]].name} ({len(_truncate_to_peak_node_count(load, kind))} like it)"
        for kind in kinds[:_MAX_KINDS_SHOWN]
    )
    problem = f"there are {len(kinds)} kinds of node" if like is None else f"there is no node {like!r}"
    raise CannotPlan(f"{problem}: say with --like which kind varies, such as {some}")


def default_node_pool(load: Load) -> tuple[int, ...]:
    """Return the first node indexes, as many as ever existed at once. Used if no node count varies."""
    return _truncate_to_peak_node_count(load, range(len(load.nodes)))


def pool_has_node_changes(load: Load, pool: tuple[int, ...]) -> bool:
    return any(load.nodes[each].history for each in _all_nodes_of_pool_kind(load, pool))


def nodes_column_footnote(load: Load, pool: tuple[int, ...]) -> str | None:
    """Explain the table's column NODES; None if it counts all nodes, and they never change."""
    sentences, pool_nodes = [], _all_nodes_of_pool_kind(load, pool)
    others = [number for number in range(len(load.nodes)) if number not in pool_nodes]
    if others and len(pool) < len(default_node_pool(load)):
        node, count = (
            load.nodes[pool[0]],
            count_noun(len(_truncate_to_peak_node_count(load, others)), "other node"),
        )
        model = gpu_model_of(read_node(msgspec.Raw(node.manifest)).labels)
        count = f"up to {count}, as recorded" if any(load.nodes[each].history for each in others) else count
        sentences.append(
            f"NODES counts the nodes like {node.name}{model and f' ({model})'}. Each run also has {count}."
        )
    if pool_has_node_changes(load, pool):
        sentences.append(
            f'With "up to {len(pool)}", nodes come, go and are cordoned as recorded. '
            "With --nodes or --goal, that number of nodes is in service for the whole run."
        )
    return " ".join(sentences) or None


def nodes_with_resized_pool(load: Load, pool: tuple[int, ...], count: int) -> list[LoadNode]:
    """Return all nodes, with `pool` resized to `count` by dropping nodes or adding copies of them."""
    kept = set(pool[:count])
    gone = _all_nodes_of_pool_kind(load, pool) - kept
    nodes = [
        replace(node, history=()) if number in kept else node
        for number, node in enumerate(load.nodes)
        if number not in gone
    ]
    for number, each in enumerate(islice(cycle(pool), max(count - len(pool), 0)), 1):
        name = f"{(node := load.nodes[each]).name}-more-{number:05}"
        nodes.append(LoadNode(name, rename_node_manifest(node.manifest, name), node.daemons))
    return nodes


def rename_node_manifest(manifest: bytes, name: str) -> bytes:
    whole = msgspec.json.decode(manifest)
    labels = {**(whole["metadata"].get("labels") or {}), _HOSTNAME: name}
    return canonical_json({**whole, "metadata": {"name": name, "labels": labels}})


def nodes_differ_only_in_name(one: NodeFacts, other: NodeFacts) -> bool:
    labels = sorted((one.labels.keys() | other.labels.keys()) - {_HOSTNAME})
    return _node_kind_key(one, labels) == _node_kind_key(other, labels)


def any_pod_selects_node_name(load: Load) -> bool:
    terms = (term for shape in load.pod_shapes_by_template().values() for term in shape.required or ())
    return any(term.fields for term in terms) or _HOSTNAME in _label_keys_selected_by_pods(load)


def _group_nodes_by_kind(load: Load) -> Iterable[list[int]]:
    selected = sorted({*_label_keys_selected_by_pods(load), *MODEL_LABELS} - {_HOSTNAME})
    kinds: dict[Hashable, list[int]] = {}
    for number, node in enumerate(load.nodes):
        kinds.setdefault(_node_kind_key(read_node(msgspec.Raw(node.manifest)), selected), []).append(number)
    return kinds.values()


def _label_keys_selected_by_pods(load: Load) -> Iterator[str]:
    for shape in set(load.pod_shapes_by_template().values()):
        yield from (key for key, _ in shape.node_selector)
        yield from (each.key for term in shape.required or () for each in term.labels)


def _node_kind_key(node: NodeFacts, selected: list[str]) -> Hashable:
    has = {name: int(amount) for name, amount in node.allocatable.items()}
    devices = tuple(
        sorted((name, amount) for name, amount in has.items() if amount and is_extended_resource(name))
    )
    memory_gib = (has.get(MEMORY, 0) + 2**29) >> 30  # equal machines report a few KiB more or less
    labels = tuple(map(node.labels.get, selected))
    return has.get(CPU), memory_gib, devices, node.taints, node.unschedulable, labels


def _all_nodes_of_pool_kind(load: Load, pool: tuple[int, ...]) -> set[int]:
    """Return the node indexes in `pool`, plus those of nodes of the same type that were added later."""
    own, kinds = set(pool), _group_nodes_by_kind(load) if any(node.history for node in load.nodes) else ()
    return own.union(*(kind for kind in kinds if not own.isdisjoint(kind)))


def _truncate_to_peak_node_count(load: Load, numbers: Sequence[int]) -> tuple[int, ...]:
    """Return the first of the node indexes `numbers`: as many as ever existed at the same time."""
    more = Counter[int]()
    for node in (load.nodes[each] for each in numbers):
        existed = False
        for at, exists in [(each.at_us, each.manifest is not None) for each in node.history] or [(0, True)]:
            more[at] += exists - existed
            existed = exists
    return tuple(numbers[: max(accumulate(more[at] for at in sorted(more)), default=0)])
