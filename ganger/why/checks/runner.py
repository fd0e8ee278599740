"""Runs the checks of all stages on a Case. Equal jobs share their findings."""

import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from typing import TypeAlias

from msgspec.structs import replace

from ganger.advising.not_judged import QUOTA
from ganger.advising.unread_kinds import unread_kinds_hint
from ganger.advising.unread_objects import NO_PODS_MESSAGE, is_pod_list_trustworthy
from ganger.domain.findings.codes import NOT_READ, Code
from ganger.domain.findings.finding import Effect, Finding, Stage, Topic
from ganger.domain.findings.headline import sort_headline_first
from ganger.domain.findings.phrase import Audience, Ref, join_phrases
from ganger.domain.findings.shown import render_finding
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.wording import plural
from ganger.domain.workloads.read_kinds.kueue import CLUSTER_QUEUE, KUEUE_WORKLOAD
from ganger.domain.workloads.read_scope import has_unreadable, is_listing_forbidden, may_be_excerpt, scope_of
from ganger.why.case.case import Case
from ganger.why.case.equal_jobs import may_have_equal_jobs, pods_in_attempt_order, representative_case
from ganger.why.checks.check import Check
from ganger.why.checks.forbidden_commands import without_forbidden_commands
from ganger.why.checks.outdated_pods import with_outdated_pods_remedy
from ganger.why.checks.queue.gang_queue_verdicts import passes_gang_queue_after_change
from ganger.why.checks.registry import checks_of
from ganger.why.checks.reported_cause import with_scheduler_message
from ganger.why.checks.started import has_started, is_failed_group
from ganger.worker.cluster import Cluster

FindingsByCheck: TypeAlias = dict[Check, Sequence[Finding]]
"""The checks that apply to a job, in their order, with their findings. No last resort has run yet."""
_SharedFindings: TypeAlias = dict[Check, Sequence[Finding] | None]
"""The findings of each check that equal jobs can reuse; None if each job must run it."""


def findings_of(case: Case) -> list[Finding]:
    """Run all checks, and return their findings, the headline first."""
    checks = {stage: _run_or_reuse_stage_checks(case, stage) for stage in _relevant_stages(case)}
    findings = [finding for some in checks.values() for of_check in some.values() for finding in of_check]
    for check in chain.from_iterable(checks.values()):
        if check.is_last_resort and not any(finding.is_blocking for finding in findings):
            findings += check.run(case)
    relevant = _drop_scheduling_if_futile(findings)
    if case.state.observed is not None:
        relevant = _with_autoscaler(case, relevant)
    findings = without_forbidden_commands(case.state, with_outdated_pods_remedy(case, relevant))
    unread = [
        finding for stage, some in checks.items() for finding in _unread_kinds_findings(case, stage, some)
    ]
    if _depends_on_unread_pods(case, findings):
        ahead = (
            replace(each, status=Effect.WOULD_BLOCK) for each in findings if _would_block_future_pods(each)
        )
        doubts = (
            each for each in findings if (each.stage, each.status) == (Stage.CONTROLLER, Effect.UNKNOWN)
        )
        return [*doubts, _pods_not_read_finding(case), *sort_headline_first([*ahead, *unread])]
    if case.forked_at is None and _may_lack_objects(case, findings):
        from ganger.why.checks.incomplete_input import without_unproven_absences

        findings = without_unproven_absences(case, findings)
    is_explained = any(
        each.is_blocking or each.not_judged or each.doubts_start or each.code == Code.SCHEDULING_NODE_COMING
        for each in findings
    )
    if not is_explained and not has_started(case, findings):
        findings.insert(0, _no_cause_finding(case))
    # The check of the queue has settled what that of the nodes must leave open.
    if passes_gang_queue_after_change(case):
        findings = [each for each in findings if each.not_judged != (QUOTA,)]
    findings = sort_headline_first([*findings, *unread])
    if not (case.job.pending or any(each.is_blocking for each in findings)):
        findings.sort(key=lambda each: each.topic is not Topic.PODS_NOT_READ)  # it may run already
    return with_scheduler_message(case, findings)


def _with_autoscaler(case: Case, findings: Sequence[Finding]) -> Sequence[Finding]:
    from ganger.why.checks.scheduling.autoscaler_outlook import with_autoscaler_in_mind

    system = case.unit and case.unit.reported.gang_system
    if system and system.system == "Volcano":
        from ganger.why.checks.queue.volcano import with_pods_hidden_by_volcano

        if explained := with_pods_hidden_by_volcano(case, findings):
            return explained
    return with_autoscaler_in_mind(case, findings)


def _may_lack_objects(case: Case, findings: Sequence[Finding]) -> bool:
    """Return True if objects were unreadable, or if Pods are missing from a file that may omit them."""
    codes = (Code.CONTROLLER_PODS_NOT_MADE, Code.SCHEDULING_MINIMUM)
    lacks_pods = any(each.code in codes for each in findings)
    scope = scope_of(case.state)
    return bool(scope.unreadable or (lacks_pods and (scope.pods_omitted_in or may_be_excerpt(case.state))))


def _drop_scheduling_if_futile(findings: Sequence[Finding]) -> Sequence[Finding]:
    """Drop the scheduling findings of Pods that would do no work on a node, as after their leader's end."""
    futile = (Code.STARTUP_LEADER_ENDED, Code.CONTROLLER_JOB_LOST, Code.CONTROLLER_STRAY_PODS)
    if any(each.code in futile and each.status is Effect.BLOCKS for each in findings):
        return [each for each in findings if each.stage is not Stage.SCHEDULING]
    return findings


def _depends_on_unread_pods(case: Case, findings: Sequence[Finding]) -> bool:
    """Return True if no Pod was read, and only their absence suggests that the job has not started."""
    if case.forked_at is not None or is_pod_list_trustworthy(case.cluster, case.state):
        return False
    if has_unreadable(case.state, POD.name, case.ref.namespace):
        return False  # `without_unproven_absences` decides
    is_certain = any(
        each.is_blocking and (each.said or not _is_about_missing_pods(each)) for each in findings
    )
    is_elsewhere = any(
        each.code in (Code.CONTROLLER_MANAGED_ELSEWHERE, Code.QUEUE_SENT_ELSEWHERE) for each in findings
    )
    return not (is_certain or is_elsewhere or has_started(case, findings))


def _pods_not_read_finding(case: Case) -> Finding:
    save = "save them with `kubectl get pods -A -o yaml`, and give that file, too"
    return Finding(
        code=Code.CONTROLLER_PODS_NOT_READ,
        status=Effect.UNKNOWN,
        topic=Topic.PODS_NOT_READ,
        summary=("cannot tell whether it has Pods",),
        clauses=((NO_PODS_MESSAGE,),)
        if is_listing_forbidden(case.state, POD)
        else ((NO_PODS_MESSAGE,), (save,)),
    )


def _is_about_missing_pods(finding: Finding) -> bool:
    return (
        finding.stage in (Stage.CREATION, Stage.SCHEDULING) or finding.code == Code.CONTROLLER_PODS_NOT_MADE
    )


def _would_block_future_pods(finding: Finding) -> bool:
    return finding.status is Effect.WOULD_BLOCK or (finding.needs_change and finding.stage is Stage.CREATION)


def _relevant_stages(case: Case) -> list[Stage]:
    """Return the stages that can block the job, so that other stages' checks need not be imported."""
    state, job = case.state, case.job
    if state.observed is not None or state.read_objects:
        return list(Stage)
    can_block = {
        Stage.CONTROLLER: bool(job.parts) or is_failed_group(case),
        Stage.QUEUE: any(group.foreign for group in job.groups),
        Stage.CREATION: bool(job.parts),
        Stage.STARTUP: any(pod.bound_to is not None for pod in job.pods),
    }
    return [stage for stage in Stage if can_block.get(stage, True)]


def _no_cause_finding(case: Case) -> Finding:
    """Return the finding for a job that has not started, although no check finds a blocking cause."""
    unit = case.unit
    stands = "it has no Pods" if unit is None else unit.logged_analysis.note
    return Finding(
        code=f"{Stage.SCHEDULING if case.job.pending else Stage.CONTROLLER}.nothingFound",
        status=Effect.UNKNOWN,
        topic=Topic.NO_CAUSE,
        summary=("ganger found no cause",),
        clauses=((stands,),),
    )


def _unread_kinds_findings(case: Case, stage: Stage, checks: Iterable[Check]) -> Iterator[Finding]:
    """Yield one finding for all kinds that the checks of a stage need, but that were not read."""
    unread = list(
        dict.fromkeys(kind.kind for each in checks for kind in each.reads if not case.has_read_kind(kind))
    )
    if unread:
        kinds = ", ".join(plural(kind.name) for kind in unread)
        has_some = any(case.state.read_objects.get(kind.qualified_name) for kind in unread)
        yield Finding(
            code=stage + NOT_READ,
            status=Effect.UNKNOWN,
            summary=(f"{kinds} were not {'all ' if has_some else ''}read",),
            clauses=((unread_kinds_hint(case.state, unread),),),
            unread_kinds=tuple(kind.name for kind in unread),
        )


# Runs the checks of a stage for a job, or takes the findings that they had for an equal job.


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
    """Return the checks of `stage`; those of Kueue only if a ClusterQueue or a Workload was read."""
    read = case.state.read_objects
    return checks_of(stage, with_kueue=CLUSTER_QUEUE.name in read or KUEUE_WORKLOAD.name in read)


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


def headline_text_for(cluster: Cluster, subject: str, now: int) -> str:
    """Return the main reason why a Pod or group is blocked, as text; empty if nothing blocks it.

    The text names no object of another namespace, since tenants can read it. No State is copied and no remedy
    is searched for. Call this only from the thread that writes to `cluster`.
    """
    ref = Ref.parse(subject)
    headline = next(
        (each for each in findings_of(Case(cluster, cluster.state, now, ref)) if each.is_blocking), None
    )
    if headline is None:
        return ""
    return render_finding(headline, Audience.for_tenant(ref.namespace)).text
