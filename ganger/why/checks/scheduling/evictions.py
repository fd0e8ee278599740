"""The job has victims, but evicts none: its preemption is paused, or its binding would fail afterwards."""

from collections.abc import Iterator

from ganger.domain.describing.setbacks import end_of_pause, refusal_of_binding
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding
from ganger.why.case.case import Case
from ganger.why.case.scheduling_unit import SchedulingUnit, Standing
from ganger.why.checks.check import Check
from ganger.why.checks.pod_faults import advice
from ganger.why.checks.scheduling.placement_words import cause_clauses


class WithheldPreemption(Check):
    codes = (Code.SCHEDULING_PREEMPTION_PAUSED, Code.SCHEDULING_WOULD_NOT_BIND)

    def run(self, case: Case) -> Iterator[Finding]:
        if (unit := case.unit) is None:
            return
        if (until := _paused_until(case)) is not None:
            yield _paused(unit, until)
        elif (refusal := refusal_of_binding(case.once(_about_preemption))) is not None:
            yield Finding(
                code=Code.SCHEDULING_WOULD_NOT_BIND,
                status=Effect.BLOCKS,
                summary=("it preempts nothing, because ganger could not bind it afterwards",),
                clauses=((refusal,),),
                said=unit.reported.said,
            )


def is_paused(case: Case) -> bool:
    return _paused_until(case) is not None


def is_preemption_withheld(case: Case) -> bool:
    return is_paused(case) or refusal_of_binding(case.once(_about_preemption)) is not None


def _paused_until(case: Case) -> str | None:
    unit, said = case.unit, case.once(_about_preemption)
    if unit is None or not said:
        return None
    return unit.reported.paused_until if case.state.others_decide else end_of_pause(said)


def _about_preemption(case: Case) -> str:
    """What the scheduler says about the job's preemption. Without its store, the conditions have that."""
    if (unit := case.unit) is None or unit.standing not in (Standing.REFUSED, Standing.FITS):
        return ""
    if case.state.others_decide:
        return "\n".join(unit.reported.messages)
    found = unit.analysis.preemption if unit.standing is Standing.REFUSED else None
    return "" if found is None else found.outcome


def _paused(unit: SchedulingUnit, until: str) -> Finding:
    lacks = cause_clauses(unit.analysis)[:1] if unit.standing is Standing.REFUSED else ()
    look = "find out what takes the freed nodes; if it is another scheduler, keep its Pods off with a taint"
    return Finding(
        code=Code.SCHEDULING_PREEMPTION_PAUSED,
        status=Effect.WAITS,
        summary=(f"its preemption is paused until {until}",),
        clauses=(
            ("it has evicted Pods, but lost the freed capacity before it could start",),
            *lacks,
            ("it starts earlier if enough capacity becomes free",),
        ),
        said=unit.reported.said,
        remedies=advice("protectNodes", look),
        is_used_by_others=True,
    )
