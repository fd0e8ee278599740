"""Logs as encoded lines, as in a store or a log file."""

import os
from collections.abc import Collection, Iterator, Sequence

import msgspec

from ganger.domain import events as ev
from ganger.domain.devices.resource_claims import EXTENDED_RESOURCE_ANNOTATION
from ganger.domain.events.envelope import decode_line, encode_line
from ganger.domain.events.hash_chain import GENESIS, chained_hash
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.state.state import State
from ganger.replay.replay import DECISION_TYPES
from ganger.replay.sources import ArchivedLog, ReplaySource, StoredLog
from ganger.store.beginnings import LogStart
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import LogReader
from ganger.store.saved_states import state_at_start
from ganger.testing.manifests import Manifest
from ganger.testing.memory_cluster import MemoryCluster
from ganger.testing.memory_log import draft_of
from ganger.worker.cluster_view import ClusterView

Log = MemoryCluster | ClusterView | LogReader | Sequence[ev.Event] | ReplaySource | str | os.PathLike[str]
"""A cluster in memory or in a store, its log or its events, `Lines`, or an exported log or its path."""


class Lines:
    """An in-memory event log built from encoded lines, with a freshly computed hash chain."""

    checks_hashes = False

    def __init__(self, lines: Sequence[bytes], beginning: LogStart | None = None) -> None:
        self._beginning = beginning
        self.stored: list[StoredEvent] = []
        previous = GENESIS if beginning is None else beginning.head.hash
        for line in lines:
            read = decode_line(line)
            previous = chained_hash(previous, line)
            self.stored.append(StoredEvent(read.position, read.kind, read.at, line, previous))

    def beginning(self) -> LogStart | None:
        return self._beginning

    def older_events_at(self, positions: Sequence[int]) -> Iterator[StoredEvent]:
        """Yield nothing: these lines have no events from before their beginning."""
        return iter(())

    def events(self) -> Iterator[StoredEvent]:
        """All events, oldest first."""
        return iter(self.stored)

    def attempts(self) -> Iterator[StoredEvent]:
        return (event for event in self.stored if event.type == "GroupAttempted")

    def advice(self) -> Iterator[StoredEvent]:
        return (event for event in self.stored if event.type == "Advised")


def as_replay_source(log: Log) -> ReplaySource:
    """Return the log that an assertion was given. Raises TypeError for a value that has no log."""
    match log:
        case str() | os.PathLike():
            return ArchivedLog(log)
        case MemoryCluster():
            return Lines(lines_of(log))
        case ClusterView():
            return StoredLog(log.log)
        case LogReader():
            return StoredLog(log)
        case Sequence():
            events = [each for each in log if isinstance(each, ev.Event)]
            if len(events) == len(log):
                return log_from_events(events)
        case _ if hasattr(log, "beginning"):
            return log
    raise TypeError(
        f"cannot check a value of type {type(log).__name__}: pass a MemoryCluster, the `cluster` of a "
        "ClusterMachine, a list of events, or the path of an exported log"
    )


def events_of(source: ReplaySource) -> list[ev.Event]:
    return [EVENT_READER.decode_event(each.type, each.line) for each in source.events()]


def manifest_in(event: ev.Event, field: str = "object") -> Manifest:
    """Return the manifest in `field` of the event; empty if it has none."""
    found = getattr(event.payload, field, None)
    return msgspec.json.decode(found, type=Manifest) if isinstance(found, msgspec.Raw) else {}


def initial_state_of(source: ReplaySource) -> State:
    """Return a new State as it was before the log's first event."""
    return state_at_start(source.beginning(), source.older_events_at)


def lines_of(cluster: MemoryCluster) -> list[bytes]:
    """The lines of the log in `cluster`."""
    return [
        encode_line(draft, position=position, batch=first, at=batch.at)
        for first, batch in zip(cluster.batches, cluster.encode_batches(), strict=True)
        for position, draft in enumerate(batch.drafts, first)
    ]


def log_from_events(events: Sequence[ev.Event]) -> Lines:
    """Build a log from events, putting each scheduling attempt and its resulting events in one batch."""
    firsts, attempt = set(), None
    for event in events:
        if not (_may_be_decided(event) and attempt is not None and attempt.at == event.at):
            firsts.add(event.position)
            attempt = event if isinstance(event.payload, ev.GroupAttempted) else None
    return Lines(_encode_lines(events, firsts))


def _may_be_decided(event: ev.Event) -> bool:
    """Whether a decision can have written `event`. It creates claims only for extended resources."""
    if isinstance(event.payload, ev.ResourceClaimAdded):
        return EXTENDED_RESOURCE_ANNOTATION in manifest_in(event)["metadata"].get("annotations", {})
    return type(event.payload).__name__ in DECISION_TYPES or isinstance(event.payload, ev.ClaimChange)


def _encode_lines(events: Sequence[ev.Event], firsts: Collection[int]) -> list[bytes]:
    lines, batch = [], 1
    for event in events:
        batch = event.position if event.position in firsts else batch
        lines.append(encode_line(draft_of(event), position=event.position, batch=batch, at=event.at))
    return lines
