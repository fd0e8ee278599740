"""What ganger cannot judge: an Event in unknown words, or a template that it does not know."""

from collections.abc import Iterator

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Remedy
from ganger.why.case.case import Case
from ganger.why.checks.creation.template_check import (
    CreationCheck,
    Objection,
    refused,
    to_create,
)


class UnknownRefusal(CreationCheck):
    codes = (Code.CREATION_REFUSED, "creation.notJudged")

    def run(self, case: Case) -> Iterator[Finding]:
        if refusal := self.refusal(case):
            clause = ("its controller reports a failure that ganger does not recognize",)
            heed = Remedy(kind="readWarning", phrase=("remove the cause that the message names",))
            yield refused(case, refusal.code, None, [Objection((clause,), (heed,))], refusal)
        if to_create(case).unreadable:
            yield Finding(
                code="creation.notJudged",
                status=Effect.UNKNOWN,
                summary=("ganger cannot tell whether its Pods may be created",),
                clauses=tuple((f"Pods of {role.name}: {why}",) for role, why in to_create(case).unreadable),
            )
