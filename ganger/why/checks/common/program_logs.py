"""Remedies that lead to the log of a controller or scheduler, and how long a job has waited for it.

A remedy has "read the log" only with a command for that.
"""

import re
from collections.abc import Callable
from itertools import chain
from typing import Final, NamedTuple

from ganger.domain.events import PodAdded, PodUpdated
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.findings.commands import Command, kubectl, kubectl_logs
from ganger.interpreting.findings.finding import Finding, Fix, Quoted, Remedy, Stage
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.operators import OperatorSignature
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.interpreting.workloads.read_scope import ASK_A_SERVER, forbidden_resources
from ganger.why.case.case import Case
from ganger.why.case.kueue.stored import condition_of, stored_workload_manifest
from ganger.why.case.message_causes import names_cause
from ganger.why.checks.common.job_parts import metadata_of
from ganger.why.checks.common.node_health import is_pod_running_well
from ganger.why.checks.common.operators import (
    KUBE_CONTROLLER_MANAGER,
    find_operator_pod,
    kubectl_logs_command,
    operator_signature_of,
)

_OTHER_PROGRAMS: Final = re.compile(r"scheduler|autoscaler|karpenter|binder")
STALL_THRESHOLD_US: Final = 300 * SECOND
"""The time without progress after which a job is stalled. A healthy program needs seconds."""


class ClusterComponent(NamedTuple):
    """A controller or scheduler, its Pods' name pattern, and its log command in a default install."""

    name: str
    pods: OperatorSignature = OperatorSignature("(?!)")
    usual_logs: Command | None = None
    is_own_pod: Callable[[Pod], bool] | None = None
    """A further test of its Pods, if their names are not enough."""


def _control_plane_component(name: str) -> ClusterComponent:
    logs = kubectl("logs", "-l", f"component={name}", "--tail=100", namespace="kube-system")
    return ClusterComponent(name, OperatorSignature(name), logs)


KUEUE: Final = ClusterComponent(
    "Kueue's controller",
    OperatorSignature("kueue-controller"),
    kubectl_logs(Ref("Deployment", "kueue-system", "kueue-controller-manager")),
)
_SIMULATED_SCHEDULER: Final = ClusterComponent("ganger run or ganger serve")


def component_for_stage(case: Case, stage: Stage) -> ClusterComponent:
    """Return the component responsible for the job at `stage`: its controller, Kueue or its scheduler."""
    if stage in (Stage.CONTROLLER, Stage.CREATION):
        top = case.job.parts[0] if case.job.parts else None
        if top is None:
            return ClusterComponent("its controller")
        if (operator := operator_signature_of(top)) is KUBE_CONTROLLER_MANAGER:
            return _control_plane_component(operator.named)
        return ClusterComponent(top.reader.controller if top.reader else "its controller", operator)
    system = case.unit.reported.gang_system if case.unit else None
    if stage is Stage.QUEUE and not (system and system.schedules):
        return KUEUE
    templates = (ManifestSection(role.template or {}) for role in case.job.missing)
    names = chain(
        (pod.spec.scheduler for pod in (*case.job.pending, *case.job.pods)),
        sorted(system.schedulers) if system and system.schedules else (),
        (each.at("spec").text("schedulerName") for each in templates),
    )
    return scheduler_component(case.state, next(filter(None, names), DEFAULT_SCHEDULER))


def scheduler_component(state: State, name: str) -> ClusterComponent:
    """Return the program that serves the schedulerName `name`. ganger can serve the default name, too."""
    if name == DEFAULT_SCHEDULER and state.observed is None:
        return _SIMULATED_SCHEDULER
    if name == DEFAULT_SCHEDULER and name in state.schedules:
        return ClusterComponent("ganger schedule", OperatorSignature("ganger-scheduler"))
    if name == DEFAULT_SCHEDULER:
        return _control_plane_component("kube-scheduler")
    return ClusterComponent(
        f"the scheduler {name}", OperatorSignature(re.escape(f"{name.removesuffix('-scheduler')}-scheduler"))
    )


def read_stage_logs_remedy(case: Case, finding: Finding, before: str = "", after: str = "") -> Remedy:
    """Return a remedy to read the responsible component's log, or to check it if it may not be running."""
    if is_reason_forbidden(case, finding.stage):
        return Remedy(kind=Fix.NEXT_STEP, phrase=(ASK_A_SERVER,))
    program = component_for_stage(case, finding.stage)
    pod = _find_program_pod(case, program)
    runs = (finding.said and finding.said.message) or (
        pod and is_pod_running_well(case, case.state.pods[pod.key])
    )
    return (read_program_log_remedy if runs else check_program_runs_remedy)(case, program, before, after)


def heed_message_or_read_log(case: Case, stage: Stage, said: Quoted | None, heed: Remedy) -> Remedy:
    """Return `heed`, which points to the cause in `said`. If there is none, point to the program's log."""
    if names_cause(case, said):
        return heed
    return read_program_log_remedy(case, component_for_stage(case, stage))


def is_reason_forbidden(case: Case, stage: Stage) -> bool:
    """Whether the user lacks the right to read the object in which the program of `stage` says why."""
    forbidden, parts = forbidden_resources(case.state), case.job.parts
    if stage is Stage.QUEUE:
        return component_for_stage(case, stage) is KUEUE and KUEUE_WORKLOAD.kind.resource in forbidden
    return stage is Stage.CONTROLLER and bool(forbidden and parts) and parts[0].manifest is None


def check_program_runs_remedy(
    case: Case, program: ClusterComponent, before: str = "", after: str = ""
) -> Remedy:
    """Return a remedy to check that a component runs. `before` and `after` are added around the text."""
    if _works_for_other_jobs(case, program):
        return read_program_log_remedy(case, program, before, after)
    check = f"{before}check that {program.name} is running"
    return _program_log_remedy(case, program, f"{check}, and read its log{after}", f"{check}{after}")


def _works_for_other_jobs(case: Case, program: ClusterComponent) -> bool:
    """Whether `program` is the job's controller, and has made Pods for such jobs since this one stalled."""
    if program != component_for_stage(case, Stage.CONTROLLER) or not (
        waited := time_without_progress_us(case)
    ):
        return False
    later = (
        pod for pod in case.state.pods.values() if pod.created_us > case.now - waited + STALL_THRESHOLD_US
    )
    # The owners of a namespace are looked up together, and those of the job's namespace are known already.
    nearest_first = sorted(later, key=lambda pod: pod.namespace != case.ref.namespace)
    return any(case.job_of(pod).kind == case.ref.kind for pod in nearest_first)


def read_program_log_remedy(
    case: Case, program: ClusterComponent, before: str = "", after: str = ""
) -> Remedy:
    """Return a remedy to read a running component's log. `before` and `after` are added around the text."""
    find = f"{before}find the Pod of {program.name}, whose log may say more{after}"
    if program is _SIMULATED_SCHEDULER:  # it has no Pod
        find = f"{before}read the output of {program.name}{after}"
    return _program_log_remedy(case, program, f"{before}read the log of {program.name}{after}", find)


def _program_log_remedy(case: Case, program: ClusterComponent, with_log: str, without_log: str) -> Remedy:
    pod = _find_program_pod(case, program)
    logs = kubectl_logs_command(pod) if pod else program.usual_logs
    return Remedy(
        kind=Fix.CHECK_CONTROLLER,
        phrase=(with_log if logs else without_log,),
        subjects=(pod.subject,) if pod else (),
        commands=(logs or kubectl("get", "pods", "-A"),) if case.state.observed is not None else (),
    )


def _find_program_pod(case: Case, program: ClusterComponent) -> Ref | None:
    if program.is_own_pod is None and (operator := find_operator_pod(case, program.pods)):
        return operator
    pods = (pod for pod in _scheduler_and_autoscaler_pods(case.state) if _is_pod_of(program, pod))
    found = min(pods, key=lambda pod: (pod.phase != "Running", pod.key), default=None)
    return None if found is None else Ref.parse(found.subject)


def _is_pod_of(program: ClusterComponent, pod: Pod) -> bool:
    """Go by the Pod's name, or by its namespace if it is only called `scheduler`, as in KAI 0.9."""
    if program.pods.matches_name(pod.name):
        return program.is_own_pod is None or program.is_own_pod(pod)
    return pod.name.startswith("scheduler-") and program.pods.matches_name(pod.namespace)


@once_per_state
def _scheduler_and_autoscaler_pods(state: State) -> list[Pod]:
    return [pod for pod in state.pods.values() if _OTHER_PROGRAMS.search(pod.name) and not pod.terminal]


def time_without_progress_us(case: Case, said: Quoted | None = None) -> int:
    """Return for how long the job has made no progress; 0 if that is a short time, or is not known.

    Progress means that the job was created, was admitted or resumed, got a Pod, had a Pod succeed, or
    first got the quoted message.
    """
    stamps = [metadata_of(part).get("creationTimestamp") for part in case.job.parts]
    stamps += (((part.manifest or {}).get("status") or {}).get("startTime") for part in case.job.parts)
    stamps.append(condition_of(stored_workload_manifest(case) or {}, "Admitted").get("lastTransitionTime"))
    try:
        times = [parse_rfc3339(each) for each in stamps if isinstance(each, str)]
    except ValueError:
        return 0
    times += (max(pod.created_us, pod.started_us or 0) for pod in case.job.pods)
    times += (pod.deletion.at for pod in case.job.pods if pod.deletion)
    since = max([*times, said.since if said else 0])
    if not since or case.now - since <= STALL_THRESHOLD_US:
        return 0
    stalled_for = case.now - max(since, case.cached(_last_success_of_a_pod))
    return stalled_for if stalled_for > STALL_THRESHOLD_US else 0


def _last_success_of_a_pod(case: Case) -> int:
    """Return when the last of the job's Pods succeeded; 0 if none has, or if the log has no time for it."""
    subjects = sorted(pod.subject for pod in case.job.pods if pod.phase == "Succeeded")
    ends = [0]
    # Only the first event that shows a Pod's end has the time, so the newest event is not enough.
    for _, stored in case.cluster.log.events_with_their_subject(subjects, until=case.state.position):
        if stored.type not in (PodAdded.__name__, PodUpdated.__name__):
            continue
        payload = EVENT_READER.decode_event(stored.type, stored.line).payload
        if isinstance(payload, PodAdded | PodUpdated) and payload.times:
            ends.append(payload.times.finished or 0)
    return max(ends)


def remedy_prefix_unless_stalled(
    case: Case, said: Quoted | None = None, condition: str = "if that lasts, "
) -> str:
    """Return a prefix for a remedy, such as "if that lasts, "; empty if the job is already stalled."""
    return "" if time_without_progress_us(case, said) else condition
