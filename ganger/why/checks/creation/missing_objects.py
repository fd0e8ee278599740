"""The ServiceAccount, PriorityClass or RuntimeClass of a Pod is missing, or its namespace is terminating."""

from collections.abc import Iterator

from ganger.domain.kube.kinds import NAMESPACE, PRIORITY_CLASS
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.unread_claims import never_read_kinds
from ganger.interpreting.admission.priority import SYSTEM_CLASSES
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl
from ganger.interpreting.findings.edits import PutObject
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.interpreting.workloads.creation.missing_pods import MissingPods
from ganger.interpreting.workloads.creation.refusals import CreationRefusal
from ganger.interpreting.workloads.read_kinds.policies import (
    RUNTIME_CLASS,
    SERVICE_ACCOUNT,
)
from ganger.interpreting.workloads.read_scope import has_listed_all
from ganger.why.case.case import Case
from ganger.why.checks.creation.template_check import (
    Objection,
    TemplateCheck,
    are_templates_readable,
    pods_to_create,
    resubmit_remedy,
)


class MissingServiceAccountCheck(TemplateCheck):
    """The template's ServiceAccount does not exist."""

    codes = (Code.CREATION_SERVICE_ACCOUNT_MISSING,)

    def objections(self, case: Case, pods: MissingPods) -> Iterator[Objection]:
        name = pods.spec.get("serviceAccountName") or pods.spec.get("serviceAccount")
        # Each namespace has the account `default`. Without it, those of this namespace were not read.
        if name and case.get(SERVICE_ACCOUNT, "default") and case.get(SERVICE_ACCOUNT, name) is None:
            yield _missing_account_objection(case, name)

    def objection_from_event(self, case: Case, refusal: CreationRefusal) -> Objection | None:
        is_dropped = _is_edited_out(case, "serviceAccountName", refusal.name)
        return (
            None
            if is_dropped or case.get(SERVICE_ACCOUNT, refusal.name)
            else _missing_account_objection(case, refusal.name)
        )


def _is_edited_out(case: Case, field: str, name: str) -> bool:
    """Whether the templates had `name`, and lack it on this copy. A name that a webhook adds would stay."""
    if case.original is None or not are_templates_readable(case):
        return False
    return name in _names_in_templates(case.original, field) - _names_in_templates(case, field)


def _names_in_templates(case: Case, field: str) -> set[str | None]:
    return {pods.asked.get(field) for pods in pods_to_create(case).pods}


def _missing_account_objection(case: Case, name: str) -> Objection:
    ref = Ref(SERVICE_ACCOUNT.name, case.ref.namespace, name)
    manifest = {"apiVersion": "v1", "kind": ref.kind, "metadata": {"namespace": ref.namespace, "name": name}}
    remedy = Remedy(
        kind=Fix.CREATE_OBJECT,
        phrase=("create ", ref),
        edits=(PutObject(manifest),),
        subjects=(ref.subject,),
        commands=(kubectl("create", "serviceaccount", name, namespace=ref.namespace),),
    )
    return Objection((ref, " does not exist"), (remedy,), name, absent=(ref,))


class NamespaceTerminatingCheck(TemplateCheck):
    """The job's namespace is being deleted. No Event shows this, since Events are refused too."""

    codes = ("creation.namespaceTerminating",)

    def objections(self, case: Case, pods: MissingPods) -> Iterator[Objection]:
        record = case.state.other_objects.get(NAMESPACE.name, {}).get(case.ref.namespace)
        if record is None:
            return
        metadata = case.namespace_metadata(record.key) or {}
        if record.deletion is not None or metadata.get("deletionTimestamp"):
            cause = (Ref(NAMESPACE.name, "", record.key), " is being deleted and accepts no new objects")
            yield Objection(cause, (resubmit_remedy(case, "in another namespace"),))


class MissingPriorityClassCheck(TemplateCheck):
    """The template's PriorityClass does not exist."""

    codes = (Code.CREATION_PRIORITY_CLASS_MISSING,)

    def objections(self, case: Case, pods: MissingPods) -> Iterator[Objection]:
        name = pods.spec.get("priorityClassName")
        is_read = has_listed_all(case.state, PRIORITY_CLASS) or not never_read_kinds(
            case.state, PRIORITY_CLASS
        )
        if name and is_read and not _priority_class_exists(case, name):
            yield _missing_class_objection(case, PRIORITY_CLASS.name, "priorityClassName", name)

    def objection_from_event(self, case: Case, refusal: CreationRefusal) -> Objection | None:
        is_dropped = _is_edited_out(case, "priorityClassName", refusal.name)
        return (
            None
            if is_dropped or _priority_class_exists(case, refusal.name)
            else _missing_class_objection(case, PRIORITY_CLASS.name, "priorityClassName", refusal.name)
        )


def _priority_class_exists(case: Case, name: str) -> bool:
    return name in case.state.priority_classes or name in SYSTEM_CLASSES


class MissingRuntimeClassCheck(TemplateCheck):
    """The template's RuntimeClass does not exist."""

    codes = (Code.CREATION_RUNTIME_CLASS_MISSING,)

    def objections(self, case: Case, pods: MissingPods) -> Iterator[Objection]:
        name = pods.spec.get("runtimeClassName")
        if name and case.has_read_kind(RUNTIME_CLASS) and case.get(RUNTIME_CLASS, name) is None:
            yield _missing_class_objection(case, RUNTIME_CLASS.kind.name, "runtimeClassName", name)

    def objection_from_event(self, case: Case, refusal: CreationRefusal) -> Objection | None:
        is_dropped = _is_edited_out(case, "runtimeClassName", refusal.name)
        return (
            None
            if is_dropped or case.get(RUNTIME_CLASS, refusal.name)
            else _missing_class_objection(case, RUNTIME_CLASS.kind.name, "runtimeClassName", refusal.name)
        )


def _missing_class_objection(case: Case, kind: str, field: str, name: str) -> Objection:
    ref = Ref(kind, "", name)
    create = Remedy(kind=Fix.CREATE_OBJECT, phrase=("create ", ref), subjects=(ref.subject,))
    drop = resubmit_remedy(case, f"without {field}", lambda spec: spec.pop(field, None))
    return Objection((ref, " does not exist"), (create, drop), name, absent=(ref,))
