"""What `whatif` assumed of a submitted job, and what it did not check."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Finding
from ganger.domain.workloads.controllers.gangs import queues_of
from ganger.domain.workloads.controllers.kueue import assumed_labels, is_admitted_in_parts, queue_of
from ganger.domain.workloads.controllers.named_queues import named_queues
from ganger.domain.workloads.creation.added_tolerations import assumptions
from ganger.domain.workloads.creation.manifest_faults import left_to_operator
from ganger.domain.workloads.jobs.manifests import Section
from ganger.domain.workloads.jobs.own_gang import GROUP_TEMPLATE
from ganger.domain.workloads.jobs.registry import readers_in
from ganger.domain.workloads.queues.kueue.reading import QUEUE_LABEL
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload


def assumptions_about(case: Case, written: Mapping[str, Any] | None) -> Iterator[str]:
    if written is not None:
        yield from assumed_labels(_stored(case), written)
    specs = ((role.template or {}).get("spec") or {} for role in case.job.missing)
    yield from dict.fromkeys(sentence for spec in specs for sentence in assumptions(case.state, spec))


def doubts_about(case: Case, written: Mapping[str, Any] | None, *, is_queued: bool) -> Iterator[str]:
    """Clauses on what can keep the job from starting, and was not checked."""
    if not case.job.parts:
        return
    top = case.job.parts[0]
    yield from unchecked_queues(case, written or _stored(case), is_queued=is_queued)
    if GROUP_TEMPLATE in Section(written or {}).at("metadata", "annotations").fields:
        yield "its PodGroup is made from the Workload of another object, which was not checked"
    yield from top.facts.unchecked if top.facts else ()
    yield from left_to_operator(written or {}, readers_in(case.state))


def unchecked_queues(case: Case, written: Mapping[str, Any], *, is_queued: bool) -> Iterator[str]:
    """Yield a clause for each queue that a job names, and that neither Kueue nor its PodGroup has used."""
    if (of_kueue := queue_of(_stored(case) or written)) and not is_queued:
        yield f"no ClusterQueue was read, so it is not known whether Kueue admits it to {of_kueue}"
    for named in named_queues(written):
        if not (
            of_kueue if named.key == QUEUE_LABEL else named.name in queues_of(case.state, case.job.groups)
        ):
            yield f"it names the queue {named.name} in {named.path}, and that queue was not checked"


def may_use_several_flavors(
    case: Case, findings: Iterable[Finding], written: Mapping[str, Any] | None
) -> bool:
    """Return whether a refusal may be wrong, since the checks make one Workload where Kueue makes several."""
    is_in_parts = is_admitted_in_parts(_stored(case), written or _stored(case))
    if not is_in_parts or (case.job.wanted or 0) < 2 or (queued := queued_workload(case)) is None:
        return False
    has_several = queued.queue is not None and any(len(each.flavors) > 1 for each in queued.queue.groups)
    return has_several and any(each.code == Code.QUEUE_QUOTA_EXCEEDED for each in findings)


def _stored(case: Case) -> Mapping[str, Any]:
    """Return the object of the job; an empty one for a single Pod."""
    return (case.job.parts[0].manifest if case.job.parts else None) or {}
