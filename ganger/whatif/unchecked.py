"""What `whatif` assumed of a submitted job, and what it did not check."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Finding
from ganger.domain.workloads.controllers.kueue import (
    DEFAULT_QUEUE,
    IN_DEFAULT_QUEUE,
    has_default_queue,
    queue_of,
)
from ganger.domain.workloads.creation.added_tolerations import assumptions
from ganger.domain.workloads.creation.manifest_faults import left_to_operator
from ganger.domain.workloads.jobs.manifests import Section
from ganger.domain.workloads.jobs.own_gang import GROUP_TEMPLATE
from ganger.domain.workloads.jobs.registry import READER_OF
from ganger.domain.workloads.queues.kueue.job_workloads import queue_named_by
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload


def assumptions_about(case: Case, written: Mapping[str, Any] | None) -> Iterator[str]:
    top = case.job.parts[0] if case.job.parts else None
    if (
        top is not None
        and written is not None
        and queue_named_by(top) == DEFAULT_QUEUE
        and not queue_of(written)
    ):
        yield IN_DEFAULT_QUEUE
    specs = ((role.template or {}).get("spec") or {} for role in case.job.missing)
    yield from dict.fromkeys(sentence for spec in specs for sentence in assumptions(case.state, spec))


def doubts_about(case: Case, written: Mapping[str, Any] | None, *, is_queued: bool) -> Iterator[str]:
    """Clauses on what can keep the job from starting, and was not checked."""
    if not case.job.parts:
        return
    top = case.job.parts[0]
    if not is_queued and (named := queue_named_by(top)):
        yield f"no ClusterQueue was read, so it is not known whether Kueue admits it to {named}"
    elif not is_queued and written is not None and top.ref.kind == "CronJob":
        of_jobs = queue_of(Section(written).at("spec", "jobTemplate").fields)
        if named := of_jobs or (DEFAULT_QUEUE if has_default_queue(case.state, top.ref.namespace) else ""):
            yield f"its Jobs go to the LocalQueue {named}, which is checked only for a Job"
    if GROUP_TEMPLATE in Section(written or {}).at("metadata", "annotations").fields:
        yield "its PodGroup is made from the Workload of another object, which was not checked"
    yield from top.facts.unchecked if top.facts else ()
    yield from left_to_operator(written or {}, READER_OF)


def may_use_several_flavors(case: Case, findings: Iterable[Finding]) -> bool:
    """Each Pod of a Deployment has a Workload of its own, but the checks make one for all of them."""
    if (
        case.ref.kind != "Deployment"
        or (case.job.wanted or 0) < 2
        or (queued := queued_workload(case)) is None
    ):
        return False
    has_several = queued.queue is not None and any(len(each.flavors) > 1 for each in queued.queue.groups)
    return has_several and any(each.code == Code.QUEUE_QUOTA_EXCEEDED for each in findings)
