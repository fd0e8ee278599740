"""The Pods of a group have failed, and no job object says what becomes of the group."""

from collections.abc import Iterator

from ganger.domain.kube.phrase import Phrase
from ganger.interpreting.describing.stop_words import describe_stop_as_cause, time_run_suffix
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Remedy, Stage
from ganger.interpreting.findings.remedy_kinds import Fix
from ganger.why.case.case import Case
from ganger.why.case.failed_pods import describe_failed_pods, has_pod_controller
from ganger.why.checks.awaited.stalled_jobs import dead_workload_of, deletion_of_all, describe_dead_workload
from ganger.why.checks.check import Check
from ganger.why.checks.common.first_failure import logs_of_first_failure
from ganger.why.checks.common.stop_cures import cure_for
from ganger.why.checks.controller.ended import failure_after_start
from ganger.why.checks.started import is_failed_group


class GroupPodsFailedCheck(Check):
    """All Pods of a group have ended, and fewer than its minimum have succeeded.

    Neither a scheduler nor Kueue replaces a Pod. Kueue keeps the group's quota until you create new Pods, or
    delete the Workload.
    """

    codes = (Code.CONTROLLER_PODS_FAILED,)

    def applies(self, case: Case) -> bool:
        return is_failed_group(case)

    def run(self, case: Case) -> Iterator[Finding]:
        clauses: list[Phrase] = [("its Pods have no controller that would replace them",)]
        if has_pod_controller(case, case.job):
            clauses = [("the controller of its Pods has not replaced them",)]
        remedies = [_new_pods_remedy(case)]
        summary: Phrase = (describe_failed_pods(case.job),)
        if stop := failure_after_start(case):
            summary = (*summary, " because ", *describe_stop_as_cause(stop), time_run_suffix(stop))
            remedies.insert(0, cure_for(case, stop))
        if (dead := dead_workload_of(case)) is not None:
            clauses.append(("Kueue keeps its quota reserved, and is waiting for replacement Pods",))
            if deletion := deletion_of_all([describe_dead_workload(case, dead)]):
                give_up = ("to give it up, ", *deletion.phrase)
                remedies.append(Remedy(kind=Fix.NEXT_STEP, phrase=give_up, commands=deletion.commands))
        yield Finding(
            code=Code.CONTROLLER_PODS_FAILED,
            status=Effect.BLOCKS,
            summary=summary,
            clauses=tuple(clauses),
            remedies=tuple(remedies),
            results_from=(Stage.STARTUP,),
        )


def _new_pods_remedy(case: Case) -> Remedy:
    failed = (pod for pod in case.job.pods if pod.phase == "Failed")
    pod = min(failed, key=lambda each: (each.deletion is not None, each.key))  # a deleted Pod was stopped
    return Remedy(
        kind=Fix.NEXT_STEP,
        phrase=("fix the cause of the failure, and create the failed Pods again",),
        commands=() if case.state.observed is None else logs_of_first_failure(case, otherwise=pod),
    )
