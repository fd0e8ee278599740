"""Refusals that ganger cannot judge itself: by a webhook, by an admission policy, or in unknown words."""

from collections.abc import Iterator
from typing import Any

from ganger.domain.kube.phrase import Phrase, Ref
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy, Stage
from ganger.interpreting.workloads.creation.refusals import CreationRefusal
from ganger.interpreting.workloads.jobs.readers.job_set import FOLLOWERS, is_follower_pod_refusal
from ganger.interpreting.workloads.read_kinds.objects import find_manifest
from ganger.interpreting.workloads.read_kinds.policies import (
    ADMISSION_POLICY,
    ADMISSION_POLICY_BINDING,
    WEBHOOK_CONFIGURATIONS,
)
from ganger.why.case.case import Case
from ganger.why.checks.common.program_logs import heed_message_or_read_log
from ganger.why.checks.creation.template_check import (
    CreationCheck,
    Objection,
    awaits_controller_retry_findings,
    creation_refused_finding,
    pods_to_create,
    resubmit_remedy,
)


class RefusedByWebhookCheck(CreationCheck):
    """A webhook or an admission policy refuses a Pod. Only an Event can show that.

    - `creation.webhookFailed`: The API server could not call an admission webhook.
    - `creation.webhookDenied`: An admission webhook denied the Pod.
    - `creation.policyDenied`: A ValidatingAdmissionPolicy denied the Pod.

    A refusal is over once its webhook, policy or binding is deleted.
    In `whatif`, these codes have the status `unknown` if only another job in the namespace is refused.
    """

    codes = (Code.CREATION_WEBHOOK_FAILED, Code.CREATION_WEBHOOK_DENIED, Code.CREATION_POLICY_DENIED)

    def run(self, case: Case) -> Iterator[Finding]:
        if (refusal := self.reported_refusal(case)) is None:
            return
        if is_follower_pod_refusal(refusal.said.message):
            if case.forked_at is None:
                yield Finding(
                    code=refusal.code,
                    status=Effect.WAITS,
                    summary=("its other Pods are not created yet",),
                    clauses=((FOLLOWERS,),),
                    results_from=(Stage.SCHEDULING,),
                )
        elif is_refuser_gone(case, refusal):
            yield from awaits_controller_retry_findings(case, refusal)
        else:
            yield creation_refused_finding(case, refusal.code, None, [_objection(case, refusal)], refusal)


def is_refuser_gone(case: Case, refusal: CreationRefusal) -> bool:
    """Return True if the webhook, policy or binding that a refusal names is known not to exist."""
    if refusal.code != Code.CREATION_POLICY_DENIED:
        exists = any(_webhooks_with_name(case, refusal.name))
        return not exists and all(map(case.has_read_kind, WEBHOOK_CONFIGURATIONS))
    named = ((ADMISSION_POLICY, refusal.name), (ADMISSION_POLICY_BINDING, refusal.words.get("binding")))
    return any(
        name and case.has_read_kind(kind) and find_manifest(case.state, kind, name) is None
        for kind, name in named
    )


def _objection(case: Case, refusal: CreationRefusal) -> Objection:
    if refusal.code == Code.CREATION_POLICY_DENIED:
        policy = Ref(ADMISSION_POLICY.kind.name, "", refusal.name)
        return Objection(((policy, " denies them"),), (resubmit_remedy(case, "as the policy demands"),))
    configuration, webhook = next(_webhooks_with_name(case, refusal.name), (None, {}))
    return _webhook_objection(case, refusal, configuration, webhook)


def _webhooks_with_name(case: Case, name: str) -> Iterator[tuple[Ref, dict[str, Any]]]:
    for kind in WEBHOOK_CONFIGURATIONS:
        for each in case.objects(kind):
            ref = Ref(kind.kind.name, "", each["metadata"]["name"])
            yield from (
                (ref, webhook) for webhook in each.get("webhooks") or () if webhook.get("name") == name
            )


def _webhook_objection(
    case: Case, refusal: CreationRefusal, configuration: Ref | None, webhook: dict[str, Any]
) -> Objection:
    where: tuple[Phrase, ...] = (("it belongs to ", configuration),) if configuration else ()
    if refusal.code == Code.CREATION_WEBHOOK_DENIED:
        clause = (f"the webhook {refusal.name} denies them",)
        return Objection((clause, *where), (resubmit_remedy(case, "as the webhook demands"),))
    repair: Phrase = (f"repair the server of the webhook {refusal.name}",)
    if service := (webhook.get("clientConfig") or {}).get("service"):
        repair = (
            "repair the server behind ",
            Ref("Service", service.get("namespace", ""), service.get("name", "")),
        )
    remedies = [Remedy(kind=Fix.REPAIR_WEBHOOK, phrase=repair)]
    if configuration is not None:
        phrase = ("delete ", configuration, ", if it is left over")
        # No command: its server may only be down, and other namespaces rely on it.
        remedies.append(Remedy(kind=Fix.DELETE_POLICY, phrase=phrase))
    clause = (f"the API server could not call the webhook {refusal.name}",)
    return Objection((clause, *where), tuple(remedies))


class UnknownRefusalCheck(CreationCheck):
    """A refusal that ganger cannot judge: an Event in unknown words, or an unreadable template.

    - `creation.refused`: The controller could not create an object, and ganger does not recognize the error.
    - `creation.notJudged`: ganger cannot check the Pods in advance: the controller composes them itself, or
      the template has an invalid quantity.
    """

    codes = (Code.CREATION_REFUSED, "creation.notJudged")

    def run(self, case: Case) -> Iterator[Finding]:
        if refusal := self.reported_refusal(case):
            clause = ("its controller reports a failure that ganger does not recognize",)
            heed = Remedy(kind=Fix.READ_WARNING, phrase=("remove the cause that the message names",))
            step = heed_message_or_read_log(case, Stage.CREATION, refusal.said, heed)
            yield creation_refused_finding(case, refusal.code, None, [Objection((clause,), (step,))], refusal)
        if pods_to_create(case).unreadable:
            yield Finding(
                code="creation.notJudged",
                status=Effect.UNKNOWN,
                summary=("ganger cannot tell whether its Pods may be created",),
                clauses=tuple(
                    (f"Pods of {role.name}: {why}",) for role, why in pods_to_create(case).unreadable
                ),
            )
