"""A program of Kueue, Volcano or KAI, which has to act before the job can start, does not run.

Sources: the Deployments in the manifests of Kueue and Volcano, and those that KAI's operator makes.
"""

from collections.abc import Callable, Iterator
from typing import Final

from msgspec.structs import replace

from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding
from ganger.interpreting.workloads.jobs.operators import OPERATORS, OperatorSignature
from ganger.interpreting.workloads.jobs.owners import VOLCANO_JOB
from ganger.interpreting.workloads.reporters.kai import KAI_SCHEDULER
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.stored import is_finished_or_remote
from ganger.why.checks.binding.kai_binder import KAI_BINDER, waits_for_kai_binder
from ganger.why.checks.check import Check
from ganger.why.checks.common.job_parts import is_suspended_by_queue, unfinished_job_objects
from ganger.why.checks.common.outages import Outage, outage_of
from ganger.why.checks.common.program_logs import KUEUE, ClusterComponent
from ganger.why.checks.started import enough_pods_are_bound
lazy from ganger.interpreting.workloads.gang_systems.kueue import Kueue

_VOLCANO_SCHEDULER: Final = "volcano"


class QueueControllerDownCheck(Check):
    """A program of Kueue, Volcano or KAI that the job needs does not run. The answer has its own cause.

    All its Pods crash or cannot start, or its Deployment is scaled to zero. No other remedy is enough until
    it runs. See docs/reference/quota.md#a-controller-that-does-not-run.
    """

    codes = (Code.QUEUE_CONTROLLER_DOWN,)

    def run(self, case: Case) -> Iterator[Finding]:
        for program, outage in case.cached_for_all_jobs(_find_outages):
            if _IS_NEEDED[program](case):
                yield Finding(
                    code=self.codes[0],
                    status=Effect.BLOCKS,
                    summary=(f"{program.name} is not running",),
                    clauses=(outage.clause,),
                    remedies=(replace(outage.remedy, is_exact_repair=True),),
                    results_from=(Code.QUEUE_DEACTIVATED,),  # such a job would not start with it either
                    never=not outage.may_pass,
                    is_unmodelled=outage.may_pass,
                )


def is_stopped_by_outage(case: Case, scheduler: str) -> bool:
    """Whether a program of Volcano or KAI is down, which explains why their `scheduler` does not answer."""
    if scheduler not in (_VOLCANO_SCHEDULER, KAI_SCHEDULER):
        return False
    programs = (program for program, _ in case.cached_for_all_jobs(_find_outages) if program is not KUEUE)
    return any(_IS_NEEDED[program](case) for program in programs)


def _find_outages(case: Case) -> list[tuple[ClusterComponent, Outage]]:
    if case.state.observed is None:
        return []
    return [(program, outage) for program in _IS_NEEDED if (outage := outage_of(case, program.pods))]


def _waits_for_kueue(case: Case) -> bool:
    """Whether Kueue has yet to admit the job, to resume it, or to release its Pods."""
    if is_finished_or_remote(case):
        return False
    if any(
        facts.suspended and is_suspended_by_queue(case, part) for part, facts in unfinished_job_objects(case)
    ):
        return True
    if not _lacks_nodes(case):
        return False
    if (queued := queued_workload(case)) is not None and not queued.has_reservation:
        return True
    if case.unit is None or case.unit.reported.gating_system is None:
        return False
    return isinstance(case.unit.reported.gating_system, Kueue)


def _lacks_nodes(case: Case) -> bool:
    """Whether the job has too few Pods on nodes, and has not ended."""
    has_ended = bool(case.job.parts) and not any(unfinished_job_objects(case))
    return not ((has_ended and not case.job.pending) or enough_pods_are_bound(case))


def _waits_for_scheduler(case: Case, name: str) -> bool:
    """Whether the scheduler `name` has yet to place the job's Pods, or to admit its gang that has none."""
    if name in case.state.schedules or not _lacks_nodes(case):
        return False
    if pending := case.job.pending:
        return any(pod.spec.scheduler == name for pod in pending)
    system = case.unit.reported.gang_system if case.unit else None
    return system is not None and name in system.schedulers


def _waits_for_volcano_scheduler(case: Case) -> bool:
    return _waits_for_scheduler(case, _VOLCANO_SCHEDULER)


def _waits_for_volcano_controller(case: Case) -> bool:
    """Whether it has yet to create the job's PodGroup, or the Pods of a Volcano Job that waits in its queue.

    Once that job is admitted, the checks of the controller stage examine its operator.
    """
    if not _waits_for_volcano_scheduler(case):
        return False
    is_volcano_job = any(part.declared and part.declared.name == VOLCANO_JOB for part in case.job.parts)
    is_queued = case.unit is not None and case.unit.reported.gating_system is not None
    return _lacks_pod_group(case) or (
        is_volcano_job and is_queued and bool((case.original or case).job.missing)
    )


def _waits_for_kai_scheduler(case: Case) -> bool:
    """After KAI has chosen the nodes, only the binder is needed, which has its own check."""
    return _waits_for_scheduler(case, KAI_SCHEDULER) and not waits_for_kai_binder(case)


def _waits_for_kai_pod_grouper(case: Case) -> bool:
    return _waits_for_kai_scheduler(case) and _lacks_pod_group(case)


def _lacks_pod_group(case: Case) -> bool:
    """Whether its waiting Pods name no PodGroup yet. Both systems write that name into each Pod."""
    return not any(pod.group for pod in case.job.pending) and not case.job.groups


_IS_NEEDED: Final[dict[ClusterComponent, Callable[[Case], bool]]] = {
    KUEUE: _waits_for_kueue,
    ClusterComponent(
        "Volcano's scheduler", OperatorSignature("volcano-scheduler")
    ): _waits_for_volcano_scheduler,
    ClusterComponent(
        "Volcano's controller", OPERATORS["vc-controller-manager"]
    ): _waits_for_volcano_controller,
    ClusterComponent("KAI's scheduler", OperatorSignature("kai-scheduler")): _waits_for_kai_scheduler,
    ClusterComponent("KAI's pod-grouper", OperatorSignature("pod-grouper")): _waits_for_kai_pod_grouper,
    KAI_BINDER: _waits_for_kai_scheduler,
}
"""The programs, each with the test of whether a job waits for it."""
