"""While a needed Pod has no node, the waits of its siblings at startup are consequences.

A worker's init container waits for the head, for example. Its log would only show that the head is absent.
A crash or a bad image remains a cause of its own.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from ganger.interpreting.findings.codes import Trait
from ganger.interpreting.findings.finding import Effect, Finding, Stage
from ganger.why.case.case import Case
from ganger.why.checks.common.job_parts import unfinished_job_objects
from ganger.why.checks.common.pod_faults import unbound_pods
from ganger.why.checks.started import enough_pods_are_bound


def is_wait_for_sibling(case: Case, finding: Finding) -> bool:
    """Return True if `finding` is a wait at startup, while another needed Pod has no node."""
    is_wait = finding.stage is Stage.STARTUP and finding.status is Effect.WAITS
    is_fault = finding.has(Trait.CRASH) or finding.has(Trait.MAKES_NODES_USELESS)
    return is_wait and not is_fault and _needed_pod_lacks_node(case)


def with_sibling_waits_as_consequences(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    """Let each such wait result from the findings of the earlier stages, and drop its own remedies."""
    causes = tuple(each.code for each in findings if _may_keep_pod_from_node(each))
    return [
        replace(each, results_from=causes, remedies=())
        if causes and is_wait_for_sibling(case, each)
        else each
        for each in findings
    ]


def _needed_pod_lacks_node(case: Case) -> bool:
    """Leave out the Pods that are only created once the others are ready, since these wait for the others."""
    if case.job.pods_need_each_other is False or enough_pods_are_bound(case):
        return False
    later = {name for _, facts in unfinished_job_objects(case) if facts.order for name in facts.order.later}
    return bool(unbound_pods(case)) or any(role.name not in later for role in case.job.missing)


def _may_keep_pod_from_node(finding: Finding) -> bool:
    is_earlier = finding.stage is not Stage.STARTUP and Stage.STARTUP not in finding.results_from
    return is_earlier and (finding.is_blocking or finding.leaves_placement_open)
