"""The next runs of CronJobs. A CronJob has its template, so its test needs no list of past jobs."""

from ganger.domain.findings.phrase import Ref
from ganger.why.case.case import Case
from ganger.why.next_runs.past_jobs import CRON_JOB, PastJob, is_namespace_gone
from ganger.why.next_runs.resubmission import Resubmission, TestedRun


def active_cron_jobs(case: Case) -> list[Ref]:
    """Return the CronJobs that will create a Job, in the order of their keys."""
    refs = []
    for key, stored in sorted(case.state.read_objects.get(CRON_JOB.name, {}).items()):
        manifest = stored.manifest
        is_suspended = (manifest.get("spec") or {}).get("suspend")
        if not is_suspended and "deletionTimestamp" not in manifest["metadata"]:
            refs.append(Ref.parse(f"{CRON_JOB.kind.name}/{key}"))
    gone = {each for each in {ref.namespace for ref in refs} if is_namespace_gone(case, each)}
    return [ref for ref in refs if ref.namespace not in gone]


def judge_next_run(case: Case, cron_job: Ref) -> TestedRun:
    """Submit the next Job of one of the `active_cron_jobs`, alone on a copy of the State of `case`."""
    return Resubmission(case, PastJob(cron_job, None)).test_on(case)
