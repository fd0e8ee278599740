"""Why Pods of one shape do not fit on any node, as clauses of a sentence.

The cause that leads is the one whose removal alone gives the Pods that lack a node their places. Among
several, or if none does, the order is that of `_LEADING`, after a cause that rules out all nodes.
"""

from collections.abc import Sequence
from typing import NamedTuple

from ganger.domain.describing.avoided_nodes import IS_AVOIDED
from ganger.domain.describing.figures import CauseKind
from ganger.domain.findings.phrase import Listed, Phrase, phrase
from ganger.domain.kube.readable_amounts import readable_pair, scarce_first
from ganger.domain.kube.resources import PODS, shortage
from ganger.domain.kube.wording import compressed, named, number_of
from ganger.domain.log.events import NodeReason, ShapeFinding
from ganger.domain.nodes.plugins.inter_pod_affinity import REPELLED
from ganger.domain.nodes.plugins.plugin import NodeFilter
from ganger.domain.nodes.plugins.registry import filter_named
from ganger.domain.scheduling.gpu.avoided_nodes import refusals_to_skip
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.why.explaining.misfits.devices import device_obstacles
from ganger.why.explaining.misfits.nearly_suitable import (
    NearNode,
    Suitability,
    clauses,
    suitability,
    waiting_pod,
)
from ganger.why.explaining.misfits.obstacles import of_filter
from ganger.why.explaining.misfits.volumes import volume_obstacles

_SAID = 2
"""How many reasons are given if no node is nearly suitable."""

_MOST_OBJECTS = 16

_LEADING = {CauseKind.RESOURCES: 0, CauseKind.CORDONS: 1, CauseKind.TAINTS: 3}
"""What passes by itself comes first. Rules about other Pods are 2, and its own choice of nodes is 4."""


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
    absent: tuple[str, ...] = ()

    @property
    def clauses(self) -> tuple[Phrase, ...]:
        """All of it, for one sentence."""
        return (*map(phrase, self.reasons), *self.on_nodes)


def misfit_of(state: State, shape: ShapeFinding, now: int, missing: int = 1) -> WhyNoneFits:
    """Why the Pods of `shape` do not fit, with the current nodes. `missing` more of them have to."""
    devices, volumes = device_obstacles(state, shape, now), volume_obstacles(state, shape, now)[:_SAID]
    by_devices = not shape.nodes or any(_kind(each) is CauseKind.RESOURCE_CLAIMS for each in shape.nodes)
    if devices and by_devices:
        found, claims = WhyNoneFits(CauseKind.RESOURCE_CLAIMS, ()), devices + volumes
    elif volumes:
        found, claims = WhyNoneFits(CauseKind.VOLUMES, (), resource=volumes[0].resource), volumes + devices
    else:
        found, claims = _without_claims(state, shape, missing, now), devices
    objects = (*found.objects, *(subject for each in claims for subject in each.objects))
    return found._replace(
        reasons=(*found.reasons, *(each.text for each in claims)),
        objects=tuple(dict.fromkeys(objects)),
        absent=tuple(dict.fromkeys(name for each in claims for name in each.absent)),
    )


def _without_claims(state: State, shape: ShapeFinding, missing: int, now: int) -> WhyNoneFits:
    if not shape.nodes:
        return WhyNoneFits(CauseKind.PLUGIN, (shape.message,))
    nodes = suitability(state, shape, now)
    if not (true_reasons := _without_skipped(state, shape, now)):
        return WhyNoneFits(CauseKind.RESOURCES, (f"each node {IS_AVOIDED}",))
    first, *others = sorted(true_reasons, key=lambda reason: _rank(shape, nodes, reason, missing))
    kind, resource = _kind(first), resource_of(shape, first)
    near = [each for each in (nodes.near if nodes else ()) if _is_worth_naming(each, kind)]
    near.sort(key=lambda each: _is_of_node(first) and each.kind is not kind)
    if near:
        said = [] if _is_of_node(first) and near[0].kind is kind else [first]
    elif resource is not None and (nodes is None or nodes.largest(resource)):
        said = [first, *(each for each in others if _kind(each) is not kind and not _is_of_node(each))]
    else:
        said = [first, *sorted(others, key=lambda reason: _most_first(shape, reason))]
    if (
        resource
        and nodes
        and first.count < nodes.allowed.sum()
        and not any(each.kind is kind for each in near)
    ):
        said[1:1] = [each for each in others if resource_of(shape, each)][:1]  # what its other nodes lack
    reasons = dict.fromkeys(_reason(state, shape, nodes, reason) for reason in said[:_SAID])
    found = WhyNoneFits(kind, tuple(reasons), tuple(clauses(near)), resource, objects_of(near))
    return _with_reserved(found, nodes.reserved_by() if nodes else ())


def _without_skipped(state: State, shape: ShapeFinding, now: int) -> Sequence[NodeReason]:
    """The reasons of `shape`. A node that the job skips has no Pod slots in an attempt, but lacks none."""
    pod = waiting_pod(state, shape) if state.gpu.setbacks.refusals else None
    if pod is None or (entity := state.entity_of(pod)) is None:
        return shape.nodes
    skipped = len(refusals_to_skip(state, entity, now))
    return [each for each in shape.nodes if each.reason != shortage(PODS) or each.count > skipped]


def _rank(
    shape: ShapeFinding, nodes: Suitability | None, reason: NodeReason, missing: int
) -> tuple[object, ...]:
    """Without `nodes`, it is only known that a reason of a later filter is about nodes which it may use."""
    if nodes is None:
        return _is_of_node(reason), _most_first(shape, reason)
    return (
        nodes.gain_without(reason) < missing,
        not nodes.refused_by[reason.filter].all(),
        _LEADING.get(_kind(reason), 4 if _is_of_node(reason) else 2),
        resource_of(shape, reason) != nodes.scarce,
        _most_first(shape, reason),
    )


def _is_of_node(reason: NodeReason) -> bool:
    return isinstance(filter_named(reason.filter), NodeFilter)


def _with_reserved(found: WhyNoneFits, pods: Sequence[Pod]) -> WhyNoneFits:
    """`found`, and that nominated `pods` have the room which looks free."""
    if not pods:
        return found
    where = named(compressed(sorted({str(pod.nominated) for pod in pods})))
    which = Listed.of(*(pod.subject for pod in pods))
    return found._replace(
        reasons=(*found.reasons, (f"capacity on {where} is reserved for ", which, ", by nomination")),
        objects=(*found.objects, *(pod.subject for pod in pods[:_MOST_OBJECTS])),
    )


def _is_worth_naming(near: NearNode, leading: CauseKind) -> bool:
    """A node that is too small is not. One with other labels is only if those that it selects lack room."""
    if near.kind is CauseKind.AFFINITY:
        return leading is CauseKind.RESOURCES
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
            if nodes is not None and not one and reason.count < (usable := nodes.allowed.sum()) < shape.total:
                where = f"{reason.count} of the {usable} nodes it may use"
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
