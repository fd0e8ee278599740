"""Determines whether a job that has not started needs somebody to act."""

from collections.abc import Sequence
from typing import Final

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Outlook, Stage
from ganger.why.case.case import Case
from ganger.why.checks.started import enough_pods_are_bound

_NOT_WAITING: Final = frozenset(
    (
        Code.CONTROLLER_CHILD_FAILED,
        Code.CONTROLLER_DEADLINE_EXCEEDED,
        Code.CONTROLLER_DELETED,
        Code.CONTROLLER_FAILED,
        Code.CONTROLLER_NO_JOB_YET,
        Code.CONTROLLER_SCALED_TO_ZERO,
        Code.CONTROLLER_SUSPENDED,
        Code.CONTROLLER_NEVER_DUE,
        Code.QUEUE_DEACTIVATED,
        Code.QUEUE_FINISHED,
    )
)


def classify_waiting_or_stuck(case: Case, findings: Sequence[Finding]) -> Outlook:
    """Classify the job as idle, waiting, stuck or unknown, mainly by its first finding."""
    job, headline = case.job, findings[0]
    if headline.stage in (Stage.CREATION, Stage.SCHEDULING) and enough_pods_are_bound(case):
        headline = next((each for each in findings if each.stage is Stage.STARTUP), headline)
    has_ended = job.pods and not job.missing and all(pod.terminal for pod in job.pods)
    if has_ended or any(each.is_blocking and each.code in _NOT_WAITING for each in findings):
        return Outlook.IDLE
    if headline.status is Effect.WAITS or headline.is_used_by_others or _will_free_own_quota(case, headline):
        return Outlook.WAITING
    return Outlook.STUCK if headline.needs_change and headline.is_used_by_others is False else Outlook.UNKNOWN


def _will_free_own_quota(case: Case, headline: Finding) -> bool:
    """Return True if the job lacks quota, but a succeeded Pod shows that its running Pods will free some."""
    job = case.job
    lacks_quota = headline.code == Code.CREATION_QUOTA_EXCEEDED and bool(job.bound)
    return lacks_quota and any(pod.phase == "Succeeded" for pod in job.pods)
