"""The tree of groups: what each group needs and has, and its state."""

from collections import Counter

from msgspec.structs import replace

from ganger.domain.describing.figures import Placement, TreeNode, VerdictKind
from ganger.domain.log.events import GroupFinding
from ganger.domain.scheduling.homogeneity import TreeRule
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.objects import POD_GROUP, Group
from ganger.domain.state.queue import LastOutcome
from ganger.why.explaining.analysis import Analysis, RootCause
from ganger.why.explaining.causes import cause_of_failed_filter, cause_of_hold, cause_of_refusal, held
from ganger.why.explaining.members_that_differ import cause_of_error
from ganger.why.explaining.misfits.why_none_fits import short_of
from ganger.why.explaining.question import Question, ended_below, group_verdict, quorum_part
from ganger.why.explaining.recorded_attempt import REFUSED_BY, FindingsByGroup, found_in
from ganger.why.explaining.topology_domains import domains_line, placements_part

_ENOUGH = "has its minimum, further members do not fit"


def in_tree(question: Question, analysis: Analysis, group: Group) -> Analysis:
    """`analysis` with the tree of `group`, the domains in which groups did not fit, and the cause."""
    analysis = replace(analysis, tree=tree_part(question, group))
    if analysis.hold is not None:
        return replace(analysis, cause=analysis.cause or cause_of_hold(question, group))
    rejected = analysis.verdict in (
        VerdictKind.UNSCHEDULABLE,
        VerdictKind.WAITING_ON_PREEMPTION,
        VerdictKind.PARTLY_SCHEDULED,
    )
    found = found_in(question.state, question.attempt) if rejected else None
    if found is None:
        return replace(analysis, cause=_cause_of_error(question, analysis))
    cause = cause_of_refusal(question.state, found, group, question.now) or _cause_of_error(
        question, analysis
    )
    return replace(analysis, cause=cause, placements=_placements(found, group))


def _cause_of_error(question: Question, analysis: Analysis) -> RootCause | None:
    """What made the last attempt an error; None if it was not one."""
    entity = None if analysis.entity is None else question.state.queue.entities[analysis.entity]
    if entity is None or question.attempt is None or entity.verdict is not LastOutcome.ERROR:
        return None
    fault = question.attempt.findings.fault
    if fault == TreeRule.FILTER.value:
        return cause_of_failed_filter(question.state, question.attempt.findings.shapes[-1], question.now)
    return None if fault is None else cause_of_error(question.state, entity, TreeRule(fault))


def _placements(found: FindingsByGroup, group: Group) -> tuple[Placement, ...]:
    """The domains in which `group`, and the groups above and below it, did not fit."""
    own = found.groups.get(group.subject)
    if own is None:
        return ()
    line = {each.group for each in (own, *found.ancestors(own))}
    return tuple(
        placement
        for each in found.groups.values()
        if each.placements
        and (each.group in line or any(above.group == own.group for above in found.ancestors(each)))
        for placement in placements_part(each)
    )


def tree_part(question: Question, group: Group) -> TreeNode | None:
    """The whole tree of `group`; None if it has none, or one without a root."""
    root = question.state.forest.ancestor_chain(group.kind, group.key).root
    if root is None or root.kind == POD_GROUP:
        return None
    found = found_in(question.state, question.attempt)
    if found is not None and root.subject not in found.groups:
        found = None
    tree = question.state.forest.tree(root)
    idle = any(not question.state.members_of(leaf.group.key).created_count for leaf in tree.leaves())
    return _node(question, tree, found, ended_below(question.state) if idle else Counter())


def _node(
    question: Question, tree: Tree, found: FindingsByGroup | None, ended: Counter[str | None]
) -> TreeNode:
    group = tree.group
    children = tuple(_node(question, child, found, ended) for child in tree.children)
    quorum = quorum_part(question, group)
    entity = question.state.entity_of_group(group.kind, group.key)
    verdict = group_verdict(question, group, entity, ended)
    own = None if found is None else found.groups.get(group.subject)
    tried = own if entity is not None and entity.gate is None else None
    return TreeNode(
        group=group.subject,
        verdict=verdict,
        reason=_reason(question, group, verdict, found, tried),
        message="" if tried is None else tried.message,
        policy=group.policy,
        min_count=group.min_count,
        created=quorum.created,
        scheduled=quorum.scheduled,
        placeable=None if tried is None else _placeable(tried),
        topology_key=group.topology_key,
        domain=None if own is None else own.domain,
        refused_domains=0 if tried is None or tried.status not in REFUSED_BY else len(tried.placements),
        children=children,
    )


def _placeable(found: GroupFinding) -> int | None:
    """How many members of a refused group fit: Pods of a PodGroup, groups of a composite."""
    if found.status not in REFUSED_BY:
        return None
    return found.placed if found.group.startswith(f"{POD_GROUP}/") else found.scheduled


def _reason(
    question: Question,
    group: Group,
    verdict: VerdictKind,
    found: FindingsByGroup | None,
    tried: GroupFinding | None,
) -> str:
    """The state of one group of a tree, in a few words."""
    if tried is not None and found is not None and verdict is not VerdictKind.SCHEDULED:
        return _found(found, tried)
    match verdict:
        case VerdictKind.GATED:
            return held(question, group)
        case VerdictKind.PENDING:
            return "not tried yet"
        case VerdictKind.WAITING_ON_BINDING:
            return "decided, waiting for its volumes or devices"
        case VerdictKind.SCHEDULED:
            return "running" if quorum_part(question, group).scheduled else "finished"
        case _:
            return "created after the last attempt"


def _found(found: FindingsByGroup, tried: GroupFinding) -> str:
    if tried.status not in REFUSED_BY:
        return "fits" if tried.placed else ""
    above = found.refused_with(tried)
    if above is not None:
        name = above.group.rpartition("/")[2]
        if tried.placed:
            return f"fits, but {name} does not"
        return "not tried" if tried.remaining or tried.scheduled < tried.minimum else _ENOUGH
    if tried.placements:
        return domains_line(tried)
    if tried.status == "Error":
        return tried.text
    for shape in found.shapes.get(tried.group, ()):
        return short_of(shape)
    if tried.group.startswith(f"{POD_GROUP}/"):
        return f"only {tried.scheduled + tried.remaining} of {tried.minimum} Pods can be tried"
    if tried.scheduled >= tried.minimum:
        return _ENOUGH
    return f"{tried.scheduled} of {tried.minimum} groups fit, {tried.remaining} not tried"
