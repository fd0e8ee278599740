"""The Pods and groups that the controllers would make in a fork, as a recorder would see them.

A fork places Pods by the rules of kube-scheduler. The Queues of Volcano and KAI, and their own rules for
nodes, are known only to the checks of `why`. So those are asked first, on a Trial.
"""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from msgspec import json

from ganger.domain.errors import BadRequest
from ganger.domain.findings.edits import Manifest
from ganger.domain.findings.finding import Effect, Finding, Stage, Topic
from ganger.domain.kube.kinds import POD
from ganger.domain.log.events import Payload, PodAdded
from ganger.domain.workloads.controllers.gangs import make_pod_group, with_inqueue_phase
from ganger.domain.workloads.gang_systems.registry import adapter_for_scheduler
from ganger.domain.workloads.jobs.reader import PodRole
from ganger.why.case.case import Case
from ganger.why.case.planned_pods import gang_declared_by_job, plan_new_pods
from ganger.why.checks.runner import findings_of
from ganger.why.trial.admitted_gangs import QueueAdditions
from ganger.why.trial.as_observed import observed_events_for


class ControllerObjects(NamedTuple):
    """The events that create a job's Pods and groups, with findings on Volcano or KAI and any `doubt`.

    If a finding blocks the job, there are no events, and `blocked` is the job as it would be with its Pods.
    """

    events: Sequence[Payload] = ()
    doubt: str = ""
    findings: Sequence[Finding] = ()
    blocked: Case | None = None


def simulate_job_controller(
    case: Case,
    written: Mapping[str, Any] | None,
    roles: Sequence[PodRole],
    needed: int,
    placings: Mapping[str, QueueAdditions] | None,
) -> ControllerObjects:
    """Return the events that create a job's Pods and groups. `written` is the user's untrimmed manifest."""
    planned = plan_new_pods(case, roles, placings)
    top = case.job.parts[0] if case.job.parts else None
    pods = [json.decode(each.object) for each in planned.events if isinstance(each, PodAdded)]
    if not pods or planned.group is not None or top is None or top.manifest is None:
        return ControllerObjects(planned.events, planned.reason)
    job = {**(written or top.manifest)}
    job["metadata"] = job["metadata"] | {"name": top.ref.name, "namespace": top.ref.namespace, "uid": top.uid}
    groups: list[Manifest] = []
    if (own := gang_declared_by_job(top)) is not None and not case.job.groups:
        *groups, group = own.objects
        groups.append({**group, "spec": {**group["spec"], "priority": pods[0]["spec"]["priority"]}})
        pods = [{**pod, "spec": {**pod["spec"], **own.pod_spec}} for pod in pods]
    before = [each for each in planned.events if not isinstance(each, PodAdded)]
    found = creation_events_for_pods(case, job, pods, needed, before=before, groups=groups)
    return found._replace(doubt=planned.reason or found.doubt)


def creation_events_for_pods(
    case: Case,
    job: Mapping[str, Any],
    pods: Sequence[Manifest],
    needed: int,
    *,
    before: Sequence[Payload] = (),
    groups: Sequence[Manifest] = (),
) -> ControllerObjects:
    """Return the events that create a job's groups and Pods, or none if Volcano or KAI would block it."""
    state, owners = case.state, [] if case.ref.kind == POD.name else [job]
    if state.observed is None:  # no other scheduler runs in a simulated cluster
        return ControllerObjects([*before, *observed_events_for(case.trial(), [*groups, *pods], owners)])
    try:
        gang = make_pod_group(job, pods, needed, state.priority_classes)
    except ValueError as error:
        raise BadRequest(f'{case.ref.kind} "{case.ref.name}" is invalid: {error}') from error
    systems = (adapter_for_scheduler(pod["spec"].get("schedulerName", "")) for pod in pods)
    is_checked = any(each is not None and each.has_queues for each in systems)
    steps = [list(gang.objects), list(map(with_inqueue_phase, gang.objects))]
    events: list[Payload] = []
    findings: list[Finding] = []
    for objects in steps if is_checked and steps[0] != steps[1] else steps[:1]:
        events = [*before, *observed_events_for(case.trial(), [*groups, *objects, *gang.pods], owners)]
        if is_checked:
            after = case.in_trial_state(case.trial().apply_events(events))
            findings = [each for each in findings_of(after) if _may_block_queue_or_scheduling(each)]
            if any(each.needs_change for each in findings):
                return ControllerObjects((), gang.doubt, findings, after)
    return ControllerObjects(events, gang.doubt, findings)


def needs_change_or_is_unknown(finding: Finding) -> bool:
    """Return True if the finding blocks until something is changed, or is "cannot tell" (not NO_CAUSE)."""
    may_block = finding.needs_change or finding.status is Effect.UNKNOWN
    return may_block and finding.topic is not Topic.NO_CAUSE


def _may_block_queue_or_scheduling(finding: Finding) -> bool:
    return finding.stage in (Stage.QUEUE, Stage.SCHEDULING) and needs_change_or_is_unknown(finding)
