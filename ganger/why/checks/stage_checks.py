"""Runs the checks of each stage on a Case. Equal jobs share their findings."""

import re
from collections.abc import Iterable, Sequence
from itertools import takewhile

from msgspec.structs import replace

from ganger.domain.kube.phrase import Audience, join_phrases
from ganger.interpreting.findings.finding import Effect, Finding, Stage
from ganger.interpreting.workloads.read_kinds.kueue import CLUSTER_QUEUE, KUEUE_WORKLOAD
from ganger.why.case.case import Case
from ganger.why.case.equal_jobs import may_have_equal_jobs, pods_in_attempt_order, representative_case
from ganger.why.checks.check import Check
from ganger.why.checks.registry import checks_of
from ganger.why.checks.started import is_failed_group

FindingsByCheck = dict[Check, Sequence[Finding]]
"""The checks that apply to a job, in their order, with their findings. No last resort has run yet."""
type _SharedFindings = dict[Check, Sequence[Finding] | None]
"""The findings of each check that equal jobs can reuse; None if each job must run it."""


def run_stage_checks(case: Case, before: Stage | None = None) -> dict[Stage, FindingsByCheck]:
    """Run the checks of each stage that can block the job, or take the findings of an equal job."""
    stages = takewhile(lambda stage: stage is not before, _relevant_stages(case))
    return {stage: _run_or_reuse_stage_checks(case, stage) for stage in stages}


def _relevant_stages(case: Case) -> list[Stage]:
    """Return the stages that can block the job, so that other stages' checks need not be imported."""
    state, job = case.state, case.job
    if state.observed is not None or state.read_objects:
        return list(Stage)
    has_deleted_group = any(group.deletion for group in job.groups)
    can_block = {
        Stage.CONTROLLER: bool(job.parts) or is_failed_group(case) or has_deleted_group,
        Stage.QUEUE: any(group.foreign for group in job.groups),
        Stage.CREATION: bool(job.parts),
        Stage.STARTUP: any(pod.bound_to is not None for pod in job.pods),
    }
    return [stage for stage in Stage if can_block.get(stage, True)]


def _run_or_reuse_stage_checks(case: Case, stage: Stage) -> FindingsByCheck:
    if case.shared is None or _is_stage_job_specific(case, stage):
        return _run_checks(case, _checks_for(case, stage))
    first = representative_case(case)
    cache = first.cached(_new_findings_cache)
    if first is case or stage not in cache:
        results = _run_checks(case, _checks_for(case, stage))
        if first is case and case.cached(may_have_equal_jobs):
            cache[stage] = _shareable_findings(case, stage, results)
        return results
    results = {}
    for check, found in cache[stage].items():
        if found is None:
            results |= _run_checks(case, [check])
        else:
            results[check] = found and [_adapt_shared_finding(case, first, each) for each in found]
    return results


def _checks_for(case: Case, stage: Stage) -> Sequence[Check]:
    """Return the checks of `stage`, without those of programs that the cluster cannot have."""
    read = case.state.read_objects
    has_kueue = CLUSTER_QUEUE.name in read or KUEUE_WORKLOAD.name in read
    return checks_of(stage, with_kueue=has_kueue, with_other_schedulers=case.state.observed is not None)


def _is_stage_job_specific(case: Case, stage: Stage) -> bool:
    """Return True if the stage's checks must run for this job, instead of reusing an identical job's."""
    if stage is Stage.QUEUE:
        return not case.job.pods
    return stage is Stage.CONTROLLER or (stage is Stage.CREATION and case.job.wanted is None)


def _run_checks(case: Case, checks: Iterable[Check]) -> FindingsByCheck:
    return {
        each: [] if each.is_last_resort else list(each.run(case)) for each in checks if each.applies(case)
    }


def _new_findings_cache(_: Case) -> dict[Stage, _SharedFindings]:
    return {}


def _shareable_findings(case: Case, stage: Stage, results: FindingsByCheck) -> _SharedFindings:
    """Return by check the findings that identical jobs can reuse, stripped of job-specific remedies."""
    shared: _SharedFindings = {}
    for check in _checks_for(case, stage):
        if check.only_waits and case.shared and case.shared.for_headlines and _has_blocking_finding(shared):
            continue
        found = results.get(check, ())
        if check.tells_equal_jobs_apart or not all(
            _is_shareable_with_equal_jobs(case, each) for each in found
        ):
            shared[check] = None
        elif found or (check in results and (check.reads or check.is_last_resort)):
            shared[check] = [replace(each, remedies=()) for each in found]
    return shared


def _has_blocking_finding(shared: _SharedFindings) -> bool:
    return any(each.status is Effect.BLOCKS for found in shared.values() for each in found or ())


def _adapt_shared_finding(case: Case, first: Case, finding: Finding) -> Finding:
    """Rewrite a finding reused from an identical job with this job's Pod names and scheduler message."""
    pairs = zip(first.cached(pods_in_attempt_order), case.cached(pods_in_attempt_order), strict=True)
    names: dict[object, str] = {theirs.name: own.name for theirs, own in pairs}
    clauses = tuple(tuple(names.get(part, part) for part in each) for each in finding.clauses)
    said = finding.said and case.unit and case.unit.reported.refusal_quote
    return replace(finding, clauses=clauses, said=said)


def _is_shareable_with_equal_jobs(case: Case, finding: Finding) -> bool:
    """Return True if only Pod names and the scheduler's quoted message tie `finding` to this job."""
    job, unit = case.job, case.unit
    if unit is None or finding.said not in (None, unit.reported.refusal_quote):
        return False
    pods = {pod.name for pod in job.pods}
    clauses = (tuple(part for part in each if part not in pods) for each in finding.facts)
    phrases = (finding.summary, *clauses, join_phrases((each,) for each in finding.objects))
    words = set(re.findall(r"[\w-]+(?:\.[\w-]+)*", " ".join(map(Audience().render, phrases))))
    return words.isdisjoint((case.ref.name, *pods, *(each.name for each in job.groups)))
