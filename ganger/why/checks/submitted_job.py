"""Takes a job that was submitted to a copy through its stages: it gets Pods unless a check objects.

A copy places Pods by the rules of kube-scheduler. The Queues of Volcano and KAI, and their own rules for
nodes, are known only to the checks. These need the Pods, but the checks of creation need them to be missing.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ganger.domain.events import Payload
from ganger.domain.volumes.facts import VolumeClaimFacts
from ganger.interpreting.findings.finding import Effect, Finding, Stage, Topic
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.stored import stored_workload_manifest
from ganger.why.checks.registry import checks_of
from ganger.why.checks.runner import findings_of
from ganger.why.checks.scheduling.scheduler_rules import has_scheduler_rules, scheduler_rule_findings
lazy from ganger.trial.job_submission import CreatedObjects, JobController
lazy from ganger.trial.retried_claims import events_of_retry
lazy from ganger.why.checks.scheduling.shared_disks import (
    findings_of_disks_in_use,
    findings_of_simulated_placement,
)


class CheckedObjects(NamedTuple):
    """The events that create a job's Pods and groups, with findings on Volcano or KAI and any `doubt`.

    If a finding blocks the job, there are no events, and `blocked` is the job as it would be with its Pods.
    """

    events: Sequence[Payload] = ()
    doubt: str = ""
    findings: Sequence[Finding] = ()
    blocked: Case | None = None


def check_created_objects(case: Case, created: CreatedObjects) -> CheckedObjects:
    """Return the events that a fork may schedule; none if the job's own scheduler would block it."""
    findings: list[Finding] = []
    for events in created.steps if created.has_gang_queue else ():
        after = _case_after(case, events)
        findings = [each for each in findings_of(after) if _may_block_queue_or_scheduling(each)]
        if any(each.needs_change for each in findings):
            return CheckedObjects((), created.doubt, findings, after)
    if not created.has_gang_queue and has_scheduler_rules(case):
        after = _case_after(case, created.steps[-1])
        if refusals := [each for each in scheduler_rule_findings(after) if each.needs_change]:
            return CheckedObjects((), created.doubt, refusals, after)
    return CheckedObjects(created.steps[-1], created.doubt, findings)


def case_once_submitted(case: Case) -> Case:
    """Return the Case of an edited job after its controllers have put its missing Pods into their gang.

    Returns `case` if the job gets no Pods, if Kueue must admit it first, or if it has no known gang. The
    checks then plan its Pods themselves.
    """
    job = case.job
    if not (job.missing and case.is_job_edited) or queued_workload(case) is not None:
        return case
    if case.unit is not None and case.unit.reported.waits_for_capacity:
        return case  # no Volcano runs on the copy, so its Pods would be in a gang that is never admitted
    controller = JobController(case.trial(), job, {})
    if not controller.knows_gang_of(job.missing):
        return case
    early = findings_at_stages(case, Stage.CONTROLLER, Stage.CREATION)
    if any(each.needs_change or each.leaves_placement_open for each in early):
        return case
    created = controller.create_objects(job.missing, job.needed or 1)
    if created.doubt:
        return case
    for events in created.steps[:-1]:
        after = _case_after(case, events)
        if any(each.needs_change for each in findings_of(after)):
            return after
    return _case_after(case, created.steps[-1])


def case_with_claims_retried(case: Case) -> Case:
    """Return the Case of a copy after the job's claims have noticed their new StorageClass, if any."""
    real = case.original
    if real is None or not (claims := _claims_that_lacked_a_class(case, real)):
        return case
    events = list(events_of_retry(real.trial(), case.trial(), claims))
    return _case_after(case, events) if events else case


def _claims_that_lacked_a_class(case: Case, real: Case) -> list[VolumeClaimFacts]:
    volumes, known = case.state.volumes, real.state.volumes.classes
    if not volumes.classes:
        return []
    keys = {
        key for pod in case.job.pending if pod.spec.volumes for key in pod.spec.volumes.claim_keys(pod.key)
    }
    claims = filter(None, map(volumes.claims.get, sorted(keys)))
    return [each for each in claims if not each.is_bound and each.request.storage_class not in known]


def unexplained_kueue_refusals(after: Case, before: Sequence[Finding]) -> list[Finding]:
    """Return Kueue's refusal of the job's old Workload, if the model lacks its reason. It may come again."""
    if after.original is None or not after.is_job_edited or stored_workload_manifest(after) is not None:
        return []
    old = queued_workload(after.original)
    if old is None or old.has_reservation or old.is_explained_by_model:
        return []
    return [each for each in before if each.stage is Stage.QUEUE and each.needs_change]


def findings_once_placed(case: Case) -> list[Finding]:
    """Return what is wrong with the disks of a job whose Pods a copy has placed."""
    return [*findings_of_simulated_placement(case), *findings_of_disks_in_use(case)]


def findings_at_stages(case: Case, *stages: Stage) -> Iterator[Finding]:
    """Yield the findings of the checks of `stages`, without those of last resort."""
    for stage in stages:
        for check in checks_of(stage):
            if not check.is_last_resort and check.applies(case):
                yield from check.run(case)


def _case_after(case: Case, events: Sequence[Payload]) -> Case:
    return case.in_trial_state(case.trial().apply_events(events))


def needs_change_or_is_unknown(finding: Finding) -> bool:
    """Return True if the finding blocks until something is changed, or is "cannot tell" (not NO_CAUSE)."""
    may_block = finding.needs_change or finding.status is Effect.UNKNOWN
    return may_block and finding.topic is not Topic.NO_CAUSE


def _may_block_queue_or_scheduling(finding: Finding) -> bool:
    return finding.stage in (Stage.QUEUE, Stage.SCHEDULING) and needs_change_or_is_unknown(finding)
