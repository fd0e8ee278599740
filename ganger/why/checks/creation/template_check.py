"""What the checks of this stage share: from the faults of templates, and from Events, to one finding."""

from abc import abstractmethod
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.findings.commands import kubectl_on
from ganger.domain.findings.edits import DeleteObject
from ganger.domain.findings.finding import Effect, Finding, Remedy
from ganger.domain.findings.phrase import Phrase, Ref
from ganger.domain.kube.times import rfc3339
from ganger.domain.kube.wording import of_its
from ganger.domain.workloads.creation.missing_pods import Creation, MissingPods, creation_of, spare_of
from ganger.domain.workloads.creation.refusals import CreationRefusal
from ganger.why.case.case import Case
from ganger.why.case.job_edits import in_templates
from ganger.why.checks.check import Check

_MOST_CLAUSES: Final = 4


class Objection(NamedTuple):
    """Why Pods of a template are refused. `name` is what the API server would name in its message."""

    clauses: tuple[Phrase, ...]
    remedies: tuple[Remedy, ...] = ()
    name: str = ""


class CreationCheck(Check):
    """A check for jobs that lack Pods."""

    def applies(self, case: Case) -> bool:
        return any(to_create(case))

    def refusal(self, case: Case) -> CreationRefusal | None:
        """What a controller of the job was told about this cause."""
        return next((each for each in to_create(case).refusals if each.code in self.codes), None)


class TemplateCheck(CreationCheck):
    """A cause that refuses all Pods of a template. The objects decide; without them, the Event does."""

    @abstractmethod
    def objections(self, case: Case, pods: MissingPods) -> Iterable[Objection]:
        """What the objects that were read say against `pods`."""

    def reported(self, case: Case, refusal: CreationRefusal) -> Objection | None:
        """The cause by the Event, where no template shows it. None if the objects show that it is over."""
        return None

    def run(self, case: Case) -> Iterator[Finding]:
        refusal, code = self.refusal(case), self.codes[0]
        found = [(pods, list(self.objections(case, pods))) for pods in to_create(case).pods]
        count = sum(pods.role.number for pods, objections in found if objections)
        if count > spare_of(case.job):
            every = [each for _, objections in found for each in objections]
            agrees = refusal and refusal.name in ("", *(each.name for each in every))
            yield refused(case, code, count, every, refusal, agrees=agrees)
        elif refusal is not None and not count:
            if reported := self.reported(case, refusal):
                yield refused(case, code, None, [reported], refusal)
            else:
                yield from retried(case, refusal)


def to_create(case: Case) -> Creation:
    return case.once(_creation)


def _creation(case: Case) -> Creation:
    return creation_of(case.state, case.job)


def refused(
    case: Case,
    code: str,
    count: int | None,
    objections: Sequence[Objection],
    refusal: CreationRefusal | None,
    *,
    agrees: bool | None = None,
) -> Finding:
    """The finding that `count` Pods cannot be created; None if only an Event says so."""
    clauses = list(dict.fromkeys(clause for each in objections for clause in each.clauses))
    if len(clauses) > _MOST_CLAUSES:
        clauses[_MOST_CLAUSES - 1 :] = [(f"and {len(clauses) - _MOST_CLAUSES + 1} more reasons",)]
    remedies = {remedy.phrase: remedy for each in objections for remedy in each.remedies}
    wake = _waking(case) if refusal else ()
    return Finding(
        code=code,
        status=Effect.WOULD_BLOCK if is_held_before(case, refusal) else Effect.BLOCKS,
        summary=(f"{_its_pods(case, count)} cannot be created",),
        clauses=tuple(clauses),
        said=None if refusal is None else refusal.said,
        agrees=agrees,
        remedies=tuple(
            replace(each, commands=(*each.commands, *wake)) if each.commands else each
            for each in remedies.values()
        ),
    )


def retried(case: Case, refusal: CreationRefusal) -> Iterator[Finding]:
    """The finding that the cause of `refusal` is gone, while the Pods are still missing."""
    if case.forked_at is None and case.job.missing and not is_held_before(case, refusal):
        wake = Remedy(kind="retry", phrase=("make its controller try at once",), commands=_waking(case))
        yield Finding(
            code=refusal.code,
            status=Effect.WAITS,
            summary=("its controller has to try again to create its Pods",),
            clauses=(
                ("a Pod was refused, but the objects do not show that cause now",),
                ("if it is refused again, look for a webhook that changes the Pods",),
            ),
            said=refusal.said,
            remedies=(wake,) if wake.commands else (),
        )


def _waking(case: Case) -> tuple[str, ...]:
    """The command that ends the backoff of its controller, if there is one."""
    top = case.job.parts[0]
    if top.reader is None or not top.reader.retries_on_change:
        return ()
    note = f"retried-at={rfc3339(case.now)}"
    return (kubectl_on("annotate", top.ref, note, "--overwrite", group=top.reader.declared.kind.group),)


def knows_templates(case: Case) -> bool:
    return bool(to_create(case).pods) and not to_create(case).unreadable


def resubmit(case: Case, how: str, change: Callable[[dict[str, Any]], object] | None = None) -> Remedy:
    """Submit the job again, since few kinds let a template be changed. `change` edits each spec in place."""
    part, paths = case.job.parts[0], [pods.role.path for pods in to_create(case).pods]
    edits = () if change is None else in_templates(part, paths, lambda template: change(template["spec"]))
    phrase = ("submit ", part.ref, f" {how}")
    return Remedy(kind="changeTemplate", phrase=phrase, edits=edits, subjects=(part.ref.subject,))


def deletion(ref: Ref) -> Remedy:
    """Delete a policy of the namespace. It has no command: nothing would bring the policy back."""
    return Remedy(
        kind="deletePolicy",
        phrase=("delete ", ref),
        edits=(DeleteObject(ref.kind, ref.key),),
        subjects=(ref.subject,),
    )


def is_held_before(case: Case, refusal: CreationRefusal | None) -> bool:
    """Whether no controller tries now: the job is suspended, queued, or exists only on a copy."""
    facts = [part.facts for part in case.job.parts if part.facts is not None]
    if case.forked_at is not None or (facts and facts[0].suspended):
        return True
    if refusal is not None or case.job.pods:
        return False
    return any(each.suspended for each in facts) or case.refusal is not None


def _its_pods(case: Case, count: int | None) -> str:
    wanted = case.job.wanted
    if count is None or wanted is None:
        return "some of its Pods" if case.job.pods else "its Pods"
    return of_its(min(count, wanted), wanted)
