"""The nodes of a run: those of one kind vary in number, and all others are as recorded.

A number of nodes means that so many are in service for the whole run, whenever the real ones came and went.
"""

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import accumulate, cycle, islice
from typing import Final

import msgspec
from msgspec.structs import replace

from ganger.domain.gpus.cards import MODEL_LABELS, gpu_model_of
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.resources import CPU, MEMORY, parse_amounts
from ganger.domain.kube.times import LATEST
from ganger.domain.kube.wording import count_noun
from ganger.domain.log.envelope import canonical_json
from ganger.domain.state.stored_manifests import read_node
from ganger.domain.state.totals import is_extended_resource
from ganger.plan.load import CannotPlan, Load, Node
from ganger.simulate.traces import node_manifest, without_limits

_HOSTNAME: Final = "kubernetes.io/hostname"
_SHOWN: Final = 8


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
    allocatable = {**without_limits(requests.values()), **has}
    names = (f"node-{number:05}" for number in range(count if most is None else min(count, max(most, 1))))
    return replace(
        load, nodes=tuple(Node(name, canonical_json(node_manifest(name, allocatable, {}))) for name in names)
    )


def pool_like(load: Load, like: str | None) -> tuple[int, ...]:
    """The numbers of the nodes that are like the one with this name. Without a name, all must be alike.

    Nodes are alike if they usually agree in resources, taints, GPU model, and the labels that Pods select.
    Of nodes that came and went, the pool has the first ones: as many as there were at one time.
    """
    kinds = sorted(_kinds(load), key=len, reverse=True)
    for kind in kinds:
        if (like is None and len(kinds) == 1) or any(load.nodes[each].name == like for each in kind):
            return _at_most(load, kind)
    some = ", ".join(
        f"{load.nodes[kind[0]].name} ({len(_at_most(load, kind))} like it)" for kind in kinds[:_SHOWN]
    )
    problem = f"there are {len(kinds)} kinds of node" if like is None else f"there is no node {like!r}"
    raise CannotPlan(f"{problem}: say with --like which kind varies, such as {some}")


def nodes_at_most(load: Load) -> tuple[int, ...]:
    """The pool of a plan in which no kind varies."""
    return _at_most(load, range(len(load.nodes)))


def has_changed(load: Load, pool: tuple[int, ...]) -> bool:
    """Whether a node of the kind of `pool` came, went or changed."""
    return any(load.nodes[each].history for each in _with_successors(load, pool))


def what_nodes_counts(load: Load, pool: tuple[int, ...]) -> str | None:
    """Sentences on the column NODES; None if it counts all nodes, and they never change."""
    said, own = [], _with_successors(load, pool)
    others = [number for number in range(len(load.nodes)) if number not in own]
    if others and len(pool) < len(nodes_at_most(load)):
        node, count = load.nodes[pool[0]], count_noun(len(_at_most(load, others)), "other node")
        model = gpu_model_of(read_node(msgspec.Raw(node.manifest)).labels)
        count = f"up to {count}, as recorded" if any(load.nodes[each].history for each in others) else count
        said.append(
            f"NODES counts the nodes like {node.name}{model and f' ({model})'}. Each run also has {count}."
        )
    if has_changed(load, pool):
        said.append(
            f'With "up to {len(pool)}", nodes come, go and are cordoned as recorded. '
            "With --nodes or --goal, so many nodes are in service for the whole run."
        )
    return " ".join(said) or None


def nodes_of(load: Load, pool: tuple[int, ...], count: int) -> list[Node]:
    """With `count` nodes of `pool`: its first ones, and then copies of them in turn, in the same racks."""
    kept = set(pool[:count])
    gone = _with_successors(load, pool) - kept
    nodes = [
        replace(node, history=()) if number in kept else node
        for number, node in enumerate(load.nodes)
        if number not in gone
    ]
    for number, each in enumerate(islice(cycle(pool), max(count - len(pool), 0)), 1):
        name = f"{(node := load.nodes[each]).name}-more-{number:05}"
        nodes.append(Node(name, renamed(node.manifest, name), node.daemons))
    return nodes


def renamed(manifest: bytes, name: str) -> bytes:
    """The manifest of a node, for another node with this name."""
    whole = msgspec.json.decode(manifest)
    labels = {**(whole["metadata"].get("labels") or {}), _HOSTNAME: name}
    return canonical_json({**whole, "metadata": {"name": name, "labels": labels}})


def are_twins(one: NodeFacts, other: NodeFacts) -> bool:
    """Whether only their names tell them apart."""
    labels = sorted((one.labels.keys() | other.labels.keys()) - {_HOSTNAME})
    return _kind(one, labels) == _kind(other, labels)


def selects_by_name(load: Load) -> bool:
    """Whether a Pod asks for a node by its name."""
    terms = (term for shape in load.shapes().values() for term in shape.required or ())
    return any(term.fields for term in terms) or _HOSTNAME in _selected_labels(load)


def _kinds(load: Load) -> Iterable[list[int]]:
    selected = sorted({*_selected_labels(load), *MODEL_LABELS} - {_HOSTNAME})
    kinds: dict[Hashable, list[int]] = {}
    for number, node in enumerate(load.nodes):
        kinds.setdefault(_kind(read_node(msgspec.Raw(node.manifest)), selected), []).append(number)
    return kinds.values()


def _selected_labels(load: Load) -> Iterator[str]:
    for shape in set(load.shapes().values()):
        yield from (key for key, _ in shape.node_selector)
        yield from (each.key for term in shape.required or () for each in term.labels)


def _kind(node: NodeFacts, selected: list[str]) -> Hashable:
    has = {name: int(amount) for name, amount in node.allocatable.items()}
    devices = tuple(
        sorted((name, amount) for name, amount in has.items() if amount and is_extended_resource(name))
    )
    memory_gib = (has.get(MEMORY, 0) + 2**29) >> 30  # equal machines report a few KiB more or less
    labels = tuple(map(node.labels.get, selected))
    return has.get(CPU), memory_gib, devices, node.taints, node.unschedulable, labels


def _with_successors(load: Load, pool: tuple[int, ...]) -> set[int]:
    """`pool`, and the nodes of its kind that it lacks since they came later."""
    own, kinds = set(pool), _kinds(load) if any(node.history for node in load.nodes) else ()
    return own.union(*(kind for kind in kinds if not own.isdisjoint(kind)))


def _at_most(load: Load, numbers: Sequence[int]) -> tuple[int, ...]:
    """The first of `numbers`: as many as existed at one time."""
    more = Counter[int]()
    for node in (load.nodes[each] for each in numbers):
        existed = False
        for at, exists in [(each.at_us, each.manifest is not None) for each in node.history] or [(0, True)]:
            more[at] += exists - existed
            existed = exists
    return tuple(numbers[: max(accumulate(more[at] for at in sorted(more)), default=0)])
