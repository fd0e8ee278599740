"""The next runs of CronJobs. A CronJob has its template, so its test needs no list of past jobs."""

from ganger.domain.findings.phrase import Ref
from ganger.why.case.case import Case
from ganger.why.next_runs.past_jobs import CRON_JOB, PastJob, is_namespace_gone
from ganger.why.next_runs.resubmission import Resubmission, TestedRun


def active_cron_jobs(case: Case) -> list[Ref]:
    """Return the CronJobs that will create a Job, in the order of their keys."""
    keys = sorted(case.state.read_objects.get(CRON_JOB.name, {}))
    refs = (Ref.parse(f"{CRON_JOB.kind.name}/{key}") for key in keys)
    return [ref for ref in refs if will_create_jobs(case, ref)]


def will_create_jobs(case: Case, cron_job: Ref) -> bool:
    """Return False for a CronJob that is suspended, or is being deleted, also with its namespace."""
    manifest = case.state.read_objects[CRON_JOB.name][cron_job.key].manifest
    if (manifest.get("spec") or {}).get("suspend") or "deletionTimestamp" in manifest["metadata"]:
        return False
    namespace = cron_job.namespace
    return not case.cached(lambda _: is_namespace_gone(case, namespace), (is_namespace_gone, namespace))


def judge_next_run(case: Case, cron_job: Ref) -> TestedRun:
    """Submit the next Job of one of the `active_cron_jobs`, alone on a copy of the State of `case`."""
    return Resubmission(case, PastJob(cron_job, None)).test_on(case)
