"""The part of a history that was asked for, of an object or of a whole job."""

import heapq
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import cached_property
from typing import NamedTuple, Self

from ganger.domain.errors import NotFound
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP, Kind, find_kind, not_found_error
from ganger.domain.kube.phrase import Ref, always_visible
from ganger.domain.kube.wording import first_few
from ganger.history.group_origins import GroupOrigins
from ganger.history.history import HistoryEntry, recording_gap_entries, stored_events_of, to_history_entries
from ganger.history.lives import ObjectLife, descendant_group_events, log_subject_of_job, split_history_by_uid
from ganger.history.lookup.find import with_date_of_cut
from ganger.history.lookup.recorded_kinds import find_recorded_kind
from ganger.history.times.present import present_time
from ganger.store.chain import StoredEvent
from ganger.store.read_memory import memory_of
from ganger.worker.cluster_view import ClusterView
lazy from ganger.history.declared_waits import DeclaredWait, declared_waits_of, with_declared_waits
lazy from ganger.history.job_subjects import subjects_of_job


class ExcerptBound(NamedTuple):
    """The inclusive start or end of an excerpt: a time in microseconds, and a `position` if one was named.

    Many events can have the same time, so a position is more exact.
    """

    at: int
    position: int | None = None


@dataclass(frozen=True)
class Excerpt:
    """A time range of the history of one object, or of a job with all its objects.

    `uid` selects one of several objects that have had the same name.
    """

    cluster: ClusterView
    ref: Ref
    since: ExcerptBound | None = None
    until: ExcerptBound | None = None
    uid: str | None = None

    @cached_property
    def kind(self) -> Kind | None:
        """Return the kind of the object; None for a job, whose history includes other objects."""
        return find_kind(self.ref.kind) or find_recorded_kind(self.ref.kind)

    @cached_property
    def subjects(self) -> list[str]:
        """Return the objects whose events the excerpt includes; empty if the log never had its object."""
        self.cluster.refresh_if_empty()
        if self.kind is None:
            return subjects_of_job(self.cluster, self.ref)
        return [self.ref.subject for _ in self.cluster.log.history(self.ref.subject, limit=1)]

    @cached_property
    def object_lifetimes(self) -> list[ObjectLife]:
        """Return the events up to the excerpt's end, split by uid. Events of child groups are included."""
        events = self._own_events(0, self.last_position)
        is_simulated_job = self.kind is None and not self.cluster.is_observed
        lives = split_history_by_uid(events, log_subject_of_job(self.ref), is_simulated_job=is_simulated_job)
        if self.declared_waits:
            lives = with_declared_waits(lives, self.declared_waits, self.last_position)
        return [each for each in lives if self.uid in (None, each.uid)]

    @cached_property
    def declared_waits(self) -> list[DeclaredWait]:
        """Return the waits of the jobs that have declared a gang; empty for any other object."""
        if self.kind is not POD_GROUP or not self.subjects or not self.cluster.is_observed:
            return []
        return declared_waits_of(self.cluster, self.ref)

    @property
    def is_indexed_under_its_name(self) -> bool:
        """Return True if the log's index has exactly this history under the name of the object."""
        if self.uid is not None or self.kind in (None, POD, COMPOSITE_POD_GROUP):
            return False
        if self.kind is not POD_GROUP:
            return True
        self.cluster.refresh_if_empty()
        if self.cluster.is_observed:  # a job may have declared the gang
            return False
        return not self.cluster.log.subjects_with_prefix(f"{COMPOSITE_POD_GROUP.name}/{self.ref.namespace}/")

    def declaring_job_at(self, position: int) -> Ref | None:
        """Return the newest job that declared the gang at a position; None if no job did."""
        for declaration, _ in reversed(self.declared_waits):
            if declaration.first.position <= position <= (declaration.end or position):
                return declaration.job
        return None

    def require_existing(self) -> Self:
        """Return self, or raise NotFound if the log never had an object with this name and uid."""
        if self.subjects and self.uid is not None and not self.object_lifetimes:
            uids = [f'"{each.uid}"' for each in replace(self, uid=None).object_lifetimes if each.uid]
            had = f"it has had {first_few(uids[::-1])}" if uids else "the log has no uid of it"
            message = f'{self.ref.kind} "{self.ref.name}" with uid "{self.uid}" not found: {had}'
            raise with_date_of_cut(
                self.cluster.log, NotFound(message, name=self.ref.name, kind=self.ref.kind)
            )
        if self.subjects:
            return self
        kind, ref = self.kind, self.ref
        if kind is not None:
            raise with_date_of_cut(self.cluster.log, not_found_error(kind, ref.name))
        raise with_date_of_cut(
            self.cluster.log, NotFound(f'{ref.kind} "{ref.name}" not found', name=ref.name, kind=ref.kind)
        )

    def range_between(self, after: int, before: int | None) -> tuple[int, int]:
        """Return the part of the excerpt between two positions: the position before it, and its last."""
        last = self.last_position if before is None else max(min(self.last_position, before - 1), 0)
        return max(after, self.position_before_start), last

    def events(self, *, after: int = 0) -> Iterator[StoredEvent]:
        """Yield the events after a log position, oldest first."""
        after, last = self.range_between(after, None)
        if self.uid is None:
            return self._events_of_any_uid(after, last)
        positions = {event.position for life in self.object_lifetimes for event in life.events}
        return (each for each in self._events_of_any_uid(after, last) if each.position in positions)

    def _events_of_any_uid(self, after: int, last: int) -> Iterator[StoredEvent]:
        of_jobs = {
            each for wait in self.declared_waits for each in wait.events if after < each.position <= last
        }
        return iter(heapq.merge(self._own_events(after, last), sorted(of_jobs)))

    def _own_events(self, after: int, last: int) -> Iterator[StoredEvent]:
        log, kind = self.cluster.log, self.kind
        if kind is COMPOSITE_POD_GROUP:
            own = stored_events_of(log, kind, self.ref.key, after=after, until=last)
            below = descendant_group_events(self.cluster, self.ref.subject, last)
            return iter(sorted({*own, *(each for each in below if each.position > after)}))
        if kind is not None:
            return stored_events_of(log, kind, self.ref.key, after=after, until=last)
        if last <= self.cluster.position:  # the checks of `why` will ask for these histories again and again
            memory_of(log).read_ahead(self.subjects, last)
        found = {
            event.position: event for _, event in log.events_with_their_subject(self.subjects, until=last)
        }
        return (found[position] for position in sorted(found) if position > after)

    def recording_gaps(self) -> list[HistoryEntry]:
        """Return an entry for each period in which the recorder was not watching, placed at its start."""
        return self._gaps_in_life_of(self.subjects[0]) if self.subjects else []

    def gap_entries(self, subject: str) -> list[HistoryEntry]:
        """Return the gaps that are listed among the events. `subject` is the first of `subjects`."""
        gaps = self._gaps_in_life_of(subject)
        return [each for each in gaps if self._is_within_named_positions(each.position)]

    def _gaps_in_life_of(self, subject: str) -> list[HistoryEntry]:
        if self.cluster.state.observed is None:
            return []
        since, until = (None if edge is None else edge.at for edge in (self.since, self.until))
        return list(recording_gap_entries(self.cluster, subject, since, until))

    def history_entries(
        self,
        is_shown: Callable[[StoredEvent], bool] = lambda _: True,
        sees: Callable[[str], bool] = always_visible,
    ) -> Iterator[HistoryEntry]:
        """Yield a readable entry for each event that `is_shown` and each recording gap, oldest first."""
        events = filter(is_shown, self.events())
        real_subject = GroupOrigins(self.cluster, sees).real_subject
        own = to_history_entries(
            events, self.ref.subject, self.cluster.event, self.cluster, sees, real_subject
        )
        gaps = self.gap_entries(self.subjects[0]) if self.subjects else []
        return heapq.merge(own, gaps, key=lambda entry: entry.position)

    def _is_within_named_positions(self, position: int) -> bool:
        """A gap belongs to each period that it overlaps. But a bound that is a position is exact."""
        first = None if self.since is None else self.since.position
        last = None if self.until is None else self.until.position
        if first is not None and position < first:
            return False
        return last is None or position <= last

    @cached_property
    def end_time(self) -> int:
        """Return the requested end time, or else the present time."""
        if self.until is not None:
            return self.until.at
        return max(present_time(self.cluster), self.cluster.log.head().at)

    @cached_property
    def position_before_start(self) -> int:
        if self.since is None:
            return 0
        if self.since.position is None:
            return self.cluster.log.position_at(self.since.at - 1)
        return max(self.since.position - 1, 0)

    @cached_property
    def last_position(self) -> int:
        if self.until is None:
            return self.cluster.log.head().position
        if self.until.position is None:
            return self.cluster.log.position_at(self.until.at)
        return self.until.position
