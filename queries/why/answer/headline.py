"""What every view of an answer says first, from its findings."""

from typing import Final

from msgspec.structs import replace

from ganger.domain.explaining.figures import VerdictKind
from ganger.domain.findings.finding import Effect, Stage
from ganger.domain.findings.shown import JobCounts, ShownFinding, ShownQuote, sentence_of
from ganger.queries.why.answer.explanation import Brief, Explanation, HelpfulChange

HOLDING: Final = (Effect.BLOCKS, Effect.WAITS)
"""The effects that keep a job from starting now."""

LABELS: Final = {
    Effect.BLOCKS: "Also",
    Effect.WAITS: "Also",
    Effect.WOULD_BLOCK: "After that",
    Effect.CLEARED: "After that",
    Effect.UNKNOWN: "Cannot tell",
}
"""What stands before a finding that is not the headline."""


def findings_to_tell(answer: Brief) -> tuple[ShownFinding, ...]:
    """The findings, the headline first; none if nothing is in the way of what was asked about."""
    if answer.job is not None:
        return () if answer.started else answer.findings
    is_held = any(each.status in HOLDING or each.code == "startup.noStatus" for each in answer.findings)
    return answer.findings if is_held or _waits(answer) else ()


def other_findings(answer: Brief) -> list[ShownFinding]:
    """The findings below the headline, without what the answer or their label has said already."""
    return [_after_label(each) for each in findings_to_tell(answer)[1:] if not each.repeats]


def _after_label(finding: ShownFinding) -> ShownFinding:
    match finding.code, finding.status:
        case "scheduling.room", Effect.CLEARED:
            summary, clauses = finding.summary, finding.clauses[1:]
        case "scheduling.room", Effect.UNKNOWN:
            summary, clauses = "whether there is room", finding.clauses
        case ("scheduling.notJudged", Effect.UNKNOWN) | ("controller.deleted", _):
            summary, clauses = "", finding.clauses
        case _:
            return finding
    return replace(finding, summary=summary, clauses=clauses, text=sentence_of(summary, clauses))


def reason_without_findings(answer: Explanation) -> str:
    """The reason in an answer that has no findings, as that of an older server."""
    if answer.cause is not None and not answer.waits_for_victims:
        return answer.cause.text
    if is_in_doubt(answer):
        return answer.finding or answer.note or answer.summary or "ganger finds no cause"
    return answer.summary or answer.note


def is_in_doubt(answer: Brief) -> bool:
    """Whether there is something to explain: what was asked about waits, or may not run."""
    if answer.job is not None:
        return not answer.started
    return bool(findings_to_tell(answer)) or _waits(answer)


def _waits(answer: Brief) -> bool:
    has_no_wait = answer.placed or answer.verdict in (VerdictKind.DELETED, VerdictKind.PRESENT)
    return not (has_no_wait or answer.object.kind == "Node")


def state_of_job(answer: Brief) -> str:
    """What follows the name of a job: `has not started`."""
    if answer.verdict is VerdictKind.DELETED and not answer.started:
        return "is deleted"
    if answer.started and any(each.code == "queue.finished" for each in answer.findings):
        return "has finished"
    return {True: "has started", False: "has not started", None: "may not have started"}[answer.started]


def whether_it_runs(answer: Brief) -> str:
    """What follows the verdict of a Pod or group that is bound, and is not known to run."""
    is_on_node = any(
        each.stage is Stage.STARTUP or each.code.endswith(".nothingFound") for each in answer.findings
    )
    if not answer.placed or answer.started or not is_on_node:
        return ""
    return "; cannot tell whether it runs" if answer.started is None else ", but does not run"


def pod_counts(job: JobCounts) -> str:
    """`4 wanted, 2 created, 2 bound, 2 running`."""
    wanted = "" if job.wanted is None else f"{job.wanted} wanted, "
    return f"{wanted}{job.created} created, {job.bound} bound, {job.running} running"


def result_of(change: HelpfulChange) -> str:
    """What the test of a change has shown, and what it means for other jobs."""
    if change.remains:
        return f"not enough: {change.remains}"
    return "; ".join(filter(None, ("tested" if change.proved else "not tested", change.others)))


def why_no_help(answer: Explanation) -> str:
    """What stands in place of the changes that would help, if there are none."""
    if isinstance(answer.plugin_error, str):
        return f"not known: {answer.plugin_error}"
    if answer.would_help_cut_off:
        return "nothing was found within the limit of the search"
    if answer.findings and answer.findings[0].status is Effect.WAITS:
        return "nothing was found; time alone may be enough"
    return "nothing was found"


def quotes_of(answer: Explanation) -> dict[ShownQuote, str]:
    """What other programs said, each message once, with ganger's opinion of it, which may be empty."""
    said = [(each.said, each.agrees, each.status) for each in findings_to_tell(answer) if each.said]
    if (own := answer.scheduler) is not None and not answer.placed:
        quote = ShownQuote(by=own.name, reason=own.reason, message=own.message, since=own.since)
        said.append((quote, answer.agrees, answer.findings[0].status if answer.findings else Effect.BLOCKS))
    first: dict[str, tuple[ShownQuote, str]] = {}
    for quote, agrees, status in said:
        first.setdefault(quote.message, (quote, _opinion(agrees, status)))
    return dict(first.values())


def _opinion(agrees: bool | None, status: Effect) -> str:
    if agrees is None:
        return ""
    if not agrees:
        return "ganger disagrees"
    return "ganger agrees" if status is Effect.BLOCKS else "ganger agreed at that time"
