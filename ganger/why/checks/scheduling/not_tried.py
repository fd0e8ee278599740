"""Pods that the scheduler does not try: they have gates, or lack members, their group or a claim."""

from collections.abc import Iterator

from msgspec.structs import replace

from ganger.domain.describing.figures import CauseKind
from ganger.domain.describing.next_try import missing_below, next_step_of
from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Effect, Finding, Remedy
from ganger.domain.findings.phrase import Phrase
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.wording import named
from ganger.domain.state.objects import POD_GROUP, Pod
from ganger.domain.state.queue import OWN_PLUGIN, Lane
from ganger.why.case.case import Case
from ganger.why.case.job_edits import lower_where_set, minimum_source
from ganger.why.case.kueue.stored import is_admitted, needs_no_room
from ganger.why.case.same_cause import causes_in
from ganger.why.case.scheduling_unit import SchedulingUnit, Standing
from ganger.why.checks.check import Check
from ganger.why.checks.common.pod_faults import advice
from ganger.why.checks.scheduling.unplaced_pods import creating_absent, its_pods


class NotTried(Check):
    codes = (
        Code.SCHEDULING_GATES,
        Code.SCHEDULING_MINIMUM,
        Code.SCHEDULING_MISSING_GROUP,
        Code.SCHEDULING_MISSING_CLAIM,
        "scheduling.refusedTopology",
        "scheduling.inLine",
    )

    def run(self, case: Case) -> Iterator[Finding]:
        unit = case.unit
        if unit is None:
            return
        if unit.standing is Standing.GATED:
            yield _gated(case, unit)
        elif unit.standing is Standing.UNTRIED and unit.entity is not None:
            yield Finding(
                code="scheduling.inLine",
                status=Effect.WAITS,
                summary=its_pods(case, len(case.job.pending), "was not tried yet", "were not tried yet"),
                clauses=((next_step_of(case.state, unit.entity, case.now),),),
            )
        elif unit.standing is Standing.DONE and not case.job.parts and not case.job.pods:
            yield from _without_pods(case, unit)
        elif unit.standing is Standing.NOT_ADMITTED and unit.group is not None:
            is_empty = (
                unit.group.kind == POD_GROUP and not case.state.members_of(unit.group.key).created_count
            )
            quorum = None if is_empty else unit.logged.quorum
            if quorum is not None and quorum.created and missing_below(case.state, unit.group):
                exist = f"{quorum.created} of {quorum.min_count} Pods exist"
                found = _finding(unit, Code.SCHEDULING_MINIMUM, ("it has too few Pods",), (exist,))
                yield replace(found, status=Effect.WOULD_BLOCK, repeats=("queue.notAdmitted",))


def _without_pods(case: Case, unit: SchedulingUnit) -> Iterator[Finding]:
    why = "no Pod names it as its group"
    if needs_no_room(case):
        return
    if is_admitted(case):
        why = "Kueue has admitted it, but no job was found that owns this Workload and would create its Pods"
    yield _finding(unit, Code.SCHEDULING_MINIMUM, ("it has no Pods",), (why,))


def _gated(case: Case, unit: SchedulingUnit) -> Finding:
    entity, waiting = unit.entity, len(unit.pods)
    assert entity is not None, "what is gated is in the queue"
    if not unit.is_logged and not unit.reported.has_own_gates and unit.reported.claim_gate is not None:
        lacks = its_pods(case, waiting, "lacks a claim", "lack a claim")
        return _finding(unit, Code.SCHEDULING_MISSING_CLAIM, lacks, (unit.reported.claim_gate.text,))
    stands = next_step_of(case.state, entity, case.now)
    if entity.gate is not None and entity.gate.lane is Lane.INCOMPLETE:
        if entity.gate.plugin == OWN_PLUGIN and case.state.group_of(entity.name) is not None:
            found = _finding(
                unit, "scheduling.refusedTopology", ("ganger cannot honour its topology",), (stands,)
            )
            instead = (
                "require one node label for the whole gang, or make the topology a preferred or soft one"
            )
            return replace(found, remedies=advice("fixTopology", instead))
        if entity.gate.plugin == OWN_PLUGIN:
            found = _finding(unit, Code.SCHEDULING_MINIMUM, ("its minimum cannot be read",), (stands,))
            return replace(
                found, remedies=advice("fixMinimum", "correct it in the Pods and in their template")
            )
        unread = ", or it is not among the objects that were read" if case.state.others_decide else ""
        return _finding(
            unit, Code.SCHEDULING_MISSING_GROUP, ("a group of it is missing",), (f"{stands}{unread}",)
        )
    if gates := sorted({gate for pod in unit.pods for gate in pod.spec.gates}):
        gated = sum(bool(pod.spec.gates) for pod in case.job.pending)
        summary = its_pods(case, gated or waiting, "has scheduling gates", "have scheduling gates")
        if isinstance(case.record, Pod) and case.ref.kind == POD.name and not case.record.spec.gates:
            summary = ("another Pod of its gang has scheduling gates",)
        whole = () if entity.is_pod else ((stands,),)
        found = _finding(
            unit, Code.SCHEDULING_GATES, summary, *whole, (f"nothing has removed {named(gates)}",)
        )
        return replace(found, is_used_by_others=None)
    cause = unit.logged.cause
    below = () if cause is None else ((f"{cause.path[-1].rpartition('/')[2]}: ", *cause.phrase),)
    if (cause is not None and cause.kind is CauseKind.RESOURCE_CLAIMS) or entity.is_pod:
        lacks = its_pods(case, waiting, "lacks a claim", "lack a claim")
        found = _finding(unit, Code.SCHEDULING_MISSING_CLAIM, lacks, *(below or ((stands,),)))
        return replace(found, remedies=creating_absent(cause))
    found = _finding(unit, Code.SCHEDULING_MINIMUM, ("it has too few Pods",), (stands,), *below)
    return _with_sizes(case, unit, found)


def _with_sizes(case: Case, unit: SchedulingUnit, found: Finding) -> Finding:
    """`found`, and the difference, if the job has all the Pods that it wants but its user asks for more."""
    job, group = case.job, unit.group
    if group is None or not job.parts or job.missing:
        return found
    has = case.state.members_of(group.key).created_count
    if not 0 < has < group.min_count:
        return found
    change = Remedy(kind="matchSizes", phrase=(), subjects=(group.subject,), after=str(has))
    if (lower := lower_where_set(case, change)) is None:
        return found
    more = ("raise parallelism or replicas of ", job.parts[0].ref, f" by {group.min_count - has}")
    return replace(
        found,
        clauses=(*found.clauses, (*minimum_source(case, group), f" asks for {group.min_count}")),
        remedies=(
            replace(lower, phrase=("if no other job joins it, ", *lower.phrase)),
            Remedy(kind="matchSizes", phrase=more),
        ),
    )


def _finding(unit: SchedulingUnit, code: str, summary: Phrase, *clauses: Phrase) -> Finding:
    """A scheduler that blames the nodes or a quota has tried it, so it has found another cause."""
    is_said = unit.reported.refusal is not None and not causes_in(unit.reported.messages)
    agrees = (unit.reported.holder is not None or unit.dry_run.refused_then) if is_said else None
    return Finding(
        code=code,
        status=Effect.BLOCKS,
        summary=summary,
        clauses=clauses,
        said=unit.reported.said,
        agrees=True if unit.reported.has_own_gates and unit.state.others_decide else agrees,
    )
