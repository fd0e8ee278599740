"""The cause why a tree, or a group by itself, is gated or was refused."""

from collections.abc import Sequence

from msgspec.structs import replace

from ganger.domain.events import GroupFinding, PlacementFinding, ShapeFinding
from ganger.domain.kube.gpu_names import is_gpu
from ganger.domain.kube.messages import NEEDED_MEMBER
from ganger.domain.kube.phrase import Phrase, phrase
from ganger.domain.kube.resources import insufficient_text
from ganger.domain.kube.wording import by_count, count_noun
from ganger.domain.nodes.plugins import node_ports
from ganger.domain.nodes.plugins.claims.dynamic_resources import CANNOT_ALLOCATE
from ganger.domain.nodes.plugins.node_resources_fit import NodeResourcesFit
from ganger.domain.nodes.plugins.registry import NODE_FILTERS
from ganger.domain.objects import POD_GROUP, Group
from ganger.domain.scheduling.gpu.rack import affinity_topology_key
from ganger.domain.state.group_forest import ParentChain, Tree
from ganger.domain.state.state import State
from ganger.explaining.analysis import RootCause
from ganger.explaining.misfits.nearly_suitable import first_waiting_pod, suitability_for_pod
from ganger.explaining.misfits.volumes import reasons_about_place_of_disks
from ganger.explaining.misfits.why_none_fits import WhyNoneFits, explain_why_none_fits
from ganger.explaining.question import Question
from ganger.explaining.recorded_attempt import (
    FindingsByGroup,
    extra_members_do_not_fit,
    names_without_namespace,
)
from ganger.explaining.topology_domains import (
    describe_lack_of_domain,
    domain_closest_to_fitting,
    domain_noun,
    summarize_domains,
)
from ganger.interpreting.describing.figures.causes import CauseKind
from ganger.interpreting.describing.next_try import (
    describe_min_count_shortfall,
    describe_minimum_and_count,
    describe_uncounted_pods,
)
from ganger.interpreting.findings.shortage_words.topology_details import describe_pinned_domain

_CLAIM_CAUSES = (CauseKind.VOLUMES, CauseKind.RESOURCE_CLAIMS)


def cause_of_gating(question: Question, group: Group) -> RootCause | None:
    """Explain why a tree is gated, with the path to the first group that lacks something itself.

    If a parent does not exist, the path ends there. None for a group that is in no tree.
    """
    chain = question.state.forest.ancestor_chain(group.kind, group.key)
    root = chain.root
    if root is None:
        return _missing_parent_cause(chain)
    if root.kind == POD_GROUP:
        return None
    path = _path_to_gated_group(question.state, question.state.forest.tree(root))
    if not path:
        return None
    last = path[-1]
    gated = last.kind == POD_GROUP and bool(question.state.members_of(last.key).gated)
    why = describe_uncounted_pods(question.state, last) if last.kind == POD_GROUP else ()
    lack = (
        describe_gated_group(question, last)
        if gated
        else f"{last.kind} {last.name} {describe_minimum_and_count(question.state, last)}"
    )
    return RootCause(
        kind=CauseKind.GATES if gated else CauseKind.MINIMUM,
        path=tuple(each.subject for each in path),
        clauses=tuple(map(phrase, (lack, *why))),
    )


def _missing_parent_cause(chain: ParentChain) -> RootCause | None:
    if chain.missing is None or len(chain.groups) < 2:
        return None
    last = chain.groups[-1]
    return RootCause(
        kind=CauseKind.MISSING_GROUP,
        path=(chain.missing, *(each.subject for each in reversed(chain.groups))),
        clauses=((f"{last.parent}, the parent of {last.kind} {last.name}, does not exist",),),
    )


def _path_to_gated_group(state: State, tree: Tree) -> list[Group]:
    """Return the path down to the first group with gated Pods, or else too few members; empty if none."""
    if tree.group.kind == POD_GROUP:
        lacks = bool(state.members_of(tree.group.key).gated) or not state.forest.has_quorum(tree.group)
        return [tree.group] if lacks else []
    below = [way for child in tree.children if (way := _path_to_gated_group(state, child))]
    gated = [way for way in below if way[-1].kind == POD_GROUP and state.members_of(way[-1].key).gated]
    if gated:
        return [tree.group, *gated[0]]
    if state.forest.has_quorum(tree.group):
        return []
    return [tree.group, *(below[0] if below else ())]


def cause_of_refusal(state: State, findings: FindingsByGroup, group: Group, now: int) -> RootCause | None:
    """Explain why the tree of `group`, or `group` alone, was refused; None if it was not.

    If several groups were refused on their own, the path leads through the one that is nearest to `group`.
    """
    root = state.forest.ancestor_chain(group.kind, group.key).root
    if root is None:
        return None
    last = findings.groups.get(root.subject)
    if last is None or last.status != "Unschedulable":
        return None
    asked = findings.groups.get(group.subject, last)
    path = [*reversed(findings.ancestors(asked)), asked]
    while path[1:] and not _is_refused_on_its_own(findings, path[-1]):
        path.pop()
    if path[-1].scheduled >= path[-1].minimum and root.kind != POD_GROUP:
        return _build_root_cause(state, findings, _path_to_waiting_group(findings, last), now)
    return _build_root_cause(state, findings, _extend_path_to_refused_child(findings, path), now)


def _is_refused_on_its_own(findings: FindingsByGroup, group: GroupFinding) -> bool:
    return group.status == "Unschedulable" and findings.refusing_ancestor(group) is None


def _extend_path_to_refused_child(findings: FindingsByGroup, path: list[GroupFinding]) -> list[GroupFinding]:
    """Extend a path of refused groups down to the descendant that caused the refusal."""
    while (below := _last_refused_child(findings, path[-1])) is not None:
        path = [*path, below]
    return path


def _path_to_waiting_group(findings: FindingsByGroup, root: GroupFinding) -> list[GroupFinding]:
    """The path from a root that has its minimum to the group that still waits.

    That is the last group that was refused although its Pods were tried, else the first PodGroup with members
    beyond its minimum, else a group that lacks Pods.
    """
    refused = [
        _extend_path_to_refused_child(findings, [*reversed(findings.ancestors(each)), each])
        for each in findings.groups.values()
        if each is not root
        and findings.refusing_ancestor(each) is None
        and _group_has_minimum(findings, each.parent)
    ]
    tried = [path for path in refused if path[-1].group in findings.shapes]
    late = next(filter(extra_members_do_not_fit, findings.groups.values()), None)
    if not tried and late is not None:
        return [*reversed(findings.ancestors(late)), late]
    return (tried or refused or [[root]])[-1]


def _group_has_minimum(findings: FindingsByGroup, group: str | None) -> bool:
    above = findings.groups[str(group)]
    return above.scheduled >= above.minimum


def _last_refused_child(findings: FindingsByGroup, above: GroupFinding) -> GroupFinding | None:
    """Return the last child group that failed on its own, not because of an ancestor; else None."""
    own = [
        each
        for each in findings.groups.values()
        if each.parent == above.group and _is_refused_on_its_own(findings, each)
    ]
    return own[-1] if own else None


def _build_root_cause(
    state: State, findings: FindingsByGroup, path: list[GroupFinding], now: int
) -> RootCause:
    last = path[-1]
    shapes = findings.shapes.get(last.group, ())
    path[-1] = last = with_gpus_as_shortage(state, last, shapes, now)
    is_after_own = any(each.placed for each in findings.groups.values())
    pinned = next((each for each in reversed(path) if each.topology_key is not None), None)
    best = None if pinned is None else domain_closest_to_fitting(pinned)
    late = last.untried if extra_members_do_not_fit(last) else ()
    pods = late if not shapes else shapes[0].pods
    domain = None if pinned is None else pinned.domain
    misfit = _explain_unfit_group(state, last, shapes, now, is_after_own=is_after_own)
    enclosing = path
    kind_on_nodes = misfit.kind
    has_unusable_claim = misfit.kind in _CLAIM_CAUSES and not shapes[0].nodes
    if has_unusable_claim:  # no domain would do
        enclosing = []
        pinned = domain = None
    elif pinned is not None and best is not None and (pinned is last or best.domain != domain):
        # The Pods' findings are about the first domain by name, which says nothing of the best domain.
        enclosing = []
        lacking = next((each.resource for each in pinned.placements if each.resource), None)
        has_details = misfit.kind in _CLAIM_CAUSES or (not lacking and best.domain == domain)
        within = _last_tried_domain_clause(path[: path.index(pinned)])
        said = (
            describe_lack_of_domain(pinned, where=within),
            summarize_domains(pinned, where=within),
            *_pinned_domain_clauses(state, pinned),
            *(misfit.reasons if has_details else ()),
        )
        resource = best.resource or misfit.resource or lacking
        claims = misfit.objects if misfit.kind in _CLAIM_CAUSES else ()
        of_devices = misfit.remarks if has_details else ()
        misfit = WhyNoneFits(CauseKind.TOPOLOGY, said, resource=resource, objects=claims, remarks=of_devices)
        domain = best.domain
    first, *more = misfit.clauses
    remarks = _affinity_clauses(state, pinned)
    more += remarks
    if shapes and last.text == NEEDED_MEMBER:
        remarks.append(_describe_fit_count(last, names_without_namespace(shapes[-1].pods)[0]))
    if where := _last_tried_domain_clause(enclosing):
        first = (*first, f",{where}")
    return RootCause(
        kind=misfit.kind,
        path=tuple(each.group for each in path),
        clauses=(first, *more),
        objects=misfit.objects,
        absent=misfit.absent,
        pods=names_without_namespace(pods),
        resource=misfit.resource,
        domain=domain,
        topology_key=None if pinned is None else pinned.topology_key,
        remarks=(*misfit.remarks, *remarks),
        has_other_rules=_has_other_rules(state, shapes, () if pinned is None else pinned.placements),
        has_unusable_claim=has_unusable_claim,
        kind_on_nodes=kind_on_nodes,
    )


def _has_other_rules(
    state: State, shapes: Sequence[ShapeFinding], domains: Sequence[PlacementFinding] = ()
) -> bool:
    of_disks = {reason for shape in shapes for reason in reasons_about_place_of_disks(state, shape)}
    counted = {*of_disks, node_ports.REASON, CANNOT_ALLOCATE}
    filters = {each.filter for shape in shapes for each in shape.nodes if each.reason not in counted}
    reasons = {domain.reason for domain in domains if not domain.resource} - counted
    filters -= {NodeResourcesFit.name, *(plugin.name for plugin in NODE_FILTERS)}
    reasons -= {plugin.reason for plugin in NODE_FILTERS}
    return bool(filters or reasons)


def with_gpus_as_shortage(
    state: State, group: GroupFinding, shapes: Sequence[ShapeFinding], now: int
) -> GroupFinding:
    """Name the GPUs for each topology domain that lacks them too. The attempt has named any one resource."""
    pod = first_waiting_pod(state, shapes[0]) if len(shapes) == 1 and group.placements else None
    gpu = next((name for name, _ in pod.spec.shape.requests if is_gpu(name)), None) if pod else None
    if pod is None or gpu is None or all(each.resource in (gpu, "", None) for each in group.placements):
        return group
    if (nodes := suitability_for_pod(state, pod, now)) is None:
        return group
    room, requested = nodes.count_fitting_by_domain(gpu, str(group.topology_key)), pod.spec.shape.requested

    def with_gpus(each: PlacementFinding) -> PlacementFinding:
        pods = (
            int(each.asked) // requested(each.resource) if each.resource and requested(each.resource) else 0
        )
        free, fitting = room.get(each.domain, (0, pods))
        if fitting >= pods:
            return each
        return replace(
            each, reason=insufficient_text(gpu), resource=gpu, asked=pods * requested(gpu), free=free
        )

    return replace(group, placements=tuple(map(with_gpus, group.placements)))


def _affinity_clauses(state: State, pinned: GroupFinding | None) -> list[Phrase]:
    """Return a clause if the group must be in one domain only because of its members' affinity."""
    group = None if pinned is None or state.policy is None else state.group_of(pinned.group)
    if pinned is None or group is None or group.kind != POD_GROUP or group.topology_key is not None:
        return []
    if (key := affinity_topology_key(state, group)) is None or key != pinned.topology_key:
        return []
    return [(f"the required Pod affinity among its members keeps them in one {domain_noun(key)}",)]


def _last_tried_domain_clause(path: Sequence[GroupFinding]) -> str:
    """The domain in which the groups of `path` were last tried, as ` in rack r1`; empty if there is none."""
    pinned = next((each for each in reversed(path) if each.topology_key is not None), None)
    if pinned is None or pinned.domain is None:
        return ""
    return f" in {domain_noun(str(pinned.topology_key))} {pinned.domain}"


def _pinned_domain_clauses(state: State, last: GroupFinding) -> tuple[str, ...]:
    """Return a clause if running members tie the group to one topology domain; else nothing."""
    kind, _, key = last.group.partition("/")
    bound = state.bound_pods_below(kind, key)
    nodes = {pod.node for pod in bound}
    domains = {
        state.nodes.facts(node).labels.get(str(last.topology_key))
        for node in nodes
        if node is not None and node in state.node_records
    }
    if len(last.placements) != 1 or domains != {last.placements[0].domain}:
        return ()
    is_terminating = all(pod.deletion is not None for pod in bound)
    return (describe_pinned_domain(last.placements[0].domain, is_terminating=is_terminating),)


def _explain_unfit_group(
    state: State,
    last: GroupFinding,
    shapes: Sequence[ShapeFinding],
    now: int,
    *,
    is_after_own: bool,
) -> WhyNoneFits:
    """Explain why the members of a PodGroup do not fit."""
    if not shapes:
        unlabelled = last.topology_key is not None and last.domain is None and last.refused_with is None
        return WhyNoneFits(
            CauseKind.TOPOLOGY if unlabelled else CauseKind.MINIMUM,
            _explain_refusal_without_misfit(state, last),
        )
    shape = shapes[-1] if last.text == NEEDED_MEMBER else shapes[0]
    misfit = explain_why_none_fits(
        state, shape, now, max(last.minimum - last.scheduled, 1), is_after_own=is_after_own
    )
    if last.created == 1:
        return misfit
    first, *more = misfit.clauses
    count = _describe_fit_count(last, names_without_namespace(shape.pods)[0])
    pending = state.members_of(last.group.partition("/")[2]).pending
    are_alike = len({state.pods[key].spec.shape for key in pending}) < 2
    is_about_all = are_alike and not last.scheduled and last.text != NEEDED_MEMBER
    return misfit._replace(reasons=(first, *more, *([] if is_about_all else [count])), on_nodes=())


def cause_of_unfit_pod(state: State, shape: ShapeFinding, now: int) -> RootCause | None:
    """Explain why a single Pod fits on no node; None if ganger adds nothing to the scheduler's message."""
    misfit = explain_why_none_fits(state, shape, now)
    if not shape.nodes and misfit.kind is CauseKind.PLUGIN:
        return None
    return RootCause(
        kind=misfit.kind,
        path=tuple(f"Pod/{key}" for key in shape.pods),
        clauses=misfit.clauses,
        objects=misfit.objects,
        absent=misfit.absent,
        pods=names_without_namespace(shape.pods),
        remarks=misfit.remarks,
        has_other_rules=_has_other_rules(state, [shape]),
        has_unusable_claim=misfit.kind in _CLAIM_CAUSES and not shape.nodes,
        resource=misfit.resource,
    )


def cause_of_failed_filter(state: State, shape: ShapeFinding, now: int) -> RootCause | None:
    """Explain why a filter plugin returned an error for a group's Pod; None if no detail is known."""
    cause, pod = cause_of_unfit_pod(state, shape, now), state.pods.get(shape.pods[0])
    if cause is None or pod is None or pod.group is None:
        return None
    groups = state.forest.ancestor_chain(POD_GROUP, pod.group).groups
    return replace(cause, path=tuple(each.subject for each in reversed(groups)))


def _describe_fit_count(last: GroupFinding, pod: str) -> Phrase:
    """Describe how many Pods of a group fit before `pod`, which does not fit on any node.

    The Pod's name is a separate element, so that the text can be reused for an identical gang.
    """
    if last.text == NEEDED_MEMBER:
        return pod, " does not fit, and no other member can replace it in the minimum"
    if not last.scheduled:
        return pod, " is the first Pod that does not fit"
    verb = by_count(last.scheduled, "fits", "fit")
    if last.scheduled >= last.minimum == 1 and last.policy == "gang":
        return f"{last.scheduled} of its {count_noun(last.created, 'Pod')} {verb}, but ", pod, " does not"
    if last.scheduled >= last.minimum:
        return f"it has the {count_noun(last.minimum, 'Pod')} it needs, but ", pod, " does not fit"
    return f"{last.scheduled} of the {last.minimum} Pods it needs {verb}, but ", pod, " does not"


def _explain_refusal_without_misfit(state: State, last: GroupFinding) -> tuple[str | Phrase, ...]:
    """Explain why a group was refused although all its Pods that were tried fit."""
    if last.topology_key is not None and last.domain is None and last.refused_with is None:
        is_empty = any(last.topology_key in state.nodes.facts(name).labels for name in state.nodes.names())
        return (f"no node has {'a value for ' if is_empty else ''}the label {last.topology_key}",)
    if extra_members_do_not_fit(last):
        count = _describe_fit_count(last, names_without_namespace(last.untried)[0])
        return "the Pods beyond its minimum do not fit", count
    kind, _, key = last.group.partition("/")
    within_reach = last.scheduled + last.remaining
    if kind != POD_GROUP or within_reach >= last.minimum:
        return "too few of its members fit", last.text
    pods = (
        f"only {within_reach} of the {last.minimum} Pods it needs" if within_reach else "it has no Pod that"
    )
    group = state.groups.get(key)
    return (f"{pods} can be tried", *(() if group is None else describe_uncounted_pods(state, group)))


def describe_gated_group(question: Question, group: Group) -> str:
    """Describe what a gated group lacks. If it lacks nothing itself, it waits for the rest of its tree."""
    state = question.state
    gated = state.members_of(group.key).gated if group.kind == POD_GROUP else {}
    if gated:
        return f"{len(gated)} Pod{'s have' if len(gated) > 1 else ' has'} scheduling gates"
    lacking = describe_min_count_shortfall(state, group)
    if lacking:
        return f"lacks {', '.join(lacking)}"
    return "has its quorum, and is waiting for other groups"
