"""Why Pods of one shape do not fit on any node, as clauses of a sentence."""

from collections.abc import Sequence
from typing import NamedTuple

from ganger.domain.explaining.devices.obstacles import device_obstacles
from ganger.domain.explaining.figures import CauseKind
from ganger.domain.explaining.misfits.nearly_suitable import (
    NearNode,
    Suitability,
    clauses,
    suitability,
)
from ganger.domain.explaining.misfits.obstacles import of_filter
from ganger.domain.explaining.volumes.obstacles import volume_obstacles
from ganger.domain.findings.phrase import Listed, Phrase, phrase
from ganger.domain.kube.node_names import compressed
from ganger.domain.kube.readable_amounts import readable_pair, scarce_first
from ganger.domain.kube.resources import shortage
from ganger.domain.kube.wording import named, number_of
from ganger.domain.log.events import NodeReason, ShapeFinding
from ganger.domain.nodes.plugins.inter_pod_affinity import REPELLED
from ganger.domain.nodes.plugins.plugin import NodeFilter
from ganger.domain.nodes.plugins.registry import filter_named
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State

_SAID = 2
"""How many reasons are given if no node is nearly suitable."""

_MOST_OBJECTS = 16


class WhyNoneFits(NamedTuple):
    """Why Pods do not fit: `reasons` for most nodes, and what is in the way `on_nodes` that are nearly
    suitable.

    `objects` are the subjects of these nodes, and of the Pods that use what is missing there.
    """

    kind: CauseKind
    reasons: tuple[str | Phrase, ...]
    on_nodes: tuple[Phrase, ...] = ()
    resource: str | None = None
    objects: tuple[str, ...] = ()

    @property
    def clauses(self) -> tuple[Phrase, ...]:
        """All of it, for one sentence."""
        return (*map(phrase, self.reasons), *self.on_nodes)


def misfit_of(state: State, shape: ShapeFinding) -> WhyNoneFits:
    """Why the Pods of `shape` do not fit, with the current nodes."""
    devices, volumes = device_obstacles(state, shape), volume_obstacles(state, shape)[:_SAID]
    by_devices = not shape.nodes or any(_kind(each) is CauseKind.RESOURCE_CLAIMS for each in shape.nodes)
    if devices and by_devices:
        found, claims = WhyNoneFits(CauseKind.RESOURCE_CLAIMS, ()), devices + volumes
    elif volumes:
        found, claims = WhyNoneFits(CauseKind.VOLUMES, (), resource=volumes[0].resource), volumes + devices
    else:
        found, claims = _without_claims(state, shape), devices
    objects = (*found.objects, *(subject for each in claims for subject in each.objects))
    return found._replace(
        reasons=(*found.reasons, *(each.text for each in claims)), objects=tuple(dict.fromkeys(objects))
    )


def _without_claims(state: State, shape: ShapeFinding) -> WhyNoneFits:
    ranked = sorted(shape.nodes, key=lambda reason: _most_first(shape, reason))
    if not ranked:
        return WhyNoneFits(CauseKind.PLUGIN, (shape.message,))
    nodes = suitability(state, shape)
    if nodes is None:
        return _by_reasons(state, shape, None, ranked)
    return _with_reserved(_by_nodes(state, shape, nodes, ranked), nodes.reserved_by())


def _with_reserved(found: WhyNoneFits, pods: Sequence[Pod]) -> WhyNoneFits:
    """`found`, and that nominated `pods` have the room which looks free."""
    if not pods:
        return found
    where = named(compressed(sorted({str(pod.nominated) for pod in pods})))
    which = Listed.of(*(pod.subject for pod in pods))
    return found._replace(
        reasons=(*found.reasons, (f"room on {where} is reserved for ", which, ", by nomination")),
        objects=(*found.objects, *(pod.subject for pod in pods[:_MOST_OBJECTS])),
    )


def _by_nodes(
    state: State, shape: ShapeFinding, nodes: Suitability, ranked: Sequence[NodeReason]
) -> WhyNoneFits:
    """The first of the `ranked` reasons, and the nearly suitable nodes."""
    decisive = _on_allowed_nodes(shape, ranked, nodes)
    first = (decisive or ranked)[0]
    near = [each for each in nodes.near if _is_worth_naming(each, first)]
    if not near:
        return _by_reasons(state, shape, nodes, decisive or ranked)
    said_by_nodes = not decisive and _kind(first) in {each.kind for each in near}
    return WhyNoneFits(
        kind=near[0].kind if said_by_nodes else _kind(first),
        reasons=() if said_by_nodes else (_reason(state, shape, nodes, first),),
        on_nodes=tuple(clauses(near)),
        resource=resource_of(shape, first),
        objects=objects_of(near),
    )


def _by_reasons(
    state: State, shape: ShapeFinding, nodes: Suitability | None, reasons: Sequence[NodeReason]
) -> WhyNoneFits:
    """The first of `reasons`, if no node is nearly suitable."""
    said = dict.fromkeys(_reason(state, shape, nodes, reason) for reason in reasons[:_SAID])
    return WhyNoneFits(_kind(reasons[0]), tuple(said), resource=resource_of(shape, reasons[0]))


def _on_allowed_nodes(
    shape: ShapeFinding, reasons: Sequence[NodeReason], nodes: Suitability
) -> list[NodeReason]:
    """Those of `reasons` that are about nodes which the Pod may use, and of resources only the scarce one.

    Empty if no such node has any of it: then the Pod lacks suitable nodes, and not free ones.
    """
    if nodes.scarce is None or not nodes.is_offered(nodes.scarce):
        return []
    short = shortage(nodes.scarce)
    if all(reason.reason != short for reason in reasons):
        return []
    return [
        reason
        for reason in reasons
        if reason.reason == short
        or (resource_of(shape, reason) is None and not isinstance(filter_named(reason.filter), NodeFilter))
    ]


def _is_worth_naming(near: NearNode, first: NodeReason) -> bool:
    """Whether a node must be named beside the `first` reason, which says that nodes are too small or have
    other labels."""
    if near.kind is CauseKind.AFFINITY:
        return _kind(first) is not CauseKind.AFFINITY
    return bool(near.pods) or near.kind is not CauseKind.RESOURCES


def objects_of(near: Sequence[NearNode]) -> tuple[str, ...]:
    """The subjects of the first of these nodes, and of the Pods that use what is missing there."""
    shown = near[:_MOST_OBJECTS]
    pods = dict.fromkeys(pod.subject for each in shown for pod in each.pods)
    return (*(f"Node/{each.node}" for each in shown), *pods)


def _kind(reason: NodeReason) -> CauseKind:
    plugin = filter_named(reason.filter)
    return CauseKind.PLUGIN if plugin is None else CauseKind(plugin.cause)


def _reason(state: State, shape: ShapeFinding, nodes: Suitability | None, reason: NodeReason) -> str | Phrase:
    """Why most nodes are ruled out, with names and amounts."""
    scarce = next((each for each in shape.resources if shortage(each.name) == reason.reason), None)
    where, one = _where(shape, reason), reason.count == 1
    if scarce is not None:
        free = int(scarce.free_on_best_node) if nodes is None else nodes.left(scarce).on_best_node
        asked, best = readable_pair(scarce.name, scarce.asked, free)
        if free >= int(scarce.asked):
            return f"{where} {'has' if one else 'have'} less than {asked} {scarce.name} free"
        if nodes is not None and 0 < nodes.largest(scarce.name) < int(scarce.asked):
            asked, largest = readable_pair(scarce.name, scarce.asked, nodes.largest(scarce.name))
            which = "the largest node" if nodes.allowed.all() else "the largest node it may use"
            return f"it requests {asked} {scarce.name}, {which} has only {largest} in total"
        which = "the best node" if nodes is None or not nodes.fits_elsewhere else "the best node it may use"
        return f"it requests {asked} {scarce.name}, {which} has {best} free"
    plugin = filter_named(reason.filter)
    if plugin is not None and plugin.node_is:
        return f"{where} {'is' if one else 'are'} {plugin.node_is}"
    rules = of_filter(state, shape, reason.filter)
    return rules[-1 if reason.reason == REPELLED else 0] if rules else f"{reason.reason} on {where}"


def short_of(shape: ShapeFinding) -> str:
    """The reason that most nodes give for a shape."""
    if not shape.nodes:
        return shape.message
    most = min(shape.nodes, key=lambda reason: _most_first(shape, reason))
    return f"{most.reason} on {_where(shape, most)}"


def _where(shape: ShapeFinding, reason: NodeReason) -> str:
    if reason.count == shape.total:
        return number_of(shape.total, "the only node", f"all {shape.total} nodes")
    return reason.examples[0] if reason.count == 1 else f"{reason.count} of {shape.total} nodes"


def _most_first(shape: ShapeFinding, reason: NodeReason) -> tuple[int, tuple[int, str], str]:
    """The sort key for reasons: those of most nodes first, of equals GPUs and the like before cpu."""
    resource = resource_of(shape, reason)
    return (-reason.count, (3, "") if resource is None else scarce_first(resource), reason.reason)


def resource_of(shape: ShapeFinding, reason: NodeReason) -> str | None:
    """The requested resource that `reason` is about, if any."""
    return next((name for name, _ in shape.requests if shortage(name) == reason.reason), None)
