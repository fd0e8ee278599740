"""Keeps how far the waits of each job were cut, and notices when the cause of a lasting wait may change.

So a waiting job costs an examination only after such a trigger, and only from its last one on.
"""

from collections.abc import Callable, Collection
from typing import Final

from ganger.audit.periods.bookmarks import Bookmarks
from ganger.audit.periods.shared_pass import find_final_triggers
from ganger.audit.periods.sweep import Sweep
from ganger.audit.periods.waits import Wait
from ganger.history.change_ranges import ChangeRanges
from ganger.history.times.moments import Moment
from ganger.worker.cluster_view import ClusterView

_MAX_SWEPT: Final = 50_000
"""A sweep remembers each gang that it has seen, so it is replaced after so many events."""


class KeptWaits:
    """The waits of the jobs with one name, as one examination leaves them. They are final up to `final`.

    It goes on from an `earlier` examination, so periods before `needed_from` may have only final fields.
    """

    def __init__(self, final: Moment, earlier: KeptWaits | None = None, needed_from: int = 0) -> None:
        self.lasting: Wait | None = None
        self.is_watched = False
        """While this is true, the wait that lasts has had no further trigger that is final."""
        self._final = final
        self._needed_from = needed_from
        self._earlier = {} if earlier is None else dict(earlier._bookmarks)
        self._bookmarks: dict[Moment, Bookmarks] = {}

    def with_bookmarks(self, wait: Wait) -> Wait:
        """Return a wait that will be cut from its bookmarks on, and leave new ones here."""
        earlier = self._earlier.pop(wait.first, Bookmarks(self._final))
        self._bookmarks[wait.first] = earlier.before(min(self._needed_from, wait.until), self._final)
        wait = wait._replace(bookmarks=self._bookmarks[wait.first])
        if not wait.is_over:
            self.lasting = wait._replace(case_in=lambda _state, _now: None)  # the job's outline is large
        return wait

    def begin_watch(self) -> None:
        """Watch the wait that lasts, if its beginning is final. All events of the job must be final."""
        self.is_watched = self.lasting is not None and bool(self._bookmarks[self.lasting.first].marks)


class TriggerWatch:
    """Follows the final part of a log for all waits that last, with one State that only moves forward."""

    def __init__(self, cluster: ClusterView) -> None:
        self._cluster = cluster
        self._sweep: Sweep | None = None
        self._renews_at = 0

    def advance(
        self, watched: Collection[KeptWaits], present: Moment, final: Moment, give_way: Callable[[], None]
    ) -> None:
        """End the watch of the waits with a trigger up to `final`. Their jobs must have no new events."""
        sweep, self._sweep = self._sweep, None  # a read that fails leaves nothing to build on
        if not watched:
            return
        if sweep is None or final.position > self._renews_at:
            sweep, self._renews_at = Sweep(self._cluster), final.position + _MAX_SWEPT
        changes = ChangeRanges(self._cluster, present.position)
        waits = [_prolonged(each.lasting, present, final, changes) for each in watched]
        for kept, has_trigger in zip(
            watched, find_final_triggers(sweep, waits, final, give_way), strict=True
        ):
            kept.is_watched = not has_trigger
        self._sweep = sweep


def _prolonged(wait: Wait | None, present: Moment, final: Moment, changes: ChangeRanges) -> Wait:
    assert wait is not None
    assert wait.bookmarks is not None
    wait.bookmarks.final = final
    wait.triggers.changes.go_on_with(changes)
    return wait._replace(last=present.position, until=present.now)
