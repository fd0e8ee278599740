"""The next step for a cause that got no remedy from its check or from the search.

A step here must be true for every finding with its code. It changes nothing by a command.
"""

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from ganger.advising.not_judged import UNREAD_NODES, UNREAD_PODS
from ganger.domain.findings.commands import kubectl_on
from ganger.domain.findings.finding import Effect, Finding, Remedy, Stage, Topic
from ganger.domain.findings.phrase import Ref
from ganger.domain.workloads.read_scope import ASK_A_SERVER, forbidden_resources
from ganger.why.case.case import Case
from ganger.why.checks.controller.operators import logs_of
from ganger.why.checks.controller.parts import failed_probe, look_at
from ganger.why.checks.program_logs import checking_program, log_step, program_of
from ganger.why.checks.progress import unless_settled

_MORE_ROOM: Final = "add nodes that suit its Pods, or make the job smaller"
_IN_LOG: Final = ""
"""The step is to read the log of the program that acts next."""
_VICTIMS: Final = "if the preempted Pods do not end, check their nodes and their finalizers"

STEPS: Final[Mapping[str, str]] = {
    "controller.deleted": "submit the job again, if it is still needed",
    "controller.notReady": "find out why its Pods are not ready: check their readiness probes and their logs",
    "controller.notResumed": _IN_LOG,
    "queue.admissionCheck": "check that the controller of the AdmissionCheck runs; its log may tell more",
    "queue.finished": "submit the job again, if it is still needed",
    "queue.hasQuota": _IN_LOG,
    "queue.noFlavor": "give the Pods a selector and tolerations that suit a flavor, or use another queue",
    "queue.noReclaim": "add nodes, or ask for a larger quota for its Queue",
    "queue.overLimit": "ask for a higher limit, or make the job smaller",
    "queue.preempts": _VICTIMS,
    "queue.quotaExceeded": "ask for more quota, make the job smaller, or use another queue",
    "queue.topology": "add nodes to one topology domain, or require a wider domain",
    "scheduling.affinity": "add nodes that meet its selector and its affinity, or loosen these rules",
    "scheduling.cordons": "find out why the nodes are cordoned, or add nodes",
    "scheduling.error": "remove the cause that the error names",
    "scheduling.gates": "check the controller that is to remove the scheduling gates",
    "scheduling.heldForAnother": _MORE_ROOM,
    "scheduling.members": "submit the job again with members that agree in that field",
    "scheduling.minimum": "create the missing members, or lower the minimum",
    "scheduling.missingClaim": "create the ResourceClaim or its template, or correct it",
    "scheduling.missingGroup": "create the missing group, or correct the references to groups",
    "scheduling.neededMember": "create that member or add a node that suits it, or lower its requests",
    "scheduling.nodesChosen": "check that the provisioner or the driver runs",
    "scheduling.plugin": "change what the plugin objects to, or the scheduler's configuration",
    "scheduling.ports": "use another host port or none, or add nodes",
    "scheduling.preemption": _VICTIMS,
    "scheduling.resourceClaims": "add devices that match its claims, or claim other devices",
    "scheduling.resources": _MORE_ROOM,
    "scheduling.room": "change the job or the nodes, so that all its Pods fit",
    "scheduling.roomKept": _IN_LOG,
    "scheduling.taints": "find out why the nodes are tainted, or add nodes without that taint",
    "scheduling.topology": "add nodes where the topology constraint needs them, or loosen the constraint",
    "scheduling.volumes": "give its Pods claims whose volumes they can use on a node with free capacity",
    "scheduling.wouldNotBind": "change its claims, or let ganger read what it lacks; or use kube-scheduler",
}

_OTHER_STAGE_ACTS: Final = {"controller.notResumed": Stage.QUEUE, "scheduling.roomKept": Stage.CONTROLLER}
"""The stage whose program has to act, if it is not that of the code."""

_WITHOUT_LOG: Final[Mapping[Stage, str]] = {
    Stage.CREATION: "read its Events, and remove what makes the API server refuse its Pods",
    Stage.STARTUP: "read the Events of its Pods, and check the kubelet on their nodes",
}


def step_for(case: Case, finding: Finding) -> Remedy:
    """The step of the code, or else where to look at that stage."""
    if finding.stage is Stage.CONTROLLER and (probe := failed_probe(case)) and probe[1] == finding.said:
        pod = next(each for each in probe[0] if isinstance(each, Ref))
        when = unless_settled(case, finding.said, "if it goes on failing, ")
        phrase = (f"{when}correct the readiness probe of ", pod, ", or its image")
        return Remedy(kind="fixProbe", phrase=phrase, commands=(logs_of(pod),))
    when = unless_settled(case, finding.said) if finding.status is Effect.WAITS else ""
    if text := STEPS.get(finding.code):
        return Remedy(
            kind="nextStep", phrase=(when + text if finding.code == "scheduling.nodesChosen" else text,)
        )
    if stage := _OTHER_STAGE_ACTS.get(finding.code):
        return checking_program(case, program_of(case, stage), when)
    return _where_to_look(case, finding, when)


def step_for_doubt(case: Case, doubt: Finding) -> Remedy:
    """Where to learn what ganger cannot tell. No change is advised, since no cause is known."""
    is_unread = doubt.is_about_unread or doubt.topic is Topic.PODS_NOT_READ
    if is_unread or not {UNREAD_NODES, UNREAD_PODS}.isdisjoint(doubt.not_judged):
        text = (
            ASK_A_SERVER
            if forbidden_resources(case.state)
            else "ask again with the objects that were not read"
        )
    elif doubt.code in ("controller.managedElsewhere", "queue.sentElsewhere"):
        text = "if the job was sent to another cluster, ask there; else check that its controller runs"
    else:
        return _where_to_look(case, doubt)
    return Remedy(kind="nextStep", phrase=(text,))


def _where_to_look(case: Case, finding: Finding, when: str = "") -> Remedy:
    if (text := _WITHOUT_LOG.get(finding.stage)) is None:
        step = log_step(case, finding, when)
        return step if step.subjects else replace(step, kind="nextStep")
    return Remedy(kind="nextStep", phrase=(when, text), commands=_describing(case, finding))


def _describing(case: Case, finding: Finding) -> tuple[str, ...]:
    if finding.stage is Stage.CREATION and case.job.parts:
        return look_at(case.job.parts[0]).commands
    own = {pod.subject for pod in case.job.pods}
    return tuple(kubectl_on("describe", each) for each in finding.objects[:1] if each.subject in own)
