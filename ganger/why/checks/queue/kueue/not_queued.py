"""A job does not stand in its queue: its Workload has finished, was sent elsewhere, or is a leftover."""

import re
from collections.abc import Iterator
from dataclasses import replace

from msgspec import structs

from ganger.domain.kube.phrase import Ref
from ganger.domain.state.state import State
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Topic
from ganger.interpreting.workloads.jobs.per_state import once_per_state
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.why.case.case import Case
from ganger.why.case.cron_runs import may_miss_runs
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.stored import (
    condition_of,
    has_finished,
    stored_workload_manifest,
    worker_cluster,
)
from ganger.why.checks.awaited.stalled_jobs import diagnose_orphan_workload
from ganger.why.checks.check import Check
from ganger.why.checks.common.job_parts import parsed_top_level_job
from ganger.why.checks.started import is_failed_group, runs_under_other_controller


class FinishedOrRemoteWorkloadCheck(Check):
    """A Workload wants no Pods in this cluster: it has finished, or MultiKueue has sent it to another one.

    - `queue.finished`: The Workload has finished. It gets no more Pods.
    - `queue.sentElsewhere`: MultiKueue has sent the job to the cluster in `status.clusterName`. Ask `why` in
      that cluster.
    """

    codes = (Code.QUEUE_FINISHED, Code.QUEUE_SENT_ELSEWHERE)

    def run(self, case: Case) -> Iterator[Finding]:
        workload, top = stored_workload_manifest(case), parsed_top_level_job(case)
        if workload is None or case.job.pending or (top is not None and top.has_ended):
            return
        if may_miss_runs(case):  # the Workload is of an earlier run
            return
        if has_finished(workload):
            end = condition_of(workload, "Finished")
            when = f" at {end['lastTransitionTime']}" if "lastTransitionTime" in end else ""
            # Kueue also says Succeeded of a failed group that is not retriable. Source: 0.19, Pod.Finished.
            has_succeeded = end.get("reason") == "Succeeded" and not is_failed_group(case)
            yield Finding(
                code=Code.QUEUE_FINISHED,
                status=Effect.CLEARED if has_succeeded else Effect.BLOCKS,
                topic=Topic.FINISHED,
                summary=(f"its Workload finished{when} ({end.get('reason') or 'no reason is given'})",),
            )
        elif (
            (cluster := worker_cluster(workload))
            and top
            and top.operator_status
            and runs_under_other_controller(case)
        ):
            yield Finding(
                code=Code.QUEUE_SENT_ELSEWHERE,
                status=Effect.CLEARED,
                summary=(f"MultiKueue is running it in the cluster {cluster}",),
                clauses=((top.operator_status.meaning,),),
                topic=Topic.NOTE,
            )
        elif cluster:
            yield Finding(
                code=Code.QUEUE_SENT_ELSEWHERE,
                status=Effect.UNKNOWN,
                summary=(f"MultiKueue has sent it to the cluster {cluster}",),
                clauses=(("its Pods are created in that cluster, so ask there",),),
                not_judged=("clusterName",),
            )


class LeftoverWorkloadCheck(Check):
    """The job has no Workload, and the Workload of an earlier job with the same name still exists.

    Delete that Workload. In early releases of Kueue, the hash in a Workload's name `KIND-NAME-HASH` lacks the
    job's uid, so the old Workload has the name that the new Workload needs.
    Source: Kueue, jobframework.GetWorkloadNameForOwnerWithGVK.
    """

    codes = ("queue.leftoverWorkload",)

    def run(self, case: Case) -> Iterator[Finding]:
        if case.job.groups or case.job.pods or case.forked_at is not None or queued_workload(case) is None:
            return
        stem = f"{case.ref.namespace}/{case.ref.kind.lower()}-{case.ref.name}"
        for workload in _workloads_by_unhashed_key(case.state).get(stem, ()):
            if orphan := diagnose_orphan_workload(replace(case, ref=workload)):
                steps = filter(None, (orphan.deletion, orphan.inquiry))
                yield Finding(
                    code=self.codes[0],
                    status=Effect.BLOCKS,
                    summary=(
                        "Kueue has created no Workload for it while ",
                        workload,
                        " still exists",
                    ),
                    clauses=(orphan.clause, ("early releases of Kueue need that name for the new Workload",)),
                    remedies=tuple(structs.replace(each, edits=()) for each in steps),  # a copy has no Kueue
                )
                return


@once_per_state
def _workloads_by_unhashed_key(state: State) -> dict[str, list[Ref]]:
    found: dict[str, list[Ref]] = {}
    for key in sorted(state.read_objects.get(KUEUE_WORKLOAD.name, ())):
        found.setdefault(re.sub(r"-[0-9a-f]{5}$", "", key), []).append(Ref.parse(f"Workload/{key}"))
    return found
