"""The base of this stage's checks: it makes one finding of the faults of templates, and of Events."""

from abc import abstractmethod
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import its_pods_clause
from ganger.interpreting.findings.commands import Command, kubectl_mark
from ganger.interpreting.findings.edits import DeleteObject
from ganger.interpreting.findings.finding import Effect, Finding, Fix, Remedy
from ganger.interpreting.workloads.creation.missing_pods import (
    MissingPods,
    PendingCreation,
    pending_creation_of,
    spare_pod_count,
)
from ganger.interpreting.workloads.creation.refusals import CreationRefusal
from ganger.why.case.case import Case
from ganger.why.case.job_edits import template_edits
from ganger.why.checks.check import Check

_MOST_CLAUSES: Final = 3


class Objection(NamedTuple):
    """A cause for which the API server rejects a template's Pods.

    `cause` can be the summary of a finding, and `details` are further facts. `name` is the object or level to
    blame. With `states_effect`, these sentences already say what is rejected.
    """

    cause: Phrase
    remedies: tuple[Remedy, ...] = ()
    name: str = ""
    absent: tuple[Ref, ...] = ()
    details: tuple[Phrase, ...] = ()
    states_effect: bool = False


class CreationCheck(Check):
    """The base class of the checks on why the API server refuses a job's missing Pods."""

    def applies(self, case: Case) -> bool:
        return any(pods_to_create(case))

    def reported_refusal(self, case: Case) -> CreationRefusal | None:
        """Return the API server's refusal that the job's Events show for this check's codes, or None."""
        return next((each for each in pods_to_create(case).refusals if each.code in self.codes), None)


class TemplateCheck(CreationCheck):
    """The base of checks for why a template's Pods are refused: judged from objects, else from Events."""

    @abstractmethod
    def objections(self, case: Case, pods: MissingPods) -> Iterable[Objection]:
        """Yield the reasons why the API server would refuse the Pods, judged from the cluster's objects."""

    def objection_from_event(self, case: Case, refusal: CreationRefusal) -> Objection | None:
        """Build an Objection from a refusal Event; None if the cluster's objects show that it is fixed."""
        return None

    def run(self, case: Case) -> Iterator[Finding]:
        refusal, code = self.reported_refusal(case), self.codes[0]
        per_role = [(pods, list(self.objections(case, pods))) for pods in pods_to_create(case).pods]
        count = sum(pods.role.number for pods, objections in per_role if objections)
        if count > spare_pod_count(case.job):
            every = [each for _, objections in per_role for each in objections]
            agrees = refusal and refusal.name in ("", *(each.name for each in every))
            yield creation_refused_finding(case, code, count, every, refusal, agrees=agrees)
        elif refusal is not None and not count:
            if reported := self.objection_from_event(case, refusal):
                yield creation_refused_finding(case, code, None, [reported], refusal)
            else:
                yield from awaits_controller_retry_findings(case, refusal)


def pods_to_create(case: Case) -> PendingCreation:
    return case.cached(_compute_pods_to_create)


def _compute_pods_to_create(case: Case) -> PendingCreation:
    return pending_creation_of(case.state, case.job)


def creation_refused_finding(
    case: Case,
    code: str,
    count: int | None,
    objections: Sequence[Objection],
    refusal: CreationRefusal | None,
    *,
    agrees: bool | None = None,
) -> Finding:
    """Return the finding that `count` Pods cannot be created. `count` is None if only an Event shows it.

    The cause of the first objection is the summary.
    """
    summary, *clauses = dict.fromkeys(fact for each in objections for fact in (each.cause, *each.details))
    if len(clauses) > _MOST_CLAUSES:
        clauses[_MOST_CLAUSES - 1 :] = [(f"and {len(clauses) - _MOST_CLAUSES + 1} more causes",)]
    is_deferred = is_creation_deferred(case, refusal)
    if not objections[0].states_effect:
        clauses.append(_rejected_pods_clause(case, count, is_deferred=is_deferred))
    remedies = {remedy.phrase: remedy for each in objections for remedy in each.remedies}
    wake = _trigger_reconcile_commands(case) if refusal else ()
    return Finding(
        code=code,
        status=Effect.WOULD_BLOCK if is_deferred else Effect.BLOCKS,
        summary=summary,
        clauses=tuple(clauses),
        said=None if refusal is None else refusal.said,
        agrees=agrees,
        absent=tuple(name for each in objections for name in each.absent),
        remedies=tuple(
            replace(each, commands=(*each.commands, *wake)) if each.commands else each
            for each in remedies.values()
        ),
    )


def awaits_controller_retry_findings(case: Case, refusal: CreationRefusal) -> Iterator[Finding]:
    """Yield a finding if the cause of `refusal` is gone, but the Pods are still missing."""
    if case.forked_at is None and case.job.missing and not is_creation_deferred(case, refusal):
        wake = Remedy(
            kind=Fix.RETRY,
            phrase=("make its controller retry now",),
            commands=_trigger_reconcile_commands(case),
        )
        yield Finding(
            code=refusal.code,
            status=Effect.WAITS,
            summary=("its controller has not yet tried again to create its Pods after a rejection",),
            clauses=(
                ("the objects no longer show the cause of that rejection",),
                ("if a Pod is rejected again, look for a webhook that changes the Pods",),
            ),
            said=refusal.said,
            remedies=(wake,) if wake.commands else (),
        )


def _trigger_reconcile_commands(case: Case) -> tuple[Command, ...]:
    """Return a kubectl command that makes the job's controller retry at once; empty if none would."""
    top = case.job.parts[0]
    if top.reader is None or not top.reader.retries_on_change:
        return ()
    note = f"retried-at={rfc3339(case.now)}"
    return (kubectl_mark("annotate", [top.ref], note, "--overwrite", group=top.reader.declared.kind.group),)


def are_templates_readable(case: Case) -> bool:
    return bool(pods_to_create(case).pods) and not pods_to_create(case).unreadable


def resubmit_remedy(case: Case, how: str, change: Callable[[dict[str, Any]], object] | None = None) -> Remedy:
    """Return a remedy to submit the job again with changed templates. `change` edits each Pod spec.

    The job must be submitted again because few kinds allow a change of their Pod templates.
    """
    part, paths = case.job.parts[0], [pods.role.path for pods in pods_to_create(case).pods]
    edits = () if change is None else template_edits(part, paths, lambda template: change(template["spec"]))
    phrase = ("submit ", part.ref, f" {how}")
    return Remedy(kind=Fix.CHANGE_TEMPLATE, phrase=phrase, edits=edits, subjects=(part.ref.subject,))


def delete_policy_remedy(ref: Ref) -> Remedy:
    """Return a remedy to delete a LimitRange or ResourceQuota. It has no command, as there is no undo."""
    return Remedy(
        kind=Fix.DELETE_POLICY,
        phrase=("delete ", ref),
        edits=(DeleteObject(ref.kind, ref.key),),
        subjects=(ref.subject,),
    )


def is_creation_deferred(case: Case, refusal: CreationRefusal | None) -> bool:
    """Return True if no controller is creating the job's Pods: it is suspended, queued or a what-if."""
    facts = [part.facts for part in case.job.parts if part.facts is not None]
    if case.forked_at is not None or (facts and facts[0].suspended):
        return True
    if refusal is not None or case.job.pods:
        return False
    return any(each.suspended for each in facts) or case.refusal is not None


def _rejected_pods_clause(case: Case, count: int | None, *, is_deferred: bool) -> Phrase:
    pods = describe_rejected_pods(case, count)
    if is_deferred:
        return (f"the API server would reject {pods}",)
    return (f"{pods} cannot be created",)


def describe_rejected_pods(case: Case, count: int | None = None) -> str:
    """Return words such as `2 of its 4 Pods`, or `its Pods` if their number is not known."""
    wanted = case.job.wanted
    if count is None or wanted is None:
        return "some of its Pods" if case.job.pods else "its Pods"
    return its_pods_clause(min(count, wanted), wanted)
