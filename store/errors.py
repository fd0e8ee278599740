"""Errors of a store. Each message is one line and says what to do."""

from typing import NamedTuple

from ganger.domain.errors import CorruptLog, GangerError
from ganger.domain.kube.times import rfc3339_micro, strip_zero_micros

MISSING_EVENT = "the event is missing"


class StoreError(GangerError):
    """The store cannot do what was requested."""


class StoreMissing(StoreError):
    """There is no store at the location."""


class NotAStore(StoreError):
    """The location has something else: not a database, or a database that is not ganger's."""


class SchemaOutdated(StoreError):
    """The tables are missing or older than the program. `ganger db upgrade` upgrades them."""


class SchemaNewer(StoreError):
    """A newer ganger has written what this release cannot handle."""


class StoreUpgraded(StoreError):
    """The store was upgraded after this process had opened it, and the process cannot go on with it."""


class StoreLocked(StoreError):
    """Another writer locked the store for longer than the timeout. A retry may help."""


class LockTimeout(StoreLocked):
    """The database has given up waiting for a lock."""


class StoreReadOnly(StoreError):
    """The store can be read but not written."""


class MarkedAsDamaged(StoreReadOnly):
    """The present state rests on damage, so the log takes no writes. Recorders wait for its repair."""

    def __init__(self, stream: str, fault: str) -> None:
        super().__init__(f"writes are refused: {describe_harmful_damage(stream, fault)}")


class UnreadableSpan(NamedTuple):
    """The States after the position `after` and before the position `before`, whose times are in µs."""

    after: int
    after_us: int
    before: int
    before_us: int

    def describe(self) -> str:
        return f"the states between {self._describe_start()} and {self._describe_end()}"

    def describe_readable_moments(self) -> str:
        earlier = f"up to {self._describe_start()}, and " if self.after else ""
        return f"ganger can answer {earlier}from {self._describe_end()} on"

    def _describe_start(self) -> str:
        return _describe_moment(self.after, self.after_us) if self.after else "the beginning of the log"

    def _describe_end(self) -> str:
        return _describe_moment(self.before, self.before_us)


def _describe_moment(position: int, at: int) -> str:
    return f"position {position} ({strip_zero_micros(rfc3339_micro(at))})"


class DamagedEvent(CorruptLog):
    """A stored event is missing, or is not as it was written.

    If a State was needed, `span` has the States that cannot be read because of the event.
    """

    position: int

    def __init__(self, stream: str, position: int, fault: str, span: UnreadableSpan | None = None) -> None:
        advice = f"The log of cluster {stream!r} is damaged there: `ganger log verify` says how to recover"
        if span is not None:
            advice += f". {span.describe_readable_moments()}"
        super().__init__(f"{fault}. {advice}", position=position)
        self.stream = stream
        self.fault = fault
        self.span = span

    @property
    def next_readable_position(self) -> int:
        return self.position if self.span is None else self.span.before

    def with_span(self, span: UnreadableSpan | None) -> DamagedEvent:
        return DamagedEvent(self.stream, self.position, self.fault, span)

    def describe(self) -> str:
        return f"position {self.position}: {self.fault}"


class DamageFound(CorruptLog):
    """The damage of a stored log was confirmed. The message says whether writes go on, and the way out."""

    def __init__(self, message: str, position: int | None) -> None:
        super().__init__(message)
        self.position = position


def describe_harmful_damage(stream: str, fault: str) -> str:
    return (
        f"{fault}. The log of cluster {stream!r} is damaged, and its present state may be affected, so no "
        "Pod is bound. To recover, keep this store as evidence, run `ganger db backup --salvage FILE`, and "
        "restore FILE into a new store. If you repair this store instead, run `ganger log verify` "
        "afterwards"
    )


def describe_harmless_damage(stream: str, fault: str) -> str:
    return (
        f"{fault}. The history of cluster {stream!r} is damaged there, and cannot be read. Its present "
        "state is intact, so writes continue. Copy this store as evidence. Then repair it and run `ganger "
        "log verify`, or let a prune remove the damage. Until then, keep your backups, and make new ones "
        "with `ganger db backup --salvage FILE`"
    )


class StoreFull(StoreError):
    """The disk or the quota is full."""


class StoreDamaged(StoreError):
    """The database reports that its file is damaged."""


class StoreUnavailable(StoreError):
    """The server cannot be reached, or the connection to it was lost."""


class ConnectionLost(StoreUnavailable):
    """The connection was lost during a write: it was committed completely, or not at all."""


class RolledBack(StoreUnavailable):
    """The connection was lost during an append, and nothing of it was committed."""


class StoreWentBack(StoreError):
    """The store lost commits that this process has already read, so its cached results are invalid."""


class StoreRemoved(StoreWentBack):
    """The file of the store was removed while this process had it open."""


class ClockWrong(StoreError):
    """This machine's clock and the database's differ too much to date events. Nothing was appended."""


class StaleEpoch(StoreError):
    """Another process has taken over the scheduler lease, so this append was rejected."""

    def __init__(self, stream: str, *, epoch: int, current: int) -> None:
        super().__init__(
            f"another scheduler took over cluster {stream!r} (lease epoch {current}, this one had {epoch})"
        )
        self.epoch = epoch
        self.current = current


class LeaseHeld(StoreError):
    """Another running scheduler holds the cluster's lease."""

    def __init__(self, stream: str, *, holder: str) -> None:
        super().__init__(f"cluster {stream!r} already has a running scheduler: {holder}")
        self.holder = holder


class CommitConflict(StoreError):
    """A scheduling decision was invalidated by events appended since it was made. Nothing was appended."""

    def __init__(self, stream: str, *, snapshot_position: int, head: int) -> None:
        super().__init__(
            f"cluster {stream!r} changed between positions {snapshot_position} and {head}:"
            " the decision is no longer valid"
        )
        self.snapshot_position = snapshot_position
        self.head = head


class IdempotencyMismatch(StoreError):
    """The idempotency key was used before, for other events. Nothing was appended."""

    def __init__(self, stream: str, key: str) -> None:
        super().__init__(f"idempotency key {key!r} of cluster {stream!r} was already used for other events")


class StreamNotEmpty(StoreError):
    """The target of an import or fork already has events."""

    def __init__(
        self, stream: str, head: int, *, advice: str = "import into a new one with `--cluster NAME`"
    ) -> None:
        super().__init__(f"cluster {stream!r} is not empty; {advice}")
        self.head = head


class BadBackup(StoreError):
    """A file is not a backup of a store, or it is damaged. Messages begin with the file's name."""


class StoreNotEmpty(StoreError):
    """The target of a restore already has clusters."""


class TooLarge(StoreError):
    """A file is too large to be read into memory."""


class WrongKindOfFile(StoreError):
    """A backup or an exported log was given where it cannot be read. The message says what reads it."""


class BadArchive(StoreError):
    """A `ganger-log` file is truncated, altered or of an unknown version.

    `line` counts from 1, the header. `position` is that of the event in the line, None in the header.
    """

    def __init__(self, message: str, *, line: int, position: int | None = None) -> None:
        super().__init__(f"line {line}: {message}")
        self.line = line
        self.position = position


class LineTooLong(BadArchive):
    """A line of a file is beyond the limit."""
