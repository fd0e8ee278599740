"""The top of a page: one sentence, and a few large numbers."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final, Literal, NamedTuple

from ganger.api.pages.words import amount_with_unit, length_of_time, name_of, unit, with_gpus
from ganger.domain.explaining.explanation import Cause, CauseKind, Explanation, VerdictKind
from ganger.domain.explaining.topology_domains import kind_of_domain
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.readable_amounts import readable, readable_quantity, scarce_first
from ganger.domain.kube.times import parse_rfc3339, rfc3339
from ganger.domain.kube.wording import number_of, so_many
from ganger.domain.state.objects import TERMINAL_PHASES
from ganger.domain.state.totals import Totals
from ganger.queries.past.job_progress import JobProgress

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


class Headline(NamedTuple):
    """`lead` is the state in a few words, `text` the reason in clauses, separated by `; `."""

    tone: Tone
    lead: str
    text: str


class KeyFigure(NamedTuple):
    """A large `number`, and what it is. That may end with a `time`."""

    number: str
    meaning: str
    time: str = ""


def headline_of(answer: Explanation, phases: Counter[str] | None = None) -> Headline:
    """The sentence for an object. `phases` counts its Pods.

    A message of Kubernetes is the headline only where ganger says nothing itself.
    """
    if answer.object.kind == "Node":
        return Headline("plain", "", answer.summary or answer.note)
    if (before := answer.before) is not None and before.verdict is VerdictKind.UNSCHEDULABLE:
        return Headline("bad", "Could not start", f"{headline_of(before).text}; {answer.note}")
    if phases and phases.keys() <= set(TERMINAL_PHASES):
        return _ended(phases)
    tone, lead = _LEADS[answer.verdict]
    if answer.waits_for_victims:
        return Headline(tone, lead, answer.note)
    if answer.verdict is VerdictKind.WAITING_ON_PREEMPTION:
        tone, lead = _LEADS[VerdictKind.UNSCHEDULABLE]
    if answer.cause is not None:
        own, path = answer.object, answer.cause.path
        if len(path) > 1 and path[-1] != own.subject:
            lead += f" because of {name_of(path[-1], own.namespace)}"
        return Headline(tone, lead, _in_one_domain(answer, answer.cause) or answer.cause.text)
    if answer.verdict is VerdictKind.PARTLY_SCHEDULED:
        return Headline("held", "Some Pods wait", answer.note)
    if answer.verdict is VerdictKind.GATED:
        return Headline(tone, lead, answer.note or answer.summary)
    if answer.evicted is not None:
        tone, lead = "bad", "Preempted"
    return Headline(tone, lead, answer.summary or answer.note)


def _in_one_domain(answer: Explanation, cause: Cause) -> str:
    """`cause` with plain words for `0/12 racks fit: …`; empty unless the best rack has too little."""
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
    return "; ".join((f"{needs}, and {has}", *cause.text.split("; ")[1:]))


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
