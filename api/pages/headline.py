"""The top of a page: one sentence, and a few large numbers."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final, Literal, NamedTuple

from ganger.api.pages.words import amount_with_unit, length_of_time, name_of, unit, with_gpus
from ganger.domain.explaining.figures import Cause, CauseKind, VerdictKind
from ganger.domain.explaining.topology_domains import kind_of_domain
from ganger.domain.findings.finding import Effect, Stage
from ganger.domain.findings.shown import ShownFinding
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.readable_amounts import readable, readable_quantity, scarce_first
from ganger.domain.kube.times import parse_rfc3339, rfc3339
from ganger.domain.kube.wording import number_of, so_many
from ganger.domain.state.objects import TERMINAL_PHASES
from ganger.domain.state.totals import Totals
from ganger.queries.past.job_progress import JobProgress
from ganger.queries.why.answer.explanation import Explanation
from ganger.queries.why.answer.headline import (
    findings_to_tell,
    pod_counts,
    reason_without_findings,
    state_of_job,
)

Tone = Literal["good", "bad", "held", "plain"]

_LEADS: Final[dict[VerdictKind, tuple[Tone, str]]] = {
    VerdictKind.SCHEDULED: ("good", "Started"),
    VerdictKind.PARTLY_SCHEDULED: ("bad", "Some Pods cannot start"),
    VerdictKind.PENDING: ("held", "Waits"),
    VerdictKind.GATED: ("held", "Held back"),
    VerdictKind.UNSCHEDULABLE: ("bad", "Cannot start"),
    VerdictKind.WAITING_ON_PREEMPTION: ("held", "Waits for preemption"),
    VerdictKind.WAITING_ON_BINDING: ("held", "Decided, waiting for its volumes or devices"),
    VerdictKind.SCHEDULER_ERROR: ("bad", "The attempt failed"),
    VerdictKind.DELETED: ("plain", ""),
    VerdictKind.PRESENT: ("plain", ""),
}
_REFUSED: Final = (VerdictKind.UNSCHEDULABLE, VerdictKind.PARTLY_SCHEDULED)


class Headline(NamedTuple):
    """`lead` is the state in a few words, `text` the reason, and `clauses` say more."""

    tone: Tone
    lead: str
    text: str
    clauses: tuple[str, ...] = ()


class KeyFigure(NamedTuple):
    """A large `number`, and what it is. That may end with a `time`."""

    number: str
    meaning: str
    time: str = ""


def headline_of(answer: Explanation, phases: Counter[str] | None = None) -> Headline:
    """The first finding as a sentence, or else the state of the object. `phases` counts its Pods."""
    findings = findings_to_tell(answer)
    if answer.job is not None:
        lead = state_of_job(answer).capitalize()
        if not findings:
            return Headline("good" if answer.started else "held", lead, pod_counts(answer.job))
        return Headline(tone_of(findings[0].status), lead, findings[0].summary, findings[0].clauses)
    if answer.object.kind == "Node":
        return Headline("plain", "", answer.summary or answer.note)
    if (before := answer.before) is not None and before.verdict is VerdictKind.UNSCHEDULABLE:
        then = headline_of(before)
        return Headline("bad", "Could not start", then.text, (*then.clauses, answer.note))
    if phases and phases.keys() <= set(TERMINAL_PHASES):
        return _ended(phases)
    if findings:
        return _of_finding(answer, findings[0])
    if answer.evicted is not None:
        return Headline("bad", "Preempted", reason_without_findings(answer))
    return Headline(*_LEADS[answer.verdict], reason_without_findings(answer))


def tone_of(status: Effect) -> Tone:
    return "bad" if status is Effect.BLOCKS else "good" if status is Effect.CLEARED else "held"


def _of_finding(answer: Explanation, finding: ShownFinding) -> Headline:
    tone, lead = tone_of(finding.status), _LEADS[answer.verdict][1]
    if answer.placed:
        return Headline(
            tone,
            "May not run" if answer.started is None else "Does not run",
            finding.summary,
            finding.clauses,
        )
    if answer.waits_for_victims:  # the note says which they are, and until when they may stay
        return Headline(tone, lead, answer.note, finding.clauses)
    if answer.verdict is VerdictKind.WAITING_ON_PREEMPTION:
        lead = _LEADS[VerdictKind.UNSCHEDULABLE][1]
    elif answer.verdict in _REFUSED and finding.status is not Effect.BLOCKS:
        lead = "Cannot tell" if finding.status is Effect.UNKNOWN else "Waits"
    first, *more = finding.clauses or (finding.summary,)
    if (cause := answer.cause) is not None and finding.stage is Stage.SCHEDULING:
        if len(cause.path) > 1 and cause.path[-1] != answer.object.subject:
            lead += f" because of {name_of(cause.path[-1], answer.object.namespace)}"
        first = _in_one_domain(answer, cause) or first
    elif finding.clauses:
        first, more = finding.summary, list(finding.clauses)
    return Headline(tone, lead, first, tuple(more))


def _in_one_domain(answer: Explanation, cause: Cause) -> str:
    """Plain words for `0/12 racks fit: …`; empty unless the best rack has too little."""
    best = next(
        (
            each
            for each in answer.placements
            if (each.group,) == cause.path[-1:] and each.domain == cause.domain
        ),
        None,
    )
    if cause.kind is not CauseKind.TOPOLOGY or not (best and best.resource and best.asked and best.free):
        return ""
    if parse_quantity(best.free) >= parse_quantity(best.asked):
        return ""
    needs = f"it needs {amount_with_unit(best.asked, best.resource)} in one {kind_of_domain(best.key)}"
    has = f"the best that it may use, {best.domain}, has {readable_quantity(best.resource, best.free)} free"
    return f"{needs}, and {has}"


def _ended(phases: Counter[str]) -> Headline:
    pods, failed = phases.total(), phases["Failed"]
    every = number_of(pods, "the Pod", f"all {pods} Pods")
    if not failed:
        return Headline("good", "Finished", f"{every} succeeded")
    return Headline("bad", "Ended", f"{every if failed == pods else f'{failed} of {pods} Pods'} failed")


def size_of(progress: JobProgress) -> Sequence[str]:
    """`128 Pods`, and what they request of the scarcest resource."""
    asked = [with_gpus(f"{readable(name, amount)} {name}") for name, amount in progress.requests.items()]
    return [so_many(progress.phases.total(), "Pod"), *asked[:1]]


def figures_of_wait(answer: Explanation) -> Iterator[KeyFigure]:
    """The numbers of an object that waits."""
    if answer.waiting_since is None:
        return
    waited = parse_rfc3339(answer.at.time) - parse_rfc3339(answer.waiting_since)
    yield KeyFigure(length_of_time(waited), "waiting, since", answer.waiting_since)
    yield from _attempts(answer)
    if answer.holders:
        count = len(answer.holders) + answer.more_holders
        what = unit(answer.holders[0].resource)
        yield KeyFigure(
            so_many(count, "job"), f"{number_of(count, 'holds', 'hold')} {what} that it could use"
        )
    if answer.overtaken_by:
        count = len(answer.overtaken_by) + answer.more_overtakers
        jobs = f"{count}+ jobs" if answer.overtakers_cut_off else so_many(count, "job")
        yield KeyFigure(jobs, "came later and started first")


def figures_of_run(answer: Explanation, progress: JobProgress, ended: int | None) -> Iterator[KeyFigure]:
    """The numbers of an object that has started, and perhaps has `ended` (microseconds)."""
    if progress.started is None:
        return
    yield KeyFigure(length_of_time(progress.waited), "waited, until", rfc3339(progress.started))
    yield from _attempts(answer)
    nodes = so_many(progress.nodes, "node")
    if ended is not None:
        yield KeyFigure(length_of_time(ended - progress.started), f"ran on {nodes}")
    elif not progress.phases.keys() <= set(TERMINAL_PHASES):
        yield KeyFigure(
            length_of_time(parse_rfc3339(answer.at.time) - progress.started), f"on {nodes} so far"
        )


def figures_of_cluster(totals: Totals) -> Iterator[KeyFigure]:
    """The numbers of a whole cluster."""
    resource = min(totals.resources, key=scarce_first)
    amounts = totals.resources[resource]
    every = f"{readable(resource, amounts.allocatable)} {unit(resource)}"
    yield KeyFigure(readable(resource, amounts.in_use), f"of {every} in use")
    yield KeyFigure(readable(resource, amounts.waiting), f"{unit(resource)} requested and waiting")
    yield KeyFigure(so_many(totals.pods_running, "Pod"), f"on nodes, {so_many(totals.gangs_running, 'gang')}")
    yield KeyFigure(so_many(totals.pods_waiting, "Pod"), f"pending, {so_many(totals.gangs_waiting, 'gang')}")


def _attempts(answer: Explanation) -> Iterator[KeyFigure]:
    if answer.attempts:
        yield KeyFigure(
            str(answer.attempts), f"{number_of(answer.attempts, 'attempt', 'attempts')} to schedule it"
        )
