"""Whether a job has waited so long for a program that "if that lasts" is no longer a question."""

from typing import Final

from ganger.domain.findings.finding import Quoted
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.why.case.case import Case
from ganger.why.case.kueue.stored import condition_of, stored_workload
from ganger.why.checks.controller.parts import metadata_of

_PATIENCE_US: Final = 300 * SECOND
"""A program that is well needs seconds."""


def stalled_us(case: Case, said: Quoted | None = None) -> int:
    """Return for how long the job has made no progress; 0 if that is a short time, or is not known.

    Progress is that the job was created, admitted or given a Pod, or first got the message `said`.
    """
    stamps = [metadata_of(part).get("creationTimestamp") for part in case.job.parts]
    stamps.append(condition_of(stored_workload(case) or {}, "Admitted").get("lastTransitionTime"))
    try:
        times = [parse_rfc3339(each) for each in stamps if isinstance(each, str)]
    except ValueError:
        return 0
    times += (max(pod.created_us, pod.started_us or 0) for pod in case.job.pods)
    times += (pod.deletion.at for pod in case.job.pods if pod.deletion)
    since = max([*times, said.since if said else 0])
    return case.now - since if since and case.now - since > _PATIENCE_US else 0


def unless_settled(case: Case, said: Quoted | None = None, condition: str = "if that lasts, ") -> str:
    """Return `condition`, with which a remedy begins; nothing if the wait has lasted already."""
    return "" if stalled_us(case, said) else condition
