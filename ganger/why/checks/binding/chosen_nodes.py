"""A scheduler that has chosen a node has found room, whatever ganger's own dry run finds."""

from collections.abc import Sequence

from ganger.interpreting.findings.codes import Code, Trait
from ganger.interpreting.findings.finding import Finding, Stage
from ganger.why.case.case import Case
from ganger.why.checks.common.pod_faults import unbound_pods


def has_chosen_node(_: Case, findings: Sequence[Finding]) -> bool:
    return any(each.has(Trait.NODE_IS_CHOSEN) for each in findings)


def without_guesses_about_room(case: Case, findings: Sequence[Finding]) -> list[Finding]:
    """Drop the lack of nodes or quota, unless the scheduler has refused a Pod that has no chosen node."""
    chosen = sum(each.affected_pods for each in findings if each.has(Trait.NODE_IS_CHOSEN))
    is_for_all = chosen >= len(unbound_pods(case))

    def is_refuted(finding: Finding) -> bool:
        if finding.code == Code.SCHEDULING_NODE_AVOIDED:  # no guess: failed bindings lead to it
            return False
        is_of_queue = finding.stage is Stage.QUEUE and finding.is_about_capacity
        lacks_room = finding.refusal is not None or finding.has(Trait.EXPLAINS_SHORTAGE) or is_of_queue
        return finding.is_blocking and lacks_room and (is_for_all or finding.said is None)

    return [each for each in findings if not is_refuted(each)]
