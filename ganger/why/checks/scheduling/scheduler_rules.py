"""The rules of Coscheduling and KAI by which Pods are refused although they fit for kube-scheduler."""

from collections.abc import Iterator

from ganger.interpreting.findings.finding import Finding
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
lazy from ganger.why.checks.scheduling.kai_node_pool import KaiNodePoolCheck
lazy from ganger.why.checks.scheduling.min_resources import MinResourcesCheck


def has_scheduler_rules(case: Case) -> bool:
    """Whether `minResources` or a node pool applies to the job, so that a fit alone proves no start."""
    return any(_checks_that_apply(case))


def scheduler_rule_findings(case: Case) -> list[Finding]:
    """Return what `minResources` or a node pool has against the job."""
    return [finding for check in _checks_that_apply(case) for finding in check.run(case)]


def _checks_that_apply(case: Case) -> Iterator[Check]:
    if case.state.observed is None:
        return
    yield from (check for check in (MinResourcesCheck(), KaiNodePoolCheck()) if check.applies(case))
