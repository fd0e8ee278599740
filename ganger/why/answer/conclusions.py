"""All that is concluded about an object, for no reader yet, and the one constructor of an Explanation.

Until then, the name of an object is a `Ref` and not text, so it cannot leak to another tenant. A filter of
finished sentences is not enough, since a Kubernetes Event has no known reader to filter for.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from ganger.domain.kube.phrase import Audience, Phrase, join_phrases
from ganger.domain.kube.wording import HIDDEN
from ganger.explaining.analysis import Analysis, RootCause
from ganger.history.wait import WaitSummary
from ganger.interpreting.describing.figures.attempts import Attempt
from ganger.interpreting.describing.figures.causes import Gate
from ganger.interpreting.describing.figures.groups import Quorum
from ganger.interpreting.describing.figures.preemption import EvictedUnit, Preemption
from ganger.interpreting.describing.figures.references import LogMoment
from ganger.interpreting.describing.figures.rivals import Holder, Overtaker
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.findings.changes import Blame
from ganger.interpreting.findings.finding import Finding, Outlook, Remedy
from ganger.interpreting.findings.repeats import mark_repeats
from ganger.interpreting.findings.shown import (
    JobCounts,
    ShownAdmission,
    render_finding,
    render_warnings,
)
from ganger.interpreting.quota.answers import Admission
from ganger.why.answer.explanation import AppliedRules, Explanation, SchedulerVerdict
from ganger.why.answer.headline import with_headline
from ganger.why.answer.shown_changes import render_changes
from ganger.why.answer.shown_remedies import render_remedies
from ganger.why.answer.shown_stops import StopConclusions, render_stop_summary, render_stops
from ganger.why.case.warnings import ObjectWarning


@dataclass(frozen=True)
class SchedulingStatus:
    """The scheduling status of the object. In an observed cluster, it is that of the cluster's scheduler.

    `notes` are the parts of one sentence. `is_queue_known` is False if another scheduler owns the queue.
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
    def from_analysis(cls, analysis: Analysis) -> SchedulingStatus:
        return cls(
            at=analysis.at,
            verdict=analysis.verdict,
            summary=(analysis.summary,),
            notes=(analysis.awaited, (analysis.note,)),
            cause=analysis.cause,
            hold=analysis.hold,
            quorum=analysis.quorum,
            attempts=analysis.attempts,
            attempt=analysis.attempt,
            since=analysis.since,
            woken_by=analysis.woken_by,
        )


@dataclass(frozen=True)
class VerdictComparison:
    """Whether ganger's own verdict matches the real cluster's, and what ganger could not evaluate."""

    agrees: bool | None = None
    not_judged: tuple[str, ...] = ()
    voids_proof: bool = False


@dataclass(frozen=True)
class Conclusions:
    """The result of diagnosing an object, before it is worded for a reader.

    `findings` begin with the headline. `not_tried` names the remedies skipped when the search hit its limit.
    `before` is the last wait of a deleted object.
    """

    analysis: Analysis
    status: SchedulingStatus
    findings: Sequence[Finding] = ()
    warnings: Sequence[ObjectWarning] = ()
    remedies: Sequence[Remedy] = ()
    not_tried: tuple[str, ...] = ()
    plugin_error: str = ""
    failures: tuple[str, ...] = ()
    job: JobCounts | None = None
    started: bool | None = None
    outlook: Outlook | UnsetType = UNSET
    next_run_can_start: bool | UnsetType | None = UNSET
    comparison: VerdictComparison = VerdictComparison()
    admission: Admission | None = None
    wait: WaitSummary = field(default_factory=WaitSummary)
    before: Conclusions | None = None
    titles: dict[str, str] = field(default_factory=dict)
    blame: Blame = field(default_factory=Blame)
    stops: StopConclusions = field(default_factory=StopConclusions)
    is_terminating: bool = False

    @classmethod
    def from_analysis(cls, analysis: Analysis) -> Conclusions:
        """Return the Conclusions for an object that no check looks at, such as a node."""
        return cls(analysis, SchedulingStatus.from_analysis(analysis))


def build_explanation(
    concluded: Conclusions,
    audience: Audience,
    *,
    not_watched: tuple[str, ...] = (),
    rules: AppliedRules | UnsetType = UNSET,
) -> Explanation:
    """Render `concluded` as the Explanation for `audience`, with hidden objects redacted."""
    analysis, status, wait, compared = (
        concluded.analysis,
        concluded.status,
        concluded.wait,
        concluded.comparison,
    )
    notes = (each for each in ((wait.siblings,), *status.notes) if any(each))
    explanation = Explanation(
        headline="",  # it is worded last, from the redacted answer
        object=analysis.object,
        at=status.at,
        not_watched=not_watched or UNSET,
        rules=rules,
        # The answer
        job=concluded.job,
        titles=concluded.titles or UNSET,
        started=concluded.started,
        outlook=concluded.outlook,
        next_run_can_start=concluded.next_run_can_start,
        findings=mark_repeats(render_finding(each, audience) for each in concluded.findings),
        warnings=render_warnings(
            ((each.about, each.said, each.condition) for each in concluded.warnings), audience
        )
        or UNSET,
        stops=render_stops(concluded.stops.known, audience),
        was_interrupted=concluded.stops.was_interrupted or UNSET,
        is_terminating=concluded.is_terminating or UNSET,
        stop_summary=render_stop_summary(concluded.stops, audience),
        changes=render_changes(concluded.blame, audience) or UNSET,
        changes_limits=concluded.blame.limits or UNSET,
        would_help=render_remedies(concluded.remedies, audience),
        would_help_cut_off=bool(concluded.not_tried),
        would_help_not_tried=concluded.not_tried or UNSET,
        would_help_failures=concluded.failures or UNSET,
        plugin_error=concluded.plugin_error or analysis.plugin_error or UNSET,
        admission=_render_kueue_admission(concluded.admission, audience),
        before=None if concluded.before is None else build_explanation(concluded.before, audience),
        # Its status
        verdict=status.verdict,
        summary=audience.render(status.summary),
        note=audience.render(join_phrases(notes, "; ")),
        cause=None if status.cause is None else status.cause.render_for(audience),
        hold=status.hold,
        quorum=status.quorum,
        since=status.since,
        scheduler=status.scheduler,
        agrees=compared.agrees,
        not_judged=compared.not_judged,
        # Its wait
        entity=analysis.entity,
        attempts=status.attempts,
        failed_attempts=UNSET if wait.failed_attempts is None else wait.failed_attempts,
        attempt=status.attempt,
        lane=analysis.lane if status.is_queue_known else None,
        line=analysis.line if status.is_queue_known else None,
        next_try=analysis.next_try if status.is_queue_known else None,
        woken_by=status.woken_by if status.is_queue_known else (),
        waiting_since=wait.since,
        holders=wait.holders,
        more_holders=wait.more_holders,
        overtaken_by=wait.overtaken_by,
        more_overtakers=wait.more_overtakers,
        overtakers_cut_off=wait.overtakers_cut_off,
        # The figures of the analysis
        shapes=tuple(each.render_for(audience) for each in analysis.refused),
        fitted=analysis.fitted,
        untried=analysis.untried,
        group=analysis.group,
        tree=analysis.tree,
        placements=analysis.placements,
        lean=analysis.lean,
        preemption=analysis.preemption,
        evicted=analysis.evicted,
        looks=analysis.looks,
        proof=None if compared.voids_proof else analysis.proof,
        proof_by=analysis.proof_by,
        missed=analysis.missed,
        not_repeated=analysis.not_repeated or UNSET,
        bound=analysis.bound,
        phase=analysis.phase,
        capacity=analysis.capacity,
    )
    return with_headline(_redact_explanation(explanation, audience))


def _render_kueue_admission(admission: Admission | None, audience: Audience) -> ShownAdmission | None:
    if admission is None:
        return None
    return ShownAdmission(
        outcome=admission.outcome,
        flavors={name: dict(each) for name, each in admission.flavors.items()},
        counts=dict(admission.counts),
        victims=tuple(filter(audience.sees, (f"Workload/{each.workload}" for each in admission.victims))),
    )


def _redact_explanation(explanation: Explanation, audience: Audience) -> Explanation:
    """Return the explanation with names that the reader may not see masked, as `Pod/(hidden)/(hidden)`."""
    line, evicted = explanation.line, explanation.evicted
    if line is not None:
        ahead = (replace(each, entity=audience.mask_subject(each.entity)) for each in line.ahead)
        line = replace(line, ahead=tuple(ahead))
    if evicted is not None:
        by = audience.mask_subject(evicted.by)
        evicted = replace(evicted, by=by, preemption=_redact_preemption(evicted.preemption, audience))
    bound = explanation.bound
    if explanation.object.kind == "Node":
        bound = tuple(replace(each, pods=_redact_pod_keys(each.pods, audience)) for each in bound)
    if (said := explanation.scheduler) is not None:
        said = replace(said, reason=audience.quote(said.reason), message=audience.quote(said.message))
    return replace(
        explanation,
        scheduler=said,
        holders=tuple(_redact_job(each, audience) for each in explanation.holders),
        overtaken_by=tuple(_redact_job(each, audience) for each in explanation.overtaken_by),
        preemption=_redact_preemption(explanation.preemption, audience),
        line=line,
        evicted=evicted,
        bound=bound,
    )


def _redact_job[Job: (Holder, Overtaker)](job: Job, audience: Audience) -> Job:
    workload = job.workload and audience.mask_subject(job.workload)
    return replace(job, object=audience.mask_subject(job.object), workload=workload)


def _redact_pod_keys(pods: tuple[str, ...], audience: Audience) -> tuple[str, ...]:
    return tuple(audience.mask_subject(f"Pod/{key}").removeprefix("Pod/") for key in pods)


def _redact_preemption(preemption: Preemption | None, audience: Audience) -> Preemption | None:
    if preemption is None:
        return None
    return replace(
        preemption,
        victims=_redact_pod_keys(preemption.victims, audience),
        units=tuple(_redact_evicted_unit(each, audience) for each in preemption.units),
        candidates=tuple(
            replace(each, victims=_redact_pod_keys(each.victims, audience)) for each in preemption.candidates
        ),
    )


def _redact_evicted_unit(unit: EvictedUnit, audience: Audience) -> EvictedUnit:
    if audience.sees(unit.unit):
        return unit
    return replace(unit, unit=audience.mask_subject(unit.unit), pods=(HIDDEN,) * len(unit.pods))
