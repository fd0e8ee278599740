"""The RuntimeClass of a Pod does not exist."""

from collections.abc import Iterator

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import Ref
from ganger.domain.workloads.creation.missing_pods import MissingPods
from ganger.domain.workloads.creation.refusals import CreationRefusal
from ganger.domain.workloads.read_kinds.policies import (
    RUNTIME_CLASS,
)
from ganger.why.case.case import Case
from ganger.why.checks.creation.template_check import (
    Objection,
    TemplateCheck,
    knows_templates,
    resubmit,
    to_create,
)


class RuntimeClassMissing(TemplateCheck):
    codes = (Code.CREATION_RUNTIME_CLASS_MISSING,)

    def objections(self, case: Case, pods: MissingPods) -> Iterator[Objection]:
        name = pods.spec.get("runtimeClassName")
        if name and case.has_read(RUNTIME_CLASS) and case.get(RUNTIME_CLASS, name) is None:
            yield _missing(case, name)

    def reported(self, case: Case, refusal: CreationRefusal) -> Objection | None:
        names = [pods.spec.get("runtimeClassName") for pods in to_create(case).pods]
        is_dropped = case.forked_at is not None and knows_templates(case) and not any(names)
        return None if is_dropped or case.get(RUNTIME_CLASS, refusal.name) else _missing(case, refusal.name)


def _missing(case: Case, name: str) -> Objection:
    ref = Ref(RUNTIME_CLASS.kind.name, "", name)
    create = Remedy(kind="createObject", phrase=("create ", ref), subjects=(ref.subject,))
    drop = resubmit(case, "without runtimeClassName", lambda spec: spec.pop("runtimeClassName", None))
    return Objection(((ref, " does not exist"),), (create, drop), name)
