"""The refusals of policies and webhooks that other jobs have met, and that a submitted job may meet too."""

from typing import Final

from ganger.domain.kube.times import SECOND
from ganger.interpreting.findings.finding import Effect
from ganger.interpreting.workloads.creation.refusals import CreationRefusal, refusal_in_status
from ganger.why.case.case import Case
from ganger.why.checks.creation.webhooks import RefusedByWebhookCheck, is_refuser_gone

_MAX_EVENT_AGE_US: Final = 30 * 60 * SECOND
"""A controller tries again after at most 1,000 seconds. Source: client-go, default_rate_limiters.go."""


def refusal_that_outlasts_change(logged: Case, with_change: Case) -> CreationRefusal | None:
    """Return the refusal that blocks the job of `logged`, unless the change removes its refuser."""
    refusal = _standing_refusal(logged)
    if refusal is None or is_refuser_gone(with_change, refusal):
        return None
    return refusal


def _standing_refusal(case: Case) -> CreationRefusal | None:
    """Return the refusal by which `why` says that a policy or webhook blocks a job, unless it is old."""
    check = RefusedByWebhookCheck()
    refusal = check.reported_refusal(case)
    if refusal is None or not any(each.status is Effect.BLOCKS for each in check.run(case)):
        return None
    in_statuses = filter(None, (refusal_in_status(part.facts) for part in case.job.parts))
    is_in_status = any(each.name == refusal.name for each in in_statuses)
    return refusal if is_in_status or case.now - refusal.said.last <= _MAX_EVENT_AGE_US else None
