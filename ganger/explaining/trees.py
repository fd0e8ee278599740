"""The tree of groups: what each group needs and has, and its state."""

from collections import Counter

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.events import GroupFinding
from ganger.domain.objects import POD_GROUP, Group
from ganger.domain.queue.queue import LastOutcome
from ganger.domain.scheduling.homogeneity import TreeRule
from ganger.domain.state.group_forest import Tree
from ganger.explaining.analysis import Analysis, RootCause
from ganger.explaining.causes import (
    cause_of_failed_filter,
    cause_of_gating,
    cause_of_refusal,
    describe_gated_group,
    with_gpus_as_shortage,
)
from ganger.explaining.members_that_differ import cause_of_broken_tree_rule
from ganger.explaining.misfits.why_none_fits import describe_main_reason
from ganger.explaining.question import Question, build_quorum, count_ended_pods_by_group, group_verdict
from ganger.explaining.recorded_attempt import REFUSED_STATUSES, FindingsByGroup, findings_by_group
from ganger.explaining.topology_domains import (
    count_pods_in_best_domain,
    domain_closest_to_fitting,
    results_per_tried_domain,
    summarize_domains,
)
from ganger.interpreting.describing.figures.attempts import Placement
from ganger.interpreting.describing.figures.groups import Quorum, TreeNode
from ganger.interpreting.describing.figures.verdicts import VerdictKind

_HAS_MINIMUM_TEXT = "has its minimum, further members do not fit"


def with_group_tree_and_cause(question: Question, analysis: Analysis, group: Group) -> Analysis:
    analysis = replace(analysis, tree=build_group_tree(question, group))
    if analysis.hold is not None:
        return replace(analysis, cause=analysis.cause or cause_of_gating(question, group))
    rejected = analysis.verdict in (
        VerdictKind.UNSCHEDULABLE,
        VerdictKind.WAITING_ON_PREEMPTION,
        VerdictKind.PARTLY_SCHEDULED,
    )
    findings = findings_by_group(question.state, question.attempt) if rejected else None
    if findings is None:
        return replace(analysis, cause=_cause_of_attempt_error(question, analysis))
    cause = cause_of_refusal(question.state, findings, group, question.now) or _cause_of_attempt_error(
        question, analysis
    )
    return replace(analysis, cause=cause, placements=_refused_topology_domains(question, findings, group))


def _cause_of_attempt_error(question: Question, analysis: Analysis) -> RootCause | None:
    entity = None if analysis.entity is None else question.state.queue.entities[analysis.entity]
    if entity is None or question.attempt is None or entity.verdict is not LastOutcome.ERROR:
        return None
    fault = question.attempt.findings.fault
    if fault == TreeRule.FILTER.value:
        shapes = question.attempt.findings.shapes  # without one, only the attempt's message has the error
        return cause_of_failed_filter(question.state, shapes[-1], question.now) if shapes else None
    return None if fault is None else cause_of_broken_tree_rule(question.state, entity, TreeRule(fault))


def _refused_topology_domains(
    question: Question, findings: FindingsByGroup, group: Group
) -> tuple[Placement, ...]:
    """The domains in which `group`, and the groups above and below it, did not fit."""
    finding = findings.groups.get(group.subject)
    if finding is None:
        return ()
    lineage = {each.group for each in (finding, *findings.ancestors(finding))}
    return tuple(
        placement
        for each in findings.groups.values()
        if each.placements
        and (each.group in lineage or any(above.group == finding.group for above in findings.ancestors(each)))
        for placement in results_per_tried_domain(
            with_gpus_as_shortage(question.state, each, findings.shapes.get(each.group, ()), question.now)
        )
    )


def build_group_tree(question: Question, group: Group) -> TreeNode | None:
    """Return the status of each group in the tree of `group`; None for a lone PodGroup or a missing root."""
    root = question.state.forest.ancestor_chain(group.kind, group.key).root
    if root is None or root.kind == POD_GROUP:
        return None
    found = findings_by_group(question.state, question.attempt)
    if found is not None and root.subject not in found.groups:
        found = None
    tree = question.state.forest.tree(root)
    idle = any(not question.state.members_of(leaf.group.key).created_count for leaf in tree.leaves())
    return _build_tree_node(
        question, tree, found, count_ended_pods_by_group(question.state) if idle else Counter()
    )


def _build_tree_node(
    question: Question, tree: Tree, findings: FindingsByGroup | None, ended: Counter[str | None]
) -> TreeNode:
    group = tree.group
    children = tuple(_build_tree_node(question, child, findings, ended) for child in tree.children)
    quorum = build_quorum(question, group)
    entity = question.state.entity_of_group(group.kind, group.key)
    verdict = group_verdict(question, group, entity, ended)
    finding = None if findings is None else findings.groups.get(group.subject)
    tried = finding if entity is not None and entity.gate is None else None
    gated_pods = 0
    if verdict is VerdictKind.GATED and group.kind == POD_GROUP:
        gated_pods = len(question.state.members_of(group.key).gated)
    is_skipped = False
    if tried is not None and findings is not None and verdict is not VerdictKind.SCHEDULED:
        is_skipped = _was_skipped(findings, tried)
    return TreeNode(
        group=group.subject,
        verdict=verdict,
        reason=_describe_group_state(question, group, verdict, findings, tried),
        message="" if tried is None else tried.message,
        policy=group.policy,
        min_count=group.min_count,
        created=quorum.created,
        scheduled=quorum.scheduled,
        ready=quorum.ready,
        placeable=None if tried is None or findings is None else _count_fitting_members(findings, tried),
        topology_key=group.topology_key,
        domain=None if finding is None else finding.domain,
        refused_domains=0 if tried is None or tried.status not in REFUSED_STATUSES else len(tried.placements),
        gated=gated_pods or UNSET,
        skipped=is_skipped or UNSET,
        terminating=quorum.terminating,
        children=children,
    )


def _was_skipped(findings: FindingsByGroup, group: GroupFinding) -> bool:
    """Return True if the attempt refused a group above before it came to the members of `group`."""
    if group.status not in REFUSED_STATUSES or group.placed:
        return False
    has_untried_members = group.remaining > 0 or group.scheduled < group.minimum
    return has_untried_members and findings.refusing_ancestor(group) is not None


def _count_fitting_members(findings: FindingsByGroup, found: GroupFinding) -> int | None:
    """Count the members of a refused group that fit: Pods of a PodGroup, groups of a composite.

    None if the attempt has the count only for another domain than the best domain of a group above.
    """
    if found.status not in REFUSED_STATUSES:
        return None
    for above in findings.ancestors(found):
        if (best := domain_closest_to_fitting(above)) and best.domain != above.domain:
            return None
    if found.group.startswith(f"{POD_GROUP}/"):
        return count_pods_in_best_domain(found)
    return (domain_closest_to_fitting(found) or found).scheduled


def _describe_group_state(
    question: Question,
    group: Group,
    verdict: VerdictKind,
    findings: FindingsByGroup | None,
    tried: GroupFinding | None,
) -> str:
    if tried is not None and findings is not None and verdict is not VerdictKind.SCHEDULED:
        return _describe_group_finding(findings, tried)
    match verdict:
        case VerdictKind.GATED:
            return describe_gated_group(question, group)
        case VerdictKind.PENDING:
            return "not tried yet"
        case VerdictKind.WAITING_ON_BINDING:
            return "decided, waiting for its volumes or devices"
        case VerdictKind.SCHEDULED:
            return _describe_group_without_waiting_pods(build_quorum(question, group))
        case _:
            return "created after the last attempt"


def _describe_group_without_waiting_pods(quorum: Quorum) -> str:
    if not quorum.terminating:
        return "running" if quorum.scheduled else "finished"
    if quorum.terminating == quorum.scheduled:
        return "terminating"
    return "running" if quorum.scheduled - quorum.terminating >= quorum.min_count else "below its minimum"


def _describe_group_finding(findings: FindingsByGroup, tried: GroupFinding) -> str:
    if tried.status not in REFUSED_STATUSES:
        return "fits" if tried.placed else ""
    above = findings.refusing_ancestor(tried)
    if above is not None:
        name = above.group.rpartition("/")[2]
        if tried.placed:
            return f"fits, but {name} does not"
        return "not tried" if _was_skipped(findings, tried) else _HAS_MINIMUM_TEXT
    if tried.placements:
        return summarize_domains(tried)
    if tried.status == "Error":
        return tried.text
    for shape in findings.shapes.get(tried.group, ()):
        return describe_main_reason(shape)
    if tried.group.startswith(f"{POD_GROUP}/"):
        return f"only {tried.scheduled + tried.remaining} of {tried.minimum} Pods can be tried"
    if tried.scheduled >= tried.minimum:
        return _HAS_MINIMUM_TEXT
    return f"{tried.scheduled} of {tried.minimum} groups fit, {tried.remaining} not tried"
