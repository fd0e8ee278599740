"""A job names another controller than the usual one, which has made no Pod in this cluster."""

from collections.abc import Iterator
from typing import Final

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Topic
from ganger.why.case.case import Case
from ganger.why.case.kueue.stored import needs_no_room
from ganger.why.checks.check import Check
from ganger.why.checks.controller.parts import going_parts
from ganger.why.checks.started import runs_elsewhere

_MULTI_KUEUE: Final = "kueue.x-k8s.io/multikueue"


class ManagedElsewhereCheck(Check):
    codes = (Code.CONTROLLER_MANAGED_ELSEWHERE,)

    def run(self, case: Case) -> Iterator[Finding]:
        managed = next(((part, facts.manager) for part, facts in going_parts(case) if facts.manager), None)
        if managed is None or case.job.pods or needs_no_room(case):
            return
        part, manager = managed
        if runs_elsewhere(case):
            yield Finding(
                code=Code.CONTROLLER_MANAGED_ELSEWHERE,
                status=Effect.CLEARED,
                summary=(f"{manager} manages it, and says that it runs",),
                clauses=(("its Pods are not in this cluster",),),
                topic=Topic.NOTE,
            )
            return
        yield Finding(
            code=Code.CONTROLLER_MANAGED_ELSEWHERE,
            status=Effect.UNKNOWN,
            summary=("another controller manages it",),
            clauses=(
                ("managedBy of ", part.ref, f" is {manager}"),
                ("MultiKueue runs its Pods in a worker cluster: ask there",)
                if manager == _MULTI_KUEUE
                else ("only that controller creates its Pods, and this cluster has none of them",),
            ),
            not_judged=("managedBy",),
        )
