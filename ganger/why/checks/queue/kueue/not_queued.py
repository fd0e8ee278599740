"""A Workload wants no Pods in this cluster: it has finished, or MultiKueue has sent it to another one."""

from collections.abc import Iterator

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Topic
from ganger.why.case.case import Case
from ganger.why.case.kueue.stored import (
    condition_of,
    has_finished,
    stored_workload,
    worker_cluster,
)
from ganger.why.checks.check import Check
from ganger.why.checks.controller.parts import top_facts
from ganger.why.checks.started import runs_elsewhere


class WorkloadElsewhereCheck(Check):
    codes = (Code.QUEUE_FINISHED, Code.QUEUE_SENT_ELSEWHERE)

    def run(self, case: Case) -> Iterator[Finding]:
        workload, top = stored_workload(case), top_facts(case)
        if workload is None or case.job.pending or (top is not None and top.has_ended):
            return
        if has_finished(workload):
            end = condition_of(workload, "Finished")
            when = f" at {end['lastTransitionTime']}" if "lastTransitionTime" in end else ""
            yield Finding(
                code=Code.QUEUE_FINISHED,
                status=Effect.CLEARED if end.get("reason") == "Succeeded" else Effect.BLOCKS,
                topic=Topic.FINISHED,
                summary=("it has ended",),
                clauses=((f"its Workload finished{when} ({end.get('reason') or 'no reason is given'})",),),
            )
        elif (cluster := worker_cluster(workload)) and top and top.operator_status and runs_elsewhere(case):
            yield Finding(
                code=Code.QUEUE_SENT_ELSEWHERE,
                status=Effect.CLEARED,
                summary=(f"MultiKueue runs it in the cluster {cluster}",),
                clauses=((top.operator_status.meaning,),),
                topic=Topic.NOTE,
            )
        elif cluster:
            yield Finding(
                code=Code.QUEUE_SENT_ELSEWHERE,
                status=Effect.UNKNOWN,
                summary=(f"MultiKueue has sent it to {cluster}: ask there",),
                clauses=((f"its Pods are created in the cluster {cluster}, not in this one",),),
                not_judged=("clusterName",),
            )
