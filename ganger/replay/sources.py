"""The logs that a replay can read: a stream of a store, or a file."""

from collections.abc import Iterator, Sequence
from os import PathLike
from pathlib import Path
from typing import Protocol

from ganger.advising.logged_advice import ADVISED
from ganger.store.beginnings import LogStart
from ganger.store.chain import EMPTY_HEAD, LogHead, StoredEvent
from ganger.store.errors import BadArchive
from ganger.store.files.archive import find_events_of_type, read_archive
from ganger.store.files.compression import open_archive, read_lines
from ganger.store.log_reader import ATTEMPT, LogReader


class ReplaySource(Protocol):
    """A log that can be read from its beginning several times."""

    checks_hashes: bool
    """Whether `events` checks the hash of each event. If not, the replay checks it."""

    def beginning(self) -> LogStart | None:
        """Return the State at which the log begins; None if it begins at position 1."""
        ...

    def older_events_at(self, positions: Sequence[int]) -> Iterator[StoredEvent]:
        """Yield the events at these sorted positions, to which a saved State of the log refers."""
        ...

    def events(self) -> Iterator[StoredEvent]:
        """All events, oldest first."""
        ...

    def attempts(self) -> Iterator[StoredEvent]:
        """The GroupAttempted events, oldest first."""
        ...

    def advice(self) -> Iterator[StoredEvent]:
        """Yield the Advised events, oldest first."""
        ...


class StoredLog:
    """The log of a stream in a store."""

    checks_hashes = True

    def __init__(self, log: LogReader) -> None:
        self.log = log

    def beginning(self) -> LogStart | None:
        return self.log.read_start()

    def older_events_at(self, positions: Sequence[int]) -> Iterator[StoredEvent]:
        return self.log.search_in_pages(positions)

    def events(self) -> Iterator[StoredEvent]:
        """All events, oldest first."""
        return self.log.read()

    def attempts(self) -> Iterator[StoredEvent]:
        return self.log.events_of_type(ATTEMPT, after=self.log.position_before_start())

    def advice(self) -> Iterator[StoredEvent]:
        """Select by the type's column. No hash covers the index of subjects, so a replay does not use it."""
        return self.log.events_of_type(ADVISED, after=self.log.position_before_start())


class ArchivedLog:
    """A `ganger-log` file."""

    checks_hashes = True

    def __init__(self, path: str | PathLike[str]) -> None:
        self.path = Path(path)

    def beginning(self) -> LogStart | None:
        """Return the State at which the log begins; None if at position 1. Raises BadArchive."""
        with open_archive(self.path, "r") as source:
            return read_archive(read_lines(source)).start

    def head(self) -> LogHead:
        """Return the end of the log, after all hashes were checked. Raises BadArchive."""
        start = self.beginning()
        head = EMPTY_HEAD if start is None else start.head
        for event in self.events():
            head = LogHead(event.position, event.hash, event.at)
        return head

    def carried_events(self) -> Iterator[StoredEvent]:
        """Yield the events retained from before the log's start, oldest first. Raises BadArchive."""
        with open_archive(self.path, "r") as source:
            for event, _ in read_archive(read_lines(source)).carried:
                yield event

    def older_events_at(self, positions: Sequence[int]) -> Iterator[StoredEvent]:
        wanted = set(positions)
        return (event for event in self.carried_events() if event.position in wanted)

    def events(self) -> Iterator[StoredEvent]:
        """All events, oldest first. Raises BadArchive if the file is damaged."""
        with open_archive(self.path, "r") as source:
            yield from read_archive(read_lines(source)).events

    def attempts(self) -> Iterator[StoredEvent]:
        return self._events_of_type(ATTEMPT)

    def advice(self) -> Iterator[StoredEvent]:
        return self._events_of_type(ADVISED)

    def _events_of_type(self, event_type: str) -> Iterator[StoredEvent]:
        try:
            with open_archive(self.path, "r") as source:
                yield from find_events_of_type(read_lines(source), event_type)
        except BadArchive:
            self.head()  # raises for the first damaged line, which the search may have passed over
            raise
