"""Adds the policy or the retry limit that has ended a Volcano Job to the finding about its end.

The status of such a Job has no reason. Source: Volcano, pkg/controllers/job: state/, and `applyPolicies`.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.times import SECOND
from ganger.interpreting.describing.stop_words import describe_stop_as_cause, how_often
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding, Fix, Remedy
from ganger.interpreting.findings.stops import OWN_FAILURES, Stop
from ganger.interpreting.workloads.jobs.reader import JobPart, LifecyclePolicy
from ganger.why.case.case import Case

_ENDS_AFTER_STOP_US: Final = 600 * SECOND
"""A policy's timeout and the grace periods of the Pods lie between a stop and the Job's last phase."""


def with_volcano_policy(case: Case, part: JobPart, finding: Finding, fatal: Stop | None) -> Finding:
    """Return the finding of a failed or aborted `part`, with the rule of its spec that has ended it.

    A policy is named if a recent stop matches it. Otherwise the policies with that action are only listed,
    since a command may have ended the Job. `fatal` is the stop that the summary already names, if any.
    """
    facts = part.facts
    if facts is None or facts.failed is None:
        return finding
    if facts.used_retries:
        return _with_retry_limit(case, finding, fatal, facts.used_retries, facts.ending_policies)
    if not facts.ending_policies:
        return finding
    stops = case.read_stops().stops
    if stops and facts.failed.since - stops[-1].at <= _ENDS_AFTER_STOP_US:
        matching = [each for each in facts.ending_policies if _is_triggered_by(each, stops[-1])]
        if matching:
            return _with_triggered_policy(case, finding, stops[-1], matching)
    # A user's command leads to the same phases.
    clause = f"either a command stopped it, or its policy {_describe_policies(facts.ending_policies)}"
    return replace(finding, clauses=(*finding.clauses, (clause,)))


def _with_retry_limit(
    case: Case, finding: Finding, fatal: Stop | None, retries: int, policies: Iterable[LifecyclePolicy]
) -> Finding:
    lead = (*finding.summary, ", and the job") if fatal else ("it",)
    clauses = [(f"Volcano began to restart it {how_often(retries)}",)]
    if described := _describe_policies(policies):
        clauses.append((f"its policy is {described}",))
    phrase = ("submit ", case.job.parts[0].ref, " again with a higher spec.maxRetry")
    return replace(
        finding,
        summary=(*lead, " used up the retries that its maxRetry allows"),
        clauses=(*finding.clauses, *clauses),
        remedies=(*finding.remedies, Remedy(kind=Fix.RESUBMIT, phrase=phrase)),
    )


def _is_triggered_by(policy: LifecyclePolicy, stop: Stop) -> bool:
    """Whether a stop can trigger a policy. An evicted Pod also fails, unless it exits with 0."""
    if stop.is_in_place:
        return policy.event in ("*", "TaskFailed")
    if policy.exit_code:
        return policy.exit_code == stop.exit_code
    if policy.event == "PodEvicted":
        return stop.cause not in OWN_FAILURES
    return policy.event in ("*", "PodFailed")


def _with_triggered_policy(
    case: Case, finding: Finding, stop: Stop, policies: Sequence[LifecyclePolicy]
) -> Finding:
    described = _describe_policies(policies)
    clauses = (*finding.clauses, (f"Volcano did not restart it because its policy is {described}",))
    if stop.cause in OWN_FAILURES:
        return replace(finding, clauses=clauses)
    if any(each.event == "PodFailed" for each in policies):
        clauses = (*clauses, ("a Pod that is stopped from outside counts as failed, too",))
    summary = (*describe_stop_as_cause(stop), ", and its policy ends the job when it loses a Pod")
    if finding.code == Code.CONTROLLER_SUSPENDED:
        summary = ("it lost a Pod, so its own policy aborted it",)
    phrase = ("submit ", case.job.parts[0].ref, f" again with RestartJob in place of {described}")
    remedies = (Remedy(kind=Fix.RESUBMIT, phrase=phrase), *finding.remedies)
    return replace(
        finding,
        summary=summary,
        clauses=clauses,
        remedies=tuple(sorted(remedies, key=lambda each: each.kind != Fix.RESUME)),
    )


def _describe_policies(policies: Iterable[LifecyclePolicy]) -> str:
    return ", and ".join(f"{each.action} for {_describe_trigger(each)}" for each in policies)


def _describe_trigger(policy: LifecyclePolicy) -> str:
    if policy.exit_code:
        return f"exit code {policy.exit_code}"
    return "any event" if policy.event == "*" else policy.event
