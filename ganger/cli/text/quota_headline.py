"""The first sentence of `ganger quota`: which jobs are waiting, and which queues have too little left."""

from collections.abc import Callable, Sequence
from fractions import Fraction
from operator import attrgetter
from typing import Final

from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.kube.wording import by_count, first_few
from ganger.interpreting.describing.figures.references import format_subject
from ganger.quota.listing import QuotaFigures, QuotaJob, QuotaListing, QuotaQueue
from ganger.why.answer.detail_lines import HIDDEN_JOB

_MOST_NAMED: Final = 2


def quota_headline(listing: QuotaListing) -> str:
    """Say who is waiting. A queue that is short need not be the only cause, so no cause is claimed."""
    queues = listing.queues
    jobs = [job for queue in queues for job in queue.waiters]
    if not jobs:
        return _describe_queues_without_waiting(listing)
    who = (
        job_name(jobs[0])
        if len(jobs) == 1 and jobs[0].job
        else f"{len(jobs)} {by_count(len(jobs), 'job', 'jobs')}"
    )
    waiting = f"{who} {by_count(len(jobs), 'is', 'are')} waiting"
    short, resources = _find_short_queues(queues, attrgetter("limit"))
    if short:
        have = by_count(len(short), "has", "have")
        return f"{waiting}, and {_titles(short)} {have} too little {resources} available."
    short, resources = _find_short_queues(queues, attrgetter("quota"))
    if short:
        quota = by_count(len(short), "its quota", "their quotas")
        return f"{waiting}, and {_titles(short)} would have to borrow {resources} beyond {quota}."
    return f"{waiting} in {_titles([queue for queue in queues if queue.waiters])}."


def job_name(job: QuotaJob) -> str:
    return HIDDEN_JOB if job.job is None else format_subject(job.job)


def _describe_queues_without_waiting(listing: QuotaListing) -> str:
    queues = listing.queues
    if any(each.waiting is None for queue in queues for each in queue.figures):
        return "ganger cannot tell which jobs are waiting."
    parents = {queue.parent_identity for queue in queues}
    where = _titles([queue for queue in queues if queue.identity not in parents] or queues)
    return f"No job{' that was read' if listing.notes else ''} is waiting in {where}."


def _find_short_queues(
    queues: Sequence[QuotaQueue], bound_of: Callable[[QuotaFigures], str | None]
) -> tuple[list[QuotaQueue], str]:
    """Return the queues whose waiting jobs together would exceed a bound, and the resources in words.

    The queues with waiting jobs of their own come first.
    """
    found = [
        (queue, resource)
        for queue in sorted(queues, key=lambda each: not each.waiters)
        if (resource := _first_short_resource(queue, bound_of))
    ]
    resources = list(dict.fromkeys(resource for _, resource in found))
    return [queue for queue, _ in found], " or ".join(resources)


def _first_short_resource(queue: QuotaQueue, bound_of: Callable[[QuotaFigures], str | None]) -> str | None:
    """Requests without a flavor are compared with what all flavors have left."""
    left: dict[tuple[str, str], Fraction] = {}
    for each in queue.figures:
        if (bound := bound_of(each)) is not None:
            free = max(parse_quantity(bound) - parse_quantity(each.used or 0), Fraction())
            for place in {(each.flavor, each.resource), ("", each.resource)}:
                left[place] = left.get(place, 0) + free
    for each in queue.figures:
        place = each.flavor, each.resource
        if place in left and parse_quantity(each.waiting or 0) > left[place]:
            return each.resource
    return None


def _titles(queues: Sequence[QuotaQueue]) -> str:
    titles = [f"{queue.kind} {queue.name}" for queue in queues]
    return " and ".join(titles) if len(titles) <= _MOST_NAMED else first_few(titles, _MOST_NAMED)
