"""The steps that lead to the log of a program, and whether a job has waited too long for that program.

A step says "read the log" only with a command for that.
"""

import re
from typing import Final, NamedTuple

from ganger.domain.findings.commands import kubectl
from ganger.domain.findings.finding import Finding, Quoted, Remedy, Stage
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.operators import OperatorSignature
from ganger.domain.workloads.jobs.per_state import once_per_state
from ganger.why.case.case import Case
from ganger.why.case.kueue.stored import condition_of, stored_workload
from ganger.why.checks.common.job_parts import metadata_of
from ganger.why.checks.common.node_health import is_pod_running_well
from ganger.why.checks.common.operators import (
    KUBE_CONTROLLER_MANAGER,
    kubectl_logs_command,
    operator_of,
    operator_pod,
)

_OTHER_PROGRAMS: Final = re.compile(r"scheduler|autoscaler|karpenter|binder")
_STALL_THRESHOLD_US: Final = 300 * SECOND
"""The time without progress after which a job is stalled. A healthy program needs seconds."""


class Program(NamedTuple):
    """A program, and how its Pods are named. `usual_logs` is the command for its default installation."""

    name: str
    pods: OperatorSignature = OperatorSignature("(?!)")
    usual_logs: str = ""


def _control_plane_program(name: str) -> Program:
    logs = kubectl("logs", "-l", f"component={name}", "--tail=100", namespace="kube-system")
    return Program(name, OperatorSignature(name), logs)


KUEUE: Final = Program(
    "Kueue's controller",
    OperatorSignature("kueue-controller"),
    kubectl("logs", "deployment/kueue-controller-manager", namespace="kueue-system"),
)


def program_for_stage(case: Case, stage: Stage) -> Program:
    """Return the program that moves the job through `stage`. Only Kueue is a queue of its own."""
    if stage in (Stage.CONTROLLER, Stage.CREATION):
        top = case.job.parts[0] if case.job.parts else None
        if top is None:
            return Program("its controller")
        if (operator := operator_of(top)) is KUBE_CONTROLLER_MANAGER:
            return _control_plane_program(operator.named)
        return Program(top.reader.controller if top.reader else "its controller", operator)
    system = case.unit.reported.system if case.unit else None
    if stage is Stage.QUEUE and not (system and system.schedules):
        return KUEUE
    names = (pod.spec.scheduler for pod in (*case.job.pending, *case.job.pods))
    return scheduler_program(
        next(names, min(system.schedulers) if system and system.schedules else DEFAULT_SCHEDULER)
    )


def scheduler_program(name: str) -> Program:
    if name == DEFAULT_SCHEDULER:
        return _control_plane_program("kube-scheduler")
    return Program(
        f"the scheduler {name}", OperatorSignature(re.escape(f"{name.removesuffix('-scheduler')}-scheduler"))
    )


def stage_log_remedy(case: Case, finding: Finding, before: str = "", after: str = "") -> Remedy:
    """Return the step to the log of the program at the stage of `finding`. One that has answered runs."""
    program = program_for_stage(case, finding.stage)
    pod = _find_program_pod(case, program)
    runs = (finding.said and finding.said.message) or (
        pod and is_pod_running_well(case, case.state.pods[pod.key])
    )
    return (read_program_log_remedy if runs else check_program_runs_remedy)(case, program, before, after)


def check_program_runs_remedy(case: Case, program: Program, before: str = "", after: str = "") -> Remedy:
    """Return the step for a program that gives no answer. `before` and `after` are added to its words."""
    check = f"{before}check that {program.name} runs"
    return _program_log_remedy(case, program, f"{check}, and read its log{after}", f"{check}{after}")


def read_program_log_remedy(case: Case, program: Program, before: str = "", after: str = "") -> Remedy:
    """Return the step for a program that is known to run. `before` and `after` are added to its words."""
    find = f"{before}find the Pod of {program.name}, whose log may tell more{after}"
    return _program_log_remedy(case, program, f"{before}read the log of {program.name}{after}", find)


def _program_log_remedy(case: Case, program: Program, with_log: str, without_log: str) -> Remedy:
    pod = _find_program_pod(case, program)
    logs = kubectl_logs_command(pod) if pod else program.usual_logs
    return Remedy(
        kind="checkController",
        phrase=(with_log if logs else without_log,),
        subjects=(pod.subject,) if pod else (),
        commands=(logs or kubectl("get", "pods", "-A"),) if case.state.observed is not None else (),
    )


def _find_program_pod(case: Case, program: Program) -> Ref | None:
    if operator := operator_pod(case, program.pods):
        return operator
    pods = (pod for pod in _pods_of_other_programs(case.state) if program.pods.matches_name(pod.name))
    found = min(pods, key=lambda pod: (pod.phase != "Running", pod.key), default=None)
    return None if found is None else Ref.parse(found.subject)


@once_per_state
def _pods_of_other_programs(state: State) -> list[Pod]:
    return [pod for pod in state.pods.values() if _OTHER_PROGRAMS.search(pod.name) and not pod.terminal]


def time_without_progress_us(case: Case, said: Quoted | None = None) -> int:
    """Return for how long the job has made no progress; 0 if that is a short time, or is not known.

    Progress is that the job was created, admitted or given a Pod, or first got the message `said`.
    """
    stamps = [metadata_of(part).get("creationTimestamp") for part in case.job.parts]
    stamps.append(condition_of(stored_workload(case) or {}, "Admitted").get("lastTransitionTime"))
    try:
        times = [parse_rfc3339(each) for each in stamps if isinstance(each, str)]
    except ValueError:
        return 0
    times += (max(pod.created_us, pod.started_us or 0) for pod in case.job.pods)
    times += (pod.deletion.at for pod in case.job.pods if pod.deletion)
    since = max([*times, said.since if said else 0])
    return case.now - since if since and case.now - since > _STALL_THRESHOLD_US else 0


def if_it_lasts_prefix(case: Case, said: Quoted | None = None, condition: str = "if that lasts, ") -> str:
    """Return `condition`, with which a remedy begins; nothing if the wait has lasted already."""
    return "" if time_without_progress_us(case, said) else condition
