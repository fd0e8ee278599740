"""Pod Security admission forbids a Pod at the level of its namespace."""

from collections.abc import Iterator
from typing import Any, Final

from ganger.domain.kube.kinds import NAMESPACE
from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.wording import first_few
from ganger.interpreting.creation.pod_security import ENFORCE_LABEL, level_in_label, pod_security_violations
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl_mark
from ganger.interpreting.findings.edits import ChangeObject, Manifest
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.interpreting.workloads.creation.missing_pods import MissingPods
from ganger.interpreting.workloads.creation.refusals import CreationRefusal
from ganger.why.case.case import Case
from ganger.why.checks.creation.template_check import (
    Objection,
    TemplateCheck,
    pods_to_create,
    resubmit_remedy,
)
from ganger.worker.object_views import record_of

_HOST_NAMESPACE_FIELDS: Final = ("hostNetwork", "hostPID", "hostIPC")


class PodSecurityCheck(TemplateCheck):
    """The Pod violates the level in the namespace's label `pod-security.kubernetes.io/enforce`.

    ganger applies the rules of Kubernetes 1.34, and cannot see exemptions.
    """

    codes = (Code.CREATION_POD_SECURITY,)

    def objections(self, case: Case, pods: MissingPods) -> Iterator[Objection]:
        refusal = self.reported_refusal(case)
        # Without a label, the API server has a default level, which only its message shows.
        level = _enforced_level(case) or (refusal.name if refusal else "privileged")
        if violated := pod_security_violations(pods.spec, level):

            def change(spec: dict[str, Any]) -> None:
                spec.update(dict.fromkeys(violated, False))

            remedy = resubmit_remedy(case, f"so that it meets the level {level}")
            if set(violated) <= set(_HOST_NAMESPACE_FIELDS):
                remedy = resubmit_remedy(case, f"without {first_few(violated)}", change)
            forbidden, *others = violated
            yield Objection(
                (*_enforced_level_clause(case, level), f", which forbids {forbidden}"),
                (remedy, _lower_security_level_remedy(case, pod_security_violations(pods.spec, "baseline"))),
                level,
                details=((f"that level also forbids {first_few(others)}",),) if others else (),
            )

    def objection_from_event(self, case: Case, refusal: CreationRefusal) -> Objection | None:
        if _enforced_level(case) not in (None, refusal.name):
            return None
        if case.original is not None and any(
            pod_security_violations(pods.spec, refusal.name) for pods in pods_to_create(case.original).pods
        ):
            return None  # the template was the cause, and the copy has another one
        remedy = resubmit_remedy(case, f"so that it meets the level {refusal.name}")
        cause = (*_enforced_level_clause(case, refusal.name), ", which a Pod does not meet")
        return Objection(cause, (remedy,))


def _enforced_level(case: Case) -> str | None:
    if record_of(case.state, NAMESPACE.name, case.ref.namespace) is None:
        return None
    level = level_in_label(case.namespace_metadata(case.ref.namespace))
    if level is None and case.original is not None and _enforced_level(case.original):
        return "privileged"  # the refusal came from the label, which the copy does not have
    return level


def _enforced_level_clause(case: Case, level: str) -> Phrase:
    return Ref(NAMESPACE.name, "", case.ref.namespace), f" enforces the Pod Security level {level}"


def _lower_security_level_remedy(case: Case, of_baseline: list[str]) -> Remedy:
    ref, level = Ref(NAMESPACE.name, "", case.ref.namespace), "privileged" if of_baseline else "baseline"

    def set_enforce_label(manifest: Manifest) -> None:
        manifest["metadata"].setdefault("labels", {})[ENFORCE_LABEL] = level

    return Remedy(
        kind=Fix.CHANGE_POD_SECURITY,
        phrase=("lower the Pod Security level of ", ref, f" to {level}, for all of its Pods"),
        edits=(ChangeObject(ref.kind, ref.key, set_enforce_label),)
        if record_of(case.state, ref.kind, ref.key)
        else (),
        subjects=(ref.subject,),
        after=level,
        commands=(kubectl_mark("label", [ref], "--overwrite", f"{ENFORCE_LABEL}={level}"),),
    )
