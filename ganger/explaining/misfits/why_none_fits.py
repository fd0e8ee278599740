"""Why Pods of one shape do not fit on any node, as a sentence with the cause and further facts.

The cause that leads is the one whose removal alone gives the Pods that lack a node their places. Among
several, or if none does, the order is that of `_CAUSE_RANKS`, after a cause that rules out all nodes.
"""

from collections.abc import Sequence
from typing import NamedTuple

from ganger.domain.events import NodeReason, ResourceFinding, ShapeFinding
from ganger.domain.kube.phrase import Phrase, Ref, phrase
from ganger.domain.kube.readable_amounts import format_amount_pair, gpus_first_key
from ganger.domain.kube.resources import PODS, find_amount, insufficient_text, resource_in_insufficient_text
from ganger.domain.kube.wording import by_count, compress_names, first_few
from ganger.domain.nodes.plugins.plugin import NodeFilter
from ganger.domain.nodes.plugins.registry import filter_named
from ganger.domain.objects import Pod
from ganger.domain.scheduling.gpu.avoided_nodes import refusals_still_in_force
from ganger.domain.state.state import State
from ganger.explaining.misfits.broken_rules import describe_broken_rule
from ganger.explaining.misfits.devices import device_obstacles
from ganger.explaining.misfits.nearly_suitable import (
    NearNode,
    NodeSuitability,
    describe_nearly_suitable,
    first_waiting_pod,
    suitability_for_shape,
)
from ganger.explaining.misfits.nominees import describe_nominees_in_the_way, nominees_in_the_way
from ganger.explaining.misfits.volumes import volume_obstacles
from ganger.interpreting.describing.avoided_nodes import IS_AVOIDED
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.findings.shortage_words.node_details import describe_nominated_pods

_MAX_REASONS = 2
"""The limit applies if no node is nearly suitable."""

_MAX_OBJECTS = 16

_CAUSE_RANKS = {CauseKind.RESOURCES: 0, CauseKind.CORDONS: 1, CauseKind.TAINTS: 3}
"""Passing causes come first. Rules about other Pods rank 2, and the Pod's own choice of nodes 4."""


class WhyNoneFits(NamedTuple):
    """Why Pods fit on no node: the main `reasons`, and in `on_nodes` remarks on nearly suitable nodes.

    `objects` names these nodes, and the Pods that use the resource lacking there. `remarks` are those of
    the reasons that stay if a count of room replaces the others.
    """

    kind: CauseKind
    reasons: tuple[str | Phrase, ...]
    on_nodes: tuple[Phrase, ...] = ()
    resource: str | None = None
    objects: tuple[str, ...] = ()
    absent: tuple[Ref, ...] = ()
    remarks: tuple[Phrase, ...] = ()

    @property
    def clauses(self) -> tuple[Phrase, ...]:
        """The reasons, then the remarks on nodes. The first clause is the cause."""
        return (*map(phrase, self.reasons), *self.on_nodes)


def explain_why_none_fits(
    state: State, shape: ShapeFinding, now: int, missing: int = 1, *, is_after_own: bool = False
) -> WhyNoneFits:
    """Explain why a set of equal Pods fits on no node. `missing` is how many more the gang needs.

    `is_after_own` means that the attempt had placed other Pods of the gang, which its amounts count as used.
    """
    devices, volumes = device_obstacles(state, shape, now), volume_obstacles(state, shape, now)[:_MAX_REASONS]
    by_devices = not shape.nodes or any(
        _cause_kind(each) is CauseKind.RESOURCE_CLAIMS for each in shape.nodes
    )
    if devices and by_devices:
        misfit, claims = WhyNoneFits(CauseKind.RESOURCE_CLAIMS, ()), devices + volumes
    elif volumes:
        misfit, claims = WhyNoneFits(CauseKind.VOLUMES, (), resource=volumes[0].resource), volumes + devices
    else:
        misfit, claims = _explain_by_filters(state, shape, missing, now, is_after_own), devices
    if nominees := nominees_in_the_way(state, shape):
        misfit = misfit._replace(
            reasons=(*misfit.reasons, describe_nominees_in_the_way(nominees)),
            objects=(*misfit.objects, *(pod.subject for pod in nominees[:_MAX_OBJECTS])),
        )
    objects = (*misfit.objects, *(subject for each in claims for subject in each.objects))
    return misfit._replace(
        reasons=(*misfit.reasons, *(fact for each in claims for fact in each.facts)),
        objects=tuple(dict.fromkeys(objects)),
        absent=tuple(dict.fromkeys(name for each in claims for name in each.absent)),
        remarks=tuple(fact for each in devices if not each.is_about_room for fact in each.facts),
    )


def _explain_by_filters(
    state: State, shape: ShapeFinding, missing: int, now: int, is_after_own: bool
) -> WhyNoneFits:
    if not shape.nodes:
        why = "a scheduler plugin rejects it before trying any node"
        return WhyNoneFits(CauseKind.PLUGIN, (why if shape.total else "there are no nodes", shape.message))
    nodes = suitability_for_shape(state, shape, now)
    if not (true_reasons := _reasons_ignoring_avoided_nodes(state, shape, now)):
        return WhyNoneFits(CauseKind.RESOURCES, (f"each node {IS_AVOIDED}",))
    first, *others = sorted(
        true_reasons, key=lambda reason: _leading_reason_sort_key(shape, nodes, reason, missing)
    )
    kind, resource = _cause_kind(first), lacking_resource_of(shape, first)
    near = [
        each for each in (nodes.nearly_suitable_nodes if nodes else ()) if _should_mention_near_node(each)
    ]
    near.sort(key=lambda each: _is_node_filter_reason(first) and each.kind is not kind)
    rules = [each for each in (first, *others) if _is_rule_about_other_pods(each)]
    if rules and not _is_node_filter_reason(first):
        closed = describe_nearly_suitable(each for each in near if each.kind is not CauseKind.RESOURCES)
        sentences = _describe_reasons(state, shape, nodes, rules, is_after_own)
        reasons = tuple(map(phrase, sentences)) + tuple(
            map(phrase, _describe_full_nodes(shape, true_reasons))
        )
        found = WhyNoneFits(kind, reasons, tuple(closed), resource, near_node_and_pod_subjects(near))
        return _with_nomination_reason(state, found, nodes.blocking_nominated_pods() if nodes else ())
    if near:
        shown = [] if _is_node_filter_reason(first) and near[0].kind is kind else [first]
    elif resource is not None and (nodes is None or nodes.largest_allocatable(resource)):
        shown = [
            first,
            *(each for each in others if _cause_kind(each) is not kind and not _is_node_filter_reason(each)),
        ]
    else:
        shown = [first, *sorted(others, key=lambda reason: _reason_sort_key(shape, reason))]
    if (
        resource
        and nodes
        and first.count < nodes.allowed.sum()
        and not any(each.kind is kind for each in near)
    ):
        # What its other nodes lack.
        shown[1:1] = [each for each in others if lacking_resource_of(shape, each)][:1]
    sentences = _describe_reasons(state, shape, nodes, shown[:_MAX_REASONS], is_after_own)
    found = WhyNoneFits(
        kind,
        sentences,
        tuple(describe_nearly_suitable(near)),
        resource,
        near_node_and_pod_subjects(near),
    )
    return _with_nomination_reason(state, found, nodes.blocking_nominated_pods() if nodes else ())


def _is_rule_about_other_pods(reason: NodeReason) -> bool:
    """Return True for affinity between Pods, a spread constraint, or a host port."""
    kinds = (CauseKind.AFFINITY, CauseKind.TOPOLOGY, CauseKind.PORTS)
    return _cause_kind(reason) in kinds and not _is_node_filter_reason(reason)


def _describe_full_nodes(shape: ShapeFinding, reasons: Sequence[NodeReason]) -> list[str]:
    """Name the resource that most nodes lack. The attempt's figures include nodes that a rule excludes."""
    shortages = [each for each in reasons if lacking_resource_of(shape, each)]
    if not shortages:
        return []
    most = min(shortages, key=lambda reason: _reason_sort_key(shape, reason))
    nodes = by_count(most.count, f"{most.examples[0]} has", "other nodes have")
    return [f"{nodes} too little {lacking_resource_of(shape, most)} left for it"]


def _reasons_ignoring_avoided_nodes(state: State, shape: ShapeFinding, now: int) -> Sequence[NodeReason]:
    """Return the filter reasons, except a `Too many pods` that stands for nodes which the job avoids."""
    pod = first_waiting_pod(state, shape) if state.gpu.setbacks.refusals else None
    if pod is None or (entity := state.entity_of(pod)) is None:
        return shape.nodes
    skipped = len(refusals_still_in_force(state, entity, now))
    return [each for each in shape.nodes if each.reason != insufficient_text(PODS) or each.count > skipped]


def _leading_reason_sort_key(
    shape: ShapeFinding, nodes: NodeSuitability | None, reason: NodeReason, missing: int
) -> tuple[object, ...]:
    """Return a sort key that puts first the filter reason whose removal alone would let the Pods fit.

    Without `nodes`, reasons about resources or other Pods come before those about labels and taints.
    """
    if nodes is None:
        return _is_node_filter_reason(reason), _reason_sort_key(shape, reason)
    return (
        nodes.extra_pods_without_filter(reason) < missing,
        not nodes.refused_nodes_by_filter[reason.filter].all(),
        _CAUSE_RANKS.get(_cause_kind(reason), 4 if _is_node_filter_reason(reason) else 2),
        lacking_resource_of(shape, reason) != nodes.scarcest_resource,
        _reason_sort_key(shape, reason),
    )


def _is_node_filter_reason(reason: NodeReason) -> bool:
    return isinstance(filter_named(reason.filter), NodeFilter)


def _with_nomination_reason(state: State, misfit: WhyNoneFits, pods: Sequence[Pod]) -> WhyNoneFits:
    """Add the reason that capacity which looks free is reserved for the nominated `pods`."""
    if not pods:
        return misfit
    where = first_few(compress_names(sorted({str(pod.nominated) for pod in pods})))
    preemptors = [Ref.parse(pod.subject) for pod in pods if pod.key in state.nominated]
    daemon_pods = [Ref.parse(pod.subject) for pod in pods if pod.key not in state.nominated]
    which = describe_nominated_pods(preemptors, daemon_pods)
    return misfit._replace(
        reasons=(*misfit.reasons, (f"capacity on {where} is reserved for ", *which)),
        objects=(*misfit.objects, *(pod.subject for pod in pods[:_MAX_OBJECTS])),
    )


def _should_mention_near_node(near: NearNode) -> bool:
    """Return True unless the node is too small, or the Pod does not select it."""
    return bool(near.pods) or near.kind not in (CauseKind.RESOURCES, CauseKind.AFFINITY)


def near_node_and_pod_subjects(near: Sequence[NearNode]) -> tuple[str, ...]:
    """Return `Kind/key` of the first nearly suitable nodes, and of the Pods that take the room there."""
    shown = near[:_MAX_OBJECTS]
    pods = dict.fromkeys(pod.subject for each in shown for pod in each.pods)
    return (*(f"Node/{each.node}" for each in shown), *pods)


def _cause_kind(reason: NodeReason) -> CauseKind:
    plugin = filter_named(reason.filter)
    return CauseKind.PLUGIN if plugin is None else CauseKind(plugin.cause)


def _describe_reasons(
    state: State,
    shape: ShapeFinding,
    nodes: NodeSuitability | None,
    reasons: Sequence[NodeReason],
    is_after_own: bool,
) -> tuple[Phrase, ...]:
    """Describe why nodes are ruled out, with names and amounts."""
    facts: list[Phrase] = []
    for reason in reasons:
        scarce = next((one for one in shape.resources if insufficient_text(one.name) == reason.reason), None)
        plugin, where = filter_named(reason.filter), _describe_node_count(shape, reason)
        if scarce is not None:
            facts.append((_describe_scarce_resource(shape, nodes, reason, scarce, is_after_own),))
        elif plugin is not None and plugin.node_is:
            facts.append((f"{where} {by_count(reason.count, 'is', 'are')} {plugin.node_is}",))
        else:
            facts += describe_broken_rule(state, shape, reason, where)
    return tuple(dict.fromkeys(facts))


def _describe_scarce_resource(
    shape: ShapeFinding,
    nodes: NodeSuitability | None,
    reason: NodeReason,
    scarce: ResourceFinding,
    is_after_own: bool,
) -> str:
    where, one = _describe_node_count(shape, reason), reason.count == 1
    free = int(scarce.free_on_best_node) if nodes is None else nodes.usable_free_amounts(scarce).on_best_node
    asked, best = format_amount_pair(scarce.name, scarce.asked, free)
    if free >= int(scarce.asked):
        if nodes is not None and not one and reason.count < (usable := nodes.allowed.sum()) < shape.total:
            where = f"{reason.count} of the {usable} eligible nodes"
        left = "left for it" if is_after_own else "free"
        return f"{where} {'has' if one else 'have'} less than {asked} {scarce.name} {left}"
    if nodes is not None and (too_large := describe_oversized_request(nodes, scarce.name, int(scarce.asked))):
        return too_large
    if is_after_own:
        if nodes is None or (free := nodes.most_free_on_usable_node(scarce.name)) >= int(scarce.asked):
            return f"it requests {asked} {scarce.name}, and no node has that much left for it"
        asked, best = format_amount_pair(scarce.name, scarce.asked, free)
    which = "the best node"
    if nodes is not None:
        frees = nodes.free_per_node(scarce.name)
        if free < (most := int(frees[nodes.allowed].max(initial=0))) < int(scarce.asked):
            asked, best = format_amount_pair(scarce.name, scarce.asked, free := most)
        if nodes.fits_on_disallowed_node or frees.max(initial=0) > free:
            which = "the best eligible node"
    return f"it requests {asked} {scarce.name}, and {which} has {best} free"


def describe_oversized_request(nodes: NodeSuitability, resource: str, amount: int) -> str:
    """Describe a request that is larger than each node that the Pod may use; empty if it is not."""
    if not 0 < nodes.largest_allocatable(resource) < amount:
        return ""
    asked, largest = format_amount_pair(resource, amount, nodes.largest_allocatable(resource))
    which = "the largest node" if nodes.allowed.all() else "the largest eligible node"
    return f"it requests {asked} {resource}, and {which} has only {largest} in total"


def describe_main_reason(shape: ShapeFinding) -> str:
    """Describe the filter reason that rejects the most nodes, with the number of these nodes."""
    if not shape.nodes:
        return shape.message
    most = min(shape.nodes, key=lambda reason: _reason_sort_key(shape, reason))
    return f"{most.reason} on {_describe_node_count(shape, most)}"


def _describe_node_count(shape: ShapeFinding, reason: NodeReason) -> str:
    if reason.count == shape.total:
        return by_count(shape.total, "the only node", f"all {shape.total} nodes")
    return reason.examples[0] if reason.count == 1 else f"{reason.count} of {shape.total} nodes"


def _reason_sort_key(shape: ShapeFinding, reason: NodeReason) -> tuple[int, tuple[int, str], str]:
    """Sort filter reasons by the number of rejected nodes, most first; on a tie GPUs before cpu."""
    resource = lacking_resource_of(shape, reason)
    return (-reason.count, (3, "") if resource is None else gpus_first_key(resource), reason.reason)


def lacking_resource_of(shape: ShapeFinding, reason: NodeReason) -> str | None:
    name = resource_in_insufficient_text(reason.reason)
    return None if name is None or find_amount(shape.requests, name) is None else name
