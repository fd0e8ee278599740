"""Tracks the times in which a kind is not watched, and decides which of them the log must have.

A gap is written twice: without an end while it lasts, so that readers know of it, and again with its end.
The moment between two watches is no gap, unless changes were lost in it.
"""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import replace

from ganger.domain.events import GapCause, NotWatched
from ganger.domain.kube.times import SECOND
from ganger.record.arrivals import Scope, WatchBroke

MIN_GAP_US: Final = 2 * SECOND
SETTLE_US: Final = SECOND
"""A server accepts a watch first and refuses its version then. A gap is over if the watch lasts so long."""


@dataclass
class _Gap:
    since: int
    cause: GapCause
    broken: set[Scope] = field(default_factory=set)
    until: int | None = None
    listed_at: int = 0
    has_caught_up: bool = False
    lost: bool = False
    written_as: GapCause | None = None
    problem: str = ""

    @property
    def is_in_log(self) -> bool:
        return self.written_as is not None


class GapTracker:
    """Tracks the periods in which a resource is not watched. Times are in microseconds."""

    def __init__(self) -> None:
        self._gaps: dict[str, _Gap] = {}

    def restore_after_restart(
        self, resources: Iterable[str], unended: Iterable[NotWatched], stopped_at: int
    ) -> None:
        """Open a gap for the downtime since `stopped_at`, and restore the log's open gaps (`unended`)."""
        self._gaps = {resource: _Gap(stopped_at, "stopped") for resource in resources}
        for gap in unended:
            for resource in gap.kinds:
                until = None if resource in self._gaps else max(stopped_at, gap.since)
                self._gaps[resource] = _Gap(
                    gap.since, gap.cause, until=until, lost=gap.lost, written_as=gap.cause
                )

    def open_or_extend_gap(self, arrival: WatchBroke) -> None:
        """Open or extend the gap of a scope. The first cause counts, unless a later one is more specific."""
        gap = self._gaps.setdefault(arrival.scope.resource, _Gap(arrival.since, arrival.cause))
        if gap.until is not None and not _is_worth_logging(gap, gap.until) and not gap.problem:
            gap.since, gap.cause = arrival.since, arrival.cause
        gap.broken.add(arrival.scope)
        gap.until = None
        gap.has_caught_up &= not arrival.problem
        is_vague = not gap.is_in_log and gap.cause in ("listing", "unreachable")
        if is_vague or (arrival.cause == "forbidden" and gap.cause in ("listing", "stopped", "undiscovered")):
            gap.cause = arrival.cause
        gap.problem = arrival.problem or gap.problem

    def mark_gap_relisted(self, scope: Scope, at: int) -> None:
        """Record that the resource was listed again, so that the changes during its watch gap are lost."""
        gap = self._gaps.get(scope.resource)
        if gap is None:
            return
        gap.listed_at = at
        # Events have no bookmarks, so their version expires whenever there are none for some minutes.
        if gap.cause != "listing" and (scope.resource, gap.cause) != ("events", "expired"):
            gap.lost = True

    def end_gap_of_scope(self, scope: Scope, at: int, *, has_caught_up: bool = False) -> None:
        gap = self._gaps.get(scope.resource)
        if gap is not None:
            gap.has_caught_up |= has_caught_up
            gap.broken.discard(scope)
            gap.until = None if gap.broken else max(at, gap.since, gap.listed_at)

    def unwatched_since(self, resource: str) -> int | None:
        """Return since when `resource` has had no watch; None if it has one or is just reconnecting."""
        gap = self._gaps.get(resource)
        if gap is None or gap.until is not None:
            return None
        is_between_watches = gap.cause == "unreachable" and not gap.problem and not gap.is_in_log
        return None if is_between_watches else gap.since

    def is_caught_up(self, resource: str) -> bool:
        """Whether `resource` is watched, and the changes that a gap delayed have had time to arrive."""
        gap = self._gaps.get(resource)
        if gap is None or gap.until is None:
            return self.unwatched_since(resource) is None
        return gap.has_caught_up or bool(gap.listed_at) or not _is_worth_logging(gap, gap.until)

    def watch_error_message(self, resource: str) -> str:
        """Return the error that prevents watching `resource`; empty if there is none."""
        gap = self._gaps.get(resource)
        return "" if gap is None or gap.until is not None else gap.problem

    def open_gap_error_messages(self) -> set[str]:
        """Return the error messages of the watch gaps that are logged and still open."""
        return {gap.problem for gap in self._gaps.values() if gap.is_in_log and gap.problem}

    def take_gap_events_to_log(self, now: int) -> list[NotWatched]:
        """Return the NotWatched events that the log must get now, and mark them as written."""
        facts = []
        for resource, gap in list(self._gaps.items()):
            if gap.until is not None and now - gap.until >= SETTLE_US:
                del self._gaps[resource]
                if _is_worth_logging(gap, gap.until):
                    facts.append((resource, _not_watched_event(gap, gap.until)))
            elif gap.written_as != gap.cause and _is_worth_logging(gap, gap.until or now):
                gap.written_as = gap.cause
                facts.append((resource, _not_watched_event(gap, None)))
        return _merge_equal_gaps(facts)

    def gap_events_at_shutdown(self, resources: Iterable[str], now: int) -> list[NotWatched]:
        """Return a recorder's last NotWatched events: from `now` on, none of `resources` is watched."""
        ended = self.take_gap_events_to_log(now + SETTLE_US)
        written = {resource for resource, gap in self._gaps.items() if gap.is_in_log}
        stopped = NotWatched(cause="stopped", kinds=(), since=now)
        return ended + _merge_equal_gaps(
            (resource, stopped) for resource in resources if resource not in written
        )


def _is_worth_logging(gap: _Gap, until: int) -> bool:
    return gap.is_in_log or gap.lost or gap.cause == "stopped" or until - gap.since >= MIN_GAP_US


def _not_watched_event(gap: _Gap, until: int | None) -> NotWatched:
    return NotWatched(cause=gap.cause, kinds=(), lost=gap.lost, since=gap.since, until=until)


def _merge_equal_gaps(facts: Iterable[tuple[str, NotWatched]]) -> list[NotWatched]:
    """Merge the NotWatched events of resources that have the same gap."""
    resources: defaultdict[NotWatched, list[str]] = defaultdict(list)
    for resource, fact in facts:
        resources[fact].append(resource)
    return [replace(fact, kinds=tuple(sorted(kinds))) for fact, kinds in resources.items()]
