"""Makes an Explanation of findings.

`findings` is what every view is made from. The fields `verdict`, `cause`, `note`, `finding`, `agrees`,
`notJudged` and `wouldHelp` are promised too, with their wording. They are filled here and nowhere else.
"""

from collections.abc import Iterator, Sequence
from typing import Any, Final, TypeAlias

from msgspec import UNSET
from msgspec.structs import replace

from ganger.domain.explaining.explanation import (
    Cause,
    CauseKind,
    Explanation,
    Gate,
    LogMoment,
    ObjectRef,
    SchedulerVerdict,
    VerdictKind,
)
from ganger.domain.explaining.next_try import missing_below
from ganger.domain.findings.finding import Effect, Finding, Remedy, Stage
from ganger.domain.findings.harm import least_harm_first
from ganger.domain.findings.phrase import Audience
from ganger.domain.findings.shown import ShownAdmission, shown_finding
from ganger.domain.kube.times import rfc3339, rfc3339_micro
from ganger.domain.kube.wording import so_many
from ganger.domain.state.objects import Group, Pod
from ganger.live.advising.not_judged import QUOTA, in_words
from ganger.live.advising.unjudged_reasons import kind_of_reason
from ganger.live.verdicts import GATED
from ganger.queries.observed_preemptions import preemption_of_group, preemption_of_pod
from ganger.queries.stages.case import SCHEDULED_KINDS, Case
from ganger.queries.stages.outlook import outlook_of
from ganger.queries.stages.queue.kueue.lookup import ticket_of
from ganger.queries.stages.remedies import Remedied, helpful_changes
from ganger.queries.stages.started import counts_of, has_started
from ganger.queries.stages.waiter import Standing, Waiter

_Fields: TypeAlias = dict[str, Any]

_NOT_GANGERS: Final[_Fields] = {"lane": None, "line": None, "next_try": None, "woken_by": ()}
"""The queue of another scheduler is not known."""

_LEADS: Final = {
    Effect.BLOCKS: "there is no room for it: ",
    Effect.WOULD_BLOCK: "there is no room for it: ",
    Effect.CLEARED: "there is room for it: ",
    Effect.UNKNOWN: "cannot tell: ",
}


def explanation_of(case: Case, found: Remedied, audience: Audience) -> Explanation:
    """The answer about `case`, for which the checks have `found` this."""
    findings = found.findings
    waiter, said = case.waiter, _Findings(findings, audience)
    told = _without_pods(case) if waiter is None else waiter.analysis.shown(audience)
    fields: _Fields = {}
    if waiter is not None and not waiter.is_logged:
        fields = _by_standing(waiter, said)
        fields |= _of_gang_queue(waiter, said, fields)
    if waiter is None or waiter.standing is Standing.DONE:
        fields = _of_other_stages(case, told, said)
    told = replace(told, **fields)
    if elsewhere := said.first("queue.finished", "queue.sentElsewhere"):
        # It lacks no Pods here, and waits for nothing.
        told, waiter = replace(told, note=said.clauses(elsewhere), quorum=None), None
    return replace(
        told,
        **({} if waiter is None or waiter.is_logged else _of_its_past(waiter, told)),
        findings=tuple(shown_finding(each, audience) for each in findings),
        would_help=helpful_changes(_remedies(found), audience),
        would_help_cut_off=found.cut_off,
        job=None if case.ref.kind in SCHEDULED_KINDS else counts_of(case),
        started=(started := has_started(case, findings)),
        outlook=UNSET if started or not findings else outlook_of(case, findings),
        admission=_admission(case, audience),
    )


def _admission(case: Case, audience: Audience) -> ShownAdmission | None:
    if not case.level or (ticket := ticket_of(case)) is None or ticket.admission.outcome == "unknown":
        return None
    found = ticket.admission
    return ShownAdmission(
        outcome=found.outcome,
        flavors={name: dict(each) for name, each in found.flavors.items()},
        counts=dict(found.counts),
        victims=tuple(filter(audience.sees, (f"Workload/{each.workload}" for each in found.victims))),
    )


class _Findings:
    """Findings by their codes, and in the words of the field `finding`."""

    def __init__(self, findings: Sequence[Finding], audience: Audience) -> None:
        self.all = findings
        self.audience = audience

    def first(self, *codes: str) -> Finding | None:
        """The finding with the first of `codes` that there is."""
        return next((each for code in codes for each in self.all if each.code == code), None)

    def clauses(self, finding: Finding) -> str:
        return "; ".join(map(self.audience.text, finding.clauses))

    def fields(self, *causes: str) -> _Fields:
        """`finding`, `agrees` and `notJudged` of the first of these causes at the stage `scheduling`."""
        found = self.first(*(f"{Stage.SCHEDULING}.{cause}" for cause in causes))
        if found is None:
            return {}
        has_lead = found.code == "scheduling.room" or found.status is Effect.UNKNOWN
        text = f"{_LEADS[found.status] if has_lead else ''}{self.clauses(found)}"
        return {"finding": text, "agrees": found.agrees, "not_judged": found.not_judged}


def _without_pods(case: Case) -> Explanation:
    ref, parts = case.ref, case.job.parts
    return Explanation(
        object=ObjectRef(
            kind=ref.kind, namespace=ref.namespace, name=ref.name, uid=parts[0].uid if parts else ""
        ),
        at=LogMoment(position=case.state.position, time=rfc3339_micro(case.now)),
        verdict=VerdictKind.GATED,
        note="it has no Pods",
    )


def _of_other_stages(case: Case, told: Explanation, said: _Findings) -> _Fields:
    """No Pod waits for a node. What holds it all the same is at an earlier or a later stage."""
    headline = next((each for each in said.all if each.holds), None)
    if headline is None or headline.stage in (Stage.SCHEDULING, Stage.BINDING):
        return {}
    text = shown_finding(headline, said.audience).text
    stands = told.note
    if headline.stage is Stage.STARTUP and isinstance(case.record, Group):
        stands = f"{so_many(sum(len(each.pods) for each in told.bound), 'member')} bound"
    note = text if case.record is None else f"{stands}; {text}"
    return {"note": note, "finding": text, "agrees": headline.agrees}


def _by_standing(waiter: Waiter, said: _Findings) -> _Fields:
    """The fields for a cluster that another scheduler runs: what that says, and what ganger finds."""
    if waiter.standing is Standing.DONE:
        return {}
    told = waiter.analysis.shown(said.audience)
    if isinstance(pod := waiter.record, Pod) and waiter.has_own_gates and waiter.holder is None:
        gated = SchedulerVerdict(
            name=pod.spec.scheduler, reason=GATED, message=told.summary, since=rfc3339(pod.created_us)
        )
        return {"scheduler": gated, "finding": told.note, "agrees": True}
    fields = _of_its_scheduler(waiter)
    match waiter.standing:
        case Standing.HELD:
            return fields | _held(waiter, told, said)
        case Standing.REFUSED:
            return fields | _refused(waiter, told, said)
        case Standing.GATED if (gate := waiter.claim_gate) is not None:
            gates = {"verdict": VerdictKind.GATED, "summary": gate.text, "hold": gate, "cause": None}
            return fields | _NOT_GANGERS | said.fields("missingClaim") | gates
        case Standing.GATED:
            found = said.fields("missingGroup") or said.fields("gates", "minimum") | {"finding": told.note}
            return fields | found | {"summary": waiter.message or told.summary}
        case _:
            return fields | _not_refused(waiter, told, said)


def _of_gang_queue(waiter: Waiter, said: _Findings, fields: _Fields) -> _Fields:
    """A Queue of Volcano or KAI comes before the room on the nodes."""
    if (found := said.first("queue.unusable", "queue.overLimit")) is None:
        return {}
    text = said.clauses(found)
    return {
        "cause": Cause(kind=CauseKind.QUOTA, path=(waiter.record.subject,), text=text),
        "finding": text,
        "agrees": found.agrees,
        "not_judged": tuple(each for each in fields.get("not_judged", ()) if each != QUOTA),
    }


def _of_its_scheduler(waiter: Waiter) -> _Fields:
    attempts = 0 if waiter.entity is None else waiter.entity.attempts
    if waiter.refusal is None:
        return {"attempts": attempts}
    words = waiter.refusal.words
    said = SchedulerVerdict(
        name=words.scheduler, reason=words.reason, message=words.message, since=rfc3339(words.since)
    )
    return {"scheduler": said, "attempts": max(attempts, words.attempts)}


def _held(waiter: Waiter, told: Explanation, said: _Findings) -> _Fields:
    """What a queue holds. Only that can change it: its gates are not for users to remove."""
    system, quorum = waiter.holder, told.quorum
    assert system is not None
    held = f"{system.not_admitted}: {waiter.message or f'{system.system} has not said why'}"
    if waiter.admitted:
        held = f"admitted, but {system.system} has not released its Pods yet"
    if waiter.group is not None and quorum is not None:
        quorum = replace(quorum, missing=missing_below(waiter.state, waiter.group) if quorum.created else ())
    running = sum(len(each.pods) for each in told.bound)
    stands = f"{so_many(running, 'member')} running; " if running else ""
    given_up = said.first("queue.deactivated")
    fields = said.fields("minimum", "room", "roomByPreemption", "fitsNow")
    return fields | {
        "verdict": VerdictKind.PARTLY_SCHEDULED if running else VerdictKind.GATED,
        "summary": held,
        "note": f"{stands}{said.clauses(given_up) if given_up else f'it waits for {system.system}'}",
        "cause": _cause_of_hold(waiter, told, said),
        "hold": Gate(plugin=system.system, text=held),
        "woken_by": (),
        "quorum": quorum,
        "not_judged": () if fields.get("agrees") else (*fields.get("not_judged", ()), QUOTA),
    }


def _cause_of_hold(waiter: Waiter, told: Explanation, said: _Findings) -> Cause | None:
    from ganger.live.foreign.missing_quota import missing_quota

    path = (told.group or told.object.subject,)
    quota, room = said.first("queue.quotaExceeded"), said.first("scheduling.room")
    if quota is not None and (lacking := missing_quota(waiter.message)):
        return Cause(kind=CauseKind.QUOTA, path=path, text=said.clauses(quota), resource=lacking[0].resource)
    if room is None or room.status is not Effect.BLOCKS:
        return told.cause
    if waiter.opinion is None:
        return Cause(kind=CauseKind.RESOURCES, path=path, text=said.clauses(room))
    return waiter.decided.shown(said.audience).cause


def _refused(waiter: Waiter, told: Explanation, said: _Findings) -> _Fields:
    """What ganger's own refusal explains, under the words of the scheduler."""
    only_admits = waiter.admitted and waiter.system is not None and not waiter.system.schedules
    cause = told.summary if told.cause is None else told.cause.text
    finding = f"{'admitted, but it does not fit: ' if only_admits else ''}{cause}"
    doubt = said.fields("notJudged")
    return {
        **_NOT_GANGERS,
        "at": LogMoment(position=waiter.state.position, time=rfc3339_micro(waiter.now)),
        "attempt": None,
        "summary": waiter.message
        or f"nothing is known of what {waiter.scheduler} says. ganger finds: {finding}",
        "cause": None if told.cause is None else replace(told.cause, text=finding),
        "finding": finding,
        "agrees": waiter.agrees,
        **(doubt and {**doubt, "proof": None}),
    }


def _not_refused(waiter: Waiter, told: Explanation, said: _Findings) -> _Fields:
    """ganger would start it, or cannot tell."""
    verdict = VerdictKind.PENDING if waiter.refusal is None else VerdictKind.UNSCHEDULABLE
    fields = _NOT_GANGERS | said.fields("notJudged", "nodesChosen", "fitsNow", "fits")
    fields |= {"summary": waiter.message, "cause": None}
    if told.verdict is not VerdictKind.PARTLY_SCHEDULED:
        fields["verdict"] = verdict
    if (unserved := said.first("scheduling.noScheduler")) is not None:
        fields["note"] = said.audience.text(unserved.summary)
    if waiter.opinion is None:
        return fields | {"hold": None}
    if said.first("scheduling.nodesChosen"):
        if fields.get("verdict") is VerdictKind.PENDING:
            fields |= {"verdict": VerdictKind.WAITING_ON_BINDING, "note": waiter.opinion.awaited}
    elif waiter.standing is Standing.FITS and (reasons := waiter.unjudged_reasons):
        kind = kind_of_reason(reasons[0])
        text = f"probably {in_words(kind.value)}: {', '.join(reasons)}"
        pods = tuple(pod.name for pod in waiter.pods)
        fields["cause"] = Cause(kind=kind, path=(waiter.record.subject,), text=text, pods=pods)
    return fields


def _of_its_past(waiter: Waiter, told: Explanation) -> _Fields:
    """The note with a preemption that it has suffered. A gang that runs short since is partly scheduled."""
    cluster, state, record, quorum = waiter.cluster, waiter.state, waiter.record, told.quorum
    verdict, lost = told.verdict, None
    if isinstance(record, Pod):
        lost = preemption_of_pod(cluster, state, record.subject, record.uid)
    elif quorum is not None and quorum.scheduled < quorum.min_count:
        lost = preemption_of_group(cluster, state, record)
        if lost is not None and verdict is VerdictKind.SCHEDULED:
            done = sum(pod.group == record.key and pod.phase == "Succeeded" for pod in state.pods.values())
            verdict = VerdictKind.PARTLY_SCHEDULED if quorum.scheduled + done < quorum.min_count else verdict
    notes = (told.note, lost.text if lost else "", *_namesakes(waiter))
    return {"verdict": verdict, "note": "; ".join(filter(None, notes))}


def _namesakes(waiter: Waiter) -> Iterator[str]:
    """The groups of other systems that are called as this group is."""
    if waiter.state.observed is None or not isinstance(waiter.record, Group):
        return
    from ganger.live.foreign.registry import ADAPTERS
    from ganger.live.memberships import also_called

    for adapter in ADAPTERS:
        key = also_called(waiter.record.key, adapter.system)
        if key in waiter.state.groups or key in waiter.state.composites:
            yield f"{adapter.system} has a group of this name, too: podgroup/{key.rpartition('/')[2]}"


def _remedies(found: Remedied) -> list[Remedy]:
    """What a message suggests cannot be tested. But it is known what else is in the way."""
    remedies = []
    for finding in found.findings:
        remains = next((each.summary for each in found.findings if _is_further(each, finding)), ())
        remedies += [
            each if each.edits or each.remains else replace(each, remains=remains)
            for each in finding.remedies
        ]
    return sorted(remedies, key=least_harm_first)


def _is_further(other: Finding, finding: Finding) -> bool:
    """Whether `other` needs a change of its own, once `finding` is lifted."""
    is_one_fault = other.code in finding.results_from or finding.code in other.results_from
    return other.needs_change and other.stage is not finding.stage and not is_one_fault
