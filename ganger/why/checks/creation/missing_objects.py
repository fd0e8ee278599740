"""The ServiceAccount of a Pod does not exist."""

from collections.abc import Iterator

from ganger.domain.findings.codes import Code
from ganger.domain.findings.commands import kubectl
from ganger.domain.findings.edits import PutObject
from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import Ref
from ganger.domain.workloads.creation.missing_pods import MissingPods
from ganger.domain.workloads.creation.refusals import CreationRefusal
from ganger.domain.workloads.read_kinds.policies import (
    SERVICE_ACCOUNT,
)
from ganger.why.case.case import Case
from ganger.why.checks.creation.template_check import (
    Objection,
    TemplateCheck,
)


class ServiceAccountMissing(TemplateCheck):
    codes = (Code.CREATION_SERVICE_ACCOUNT_MISSING,)

    def objections(self, case: Case, pods: MissingPods) -> Iterator[Objection]:
        name = pods.spec.get("serviceAccountName") or pods.spec.get("serviceAccount")
        # Each namespace has the account `default`. Without it, those of this namespace were not read.
        if name and case.get(SERVICE_ACCOUNT, "default") and case.get(SERVICE_ACCOUNT, name) is None:
            yield _missing(case, name)

    def reported(self, case: Case, refusal: CreationRefusal) -> Objection | None:
        return None if case.get(SERVICE_ACCOUNT, refusal.name) else _missing(case, refusal.name)


def _missing(case: Case, name: str) -> Objection:
    ref = Ref(SERVICE_ACCOUNT.name, case.ref.namespace, name)
    manifest = {"apiVersion": "v1", "kind": ref.kind, "metadata": {"namespace": ref.namespace, "name": name}}
    remedy = Remedy(
        kind="createObject",
        phrase=("create ", ref),
        edits=(PutObject(manifest),),
        subjects=(ref.subject,),
        commands=(kubectl("create", "serviceaccount", name, namespace=ref.namespace),),
    )
    return Objection(((ref, " does not exist"),), (remedy,), name)
