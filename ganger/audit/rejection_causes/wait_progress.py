"""Remembers how far waits were cut, so that the next page of rejections need not follow them again."""

from collections.abc import Hashable, Iterator
from contextlib import contextmanager
from typing import Final

from ganger.history.times.moments import Moment
from ganger.store.bounded_store import BoundedStore
from ganger.store.log_reader import LogReader
lazy from ganger.audit.periods.bookmarks import Bookmarks
lazy from ganger.audit.periods.periods import JobOutline
lazy from ganger.audit.periods.waits import Wait
lazy from ganger.audit.wait_causes import WaitsOfJobs

_MAX_WAITS: Final = 5_000


class WaitProgress:
    """The bookmarks in the waits of one log. Later events do not change them, so readers can share them."""

    def __init__(self) -> None:
        self._bookmarks: BoundedStore[Bookmarks] = BoundedStore(_MAX_WAITS)

    @contextmanager
    def going_on(self, log: LogReader, waits: WaitsOfJobs, final: Moment) -> Iterator[WaitsOfJobs]:
        """Yield waits that go on from their bookmarks. Keep the new ones, even after a deadline."""
        start = log.position_before_start()  # a wait that began before a prune is cut from the new start
        used: dict[Hashable, Bookmarks] = {}

        def with_bookmarks(job: JobOutline, wait: Wait) -> Wait:
            key = start, job.excerpt.ref, job.first_position, wait.first
            earlier = self._bookmarks.get(key)
            if earlier is None or earlier.final > final:
                earlier = Bookmarks(final)
            used[key] = earlier.before(wait.until, final)
            return wait._replace(bookmarks=used[key])

        try:
            yield {job: {at: with_bookmarks(job, own[at]) for at in own} for job, own in waits.items()}
        finally:
            for key, bookmarks in used.items():
                self._bookmarks.put(key, bookmarks)
