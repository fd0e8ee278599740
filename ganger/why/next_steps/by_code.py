"""The next step for a cause that got no remedy from its check or from the search.

A step here must be true for every finding with its code. It changes nothing by a command.
"""

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from ganger.advising.not_judged import UNREAD_NODES, UNREAD_PODS
from ganger.domain.kube.phrase import Ref
from ganger.interpreting.findings.codes import Code, Trait
from ganger.interpreting.findings.commands import Command, kubectl_on_object
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy, Stage
from ganger.interpreting.workloads.read_scope import ASK_A_SERVER, forbidden_resources
from ganger.why.case.case import Case
from ganger.why.case.message_causes import names_cause
from ganger.why.checks.common.job_parts import kubectl_describe_remedy, last_readiness_failure
from ganger.why.checks.common.operators import kubectl_logs_command
from ganger.why.checks.common.program_logs import (
    check_program_runs_remedy,
    component_for_stage,
    read_program_log_remedy,
    read_stage_logs_remedy,
    remedy_prefix_unless_stalled,
)
from ganger.why.checks.scheduling.missing_members import owners_of_members

_MORE_ROOM: Final = "add nodes that suit its Pods, or make the job smaller"
_AWAIT_RESERVATION: Final = (
    "wait until the reservation expires or the job that uses it finishes, or add nodes"
)
_READ_LOG: Final = ""
"""The step is to read the log of the program that acts next."""
_VICTIMS: Final = "if the Pods in its way do not terminate, check their nodes and their finalizers"

STEPS: Final[Mapping[str, str]] = {
    Code.CONTROLLER_DELETED: "submit the job again, if it is still needed",
    Code.CONTROLLER_NOT_READY: (
        "check the readiness probes and the logs of its Pods, to find out why they are not ready"
    ),
    Code.CONTROLLER_NOT_RESUMED: _READ_LOG,
    Code.QUEUE_ADMISSION_CHECK: "check that the AdmissionCheck's controller is running (its log may help)",
    Code.QUEUE_FINISHED: "submit the job again, if it is still needed",
    Code.QUEUE_HAS_QUOTA: _READ_LOG,
    Code.QUEUE_NO_FLAVOR: "give the Pods a selector and tolerations that suit a flavor, or use another queue",
    Code.QUEUE_NO_RECLAIM: "add nodes, or ask for a larger quota for its Queue",
    Code.QUEUE_OVER_LIMIT: "ask for a higher limit, or make the job smaller",
    Code.QUEUE_PREEMPTION_LOOP: _READ_LOG,
    Code.QUEUE_PREEMPTS: _VICTIMS,
    Code.QUEUE_QUOTA_EXCEEDED: "ask for more quota, make the job smaller, or use another queue",
    Code.QUEUE_TOPOLOGY: "add nodes to one topology domain, or require a wider domain",
    Code.SCHEDULING_AFFINITY: "add nodes that meet its selector and its affinity, or loosen these rules",
    Code.SCHEDULING_CORDONS: "find out why the nodes are cordoned, or add nodes",
    Code.SCHEDULING_FEATURES: "remove the setting that needs the feature, or upgrade the nodes' kubelets",
    Code.SCHEDULING_ERROR: "fix what the error reports",
    Code.SCHEDULING_GATES: "check the controller that should remove the scheduling gates",
    Code.SCHEDULING_HELD_FOR_ANOTHER: _MORE_ROOM,
    Code.SCHEDULING_MEMBERS: "submit the job again with the same value of that field in all members",
    Code.SCHEDULING_MINIMUM: "create the missing members, or lower the minimum",
    Code.SCHEDULING_MISSING_CLAIM: "create the ResourceClaim or its template, or correct it",
    Code.SCHEDULING_MISSING_GROUP: "create the missing group, or correct the references to groups",
    Code.SCHEDULING_NEEDED_MEMBER: "create that member, add a node that suits it, or lower its requests",
    Code.SCHEDULING_NODES_CHOSEN: "check that the provisioner or the driver is running",
    Code.SCHEDULING_PLUGIN: "change what the plugin objects to, or the scheduler's configuration",
    Code.SCHEDULING_PORTS: "use another host port or none, or add nodes",
    Code.SCHEDULING_PREEMPTION: _VICTIMS,
    Code.SCHEDULING_RESOURCE_CLAIMS: "add devices that match its claims, or claim other devices",
    Code.SCHEDULING_RESOURCES: _MORE_ROOM,
    Code.SCHEDULING_ROOM: "change the job or the nodes, so that all its Pods fit",
    Code.SCHEDULING_ROOM_KEPT: _READ_LOG,
    Code.SCHEDULING_TAINTS: "find out why the nodes are tainted, or add nodes without that taint",
    Code.SCHEDULING_TOPOLOGY: "add nodes where the topology constraint needs them, or loosen the constraint",
    Code.SCHEDULING_VOLUMES: "give its Pods claims whose volumes they can use on a node with free capacity",
    Code.SCHEDULING_WOULD_NOT_BIND: (
        "change its claims, let ganger read the missing objects, or use another scheduler"
    ),
}

_OF_MISSING_MEMBERS: Final = (Code.SCHEDULING_MINIMUM, Code.SCHEDULING_NEEDED_MEMBER)
_OTHER_STAGE_ACTS: Final = {
    Code.CONTROLLER_NOT_RESUMED: Stage.QUEUE,
    Code.SCHEDULING_ROOM_KEPT: Stage.CONTROLLER,
}
"""The stage whose program has to act, if it is not that of the code."""

_WITHOUT_LOG: Final[Mapping[Stage, str]] = {
    Stage.CREATION: "read its Events, and fix what makes the API server reject its Pods",
    Stage.STARTUP: "read the Events of its Pods, and check the kubelet on their nodes",
}


def next_step_for(case: Case, finding: Finding) -> Remedy:
    """Return the standard advice for a finding's code, or else which logs or Events to read."""
    if (
        finding.stage is Stage.CONTROLLER
        and (probe := last_readiness_failure(case))
        and probe[1] == finding.said
    ):
        pod = next(each for each in probe[0] if isinstance(each, Ref))
        when = remedy_prefix_unless_stalled(case, finding.said, "if it keeps failing, ")
        phrase = (f"{when}correct the readiness probe of ", pod, ", or its image")
        return Remedy(kind=Fix.FIX_PROBE, phrase=phrase, commands=(kubectl_logs_command(pod),))
    if finding.code == Code.SCHEDULING_HELD_FOR_ANOTHER and finding.status is Effect.WAITS:
        return Remedy(kind=Fix.NEXT_STEP, phrase=(_AWAIT_RESERVATION,))
    when = remedy_prefix_unless_stalled(case, finding.said) if finding.status is Effect.WAITS else ""
    if finding.code == Code.SCHEDULING_ERROR and finding.said and not names_cause(case, finding.said):
        return _read_logs_or_events_step(case, finding, when)
    if finding.code in _OF_MISSING_MEMBERS and (owners := owners_of_members(case)):
        return _step_for_owned_members(case.for_other_job(owners[0]), finding)
    if text := STEPS.get(finding.code):
        return Remedy(
            kind=Fix.NEXT_STEP,
            phrase=(when + text if finding.code == Code.SCHEDULING_NODES_CHOSEN else text,),
        )
    if stage := _OTHER_STAGE_ACTS.get(finding.code):
        return check_program_runs_remedy(case, component_for_stage(case, stage), when)
    return _read_logs_or_events_step(case, finding, when)


def _step_for_owned_members(owner: Case, finding: Finding) -> Remedy:
    """Point to the controller of a gang's Pods, since a user cannot create one of them."""
    other = "add a node that suits that member, lower its requests, or "
    if finding.code == Code.SCHEDULING_MINIMUM:
        other = "lower the gang's minimum if its other Pods are created only when these run, or else "
    return read_program_log_remedy(owner, component_for_stage(owner, Stage.CONTROLLER), other)


def step_for_unknown_cause(case: Case, doubt: Finding) -> Remedy:
    """Return advice on how to investigate when ganger cannot tell why the job waits."""
    is_unread = doubt.is_about_unread or doubt.has(Trait.PARTLY_READ)
    if is_unread or not {UNREAD_NODES, UNREAD_PODS}.isdisjoint(doubt.not_judged):
        text = (
            ASK_A_SERVER
            if forbidden_resources(case.state)
            else "ask again with the objects that were not read"
        )
    elif doubt.has(Trait.RUNS_ELSEWHERE):
        text = "check that its controller is running, or ask in the other cluster if the job was sent to one"
    else:
        return _read_logs_or_events_step(case, doubt)
    return Remedy(kind=Fix.NEXT_STEP, phrase=(text,))


def _read_logs_or_events_step(case: Case, finding: Finding, when: str = "") -> Remedy:
    if (text := _WITHOUT_LOG.get(finding.stage)) is None:
        step = read_stage_logs_remedy(case, finding, when)
        return step if step.subjects else replace(step, kind=Fix.NEXT_STEP)
    return Remedy(kind=Fix.NEXT_STEP, phrase=(when, text), commands=_kubectl_describe_commands(case, finding))


def _kubectl_describe_commands(case: Case, finding: Finding) -> tuple[Command, ...]:
    if finding.stage is Stage.CREATION and case.job.parts:
        return kubectl_describe_remedy(case.job.parts[0]).commands
    own = {pod.subject for pod in case.job.pods}
    return tuple(kubectl_on_object("describe", each) for each in finding.objects[:1] if each.subject in own)
