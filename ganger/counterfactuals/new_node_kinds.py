"""Add nodes of a kind that the cluster lacks: larger ones, or ones with the labels that the Pods select."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from copy import deepcopy
from functools import partial, reduce
from itertools import islice
from operator import add, or_
from typing import Final

from msgspec.structs import replace

from ganger.counterfactuals.node_copies import (
    NodeDrivers,
    allocatable_after_daemon_sets,
    daemon_set_requests,
    describe_new_nodes,
    format_node_count,
    rewrite_as_new_node,
    smallest_topology_key,
    unused_node_names,
)
from ganger.counterfactuals.node_labels import labels_selected_by
from ganger.counterfactuals.search_context import SearchContext
from ganger.counterfactuals.trials import Prover
from ganger.domain.kube.readable_amounts import format_amount, gpus_first_key, round_up_to_quota_unit
from ganger.domain.kube.resources import PODS, to_quantity
from ganger.domain.nodes.eligibility import fits_if_empty
from ganger.domain.nodes.topology_counts import HOSTNAME
from ganger.interpreting.findings.edits import Edit, PutObject
from ganger.interpreting.findings.finding import Fix, Remedy

_DEFAULT_MAX_PODS: Final = 110
"""Source: the kubelet's maxPods."""


def search_new_node_kind(context: SearchContext, prover: Prover, most: int) -> tuple[int, Remedy] | None:
    """Try up to `most` nodes that suit each waiting Pod, then one for all; return the count and remedy."""
    requests = [
        Counter({name: int(amount) for name, amount in pod.spec.shape.requests})
        for pod in context.waiting_pods
    ]
    best = _search_nodes_with(context, prover, reduce(or_, requests), most)
    if best is None and len(requests) > 1:  # the Pods may have to share one node
        return _search_nodes_with(context, prover, reduce(add, requests), 1)
    return best


def _search_nodes_with(
    context: SearchContext, prover: Prover, requests: Counter[str], most: int
) -> tuple[int, Remedy] | None:
    """Try a new node type with enough resources and the Pods' labels; return the count and remedy.

    The nodes of a test have nothing that the remedy does not tell. So it names the node from which they get
    all else, or it lists all that the Pods request.
    """
    labels: dict[str, str] = {}
    for shape in context.shapes:
        labels |= labels_selected_by(shape)
    every = [context.state.nodes.facts(name) for name in context.state.nodes.names()]
    labelled = [each for each in every if labels.items() <= each.labels.items()]
    if not (labelled or all(labels.values())):
        return None  # an empty value that no node has is a mistake in the selector
    sizeless = [replace(shape, requests=()) for shape in context.shapes]
    allowed = [each for each in labelled if all(fits_if_empty(each, shape) for shape in sizeless)]
    sizes = {
        each.name: Counter({name: int(amount) for name, amount in each.allocatable.items()})
        for each in allowed or labelled or every
    }
    model = min(sizes, key=lambda name: _node_size_sort_key(requests, sizes[name]), default="")
    size = sizes.get(model, Counter({PODS: _DEFAULT_MAX_PODS}))
    if not size[PODS]:
        return None  # a node without Pod slots is a mistake in its manifest, which new nodes do not mend
    needed = requests + daemon_set_requests(context, model)
    lacking = needed - size
    if allowed and lacking and _has_more_than_size(context, model, requests.keys() - lacking.keys()):
        larger = partial(_add_larger_nodes_remedy, context, model, _rounded(needed, lacking))
        if (found := prover.find_smallest_number(most, larger)) is not None:
            return found
    told = _rounded(needed | size, {*requests, *lacking})
    return prover.find_smallest_number(
        most, partial(_add_described_nodes_remedy, context, model, told, labels)
    )


def _has_more_than_size(context: SearchContext, model: str, sufficient: Collection[str]) -> bool:
    """Whether new nodes get something from `model`: `sufficient` resources, taints or a topology domain."""
    return bool(sufficient or context.state.nodes.facts(model).taints) or (
        smallest_topology_key(context) != HOSTNAME
    )


def _rounded(amounts: Mapping[str, int], names: Iterable[str]) -> dict[str, int]:
    return {name: round_up_to_quota_unit(name, amounts[name]) for name in sorted(names, key=gpus_first_key)}


def _describe_size(told: Mapping[str, int]) -> str:
    return ", ".join(f"{format_amount(name, amount)} {name}" for name, amount in told.items())


def _add_larger_nodes_remedy(
    context: SearchContext, model: str, told: Mapping[str, int], number: int
) -> Remedy:
    """Return the remedy that adds `number` copies of `model` with the amounts in `told`."""
    daemons, drivers = daemon_set_requests(context, model), NodeDrivers(context, model)
    left = allocatable_after_daemon_sets(context, model)
    left |= {name: to_quantity(name, amount - daemons[name]) for name, amount in told.items()}
    names, edits = list(islice(unused_node_names(context, "new"), number)), list[Edit]()
    for name in names:
        rewrite_as_new_node(name, "", node := deepcopy(context.stored("Node", model)), left)
        edits += [PutObject(node), *drivers.edits_to_copy_to(name)]
    words = f"add {describe_new_nodes(context, {model: number})}, but with {_describe_size(told)}"
    return _new_kind_remedy(words + _daemons_clause(daemons, told), names, edits)


def _add_described_nodes_remedy(
    context: SearchContext, model: str, told: Mapping[str, int], labels: Mapping[str, str], number: int
) -> Remedy:
    """Return the remedy that adds nodes with only `told`, `labels`, and the DaemonSets of `model`."""
    daemons = daemon_set_requests(context, model)
    size = {PODS: _DEFAULT_MAX_PODS, **told}
    left = {name: to_quantity(name, amount - daemons[name]) for name, amount in size.items()}
    names = list(islice(unused_node_names(context, "new"), number))
    nodes = (
        {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": name, "labels": {HOSTNAME: name, **labels}},
            "status": {"allocatable": left},
        }
        for name in names
    )
    words = f"add {format_node_count(number)}"
    words += f" with {_describe_size(told)}" if told else ""
    words += f" labelled {', '.join(f'{key}={value}' for key, value in labels.items())}" if labels else ""
    return _new_kind_remedy(words + _daemons_clause(daemons, told), names, map(PutObject, nodes))


def _daemons_clause(daemons: Counter[str], told: Iterable[str]) -> str:
    return ", including what DaemonSets take" if any(daemons[name] for name in told) else ""


def _new_kind_remedy(words: str, names: Sequence[str], edits: Iterable[Edit]) -> Remedy:
    return Remedy(
        kind=Fix.ADD_NODES,
        phrase=(words,),
        edits=tuple(edits),
        subjects=(f"Node/{names[0]}",),
        before="0",
        after=str(len(names)),
        for_job=len(names),
    )


def _node_size_sort_key(requests: Counter[str], size: Counter[str]) -> tuple[int, list[int]]:
    """Sort node sizes by how few requested resources they lack, then largest first, GPUs leading."""
    return len(requests - size), [-size[name] for name in sorted(requests, key=gpus_first_key)]
