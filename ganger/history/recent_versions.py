"""Reads the versions that objects had in the last seven days, by the indexes of the log."""

import heapq
from collections.abc import Callable, Iterable, Iterator
from typing import Final, NamedTuple

import msgspec

from ganger.domain.events import Added, Deleted, Event, ObjectGone, ObjectObserved, Updated, kind_of
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.times import SECOND
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import creation_time_or
from ganger.interpreting.findings.edits import Manifest
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import NODE_EVENTS, LogReader
from ganger.worker.cluster_view import ClusterView
from ganger.worker.listed_cluster import ListedCluster

WEEK_US: Final = 7 * 24 * 3600 * SECOND


class Version(NamedTuple):
    """An object as `event` left it. `manifest` is None if the event deleted it."""

    kind: str
    key: str
    event: Event
    manifest: Manifest | None


def is_dump(cluster: ClusterView, state: State) -> bool:
    """Return True if the log only lists the objects of one moment, from a file or an API server."""
    source = None if state.observed is None else state.observed.source
    return source == "objects" or (source == "api" and isinstance(cluster.original, ListedCluster))


class RecentVersions:
    """The week of a log before `now`: the events after the position `after`, up to that of `state`.

    `since` is the time at which the week begins, or a longer period if it is given. `begins` is the time from
    which the log covers it. `stop` is called for each event, and raises an error to end the reading.
    With `positions`, the versions are read there instead.
    """

    def __init__(
        self,
        log: LogReader,
        state: State,
        now: int,
        stop: Callable[[], None],
        since: int | None = None,
        *,
        positions: range | None = None,
    ) -> None:
        self.log = log
        self.state = state
        self.stop = stop
        self.since = now - WEEK_US if since is None else since
        self.after = min(log.position_at(self.since), state.position)
        self.until = state.position
        if positions is not None:
            self.after = positions.start - 1
            self.until = positions.stop - 1
        start = log.head_before_start()
        first_events = [] if start.position else list(log.search_positions([1]))
        self.begins = max(self.since, first_events[0].at if first_events else start.at)

    def is_new(self, position: int, created_us: int) -> bool:
        """Return True if an object that the log first has at `position` was created in the week.

        A recording also adds the objects that were there before it began.
        """
        return position > self.after and (self.state.observed is None or created_us > self.begins)

    def is_creation(self, event: Event, manifest: Manifest) -> bool:
        """Return `is_new` for the first version of an object."""
        created_us = creation_time_or(manifest["metadata"], event.at)
        return self.is_new(event.position, created_us)

    def of_objects(self, kind: str, keys: Iterable[str]) -> Iterator[Version]:
        """Yield the versions of each object that has one in the week, in order, after its last older one."""
        key_by_subject = {f"{kind.partition('.')[0]}/{key}": key for key in keys}
        events = self.log.events_with_their_subject(
            sorted(key_by_subject), after=self.after, until=self.until
        )
        seen: set[str] = set()
        for subject, stored in events:
            version = self._decode(stored)
            if version is None or (version.kind, version.key) != (kind, key_by_subject[subject]):
                continue
            if self.after and subject not in seen and not isinstance(version.event.payload, Added):
                yield from self._first_of_each(kind, {version.key}, self._older_events(subject))
            seen.add(subject)
            yield version

    def of_nodes(self) -> Iterator[Version]:
        """Yield the same as `of_objects` for all nodes, without reading the events of their Pods."""
        by_type = self.log.events_of_type
        recent = (by_type(each, after=self.after, until=self.until) for each in NODE_EVENTS)
        versions = list(filter(None, map(self._decode, heapq.merge(*recent))))
        first_payloads = {each.key: each.event.payload for each in reversed(versions)}
        if old_nodes := {key for key, payload in first_payloads.items() if not isinstance(payload, Added)}:
            older = (by_type(each, until=self.after, newest_first=True) for each in NODE_EVENTS)
            yield from self._first_of_each("Node", old_nodes, heapq.merge(*older, reverse=True))
        yield from versions

    def _older_events(self, subject: str) -> Iterator[StoredEvent]:
        """Yield the events before the week, the newest first. It is usually enough, so it is read alone."""
        for newest in self.log.history(subject, until=self.after, limit=1, newest_first=True):
            yield newest
            yield from self.log.history(subject, until=newest.position - 1, newest_first=True)

    def _first_of_each(self, kind: str, keys: set[str], events: Iterable[StoredEvent]) -> Iterator[Version]:
        missing = set(keys)
        for version in filter(None, map(self._decode, events)):
            if version.kind == kind and version.key in missing:
                yield version
                missing.remove(version.key)
                if not missing:
                    return

    def _decode(self, stored: StoredEvent) -> Version | None:
        self.stop()
        event = EVENT_READER.decode_event(stored.type, stored.line)
        match payload := event.payload:
            case Added(object=body) | Updated(object=msgspec.Raw() as body):
                return Version(kind_of(payload), payload.key, event, msgspec.json.decode(body))
            case Deleted():
                return Version(kind_of(payload), payload.key, event, None)
            case ObjectObserved():
                return Version(payload.kind, payload.key, event, msgspec.json.decode(payload.object))
            case ObjectGone():
                return Version(payload.kind, payload.key, event, None)
            case _:
                return None
