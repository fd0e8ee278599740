"""The next runs of CronJobs. A CronJob has its template, so its test needs no list of past jobs."""

from ganger.domain.kube.phrase import Ref
from ganger.why.case.case import Case
from ganger.why.next_runs.past_jobs import CRON_JOB, PastJob, is_namespace_gone
from ganger.why.next_runs.resubmission import Resubmission, TestedRun


def active_cron_jobs(case: Case) -> list[Ref]:
    """Return the CronJobs that will create a Job, in the order of their keys."""
    active = []
    for key, stored in sorted(case.state.read_objects.get(CRON_JOB.name, {}).items()):
        ref = Ref.parse(f"{CRON_JOB.kind.name}/{key}")
        is_suspended = (stored.manifest.get("spec") or {}).get("suspend")
        if not (is_suspended or is_being_deleted(case, ref)):
            active.append(ref)
    return active


def is_being_deleted(case: Case, cron_job: Ref) -> bool:
    """Return True if a CronJob is marked for deletion, or its namespace is."""
    if "deletionTimestamp" in case.state.read_objects[CRON_JOB.name][cron_job.key].manifest["metadata"]:
        return True
    namespace = cron_job.namespace
    return case.cached(lambda _: is_namespace_gone(case, namespace), (is_namespace_gone, namespace))


def judge_next_run(case: Case, cron_job: Ref) -> TestedRun:
    """Submit the next Job of a CronJob alone on a copy of the State of `case`, even if it is suspended."""
    return Resubmission(case, PastJob(cron_job, None)).test_on(case)
