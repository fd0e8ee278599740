"""A template sets a priority or a preemption policy other than that of its PriorityClass."""

from collections.abc import Iterator

from ganger.domain.admission.priority import NO_CLASS, SYSTEM_CLASSES
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import Phrase, Ref
from ganger.domain.kube.kinds import PRIORITY_CLASS
from ganger.domain.state.unread_claims import never_read
from ganger.domain.workloads.creation.missing_pods import MissingPods
from ganger.domain.workloads.creation.refusals import CreationRefusal
from ganger.why.case.case import Case
from ganger.why.checks.creation.template_check import (
    Objection,
    TemplateCheck,
    knows_templates,
    resubmit,
    to_create,
)


class PriorityMismatch(TemplateCheck):
    codes = (Code.CREATION_PRIORITY_MISMATCH,)

    def objections(self, case: Case, pods: MissingPods) -> Iterator[Objection]:
        name = pods.spec.get("priorityClassName")
        facts = (SYSTEM_CLASSES | case.state.priority_classes).get(name) if name else NO_CLASS
        if facts is None or (not name and never_read(case.state, PRIORITY_CLASS)):
            return
        giver: Phrase = (Ref(PRIORITY_CLASS.name, "", name),) if name else ("a Pod without a PriorityClass",)
        if name and not pods.asked.get("priorityClassName"):
            giver = ("the default ", *giver)
        for field, computed in (("priority", facts.value), ("preemptionPolicy", facts.preemption_policy)):
            if (given := pods.spec.get(field)) not in (None, computed):
                clauses = (
                    (f"the template sets {field} {given}",),
                    (*giver, f" has {computed}; they must be equal"),
                )
                yield Objection(clauses, (_without(case, field),))

    def reported(self, case: Case, refusal: CreationRefusal) -> Objection | None:
        field = "priority" if refusal.words["what"] == "priority" else "preemptionPolicy"
        is_set = any(field in pods.asked for pods in to_create(case).pods)
        if knows_templates(case) and not (is_set and never_read(case.state, PRIORITY_CLASS)):
            return None
        return Objection(((f"{field} of a Pod is not that of its PriorityClass",),), (_without(case, field),))


def _without(case: Case, field: str) -> Remedy:
    return resubmit(case, f"without {field}", lambda spec: spec.pop(field, None))
