"""Refusals that ganger cannot judge itself: by a webhook, by an admission policy, or in unknown words."""

import re
from collections.abc import Iterator
from typing import Any, Final

from ganger.domain.kube.phrase import Phrase, QuotedText, Ref, join_first_few
from ganger.domain.kube.wording import by_count, plural
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.commands import kubectl_on_object
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Quoted, Remedy, Stage
from ganger.interpreting.workloads.creation.refusals import CreationRefusal
from ganger.interpreting.workloads.jobs.readers.job_set import FOLLOWERS, is_follower_pod_refusal
from ganger.interpreting.workloads.read_kinds.objects import find_manifest
from ganger.interpreting.workloads.read_kinds.policies import (
    ADMISSION_POLICY,
    ADMISSION_POLICY_BINDING,
    WEBHOOK_CONFIGURATIONS,
)
from ganger.why.case.case import Case
from ganger.why.checks.common.job_parts import parsed_top_level_job, unfinished_job_objects
from ganger.why.checks.common.program_logs import (
    component_for_stage,
    heed_message_or_read_log,
    read_program_log_remedy,
    time_without_progress_us,
)
from ganger.why.checks.creation.template_check import (
    CreationCheck,
    Objection,
    awaits_controller_retry_findings,
    creation_refused_finding,
    describe_rejected_pods,
    pods_to_create,
    resubmit_remedy,
)

_INVALID_OBJECT: Final = re.compile(r'(?P<kind>[A-Z]\w*)[\w.]* "[^"]*" is invalid: \[?(?P<field>[\w.\[\]]+):')
_FORBIDDEN_RESOURCE: Final = re.compile(r'\b([a-z]+)[a-z0-9.-]* "[^"]*" is forbidden: ')


class RefusedByWebhookCheck(CreationCheck):
    """A webhook or an admission policy refuses a Pod, or another object of the job. Only an Event shows that.

    - `creation.webhookFailed`: The API server could not call an admission webhook.
    - `creation.webhookDenied`: An admission webhook denied a Pod, or an object such as the JobSet of a
      TrainJob. JobSet's webhook denies the other Pods of a Job until its first Pod has a node. Five minutes
      later, that refusal is a cause.
    - `creation.policyDenied`: A ValidatingAdmissionPolicy denied a Pod or another object.

    A refusal is over once its webhook, policy or binding is deleted.
    In `whatif`, these codes have the status `unknown` if only another job in the namespace is refused.
    """

    codes = (Code.CREATION_WEBHOOK_FAILED, Code.CREATION_WEBHOOK_DENIED, Code.CREATION_POLICY_DENIED)

    def run(self, case: Case) -> Iterator[Finding]:
        if (refusal := self.reported_refusal(case)) is None:
            return
        if is_follower_pod_refusal(refusal.said.message):
            if case.forked_at is not None:
                return
            if _have_leaders_long_had_nodes(case):
                yield creation_refused_finding(
                    case, refusal.code, None, [_follower_objection(case, refusal)], refusal
                )
            else:
                yield Finding(
                    code=refusal.code,
                    status=Effect.WAITS,
                    summary=(FOLLOWERS,),
                    results_from=(Stage.SCHEDULING,),
                )
        elif is_refuser_gone(case, refusal):
            yield from awaits_controller_retry_findings(case, refusal)
        else:
            yield creation_refused_finding(case, refusal.code, None, [_objection(case, refusal)], refusal)


def _have_leaders_long_had_nodes(case: Case) -> bool:
    """Return True if each Job of a JobSet has a Pod on a node, and nothing has happened for minutes."""
    jobs = {part.ref.name for part, _ in unfinished_job_objects(case) if part.ref.kind == "Job"}
    led = {_without_suffix(_without_suffix(pod.name)) for pod in case.job.bound}
    return jobs <= led and not case.job.pending and bool(time_without_progress_us(case))


def _follower_objection(case: Case, refusal: CreationRefusal) -> Objection:
    """Explain why JobSet's webhook goes on refusing the Pods that follow a Job's first Pod.

    It needs exactly one Pod named `JOB-0-…` that is not being deleted, and counts failed Pods.
    Source: JobSet's pod webhook, leaderPodForFollower.
    """
    denies = (*_name_webhook(refusal), " still denies its other Pods, although the first Pod has a node")
    leaders = {name for pod in case.job.bound if (name := _without_suffix(pod.name)).endswith("-0")}
    failed = (pod for pod in case.job.pods if pod.phase == "Failed" and pod.deletion is None)
    old = [Ref.parse(pod.subject) for pod in failed if _without_suffix(pod.name) in leaders]
    if not old:
        read_log = read_program_log_remedy(case, component_for_stage(case, Stage.CREATION))
        return Objection(denies, (read_log,), states_effect=True)
    names = join_first_few((each,) for each in old)
    delete = Remedy(
        kind=Fix.DELETE_MEMBERS,
        phrase=("delete the failed ", *names),
        commands=tuple(kubectl_on_object("delete", each) for each in old),
    )
    counts = ("the webhook requires exactly one first Pod, and also counts the failed ", *names)
    return Objection(denies, (delete,), details=(counts,), states_effect=True)


def _name_webhook(refusal: CreationRefusal) -> Phrase:
    """Return `the webhook NAME`. That name often contains the namespace of the webhook's server."""
    return "the webhook ", QuotedText(refusal.name)


def _without_suffix(name: str) -> str:
    return name.rpartition("-")[0]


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
        remedy = resubmit_remedy(case, "in a form that the policy allows")
        denies = (policy, f" denies {_describe_denied_objects(case, refusal, {})}")
        return Objection(denies, (remedy,), states_effect=True)
    configuration, webhook = next(_webhooks_with_name(case, refusal.name), (None, {}))
    return _webhook_objection(case, refusal, configuration, webhook)


def _describe_denied_objects(case: Case, refusal: CreationRefusal, webhook: dict[str, Any]) -> str:
    """Return words such as `its Pods` or `its JobSet`, as the message or the rules of `webhook` show them.

    A webhook's denial does not name the object, whereas that of a policy begins with its resource.
    """
    resources = {each for rule in webhook.get("rules") or () for each in rule.get("resources") or ()}
    if named := _FORBIDDEN_RESOURCE.search(refusal.said.message):
        resources = {named[1]}
    top = parsed_top_level_job(case)
    makes = {kind.partition(".")[0]: count for kind, count in (top.makes if top else {}).items() if count}
    # The Pods of such a job come from its child objects, so none was tried before a child exists.
    may_have_tried_pods = not makes or bool(case.job.parts[1:] or case.job.pods)
    may_cover_pods = not resources or not resources.isdisjoint(("pods", "*", "*/*"))
    if resources == {"pods"} or (may_cover_pods and may_have_tried_pods):
        return describe_rejected_pods(case)
    match [kind for kind in makes if plural(kind).lower() in resources]:
        case [kind]:
            return f"its {by_count(makes[kind], kind, plural(kind))}"
        case _:
            return "an object that its controller creates"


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
    where: tuple[Phrase, ...] = (("the webhook belongs to ", configuration),) if configuration else ()
    if refusal.code == Code.CREATION_WEBHOOK_DENIED:
        denies = (*_name_webhook(refusal), f" denies {_describe_denied_objects(case, refusal, webhook)}")
        remedy = resubmit_remedy(case, "in a form that the webhook allows")
        return Objection(denies, (remedy,), details=where, states_effect=True)
    repair: Phrase = ("repair the server of ", *_name_webhook(refusal))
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
    cause = ("the API server could not call ", *_name_webhook(refusal))
    return Objection(cause, tuple(remedies), details=where)


class UnknownRefusalCheck(CreationCheck):
    """A refusal that ganger cannot judge: an Event in unknown words, or an unreadable template.

    - `creation.refused`: The controller could not create an object, and ganger does not recognize the error.
    - `creation.notJudged`: ganger cannot check the Pods in advance: the controller composes them itself, or
      the template has an invalid quantity.
    """

    codes = (Code.CREATION_REFUSED, "creation.notJudged")

    def run(self, case: Case) -> Iterator[Finding]:
        if refusal := self.reported_refusal(case):
            heed = Remedy(kind=Fix.READ_WARNING, phrase=("remove the cause that the message names",))
            step = heed_message_or_read_log(case, Stage.CREATION, refusal.said, heed)
            effect = (f"{describe_rejected_pods(case)} cannot be created",)
            cause = _describe_unknown_failure(refusal.said)
            objection = Objection(cause, (step,), details=(effect,), states_effect=True)
            yield creation_refused_finding(case, refusal.code, None, [objection], refusal)
        if pods_to_create(case).unreadable:
            yield Finding(
                code="creation.notJudged",
                status=Effect.UNKNOWN,
                summary=("ganger cannot tell whether the API server will accept its Pods",),
                clauses=tuple(
                    (f"Pods of {role.name}: {why}",) for role, why in pods_to_create(case).unreadable
                ),
            )


def _describe_unknown_failure(said: Quoted) -> Phrase:
    if invalid := _INVALID_OBJECT.search(said.message):
        return (
            f"the API server rejects its {invalid['kind']} because ",
            QuotedText(invalid["field"]),
            " is invalid",
        )
    return (f"{said.by} reported an error that ganger does not recognize (", QuotedText(said.reason), ")")
