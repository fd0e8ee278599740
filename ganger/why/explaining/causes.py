"""The cause why a tree, or a group by itself, is gated or was refused."""

from collections.abc import Sequence

from msgspec.structs import replace

from ganger.domain.describing.figures import CauseKind
from ganger.domain.describing.next_try import missing_below, uncounted
from ganger.domain.findings.phrase import Phrase, phrase
from ganger.domain.kube.messages import NEEDED_MEMBER
from ganger.domain.kube.readable_amounts import readable
from ganger.domain.kube.wording import number_of, so_many
from ganger.domain.log.events import GroupFinding, ShapeFinding
from ganger.domain.scheduling.gpu.rack import affinity_topology_key
from ganger.domain.state.group_forest import Chain, Tree
from ganger.domain.state.objects import POD_GROUP, Group
from ganger.domain.state.state import State
from ganger.why.explaining.analysis import RootCause
from ganger.why.explaining.misfits.closed_nodes import closed_clauses, closed_domains_of
from ganger.why.explaining.misfits.nearly_suitable import (
    clauses,
    suitability,
    waiting_pod,
)
from ganger.why.explaining.misfits.why_none_fits import WhyNoneFits, misfit_of, objects_of, resource_of
from ganger.why.explaining.question import Question
from ganger.why.explaining.recorded_attempt import FindingsByGroup, lacks_places_for_more, names
from ganger.why.explaining.topology_domains import best_domain, domains_line, kind_of_domain

_OF_CLAIMS = (CauseKind.VOLUMES, CauseKind.RESOURCE_CLAIMS)


def cause_of_hold(question: Question, group: Group) -> RootCause | None:
    """Why a gated tree is not in the queue: the path to the first group that lacks something itself.

    If a parent does not exist, the path ends there. None for a group that is in no tree.
    """
    chain = question.state.forest.ancestor_chain(group.kind, group.key)
    root = chain.root
    if root is None:
        return _gap_above(chain)
    if root.kind == POD_GROUP:
        return None
    path = _lacking(question.state, question.state.forest.tree(root))
    if not path:
        return None
    last = path[-1]
    gated = last.kind == POD_GROUP and bool(question.state.members_of(last.key).gated)
    why = uncounted(question.state, last) if last.kind == POD_GROUP else ()
    said = (held(question, last), *why)
    return RootCause(
        kind=CauseKind.GATES if gated else CauseKind.MINIMUM,
        path=tuple(each.subject for each in path),
        clauses=tuple(map(phrase, said)),
    )


def _gap_above(chain: Chain) -> RootCause | None:
    if chain.missing is None or len(chain.groups) < 2:
        return None
    last = chain.groups[-1]
    return RootCause(
        kind=CauseKind.MISSING_GROUP,
        path=(chain.missing, *(each.subject for each in reversed(chain.groups))),
        clauses=((f"{last.parent}, the parent of {last.kind} {last.name}, does not exist",),),
    )


def _lacking(state: State, tree: Tree) -> list[Group]:
    """The path from a group down to the first one with scheduling gates or, if there are none, without a
    quorum. Empty if nothing is missing."""
    if tree.group.kind == POD_GROUP:
        lacks = bool(state.members_of(tree.group.key).gated) or not state.forest.has_quorum(tree.group)
        return [tree.group] if lacks else []
    below = [way for child in tree.children if (way := _lacking(state, child))]
    gated = [way for way in below if way[-1].kind == POD_GROUP and state.members_of(way[-1].key).gated]
    if gated:
        return [tree.group, *gated[0]]
    if state.forest.has_quorum(tree.group):
        return []
    return [tree.group, *(below[0] if below else ())]


def cause_of_refusal(state: State, found: FindingsByGroup, group: Group, now: int) -> RootCause | None:
    """Why the tree of `group`, or `group` alone, was refused; None if it was not."""
    root = state.forest.ancestor_chain(group.kind, group.key).root
    if root is None:
        return None
    last = found.groups.get(root.subject)
    if last is None or last.status != "Unschedulable":
        return None
    has_enough = last.scheduled >= last.minimum and root.kind != POD_GROUP
    return _cause(state, found, _beyond(found, last) if has_enough else _way_down(found, [last]), now)


def _way_down(found: FindingsByGroup, path: list[GroupFinding]) -> list[GroupFinding]:
    """Extend `path`, which ends with a refused group, to the group that caused the refusal."""
    while (below := _decisive_child(found, path[-1])) is not None:
        path = [*path, below]
    return path


def _beyond(found: FindingsByGroup, root: GroupFinding) -> list[GroupFinding]:
    """The path from a root that has its minimum to the group that still waits.

    That is the last group that was refused although its Pods were tried, else the first PodGroup with members
    beyond its minimum, else a group that lacks Pods.
    """
    refused = [
        _way_down(found, [*reversed(found.ancestors(each)), each])
        for each in found.groups.values()
        if each is not root and found.refused_with(each) is None and _has_enough(found, each.parent)
    ]
    tried = [path for path in refused if path[-1].group in found.shapes]
    late = next(filter(lacks_places_for_more, found.groups.values()), None)
    if not tried and late is not None:
        return [*reversed(found.ancestors(late)), late]
    return (tried or refused or [[root]])[-1]


def _has_enough(found: FindingsByGroup, group: str | None) -> bool:
    above = found.groups[str(group)]
    return above.scheduled >= above.minimum


def _decisive_child(found: FindingsByGroup, above: GroupFinding) -> GroupFinding | None:
    """The last child of a refused group that was refused by itself. After it, the minimum could not be
    reached."""
    own = [
        each
        for each in found.groups.values()
        if each.parent == above.group and each.status == "Unschedulable" and found.refused_with(each) is None
    ]
    return own[-1] if own else None


def _cause(state: State, found: FindingsByGroup, path: list[GroupFinding], now: int) -> RootCause:
    last = path[-1]
    shapes = found.shapes.get(last.group, ())
    held = next((each for each in reversed(path) if each.topology_key is not None), None)
    best = None if held is None else best_domain(held)
    late = last.untried if lacks_places_for_more(last) else ()
    pods = late if not shapes else shapes[0].pods
    domain, misfit = (
        None if held is None else held.domain,
        _misfit(state, last, shapes, now, alone=held is None),
    )
    if last.placements and best is not None:
        domain = best.domain
        text = domains_line(last, where=_inside(path[:-1]))
        said = (text, *_where_others_run(state, last), *(misfit.reasons if misfit.kind in _OF_CLAIMS else ()))
        misfit = WhyNoneFits(CauseKind.TOPOLOGY, said, resource=best.resource or misfit.resource)
    first, *more = misfit.clauses
    more += _by_affinity(state, held)
    if held is not None and held.placements and not misfit.on_nodes:
        more += _closed_nodes(state, held, shapes, now)
    if not last.placements and (where := _inside(path)):
        first = (*first, f",{where}")
    return RootCause(
        kind=misfit.kind,
        path=tuple(each.group for each in path),
        clauses=(first, *more),
        objects=misfit.objects,
        absent=misfit.absent,
        pods=names(pods),
        resource=misfit.resource,
        domain=domain,
        topology_key=None if held is None else held.topology_key,
    )


def _by_affinity(state: State, held: GroupFinding | None) -> list[Phrase]:
    """Says so if the group `held` must be in one domain only because of its members' affinity."""
    group = None if held is None or state.policy is None else state.group_of(held.group)
    if held is None or group is None or group.kind != POD_GROUP or group.topology_key is not None:
        return []
    if (key := affinity_topology_key(state, group)) is None or key != held.topology_key:
        return []
    return [(f"the required Pod affinity among its members keeps them in one {kind_of_domain(key)}",)]


def _closed_nodes(state: State, held: GroupFinding, shapes: Sequence[ShapeFinding], now: int) -> list[Phrase]:
    """The tainted or cordoned nodes that keep the group `held` out of a domain in which it was tried."""
    group, pod = state.group_of(held.group), waiting_pod(state, shapes[0]) if shapes else None
    if group is None or pod is None:
        return []
    tried = {each.domain for each in held.placements}
    found = [each for each in closed_domains_of(state, group, pod, now) if each.name in tried]
    return closed_clauses(found[0], held.topology_key, pod.spec.shape.tolerations) if found else []


def _inside(path: Sequence[GroupFinding]) -> str:
    """The domain in which the groups of `path` were last tried, as ` in rack r1`; empty if there is none."""
    held = next((each for each in reversed(path) if each.topology_key is not None), None)
    if held is None or held.domain is None:
        return ""
    return f" in {kind_of_domain(str(held.topology_key))} {held.domain}"


def _where_others_run(state: State, last: GroupFinding) -> tuple[str, ...]:
    """The note that only one domain was tried because members already run there; empty if there are none."""
    kind, _, key = last.group.partition("/")
    nodes = {pod.node for pod in state.bound_below(kind, key)}
    held = {
        state.nodes.facts(node).labels.get(str(last.topology_key))
        for node in nodes
        if node is not None and node in state.node_records
    }
    if len(last.placements) != 1 or held != {last.placements[0].domain}:
        return ()
    return (f"members already run in {last.placements[0].domain}, so the others must run there, too",)


def _misfit(
    state: State, last: GroupFinding, shapes: Sequence[ShapeFinding], now: int, *, alone: bool
) -> WhyNoneFits:
    """Why the members of a PodGroup do not fit. `alone`: no group above it, nor itself, must be in one
    domain."""
    if not shapes:
        unlabelled = last.topology_key is not None and last.domain is None and last.refused_with is None
        return WhyNoneFits(CauseKind.TOPOLOGY if unlabelled else CauseKind.MINIMUM, _untried(state, last))
    shape = shapes[-1] if last.text == NEEDED_MEMBER else shapes[0]
    found = misfit_of(state, shape, now, max(last.minimum - last.scheduled, 1))
    is_about_room = alone and found.kind in (CauseKind.RESOURCES, *_OF_CLAIMS)
    if is_about_room and (needed := _nodes_needed(state, last, shape, now)) is not None:
        return needed
    if last.created == 1:
        return found
    first, *more = found.clauses
    return found._replace(reasons=((*_had(last, names(shape.pods)[0]), ": ", *first), *more), on_nodes=())


def _nodes_needed(state: State, last: GroupFinding, shape: ShapeFinding, now: int) -> WhyNoneFits | None:
    """How much room a group needs and how much there is, if one of its equal members fits on each node.

    These are nodes if none of them could ever have two of its members."""
    members = state.members_of(last.group.partition("/")[2])
    nodes = suitability(state, shape, now)
    shapes = {state.pods[key].spec.shape for key in members.pending}
    if nodes is None or nodes.scarce is None or len(shapes) > 1 or members.bound:
        return None
    if nodes.scarce not in {resource_of(shape, reason) for reason in shape.nodes}:
        return None
    places = nodes.places[nodes.allowed].tolist()
    if max(places, default=0) != 1 or sum(places) != last.scheduled or last.scheduled >= last.minimum:
        return None
    amount = int(dict(shape.requests)[nodes.scarce])
    asked = readable(nodes.scarce, amount)
    if nodes.largest(nodes.scarce) >= 2 * amount:
        needed = f"it needs room for {last.minimum} Pods with {asked} {nodes.scarce} each"
        text = f"{needed}, there is room for {last.scheduled}"
    else:
        have = f"{last.scheduled} {number_of(last.scheduled, 'has', 'have')} that"
        text = f"it needs {last.minimum} nodes with {asked} {nodes.scarce} free, {have}"
    return WhyNoneFits(
        CauseKind.RESOURCES,
        (text,),
        on_nodes=tuple(clauses(nodes.near)),
        resource=nodes.scarce,
        objects=objects_of(nodes.near),
    )


def cause_of_misfit(state: State, shape: ShapeFinding, now: int) -> RootCause | None:
    """Why a single Pod does not fit on any node; None if only Kubernetes' text says why."""
    misfit = misfit_of(state, shape, now)
    if not shape.nodes and misfit.kind is CauseKind.PLUGIN:
        return None
    return RootCause(
        kind=misfit.kind,
        path=tuple(f"Pod/{key}" for key in shape.pods),
        clauses=misfit.clauses,
        objects=misfit.objects,
        absent=misfit.absent,
        pods=names(shape.pods),
        resource=misfit.resource,
    )


def cause_of_failed_filter(state: State, shape: ShapeFinding, now: int) -> RootCause | None:
    """Why a filter has failed for the member in `shape`; None if only Kubernetes' text says why."""
    cause, pod = cause_of_misfit(state, shape, now), state.pods.get(shape.pods[0])
    if cause is None or pod is None or pod.group is None:
        return None
    groups = state.forest.ancestor_chain(POD_GROUP, pod.group).groups
    return replace(cause, path=tuple(each.subject for each in reversed(groups)))


def _had(last: GroupFinding, pod: str) -> Phrase:
    """How many Pods of a group fit before `pod`, which does not fit on any node.

    The name is a part of its own, so that an equal gang can put the name of its Pod there.
    """
    if last.text == NEEDED_MEMBER:
        return pod, " belongs to the minimum, since no other member can replace it, and does not fit"
    if not last.scheduled:
        return f"it needs {last.minimum} Pods, " if last.minimum > 1 else "", pod, " does not fit"
    verb = number_of(last.scheduled, "fits", "fit")
    if last.scheduled >= last.minimum == 1 and last.policy == "gang":
        return f"{last.scheduled} of its {so_many(last.created, 'Pod')} {verb}, ", pod, " does not"
    if last.scheduled >= last.minimum:
        return f"it has the {so_many(last.minimum, 'Pod')} it needs, ", pod, " does not fit"
    return f"{last.scheduled} of the {last.minimum} Pods it needs {verb}, ", pod, " does not"


def _untried(state: State, last: GroupFinding) -> tuple[str | Phrase, ...]:
    """Why a group was refused although all its Pods that were tried fit."""
    if last.topology_key is not None and last.domain is None and last.refused_with is None:
        is_empty = any(last.topology_key in state.nodes.facts(name).labels for name in state.nodes.names())
        return (f"no node has {'a value for ' if is_empty else ''}the label {last.topology_key}",)
    if lacks_places_for_more(last):
        return (_had(last, names(last.untried)[0]),)
    kind, _, key = last.group.partition("/")
    within_reach = last.scheduled + last.remaining
    if kind != POD_GROUP or within_reach >= last.minimum:
        return (last.text,)
    text = f"only {within_reach} of the {last.minimum} Pods it needs can be tried"
    group = state.groups.get(key)
    return (text, *(() if group is None else uncounted(state, group)))


def held(question: Question, group: Group) -> str:
    """What a gated group lacks. If it lacks nothing itself, it waits for the rest of its tree."""
    state = question.state
    gated = state.members_of(group.key).gated if group.kind == POD_GROUP else {}
    if gated:
        return f"{len(gated)} Pod{'s have' if len(gated) > 1 else ' has'} scheduling gates"
    lacking = missing_below(state, group)
    if lacking:
        return f"lacks {', '.join(lacking)}"
    return "has its quorum, waits for other groups"
