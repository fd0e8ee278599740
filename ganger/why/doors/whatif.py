"""What `whatif` asks about a fork: whether jobs end, whether Kueue runs, and where gated gangs have room."""

from ganger.domain.kube.phrase import Ref
from ganger.why.case.case import Case
from ganger.why.case.room_once_admitted import RULES_OF_GROUPS, dry_run_once_admitted, unknown_room_reason
from ganger.why.checks.awaited.ending_jobs import pod_will_end
from ganger.why.checks.awaited.stalled_jobs import job_exists
from ganger.why.checks.common.outages import outage_of
from ganger.why.checks.common.program_logs import KUEUE
from ganger.why.checks.doubtful_taints import ADDED_TOLERATIONS
from ganger.why.next_runs.cron_jobs import active_cron_jobs

__all__ = [
    "ADDED_TOLERATIONS",
    "RULES_OF_GROUPS",
    "active_cron_jobs",
    "describe_kueue_outage",
    "dry_run_once_admitted",
    "unknown_room_reason",
    "will_pods_end",
]


def will_pods_end(case: Case, job: Ref) -> bool:
    """Return True if all Pods of `job` will end by themselves, or if the job does not exist."""
    pods = case.for_other_job(job).job.pods if job_exists(case, job) else ()
    return all(pod_will_end(case, pod) for pod in pods)


def describe_kueue_outage(case: Case) -> str:
    """Return why Kueue admits nothing; empty unless Kueue is known to be down."""
    if not outage_of(case, KUEUE.pods):
        return ""
    return f"{KUEUE.name} is not running, and admits nothing until it is back"
