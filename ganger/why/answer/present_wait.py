"""Since when a job that has not started is waiting. `why` and `why -A` both ask here."""

from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from ganger.domain.kube.times import LATEST, parse_rfc3339
from ganger.domain.objects import Pod
from ganger.history.recent_versions import is_dump
from ganger.history.stops import life_of_job
from ganger.history.wait import with_wait_of_declaring_job
from ganger.interpreting.describing.contention import pod_start_time, wait_start_time
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding, Outlook, Stage
from ganger.interpreting.workloads.jobs.reader import is_active
from ganger.why.answer.shown_stops import was_interrupted
from ganger.why.case.case import Case
from ganger.why.case.cron_runs import is_cron_job
from ganger.why.case.failed_pods import has_failed_part
from ganger.why.case.kueue.stored import condition_of, is_finished_or_remote, workload_of_group
from ganger.why.checks.started import (
    failing_containers,
    is_pod_running,
    runs_on_lost_node,
)


class PresentWait(NamedTuple):
    """The start of a job's wait in microseconds, or None if it is unknown.

    Once a job has had its nodes, it `awaits_missing_pods`, and their GPUs, only in a queue.
    """

    since: int | None
    awaits_missing_pods: bool


def present_wait_of(case: Case, findings: Sequence[Finding], outlook: Outlook) -> PresentWait:
    """Take the wait of a job that may have run or paused from its life, and else from its objects."""
    by_objects = None if is_finished_or_remote(case) else wait_start_of(case, findings[0])
    has_no_job = is_cron_job(case) and len(case.job.parts) == 1
    if outlook is Outlook.IDLE or has_no_job:
        return PresentWait(by_objects, awaits_missing_pods=False)
    if not (may_have_run(case) or _was_evicted_by_kueue(case) or _was_resumed(case)):
        return PresentWait(by_objects, awaits_missing_pods=True)
    life, stops = life_of_job(case.cluster, case.state, case.ref)
    is_queued = any(each.stage is Stage.QUEUE and each.is_blocking for each in findings)
    has_logged_run = life.started is not None and not is_dump(case.cluster, case.state)
    by_life = life.waits_since if stops.is_complete or has_logged_run else None
    return PresentWait(by_life or by_objects, awaits_missing_pods=life.bound is None or is_queued)


def wait_start_of(case: Case, headline: Finding) -> int | None:
    """Return when the job began to wait, in microseconds; None if its objects do not show that.

    A job that has Pods may have run for months before it lost one. So its own age counts only without Pods.
    """
    job, state = case.job, case.state
    stopped = (pod for pod in filter(is_active, job.pods) if not is_pod_running(case, pod))
    times = [_pod_wait_start(case, pod) for pod in stopped if not runs_on_lost_node(case, pod)]
    if case.record is not None and (since := wait_start_time(state, case.record)) is not None:
        times.append(with_wait_of_declaring_job(case.cluster, state, case.record, since))
    if headline.said is not None and headline.code != Code.STARTUP_CRASHED:  # that quote is as old as its Pod
        times.append(headline.said.since)
    parts = job.parts
    if is_cron_job(case) and len(parts) > 1:  # each of its Jobs has a life of its own
        parts = parts[1:]
    manifest = parts[0].manifest if parts and not job.pods else None
    if manifest is not None and (created := manifest["metadata"].get("creationTimestamp")):
        with suppress(ValueError):  # a file can have any text there, which is then ignored
            times.append(parse_rfc3339(created))
    return min(filter(None, times), default=None)


def _pod_wait_start(case: Case, pod: Pod) -> int:
    """Return the Pod's creation time, or its restart if it crashed: it may have run long before."""
    failing = failing_containers(case, pod) if pod.phase == "Running" else []
    restarts = (each.began or ((last := each.failure or each.before) and last.began) for each in failing)
    return min(filter(None, restarts), default=pod.created_us)


def _was_evicted_by_kueue(case: Case) -> bool:
    workloads = (workload_of_group(case.state, group) for group in case.job.groups)
    return any(condition_of(workload, "Evicted") for workload in workloads if workload)


def _was_resumed(case: Case) -> bool:
    return any(condition_of(part.manifest, "Suspended").get("status") == "False" for part in case.job.parts)


def may_have_run(case: Case) -> bool:
    job = case.job
    counts_failed_pods = any(part.facts and part.facts.failed_pods for part in job.parts)
    return _suggest_a_run(job.pods) or counts_failed_pods or has_failed_part(job) or was_interrupted(case)


def _suggest_a_run(pods: Sequence[Pod]) -> bool:
    """Whether Pods have started, and no Pod has been pending since before the first of them did."""
    starts = [pod_start_time(pod) for pod in pods if pod.bound_to and pod.phase != "Pending"]
    pending_since = min((pod.created_us for pod in pods if pod.phase == "Pending"), default=LATEST)
    return min(starts, default=LATEST) < pending_since
