"""Checks that `why`, `why -A`, `report --by job`, `build_timeline` and the metrics agree about each job."""

import asyncio
from collections import Counter
from collections.abc import Iterator
from functools import cache, partial
from typing import NamedTuple

from prometheus_client.parser import text_string_to_metric_families

from ganger.api.monitoring.job_metrics import JobMetrics
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.snapshots.codec import copy_state
from ganger.history.lookup.jobs import all_jobs, top_level_job_of
from ganger.history.timeline import MIN_POINTS, build_timeline
from ganger.interpreting.gpus.cards import to_card_count
from ganger.interpreting.gpus.counts import total_gpus
from ganger.interpreting.job_life import JobState
from ganger.interpreting.workloads.jobs.reader import is_active
from ganger.interpreting.workloads.read_kinds.pod_status import stored_trouble_status
from ganger.interpreting.workloads.read_scope import SNAPSHOT_SOURCES
from ganger.interpreting.workloads.reporters.kubelet import container_reports
from ganger.report.gpu_time_series import add_gpu_counts_to_timeline
from ganger.report.job_index import JOB_CREATOR_KINDS
from ganger.report.projection import build_projection
from ganger.report.report import build_report
from ganger.report.totals import ReportGroup
from ganger.why.case.case import Case
from ganger.why.case.job_gpus import gpus_per_pod
from ganger.why.checks.started import (
    failing_containers,
    job_state_from_pods,
    runs_on_lost_node,
    runs_under_other_controller,
)
from ganger.why.question import why_job
from ganger.why.waiting.many_jobs import gpu_demand_of
from ganger.why.waiting.overview import unstarted_jobs_overview
from ganger.why.waiting.overview_items import UnstartedJob
from ganger.worker.cluster import Cluster


class Job(NamedTuple):
    """`listed` is its item in `why -A`, and `row` its latest run in `report --by job`.

    `why -A` lists a gang that several jobs share by these jobs: `listed_members`.
    """

    case: Case
    listed: UnstartedJob | None
    row: ReportGroup | None
    listed_members: list[UnstartedJob]
    answers: Answers

    @property
    def started(self) -> bool | None:
        return True if self.listed is None else self.listed.started


class Answers:
    """What `why -A` and `why` say about a cluster that no longer changes. Each is asked once."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.listed = unstarted_jobs_overview(cluster, None, None).items
        self.why = cache(partial(why_job, cluster, now=cluster.clock.now()))


def jobs_of(cluster: Cluster, answers: Answers | None = None) -> list[Job]:
    answers = answers or Answers(cluster)
    state, now = copy_state(cluster.state), cluster.clock.now()
    listed = {each.job.subject: each for each in answers.listed}
    groups = sorted(
        build_report(build_projection(cluster), by="job").groups, key=lambda each: str(each.created)
    )
    rows = {Ref(str(each.kind).partition(".")[0], str(each.namespace), each.name): each for each in groups}
    cases = (Case(cluster, state, now, ref) for ref in all_jobs(cluster, state, None))
    jobs = []
    for case in cases:
        members = [listed[each.subject] for each in _jobs_that_share_gang(case) if each.subject in listed]
        jobs.append(Job(case, listed.get(case.ref.subject), rows.get(case.ref), members, answers))
    return jobs


def _jobs_that_share_gang(case: Case) -> set[Ref]:
    pods = () if case.job.parts else case.job.pods
    return {top_level_job_of(case.cluster, case.state, pod) for pod in pods} - {case.ref}


def metrics_of(cluster: Cluster) -> Counter[str]:
    """The sum of each metric."""
    metrics = JobMetrics([cluster])
    metrics.patience_s = 120
    found = Counter[str]()
    for family in text_string_to_metric_families(
        asyncio.run(metrics.prometheus_text(lambda *_: True)).decode()
    ):
        for sample in family.samples:
            found[sample.name] += sample.value
    return found


def disagreements(cluster: Cluster, jobs: list[Job] | None = None) -> list[str]:
    """Describe each disagreement. A caller that has `jobs_of(cluster)` already can pass them."""
    jobs = jobs or jobs_of(cluster)
    return [
        *(f"{job.case.ref.subject}: {each}" for job in jobs for each in _job_disagreements(job)),
        *_sum_disagreements(cluster, jobs),
    ]


def _job_disagreements(job: Job) -> Iterator[str]:
    case, listed, row, members, answers = job
    answer = answers.why(case.ref)
    alone = answer.started
    if listed is not None and answer.waiting_since != listed.waiting_since:
        yield f"it waits since {answer.waiting_since} in why, and since {listed.waiting_since} in why -A"
    is_listed_by_members = listed is None and any(each.started == alone for each in members)
    if alone != job.started and not is_listed_by_members:
        yield f"started is {alone} in why, and {job.started} in why -A"
    if row is None:
        yield from () if _needs_no_report_row(case) else ("it has no row",)
        return
    gpus = listed.exact_gpus if listed else to_card_count(gpu_demand_of(case).gpus)
    if gpus != row.exact_gpus and not _may_have_other_size(case, row):
        yield f"GPUs: {gpus} in why, and {row.exact_gpus} in report"
    if (row.started is None) if job.started else (row.started is not None and not _has_run(case, row)):
        yield f"start: {job.started} in why, and {row.started} in report"
    if row.stage not in (stages := _allowed_report_stages(job)):
        yield f"stage: {stages} in why, and {row.stage} in report"


# Where the commands rightly differ: `why` tells of the present, and a row of a whole run.


def _needs_no_report_row(case: Case) -> bool:
    """The Jobs of a CronJob have the rows, and so have jobs that share a gang. A service can be at zero."""
    job = case.job
    shares_gang = bool(_jobs_that_share_gang(case))
    return case.ref.kind in JOB_CREATOR_KINDS or shares_gang or (job.wanted == 0 and not job.pods)


def _may_have_other_size(case: Case, row: ReportGroup) -> bool:
    """A row keeps the GPUs with which the job started. `why` counts no Pod that has ended or terminates."""
    is_saved = case.state.observed is not None and case.state.observed.source in SNAPSHOT_SOURCES
    if row.stage == "ended" or not all(map(is_active, case.job.pods)):
        return True
    return row.started is not None and (not is_saved or _is_rolling_out(case))


def _has_run(case: Case, row: ReportGroup) -> bool:
    """A job that ran, and then crashed or was preempted, keeps its first start."""
    for pod in case.job.pods:
        if (status := stored_trouble_status(case.state, pod)) is None:
            if pod.phase != "Pending":
                return True
        elif any(
            each.is_running or any(end and end.began for end in (each.failure, each.before))
            for each in container_reports(status)
            if not each.is_init
        ):
            return True
    return bool(row.preemptions)


def _is_rolling_out(case: Case) -> bool:
    return case.job.wanted != case.job.replicas_without_surge or case.ref.kind == "LeaderWorkerSet"


def _allowed_report_stages(job: Job) -> set[str]:
    """`report` says `queued` where the queue does. `why` also works out what a queue will do."""
    case, view = job.case, job.case.job
    facts = view.parts[0].facts if view.parts else None
    codes = {each.code for each in job.listed.findings} if job.listed else set()
    stage = JobState.RUNNING if runs_under_other_controller(case) else job_state_from_pods(case)
    if facts and facts.has_ended:  # its run lasts while it has Pods on nodes
        stages = set(JobState) if view.bound else {JobState.ENDED}
    elif not (facts or view.bound or view.pending) and (
        view.pods or job.started or "queue.finished" in codes
    ):
        stages = {JobState.ENDED}
    elif not (facts or view.bound) and view.pending and all(pod.deletion for pod in view.pending):
        stages = {stage, JobState.ENDED}  # a Pod that is deleted without a node never runs
    elif stage is not JobState.SCHEDULING:
        stages = (
            {stage, JobState.QUEUED} if view.pending and "queue.quotaExceeded" in codes else {stage}
        )  # it grows
    elif facts and facts.suspended:
        stages = {JobState.QUEUED}
    else:
        is_gated = any(pod.spec.gates for pod in view.pending)
        stages = (
            {stage, JobState.QUEUED} if is_gated or any(each.foreign for each in view.groups) else {stage}
        )
    if _report_counts_more_pods(case):
        stages |= {each for each in JobState if stage < each < JobState.ENDED}
    return {each.name.lower() for each in stages}


def _report_counts_more_pods(case: Case) -> bool:
    """`report` believes the phase of a Pod on a lost node, and of one that runs again after a crash.

    It also counts the Pods of an earlier step that have succeeded, and the old Pods of a rollout.
    """
    return _is_rolling_out(case) or any(
        pod.phase == "Succeeded"
        or (pod.phase == "Running" and pod.deletion is not None)
        or runs_on_lost_node(case, pod)
        or any(
            each.is_running or each.is_init
            for each in failing_containers(case, pod)
            if pod.phase == "Running"
        )
        for pod in case.job.pods
    )


def _sum_disagreements(cluster: Cluster, jobs: list[Job]) -> Iterator[str]:
    metrics = metrics_of(cluster)
    last = (
        add_gpu_counts_to_timeline(cluster, build_timeline(cluster, points=MIN_POINTS), is_asked=True)
        .moments[-1]
        .gpus
    )
    bound = {pod.key: (job.case, pod) for job in jobs for pod in job.case.job.bound}
    on_nodes = total_gpus(each for case, pod in bound.values() for each in gpus_per_pod(case, [pod]))
    unstarted = sum(job.listed.exact_gpus for job in jobs if job.listed)
    figures = {
        "allocatable": (last.allocatable, metrics["ganger_allocatable_gpus"]),
        "in use": (last.in_use, metrics["ganger_allocated_gpus"], to_card_count(on_nodes)),
        "waiting": (last.waiting, metrics["ganger_waiting_gpus"]),
        "not started": (unstarted, metrics["ganger_unstarted_gpus"]),
    }
    yield from (f"GPUs {name}: {each}" for name, each in figures.items() if max(each) - min(each) > 1e-4)
