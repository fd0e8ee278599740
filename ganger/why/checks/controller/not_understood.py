"""The object of a job was not read, or ganger does not understand it."""

from collections.abc import Iterator

from ganger.advising.unread_kinds import how_to_get, refused_kind
from ganger.domain.findings.finding import Effect, Finding, Topic
from ganger.domain.findings.phrase import Phrase
from ganger.domain.workloads.jobs.owners import kind_word
from ganger.why.case.case import Case
from ganger.why.case.kueue.stored import needs_no_room
from ganger.why.checks.check import Check
from ganger.why.checks.controller.deleted import deletion_of


class NotUnderstoodCheck(Check):
    codes = ("controller.notUnderstood", "controller.ownerUnknown")

    def applies(self, case: Case) -> bool:
        return bool(case.job.parts)

    def run(self, case: Case) -> Iterator[Finding]:
        top = case.job.parts[0]
        doubted = next((part for part in case.job.parts if part.manifest is not None and part.problem), None)
        if doubted is not None:
            yield Finding(
                code="controller.notUnderstood",
                status=Effect.UNKNOWN,
                summary=("ganger cannot fully evaluate ", doubted.ref),
                clauses=((doubted.problem,),),
                not_judged=(doubted.ref.kind,),
            )
        is_asked = top.ref == case.ref and case.state.observed is not None
        if is_asked and top.manifest is None and case.once(deletion_of) is None and not needs_no_room(case):
            clauses: list[Phrase] = [(top.ref, f": {top.problem}")]
            if top.declared is not None and not case.has_read(top.declared):
                clauses.append((how_to_get(case.state, [top.declared.kind]),))
            elif (refused := refused_kind(case.state, kind_word(top.ref.kind))) is not None:
                clauses.append((how_to_get(case.state, [refused]),))
            yield Finding(
                code="controller.ownerUnknown",
                status=Effect.UNKNOWN,
                topic=Topic.NOTE,
                summary=("it is not known how many Pods it wants",),
                clauses=tuple(clauses),
                said=None if case.job.pods else next(iter(case.said(top.uid)), None),
                not_judged=() if case.job.pods else (top.ref.kind,),
            )
