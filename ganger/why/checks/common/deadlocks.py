"""The jobs and the finding of a deadlock, over nodes or over a ResourceQuota."""

from collections.abc import Iterator, Sequence

from msgspec import structs

from ganger.domain.kube.phrase import Phrase, Ref, join_first_few, refs_in
from ganger.domain.kube.wording import by_count
from ganger.domain.state.state import State
from ganger.interpreting.findings.edits import DeleteObject
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.interpreting.workloads.jobs.job_view import JobView, has_gang
from ganger.interpreting.workloads.jobs.reader import OperatorProgress
from ganger.why.case.job_edits import delete_jobs_remedy


def deadlock_finding(
    state: State,
    code: str,
    own: JobView,
    job: str | Ref,
    needs: Phrase,
    rivals: Sequence[JobView],
    theirs: str,
    victims: Sequence[JobView],
) -> Finding:
    """Return the finding that `job` and `rivals` block each other, with the remedy to delete `victims`.

    `job` is what `own` is called. `needs` describes what it lacks, and `theirs` what the rivals use.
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
            *_use_gangs_remedies(state, [own, *rivals]),
        ),
    )


def _use_gangs_remedies(state: State, jobs: Sequence[JobView]) -> Iterator[Remedy]:
    """Yield the advice to make gangs of the jobs that are none."""
    plain = [job.ref for job in jobs if not is_gang(state, job)]
    names = ("these jobs",) if len(plain) == len(jobs) else join_first_few((job,) for job in plain)
    if plain:
        how = by_count(len(plain), "a gang, so that it", "gangs, so that each")
        phrase = ("schedule ", *names, f" as {how} starts with all its Pods or none")
        yield Remedy(kind=Fix.USE_GANGS, phrase=phrase)


def is_gang(state: State, job: JobView) -> bool:
    """Whether the job is a gang, if only with a minCount of 1. Other systems give every job such a group."""
    return has_gang(state, job) or any(each.policy == "gang" and not each.foreign for each in job.groups)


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
