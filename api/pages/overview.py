"""The part of the first page that says which jobs wait longest and why, or else what has happened."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import groupby
from typing import Final, NamedTuple

from ganger.api.pages.frame import PageFrame
from ganger.api.pages.key_figures import size_of
from ganger.domain.errors import NotFound
from ganger.domain.explaining.queue_listing import QueuedEntity
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import parse_rfc3339, rfc3339
from ganger.queries.past.history import Entry, entries
from ganger.queries.past.job_progress import longest_waits
from ganger.queries.why.answer.explanation import Explanation
from ganger.queries.why.question import why
from ganger.worker.cluster import Cluster

JOBS: Final = 8
"""Rows of each table. Each waiting job costs one explanation."""

_EVENTS: Final = 1_000
"""The newest events, in which the latest changes are looked for."""


class _LongWait(NamedTuple):
    waiter: QueuedEntity
    waited: int
    answer: Explanation | None


async def overview_part(
    cluster: Cluster, page: PageFrame, waiters: Sequence[QueuedEntity], sees: Callable[[str], bool]
) -> str:
    """The overview of what the user `sees` at the moment of the page, at which `waiters` are in the queue."""
    if not waiters:
        return await page.later_part("happened.html", lambda: _happened(cluster, page, sees))
    oldest = sorted(waiters, key=lambda each: (each.since, each.entity))[:JOBS]
    return await page.later_part(
        "waiting.html", lambda: {"waits": [_long_wait(cluster, page, each, sees) for each in oldest]}
    )


def runs_of(history: Iterable[Entry]) -> list[list[Entry]]:
    """The entries, with those of one type and one time together, such as the creation of all members."""
    return [list(run) for _, run in groupby(history, lambda entry: (entry.type, entry.at))]


def _long_wait(
    cluster: Cluster, page: PageFrame, waiter: QueuedEntity, sees: Callable[[str], bool]
) -> _LongWait:
    kind, _, key = waiter.entity.partition("/")
    position, now = page.moment
    try:
        answer = why(cluster, kind_named(kind), key, position=position, now=now, level=0, sees=sees)
    except NotFound:  # its Pods name a group that was never created
        answer = None
    return _LongWait(waiter, now - parse_rfc3339(waiter.since), answer)


def _happened(cluster: Cluster, page: PageFrame, sees: Callable[[str], bool]) -> Mapping[str, object]:
    jobs = longest_waits(cluster.state_at(page.position), JOBS, sees)
    newest = cluster.log.read(max(page.position - _EVENTS, cluster.log.begins_after()), page.position)
    changes = (each for each in entries(newest, "", cluster.event) if all(map(sees, each.subjects)))
    return {
        "jobs": [(each, size_of(each), rfc3339(each.created + each.waited)) for each in jobs],
        "changes": runs_of(changes)[::-1][:JOBS],
    }
