"""All that is concluded about an object, for no reader yet, and the one constructor of an Explanation."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TypeVar

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from ganger.domain.describing.figures import (
    Attempt,
    EvictedUnit,
    Gate,
    Holder,
    LogMoment,
    Overtaker,
    Preemption,
    Quorum,
    VerdictKind,
)
from ganger.domain.findings.finding import Finding, Outlook, Remedy
from ganger.domain.findings.phrase import Audience, Phrase, joined
from ganger.domain.findings.shown import JobCounts, ShownAdmission, shown_finding, shown_warnings
from ganger.domain.kube.wording import HIDDEN
from ganger.domain.quota.answers import Admission
from ganger.history.wait import Wait
from ganger.why.answer.explanation import AppliedRules, Explanation, SchedulerVerdict
from ganger.why.answer.shown_remedies import helpful_changes
from ganger.why.case.warnings import Warned
from ganger.why.explaining.analysis import Analysis, RootCause

_Job = TypeVar("_Job", Holder, Overtaker)


@dataclass(frozen=True)
class Status:
    """Where the object stands. In an observed cluster, its scheduler has the say, and not ganger's analysis.

    `notes` are the parts of one sentence. The queue is not `known` where another scheduler keeps it.
    """

    at: LogMoment
    verdict: VerdictKind
    summary: Phrase
    notes: tuple[Phrase, ...]
    cause: RootCause | None
    hold: Gate | None
    quorum: Quorum | None
    attempts: int
    attempt: Attempt | None
    since: str | None
    woken_by: tuple[str, ...]
    is_queue_known: bool = True
    scheduler: SchedulerVerdict | None = None

    @classmethod
    def of(cls, found: Analysis) -> "Status":
        return cls(
            at=found.at,
            verdict=found.verdict,
            summary=(found.summary,),
            notes=(found.awaited, (found.note,)),
            cause=found.cause,
            hold=found.hold,
            quorum=found.quorum,
            attempts=found.attempts,
            attempt=found.attempt,
            since=found.since,
            woken_by=found.woken_by,
        )


@dataclass(frozen=True)
class Comparison:
    """What ganger `finds` where others decide, whether it `agrees` with them, and what is `not_judged`."""

    finds: Phrase = ()
    agrees: bool | None = None
    not_judged: tuple[str, ...] = ()
    voids_proof: bool = False


@dataclass(frozen=True)
class Conclusions:
    """`findings` begin with the headline. `not_tried` is what the search for `remedies` left at its limit.

    `before` is the last wait of what is deleted.
    """

    analysis: Analysis
    status: Status
    findings: Sequence[Finding] = ()
    warnings: Sequence[Warned] = ()
    remedies: Sequence[Remedy] = ()
    not_tried: tuple[str, ...] = ()
    plugin_error: str = ""
    failures: tuple[str, ...] = ()
    job: JobCounts | None = None
    started: bool | None = None
    outlook: Outlook | UnsetType = UNSET
    comparison: Comparison = Comparison()
    admission: Admission | None = None
    wait: Wait = field(default_factory=Wait)
    before: "Conclusions | None" = None
    titles: dict[str, str] = field(default_factory=dict)

    @classmethod
    def of(cls, analysis: Analysis) -> "Conclusions":
        """For what no check looks at, such as a node."""
        return cls(analysis, Status.of(analysis))


def explanation_of(
    concluded: Conclusions,
    audience: Audience,
    *,
    not_watched: tuple[str, ...] = (),
    rules: AppliedRules | UnsetType = UNSET,
) -> Explanation:
    """`concluded` in words for `audience`, with the gaps of a record, and the rules that it was judged by."""
    found, status, wait, compared = concluded.analysis, concluded.status, concluded.wait, concluded.comparison
    notes = (each for each in ((wait.siblings,), *status.notes) if any(each))
    told = Explanation(
        object=found.object,
        at=status.at,
        not_watched=not_watched or UNSET,
        rules=rules,
        # The answer
        job=concluded.job,
        titles=concluded.titles or UNSET,
        started=concluded.started,
        outlook=concluded.outlook,
        findings=tuple(shown_finding(each, audience) for each in concluded.findings),
        warnings=shown_warnings((each[:2] for each in concluded.warnings), audience) or UNSET,
        would_help=helpful_changes(concluded.remedies, audience),
        would_help_cut_off=bool(concluded.not_tried),
        would_help_not_tried=concluded.not_tried or UNSET,
        would_help_failures=concluded.failures or UNSET,
        plugin_error=concluded.plugin_error or found.plugin_error or UNSET,
        admission=_shown_admission(concluded.admission, audience),
        before=None if concluded.before is None else explanation_of(concluded.before, audience),
        # Its status
        verdict=status.verdict,
        summary=audience.text(status.summary),
        note=audience.text(joined(notes, "; ")),
        cause=None if status.cause is None else status.cause.shown(audience),
        hold=status.hold,
        quorum=status.quorum,
        since=status.since,
        scheduler=status.scheduler,
        finding=audience.text(compared.finds),
        agrees=compared.agrees,
        not_judged=compared.not_judged,
        # Its wait
        entity=found.entity,
        attempts=status.attempts,
        attempt=status.attempt,
        lane=found.lane if status.is_queue_known else None,
        line=found.line if status.is_queue_known else None,
        next_try=found.next_try if status.is_queue_known else None,
        woken_by=status.woken_by if status.is_queue_known else (),
        waiting_since=wait.since,
        holders=wait.holders,
        more_holders=wait.more_holders,
        overtaken_by=wait.overtaken_by,
        more_overtakers=wait.more_overtakers,
        overtakers_cut_off=wait.overtakers_cut_off,
        # The figures of the analysis
        shapes=tuple(each.shown(audience) for each in found.refused),
        fitted=found.fitted,
        untried=found.untried,
        group=found.group,
        tree=found.tree,
        placements=found.placements,
        lean=found.lean,
        preemption=found.preemption,
        evicted=found.evicted,
        looks=found.looks,
        proof=None if compared.voids_proof else found.proof,
        proof_by=found.proof_by,
        missed=found.missed,
        not_repeated=found.not_repeated or UNSET,
        bound=found.bound,
        phase=found.phase,
        capacity=found.capacity,
    )
    return _as_seen(told, audience)


def _shown_admission(found: Admission | None, audience: Audience) -> ShownAdmission | None:
    if found is None:
        return None
    return ShownAdmission(
        outcome=found.outcome,
        flavors={name: dict(each) for name, each in found.flavors.items()},
        counts=dict(found.counts),
        victims=tuple(filter(audience.sees, (f"Workload/{each.workload}" for each in found.victims))),
    )


def _as_seen(told: Explanation, audience: Audience) -> Explanation:
    """`told` with `Pod/(hidden)/(hidden)` for each subject that `audience` may not see."""
    line, evicted = told.line, told.evicted
    if line is not None:
        ahead = (replace(each, entity=audience.subject(each.entity)) for each in line.ahead)
        line = replace(line, ahead=tuple(ahead))
    if evicted is not None:
        by = audience.subject(evicted.by)
        evicted = replace(evicted, by=by, preemption=_preemption(evicted.preemption, audience))
    bound = told.bound
    if told.object.kind == "Node":
        bound = tuple(replace(each, pods=_keys(each.pods, audience)) for each in bound)
    return replace(
        told,
        holders=tuple(_job(each, audience) for each in told.holders),
        overtaken_by=tuple(_job(each, audience) for each in told.overtaken_by),
        preemption=_preemption(told.preemption, audience),
        line=line,
        evicted=evicted,
        bound=bound,
    )


def _job(job: _Job, audience: Audience) -> _Job:
    workload = job.workload and audience.subject(job.workload)
    return replace(job, object=audience.subject(job.object), workload=workload)


def _keys(pods: tuple[str, ...], audience: Audience) -> tuple[str, ...]:
    return tuple(audience.subject(f"Pod/{key}").removeprefix("Pod/") for key in pods)


def _preemption(found: Preemption | None, audience: Audience) -> Preemption | None:
    if found is None:
        return None
    return replace(
        found,
        victims=_keys(found.victims, audience),
        units=tuple(_unit(each, audience) for each in found.units),
        candidates=tuple(replace(each, victims=_keys(each.victims, audience)) for each in found.candidates),
    )


def _unit(unit: EvictedUnit, audience: Audience) -> EvictedUnit:
    if audience.sees(unit.unit):
        return unit
    return replace(unit, unit=audience.subject(unit.unit), pods=(HIDDEN,) * len(unit.pods))
