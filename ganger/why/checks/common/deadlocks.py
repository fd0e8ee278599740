"""The jobs and the finding of a deadlock, over nodes or over a ResourceQuota."""

from collections.abc import Sequence

from msgspec import structs

from ganger.domain.kube.phrase import Phrase, Ref, join_first_few, refs_in
from ganger.domain.kube.wording import by_count
from ganger.interpreting.findings.edits import DeleteObject
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.interpreting.workloads.jobs.job_view import JobView
from ganger.interpreting.workloads.jobs.reader import OperatorProgress
from ganger.why.case.job_edits import delete_jobs_remedy
from ganger.why.checks.common.pod_faults import untested_remedy


def deadlock_finding(
    code: str,
    job: str | Ref,
    needs: Phrase,
    rivals: Sequence[JobView],
    theirs: str,
    victims: Sequence[JobView],
) -> Finding:
    """Return the finding that `job` and `rivals` block each other, with the remedy to delete `victims`.

    `needs` describes what the job lacks, and `theirs` what the rivals use.
    """
    names = join_first_few((each.ref,) for each in rivals)
    use, their = by_count(len(rivals), "uses", "use"), by_count(len(rivals), "its", "their")
    return Finding(
        code=code,
        status=Effect.BLOCKS,
        summary=(job, " is in a deadlock with ", *names),
        members=tuple(refs_in([(job, *names)])),
        clauses=(
            (job, *needs),
            (*names, f" {use} {theirs} and cannot start all {their} Pods either"),
            ("none of these jobs can finish if its Pods wait for each other",),
        ),
        remedies=(
            _delete_victims_remedy(victims),
            *untested_remedy(
                Fix.USE_GANGS, "schedule these jobs as gangs, so that each starts with all its Pods or none"
            ),
        ),
    )


def may_work_with_some_pods(job: JobView) -> bool:
    """Return True if the job may do useful work while only some of its Pods run."""
    if not job.pods_need_each_other:
        return True
    if (facts := job.parts[0].facts if job.parts else None) is None:
        return job.ref.kind == "StatefulSet"
    running = sum(pod.phase == "Running" for pod in job.bound)
    return facts.reports_progress(OperatorProgress.RUNS) or 0 < (facts.enough_to_work or 0) <= running


def is_idle_until_all_pods_run(job: JobView) -> bool:
    """Return True if the job has bound Pods that seem unable to work or end until all its Pods run."""
    if not job.bound or may_work_with_some_pods(job):
        return False
    return not any(
        pod.phase == "Succeeded" or pod.deletion or pod.spec.gates or (pod.nominated and not pod.node)
        for pod in job.pods
    )


def _delete_victims_remedy(victims: Sequence[JobView]) -> Remedy:
    unread = (job for job in victims if not job.parts or job.parts[0].manifest is None)
    remedy = delete_jobs_remedy(victims, (DeleteObject("Pod", pod.key) for job in unread for pod in job.pods))
    then = f", and submit {by_count(len(victims), 'it', 'them')} again when this job has finished"
    if any(job.ref.kind == "StatefulSet" for job in victims):  # it may also be a service with lone replicas
        then = ", if its Pods do no work without the missing ones"
    return structs.replace(remedy, phrase=(*remedy.phrase, then), stops_no_work=True)
