"""Add nodes like existing ones or, if none of those is enough, one node that fits."""

from collections import Counter
from collections.abc import Iterator, Sequence
from copy import deepcopy
from functools import partial
from itertools import count, islice

from ganger.domain.counterfactuals.claims.node_drivers import NodeDrivers
from ganger.domain.counterfactuals.cordons import remove_cordon, remove_problem_taints
from ganger.domain.counterfactuals.node_labels import labels_for
from ganger.domain.counterfactuals.search_context import SearchContext
from ganger.domain.counterfactuals.trials import Prover
from ganger.domain.findings.edits import ChangeObject, Manifest, PutObject
from ganger.domain.findings.finding import Remedy
from ganger.domain.kube.node_facts import NodeFacts, node_facts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.readable_amounts import readable, scarce_first
from ganger.domain.kube.resources import PODS, quantity_of
from ganger.domain.kube.wording import so_many
from ganger.domain.nodes.eligibility import could_have
from ganger.domain.nodes.topology_counts import HOSTNAME
from ganger.domain.volumes.topology import ZONE

_MOST = 128
"""The smallest number of nodes is searched up to this."""

_MOST_TESTED = 5_000
"""The size of the largest cluster that Kubernetes supports. No trial adds more nodes than that."""

_KINDS = 8


def add_nodes(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Add as few nodes of one kind as are enough; if several kinds need as many, the first by name.

    If no kind is enough, and a Pod does not fit any kind, add one node with capacity for all waiting Pods.
    """
    models = list(islice(_models(context), _KINDS))
    if context.rivals.is_simulated or not context.rivals.demands:
        made = _fewest(context, prover, models) or _for_all_rivals(context, prover, models)
    else:
        made = _for_all_rivals(context, prover, models) or _fewest(context, prover, models)
    if made is None and prover.was_contested and not context.rivalry.can_count:
        made = _doubled(context, prover, models)
    if made is None and _lacks_a_kind(context):
        made = prover.prove(_fitting_node(context))
    if made is None and context.claims.any_volumes:
        made = _in_other_zone(context, prover)
    if made is not None:
        yield made


def _fewest(context: SearchContext, prover: Prover, models: Sequence[str]) -> Remedy | None:
    """The fewest nodes, found by trials. Behind a long line, only as many as the job has Pods are tried."""
    best: tuple[int, Remedy] | None = None
    for_all = 0 if context.rivals.is_long else min(context.rivals.pods + len(context.waiting), _MOST)
    taken: set[tuple[object, ...]] = set()
    for model in models:
        if taken and _use_for_others(context, model) in taken:
            continue
        guess, add = context.shortfall.nodes_like(model), partial(_add, context, model)
        if best is None:
            best = prover.least(min(len(context.to_place), _MOST), add, guess=guess, beyond=for_all)
        elif guess < best[0] or len(context.shapes) > 1 or best[1].evicts:
            best = prover.least(best[0] - 1, add, guess=guess) or best
        if best is None and prover.outnumbered:
            taken.add(_use_for_others(context, model))
    return None if best is None else best[1]


def _for_all_rivals(context: SearchContext, prover: Prover, models: Sequence[str]) -> Remedy | None:
    """As many nodes as leave room for the job in any order of its rivals. One trial confirms the count."""
    if not context.rivalry.can_count:
        return None
    counted = ((context.rivalry.nodes_needed(_as_new(context, model)), model) for model in models)
    for number, model in sorted(((n, model) for n, model in counted if n), key=lambda each: each[0]):
        if number > _MOST_TESTED:
            return None if prover.has_other_edits else _too_many(model, number)
        if (proved := prover.prove(_add(context, model, number))) is not None:
            return proved
    return None


def _too_many(model: str, number: int) -> Remedy:
    """It has no edits, so it is not called tested."""
    words = f"add {number} nodes like {model}; ganger does not try more than {_MOST_TESTED}"
    return Remedy(
        kind="addNodes", phrase=(words,), subjects=(f"Node/{model}",), before="0", after=str(number)
    )


def _doubled(context: SearchContext, prover: Prover, models: Sequence[str]) -> Remedy | None:
    """Where counting cannot tell: twice as many nodes in each trial, up to one node for each Pod."""
    most = min(context.rivals.pods + len(context.to_place), _MOST_TESTED)
    if not models or (not context.rivals.is_long and most <= _MOST):
        return None  # `_fewest` has searched all these numbers
    number = len(context.to_place)
    while number < most:
        number = min(2 * number, most)
        if (proved := prover.prove(_add(context, models[0], number))) is not None:
            return proved
    return None


def _as_new(context: SearchContext, model: str) -> NodeFacts:
    become_new_node(f"{model}-new", "", node := deepcopy(context.stored("Node", model)))
    return node_facts(node)


def _use_for_others(context: SearchContext, model: str) -> tuple[object, ...]:
    """A node's size, and which refused Pods could use it. A line takes all nodes that agree in this."""
    state, facts = context.state, context.state.nodes.facts(model)
    shapes = (shape for each in state.queue.wake_conditions() for shape in each.shapes)
    refused = (shape for each in state.queue.refused.lines if each for shape, _ in each.counts)
    return *sorted(facts.allocatable.items()), *(
        could_have(facts, shape, ()) for shape in (*shapes, *refused)
    )


def _in_other_zone(context: SearchContext, prover: Prover) -> Remedy | None:
    """Nodes of the first kind that is large enough, in a zone that has only other kinds."""
    model, nodes = next(_models(context), None), context.state.nodes
    if model is None or ZONE not in nodes.facts(model).labels:
        return None
    zones = {nodes.facts(name).labels.get(ZONE, "") for name in context.state.node_records}
    for zone in sorted(zones - {"", nodes.facts(model).labels[ZONE]})[:_KINDS]:
        found = prover.least(min(len(context.waiting), _MOST), partial(_add, context, model, zone=zone))
        if found is not None:
            return found[1]
    return None


def _models(context: SearchContext) -> Iterator[str]:
    """One node of each kind on which a waiting Pod would fit if the node were empty.

    Nodes which could serve its volumes and devices come first. Those that it may not use come last: they help
    only together with another change.
    """
    serves = context.claims.could_be_served_on
    kinds: set[tuple[object, ...]] = set()
    unusable: list[str] = []
    for name in sorted(context.state.node_records, key=lambda node: (not serves(node), node)):
        facts = context.state.nodes.facts(name)
        kind = _kind(facts), NodeDrivers(context, name).kind
        if kind not in kinds and any(_is_enough(context, facts, shape) for shape in context.shapes):
            if context.rivalry.may_use(
                _as_new(context, name) if facts.taints or facts.unschedulable else facts
            ):
                yield name
            else:
                unusable.append(name)
        kinds.add(kind)
    yield from unusable


def _lacks_a_kind(context: SearchContext) -> bool:
    """Whether a waiting Pod is too large for every empty node, or its rules match no node."""
    every = [context.state.nodes.facts(name) for name in context.state.node_records]
    return any(
        not any(_is_enough(context, facts, shape) and _has_labels(facts, shape) for facts in every)
        for shape in context.shapes
    )


def _has_labels(facts: NodeFacts, shape: PodShape) -> bool:
    return all(facts.labels.get(key) == value for key, value in shape.node_selector)


def _kind(facts: NodeFacts) -> tuple[object, ...]:
    """The properties that nodes of one kind have in common: all but their names."""
    labels = tuple(
        (key, value) for key, value in facts.labels.items() if not _tells_name(facts.name, key, value)
    )
    return labels, tuple(sorted(facts.allocatable.items())), facts.taints


def _tells_name(name: str, key: str, value: str) -> bool:
    return key == HOSTNAME or value == name


def _is_enough(context: SearchContext, facts: NodeFacts, shape: PodShape) -> bool:
    asked = {PODS: 1} | {resource: int(amount) for resource, amount in shape.requests}
    devices = NodeDrivers(context, facts.name).device_count

    def offered(resource: str) -> int:
        as_devices = devices if context.state.devices.class_for(resource) else 0
        return int(facts.allocatable.get(resource, 0)) or as_devices

    return all(offered(resource) >= amount for resource, amount in asked.items())


def _add(context: SearchContext, model: str, number: int, zone: str = "") -> Remedy:
    names = islice(
        (f"{model}-{n}" for n in count(1) if f"{model}-{n}" not in context.state.node_records), number
    )
    nodes = f"{number} nodes" if number > 1 else "a node"
    drivers = NodeDrivers(context, model)
    where = f", but in zone {zone}" if zone else _what_matters(context, model, drivers)
    edits: list[ChangeObject] = []
    for name in names:
        edits += [ChangeObject("Node", model, partial(become_new_node, name, zone)), *drivers.copied_to(name)]
    return Remedy(
        kind="addNodes",
        phrase=(f"add {nodes} like {model}{where}",),
        edits=tuple(edits),
        subjects=(f"Node/{model}",),
        before="0",
        after=str(number),
    )


def _what_matters(context: SearchContext, model: str, drivers: NodeDrivers) -> str:
    """What a node has for the claims of the waiting Pods: ` (zone a, 8 devices)`."""
    zone = context.state.nodes.facts(model).labels.get(ZONE)
    parts = [f"zone {zone}"] if zone and context.claims.any_volumes else []
    parts += [so_many(drivers.device_count, "device")] if drivers.device_count else []
    return f" ({', '.join(parts)})" if parts else ""


def become_new_node(name: str, zone: str, node: Manifest) -> None:
    """Turn `node` into a new, schedulable one with the name `name`, and in `zone` if that is not empty."""
    if zone:
        labels = node["metadata"]["labels"]
        labels |= {key: zone for key in labels if key.endswith("/zone")}  # drivers have keys of their own
    old = node["metadata"]
    labels = {
        key: name if _tells_name(old["name"], key, value) else value
        for key, value in (old.get("labels") or {}).items()
    }
    node["metadata"] = {"name": name, "labels": labels}
    remove_cordon(node)
    remove_problem_taints(node)


def _fitting_node(context: SearchContext) -> Remedy:
    """A node with the requested resources of all waiting Pods, and the labels that they select."""
    asked: Counter[str] = Counter()
    labels: dict[str, str] = {}
    for pod in context.waiting:
        shape = pod.spec.shape
        asked.update({resource: int(amount) for resource, amount in shape.requests})
        labels |= labels_for(shape)
    amounts = {resource: quantity_of(resource, amount) for resource, amount in sorted(asked.items())}
    what = [
        f"{readable(resource, asked[resource])} {resource}" for resource in sorted(asked, key=scarce_first)
    ]
    pods = len(context.waiting)
    what += [f"capacity for {so_many(pods, 'Pod')}"] if not amounts else []
    text = f" labelled {', '.join(f'{key}={value}' for key, value in labels.items())}" if labels else ""
    name = next(name for n in count(1) if (name := f"new-{n}") not in context.state.node_records)
    node: Manifest = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": {HOSTNAME: name, **labels}},
        "status": {"allocatable": {**amounts, PODS: str(pods)}},
    }
    return Remedy(
        kind="addNodes",
        phrase=(f"add a node with {', '.join(what)}{text}",),
        edits=(PutObject(node),),
        subjects=(f"Node/{name}",),
        before="0",
        after="1",
    )
