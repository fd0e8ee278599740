"""The PriorityClass of a Pod does not exist."""

from collections.abc import Iterator

from ganger.domain.admission.priority import SYSTEM_CLASSES
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.kinds import PRIORITY_CLASS
from ganger.domain.state.unread_claims import never_read
from ganger.domain.workloads.creation.missing_pods import MissingPods
from ganger.domain.workloads.creation.refusals import CreationRefusal
from ganger.domain.workloads.read_scope import has_listed_all
from ganger.why.case.case import Case
from ganger.why.checks.creation.template_check import (
    Objection,
    TemplateCheck,
    knows_templates,
    resubmit,
    to_create,
)


class PriorityClassMissing(TemplateCheck):
    codes = (Code.CREATION_PRIORITY_CLASS_MISSING,)

    def objections(self, case: Case, pods: MissingPods) -> Iterator[Objection]:
        name = pods.spec.get("priorityClassName")
        is_read = has_listed_all(case.state, PRIORITY_CLASS) or not never_read(case.state, PRIORITY_CLASS)
        if name and is_read and not _exists(case, name):
            yield _missing(case, name)

    def reported(self, case: Case, refusal: CreationRefusal) -> Objection | None:
        names = [pods.asked.get("priorityClassName") for pods in to_create(case).pods]
        is_dropped = case.forked_at is not None and knows_templates(case) and not any(names)
        return None if is_dropped or _exists(case, refusal.name) else _missing(case, refusal.name)


def _exists(case: Case, name: str) -> bool:
    return name in case.state.priority_classes or name in SYSTEM_CLASSES


def _missing(case: Case, name: str) -> Objection:
    ref = Ref(PRIORITY_CLASS.name, "", name)
    create = Remedy(kind="createObject", phrase=("create ", ref), subjects=(ref.subject,))
    drop = resubmit(case, "without priorityClassName", lambda spec: spec.pop("priorityClassName", None))
    return Objection(((ref, " does not exist"),), (create, drop), name)
