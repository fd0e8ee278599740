"""Why a healthy controller has not created a job's Pods yet, and for how long that explains the wait.

A delay lasts while the controller waits for something, such as a leader that is not ready. After the job's
last progress, the controller gets five more minutes.
"""

from ganger.domain.events import ObjectGone, PodUpdated
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.kube.wording import count_noun
from ganger.domain.objects import Pod
from ganger.domain.state.gpu.job_records import LONGEST_JOB_BACKOFF_US
from ganger.history.history import newest_event_of
from ganger.interpreting.workloads.jobs.reader import CreationOrder
from ganger.interpreting.workloads.read_kinds.pod_status import POD_STATUS, READY, stored_trouble_status
from ganger.interpreting.workloads.read_scope import is_snapshot_without_history
from ganger.interpreting.workloads.reporters.kubelet import container_reports
from ganger.why.case.case import Case
from ganger.why.case.warnings import is_recent_warning
from ganger.why.checks.common.job_parts import (
    last_readiness_failure,
    pods_reported_unready,
    unfinished_job_objects,
)
from ganger.why.checks.common.program_logs import STALL_THRESHOLD_US, time_without_progress_us
from ganger.why.checks.started import is_pod_running


def expected_delay(case: Case) -> str | None:
    """Return the rule by which a healthy controller still delays the missing Pods; None if there is none."""
    for _, facts in unfinished_job_objects(case):
        if facts.order and _does_order_explain_wait(case, facts.order):
            return facts.order.rule
    failed = [pod for pod in case.job.pods if pod.phase == "Failed"]
    if any(_may_be_in_backoff(case, pod) for pod in failed):
        return (
            f"{count_noun(len(failed), 'Pod')} failed, and a controller waits before it retries or gives up"
        )
    return None


def _does_order_explain_wait(case: Case, order: CreationOrder) -> bool:
    job = case.job
    if job.pending:
        return True
    if not job.bound or order.needs_only_node:
        return False
    if order.needs_end or not time_without_progress_us(case):
        return True
    if not all(is_pod_running(case, pod) for pod in job.bound):
        return True
    if not order.creator and _may_be_unready(case):
        return True
    return any(case.now - _ready_at(case, pod) <= STALL_THRESHOLD_US for pod in job.bound)


def _may_be_unready(case: Case) -> bool:
    probe = last_readiness_failure(case)
    is_failing = probe is not None and is_recent_warning(case, probe[1])
    return is_failing or bool(pods_reported_unready(case))


def _ready_at(case: Case, pod: Pod) -> int:
    """Return the latest time at which a Pod can have become ready; 0 if that was at its start.

    A Pod that was ready when it was first seen has that time in its manifest. Otherwise the log has the
    change of its phase, and the end of its failed conditions.
    """
    status = case.manifests_at([pod.manifest])[pod.manifest].get("status") or {}
    ready = (each for each in status.get("conditions") or () if each.get("type") == READY)
    times = [parse_rfc3339(time) for each in ready if (time := each.get("lastTransitionTime"))]
    if not is_snapshot_without_history(case.state):
        log, until = case.cluster.log, case.state.position
        updated = newest_event_of(log, PodUpdated.__name__, pod.subject, until=until)
        recovered = newest_event_of(log, ObjectGone.__name__, f"{POD_STATUS.name}/{pod.key}", until=until)
        times += (each.at for each in (updated, recovered) if each)
    return max(times, default=0)


def _may_be_in_backoff(case: Case, pod: Pod) -> bool:
    """Return False only if the failed Pod is known to have ended before the longest backoff began."""
    containers = container_reports(stored_trouble_status(case.state, pod) or {})
    ended = max((each.failure.ended for each in containers if each.failure), default=0)
    return not ended or case.now - ended <= LONGEST_JOB_BACKOFF_US
