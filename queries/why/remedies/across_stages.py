"""One remedy for all stages at which a job lacks quota or capacity: more quota, and then more nodes.

Each part is found on a copy that has the parts before it, since more quota lets further jobs onto the nodes.
"""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from ganger.domain.counterfactuals.changes import together
from ganger.domain.counterfactuals.search_budget import CutOff, SearchBudget
from ganger.domain.findings.finding import Finding, Remedy, Stage
from ganger.queries.why.case.case import Case
from ganger.queries.why.case.kueue.lookup import queued_workload
from ganger.queries.why.remedies.job_search import JobSearch
from ganger.queries.why.remedies.judging import tested


def quota_and_nodes(case: Case, findings: Sequence[Finding], budget: SearchBudget) -> Remedy | None:
    """A remedy that stops no Pod and leaves the job as it is; None if none is enough. Raises CutOff."""
    for raises in _in_queue(case, findings, budget):
        whole = _through_later_stages(case, findings, raises, budget)
        if whole is not None and not (whole.remains or whole.evicts):
            return whole
    return None


def _in_queue(case: Case, findings: Sequence[Finding], budget: SearchBudget) -> Iterator[list[Remedy]]:
    """The ways to pass the queue. Kueue has one for each flavor."""
    queued = queued_workload(case)
    if queued is None or queued.admission.outcome != "waits":
        yield _raises_at(Stage.QUEUE, findings)
    else:
        from ganger.queries.why.checks.queue.kueue.more_quota import raises_for_backlog

        yield from raises_for_backlog(queued, budget.spend)


def _raises_at(stage: Stage, findings: Sequence[Finding]) -> list[Remedy]:
    proposed = (each for finding in findings if finding.stage is stage for each in finding.remedies)
    return [each for each in proposed if each.kind == "raiseQuota" and each.edits][:1]


def _through_later_stages(
    case: Case, findings: Sequence[Finding], parts: list[Remedy], budget: SearchBudget
) -> Remedy | None:
    parts = [*parts, *_raises_at(Stage.CREATION, findings)]
    if parts and not (whole := tested(case, findings, _as_one(parts), budget)).remains:
        return whole
    if (after := case.after([edit for each in parts for edit in each.edits])) is None:
        return None
    found = JobSearch(after, budget).more_nodes()
    if found.cut_off:
        raise CutOff
    if not found.changes:
        return None
    (nodes,) = found.changes
    whole = _as_one([*parts, nodes])
    return tested(case, findings, whole, budget) if nodes.edits else replace(whole, edits=(), commands=())


def _as_one(parts: Sequence[Remedy]) -> Remedy:
    """It has the commands of the raises, although new nodes have no command."""
    commands = tuple(command for each in parts for command in each.commands)
    kind = "+".join(dict.fromkeys(each.kind for each in parts))
    return replace(together(*parts), kind=kind, commands=commands)
