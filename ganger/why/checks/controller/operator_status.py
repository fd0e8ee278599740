"""What the status of a job says, where its Pods suggest something else."""

from collections.abc import Iterator

from ganger.domain.findings.codes import Code
from ganger.domain.findings.commands import kubectl_on
from ganger.domain.findings.finding import Effect, Finding, Remedy, Stage, Topic
from ganger.domain.findings.phrase import Phrase, Ref, few_of
from ganger.domain.workloads.creation.refusals import creation_refusal
from ganger.domain.workloads.jobs.reader import OperatorStatus, Order, Progress, is_active
from ganger.domain.workloads.jobs.viewing import view_of
from ganger.why.case.case import Case
from ganger.why.checks.check import Check
from ganger.why.checks.controller.parts import failed_probe, look_at, top_facts
from ganger.why.checks.progress import unless_settled
from ganger.why.checks.started import enough_run, runs


class OperatorStatusCheck(Check):
    codes = (Code.CONTROLLER_WAITS, Code.CONTROLLER_NOT_READY, "controller.note")

    def applies(self, case: Case) -> bool:
        """No controller writes a status on a copy of the cluster."""
        return case.forked_at is None

    def run(self, case: Case) -> Iterator[Finding]:
        facts = top_facts(case)
        if facts is None or facts.operator_status is None or facts.has_ended or facts.suspended:
            return
        word = facts.operator_status
        if word.progress is Progress.WAITS:
            yield _waits(case, word)
        elif word.progress is Progress.WAITS_FOR_READY:
            if case.once(enough_run) or _first_ones_run(case, facts.order):
                yield _not_ready(case, word)
        elif not case.once(enough_run):
            return
        elif word.progress is Progress.UNREADY:
            probe = failed_probe(case)
            yield _note((word.meaning,), *(probe[:1] if probe else ()))
        elif waiting := [(Ref.of(pod.subject),) for pod in case.job.pending]:
            yield _note((word.meaning,), ("it runs, although there is no node for ", *few_of(waiting)))


def _first_ones_run(case: Case, order: Order | None) -> bool:
    """Whether all Pods run, but for those that are made when these are ready."""
    pods = list(filter(is_active, case.job.pods))
    if order is None or not pods or any(role.name not in order.later for role in case.job.missing):
        return False
    return all(runs(case, pod) for pod in pods)


def _waits(case: Case, word: OperatorStatus) -> Finding:
    clauses: list[Phrase] = [(word.meaning,)]
    remedies: tuple[Remedy, ...] = ()
    if (other := word.awaited) is not None:
        pending = view_of(case.state, case.manifests_at, other).pending
        if pending:
            clauses.append((other, " lacks a node for ", *few_of((Ref.of(pod.subject),) for pod in pending)))
        remedies = (Remedy(kind="askAbout", phrase=("ask why ", other, " has not started")),)
    summary: Phrase = ("its controller waits",) if other is None else ("it waits for ", other)
    refusal = word.said and creation_refusal(word.said)
    if word.is_fault:
        summary = ("its controller reports a fault",)
        remedies = (look_at(case.job.parts[0], "remove the cause that the message names"),)
    return Finding(
        code="controller.reportsFault" if word.is_fault else Code.CONTROLLER_WAITS,
        status=Effect.BLOCKS if word.is_fault else Effect.WAITS,
        summary=summary,
        results_from=(Stage.CREATION,),
        repeats=(refusal.code,) if refusal else (),
        clauses=tuple(clauses),
        said=word.said,
        remedies=remedies,
    )


def _not_ready(case: Case, word: OperatorStatus) -> Finding:
    probe = failed_probe(case)
    commands = (
        tuple(kubectl_on("describe", each) for each in probe[0] if isinstance(each, Ref)) if probe else ()
    )
    when = unless_settled(case, probe and probe[1], "if the probe goes on failing, ")
    remedy = Remedy(kind="fixProbe", phrase=(f"{when}correct the probe or the image",), commands=commands)
    return Finding(
        code=Code.CONTROLLER_NOT_READY,
        status=Effect.WAITS,
        summary=("its Pods run, but it is not ready",),
        clauses=((word.meaning,), *(probe[:1] if probe else ())),
        said=probe[1] if probe else word.said,
        remedies=(remedy,) if probe else (),
    )


def _note(summary: Phrase, *clauses: Phrase) -> Finding:
    return Finding(
        code="controller.note", status=Effect.CLEARED, topic=Topic.NOTE, summary=summary, clauses=clauses
    )
