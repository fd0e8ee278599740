"""One remedy for all stages at which a job lacks quota or capacity: more quota, and then more nodes."""

from collections.abc import Sequence

from msgspec.structs import replace

from ganger.counterfactuals.cordons import search_node_repairs, search_nodes_to_uncordon
from ganger.counterfactuals.more_nodes import search_more_nodes
from ganger.counterfactuals.search_budget import BudgetExhausted, SearchBudget
from ganger.counterfactuals.search_context import combine_remedies
from ganger.interpreting.findings.finding import Finding, Remedy, Stage
from ganger.interpreting.findings.remedy_kinds import Fix, RemedyKind
from ganger.why.case.case import Case
from ganger.why.case.edit_commands import kubectl_commands_for
from ganger.why.outlook.prospect import prospect_of
from ganger.why.remedies.job_search import JobSearch
from ganger.why.remedies.judging import case_after_other_jobs, verify_remedy


def quota_and_nodes_remedy(case: Case, findings: Sequence[Finding], budget: SearchBudget) -> Remedy | None:
    """Return a remedy that only adds quota and nodes; None if none is enough. Raises `BudgetExhausted`.

    Each flavor's quota increase is tried in turn. Then nodes are brought back or added, on a copy.
    """
    in_queue = [[each] for each in _raise_quota_remedies_at(Stage.QUEUE, findings)] or [[]]
    for raises in in_queue:
        whole = _complete_remedy_with_nodes(
            case, findings, [*raises, *_raise_quota_remedies_at(Stage.CREATION, findings)[:1]], budget
        )
        if whole is not None and not (whole.leaves_job_blocked or whole.evicts):
            return whole
    return None


def _raise_quota_remedies_at(stage: Stage, findings: Sequence[Finding]) -> list[Remedy]:
    proposed = (each for finding in findings if finding.stage is stage for each in finding.remedies)
    return [each for each in proposed if each.kind == Fix.RAISE_QUOTA and each.edits and not each.evicts]


def _complete_remedy_with_nodes(
    case: Case, findings: Sequence[Finding], parts: list[Remedy], budget: SearchBudget
) -> Remedy | None:
    if (
        len(parts) > 1
        and not (whole := verify_remedy(case, findings, _merge_remedies(parts), budget)).leaves_job_blocked
    ):
        return whole
    base = case_after_other_jobs(case, findings) if prospect_of(case, findings).needs_repair else case
    if (after := base.after_edits([edit for each in parts for edit in each.edits])) is None:
        return None
    search = JobSearch(after, budget)
    helpful = (
        search.find_changes(search_nodes_to_uncordon, search_node_repairs, search_more_nodes)
        if search.lacks_nodes
        else None
    )
    if helpful is not None and helpful.is_incomplete:
        raise BudgetExhausted
    if not (helpful and helpful.changes):
        return None
    nodes = replace(helpful.changes[0], commands=kubectl_commands_for(case, helpful.changes[0].edits))
    whole = _merge_remedies([*parts, nodes])
    if parts and not nodes.commands:  # the quota's command alone would admit a job that has no room
        first = replace(nodes, phrase=("first ", *nodes.phrase))
        whole = replace(whole, phrase=combine_remedies(*parts, first).phrase)
    return verify_remedy(case, findings, whole, budget)


def _merge_remedies(parts: Sequence[Remedy]) -> Remedy:
    """Combine remedies into one. Quota commands are retained, although adding nodes has no command."""
    commands = tuple(command for each in parts for command in each.commands)
    kind = RemedyKind.combined(dict.fromkeys(each.kind for each in parts))
    return replace(combine_remedies(*parts), kind=kind, commands=commands)
