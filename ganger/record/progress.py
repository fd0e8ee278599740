"""The figures of a running recorder, for its line a minute and for its metrics."""

import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass, field
from threading import Lock
from typing import Final

from ganger.record.arrivals import (
    Arrival,
    Changed,
    ListBegan,
    ListEnded,
    ListPart,
    Scope,
    WatchBegan,
    WatchBroke,
)
from ganger.record.obstacles import STARTING, Obstacle

_OBJECT_COUNT_DELTA: Final = {"ADDED": 1, "MODIFIED": 0, "DELETED": -1}


@dataclass
class KindStats:
    objects: int = 0
    behind_s: float = 0
    """How long the oldest change has waited for the log; if the kind is not watched, how long that lasts."""
    watched: bool = False
    listing: bool = False
    lists: int = 0
    expired: int = 0
    """How often the API server had forgotten the version that it was asked for (410)."""
    silent_connections: int = 0


@dataclass
class RecorderStats:
    kinds: defaultdict[str, KindStats] = field(default_factory=lambda: defaultdict(KindStats))
    """By resource, such as `pods` or `podgroups.scheduling.volcano.sh`."""
    events: int = 0
    """Events that were written to the log."""
    bytes_read: int = 0
    """The size of the objects that the API server has sent."""
    not_understood: int = 0
    agreements: Counter[str] = field(default_factory=Counter)
    """Advice, by how it compares with what the cluster's scheduler reported."""
    counted_at: float = field(default_factory=time.monotonic)
    """When the loop has last set `behind_s`, by the monotonic clock."""
    stands_by: bool = False
    """Whether this is a replica of a scheduler which waits for the lease, and so reads nothing."""
    _objects: Counter[Scope] = field(default_factory=Counter)

    def reset_for_standby(self) -> None:
        """Clear the kinds, and renew `counted_at`, so that a standby replica counts as alive."""
        self.kinds.clear()
        self._objects.clear()
        self.stands_by, self.counted_at = True, time.monotonic()

    def adjust_object_count(self, scope: Scope, more: int) -> None:
        """Add `more` (may be negative) to the object count of `scope`, never going below zero.

        The floor is needed because after a restart, Kubernetes Events can be deleted that were never counted.
        """
        more = max(more, -self._objects[scope])
        self._objects[scope] += more
        self.kinds[scope.resource].objects += more

    def count_arrival(self, arrival: Arrival) -> None:
        scope = arrival.scope
        kind = self.kinds[scope.resource]
        match arrival:
            case Changed():
                self.bytes_read += arrival.size
                if arrival.seen is not None and (more := _OBJECT_COUNT_DELTA[arrival.seen.change]):
                    self.adjust_object_count(scope, more)
            case ListBegan():
                kind.listing = True
                kind.lists += 1
                self.adjust_object_count(scope, -self._objects[scope])
            case ListPart():
                self.bytes_read += arrival.size
                self.adjust_object_count(scope, len(arrival.seen))
            case ListEnded():
                pass  # `listing` lasts until the watch begins or fails: the moment between is no failure
            case WatchBegan():
                kind.listing = False
            case WatchBroke(cause=cause):
                kind.listing = cause == "listing"
                kind.expired += cause == "expired"
                kind.silent_connections += cause == "silent"

    def lag_seconds_at(self, kind: KindStats, steady_s: float) -> float:
        """Return a kind's lag at the monotonic time `steady_s`, including time since the last update."""
        return kind.behind_s + steady_s - self.counted_at

    def format_status_line(self, before: RecorderStats, seconds: float, steady_s: float) -> str:
        """Format a one-line status. Rates compare with the stats `before`, taken `seconds` earlier."""
        if self.stands_by:
            return "waiting for the lease"
        kinds = self.kinds
        behind_s = max(
            (self.lag_seconds_at(kind, steady_s) for kind in kinds.values() if kind.watched), default=0
        )
        parts = [
            f"{len(kinds)} kinds, {sum(kind.objects for kind in kinds.values()):,} objects, "
            f"{(self.events - before.events) / seconds:,.1f} events a second"
            + (f", {behind_s:.1f}s behind" if any(kind.watched for kind in kinds.values()) else "")
        ]
        if listing := sorted(name for name, kind in kinds.items() if kind.listing):
            parts.append(f"listing: {', '.join(listing)}")
        if broken := sorted(name for name, kind in kinds.items() if not kind.watched and not kind.listing):
            parts.append(f"not watched: {'all' if len(broken) == len(kinds) else ', '.join(broken)}")
        if self.not_understood:
            parts.append(f"unreadable objects: {self.not_understood}")
        return "; ".join(parts)


class RecorderProgress:
    """A recorder's statistics and current obstacle, shared between threads."""

    def __init__(self) -> None:
        self.obstacle: Obstacle | None = STARTING
        """Why the loop of a scheduler did not get to its last turn. For a standby: why it could not lead."""
        self._figures = RecorderStats()
        self._lock = Lock()

    @contextmanager
    def locked_stats(self) -> Iterator[RecorderStats]:
        with self._lock:
            yield self._figures

    def idle_s(self) -> float:
        """Return the seconds since the recorder's loop last updated the statistics."""
        return time.monotonic() - self._figures.counted_at

    def figures(self) -> RecorderStats:
        """Return a copy of the recorder's current statistics."""
        with self._lock:
            return deepcopy(self._figures)
