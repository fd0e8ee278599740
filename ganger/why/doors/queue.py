"""What `ganger queue` asks about the gangs that another system queues."""

from ganger.interpreting.findings.finding import Finding, Stage
from ganger.interpreting.findings.headline import sort_headline_first
from ganger.why.case.case import Case
from ganger.why.checks.registry import checks_of
lazy from ganger.why.case.kueue.queued_workload import KueueSnapshot

__all__ = ["first_finding_of_queue", "read_kueue_snapshot"]


def first_finding_of_queue(case: Case) -> Finding | None:
    """Run only the checks of the queue, and return the finding that would be the headline."""
    checks = (each for each in checks_of(Stage.QUEUE) if each.applies(case))
    findings = (found for each in checks for found in each.run(case))
    return next(iter(sort_headline_first(findings)), None)


def read_kueue_snapshot(case: Case) -> KueueSnapshot:
    """Return Kueue's objects, with the job and the group of each Workload. Only this loads Kueue's model."""
    return KueueSnapshot(case)
