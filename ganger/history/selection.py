"""Selects events by `since`, `until` and `object`: the same for the log, the attempts and the rejections."""

import json
from collections.abc import Iterator
from dataclasses import dataclass

from ganger.advising.logged_advice import ADVISED, newest_decisions
from ganger.domain.errors import BadRequest, Expired
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP, find_kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import rfc3339
from ganger.history.excerpt import Excerpt
from ganger.history.history import stored_events_of
from ganger.history.lives import descendant_group_events, find_root_composites
from ganger.history.lookup.recorded_kinds import find_recorded_kind
from ganger.history.times.moments import parse_time_us
from ganger.history.times.present import present_time
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import ATTEMPT
from ganger.worker.cluster_view import ClusterView


@dataclass(frozen=True, kw_only=True)
class EventSelection:
    """A period and an object. None selects all.

    `since` and `until` are inclusive, and each is a position, an RFC 3339 time or an age.
    """

    since: str | None = None
    until: str | None = None
    object: Ref | None = None


@dataclass(frozen=True)
class SelectedPeriod:
    """The positions in (`after`, `last`], and their times. `after` is 0 if a time precedes the log."""

    after: int
    last: int
    since_us: int
    until_us: int


def parse_period(cluster: ClusterView, wanted: EventSelection) -> SelectedPeriod:
    log = cluster.log
    start = log.head_before_start()
    head = log.head()
    if not (wanted.since or wanted.until):
        return SelectedPeriod(0, head.position, start.at, max(head.at, present_time(cluster)))
    since = wanted.since or "0"
    until = wanted.until or str(head.position)
    since_us = parse_time_field(cluster, "since", since)
    until_us = parse_time_field(cluster, "until", until)
    are_positions = since.isdecimal() and until.isdecimal()
    is_reversed = int(since) > int(until) if are_positions else since_us > until_us
    if wanted.since and wanted.until and is_reversed:
        raise invalid_value_error("since", since, f"must be at or before until, which is {until}")
    ends_before_log = int(until) <= start.position if until.isdecimal() else until_us < start.at
    if wanted.until and start.position and ends_before_log:
        raise Expired(f"the period until {until} was pruned: {describe_log_start(cluster)}")
    if since.isdecimal():
        after = max(int(since) - 1, 0)
    else:
        after = log.position_at(since_us - 1) if since_us > start.at else 0
    last = int(until) if until.isdecimal() else log.position_at(until_us)
    return SelectedPeriod(
        after, last, since_us, until_us if wanted.until else max(until_us, present_time(cluster))
    )


def parse_time_field(cluster: ClusterView, field: str, text: str) -> int:
    """Return the time of a position, a time or an age, in microseconds. Raises BadRequest or Expired."""
    try:
        return parse_time_us(cluster, text)
    except ValueError as error:
        raise invalid_value_error(field, text, str(error)) from error


def invalid_value_error(field: str, value: str, rule: str) -> BadRequest:
    return BadRequest(f"{field}: Invalid value: {json.dumps(value)}: {rule}")


def describe_log_start(cluster: ClusterView) -> str:
    start = cluster.log.head_before_start()
    return f"the log begins after position {start.position}, at {rfc3339(start.at)}"


def select_decisions(
    cluster: ClusterView,
    wanted: EventSelection,
    *,
    after: int,
    before: int | None,
    subject: str | None = None,
) -> Iterator[StoredEvent]:
    """Return ganger's attempts and advice between two exclusive positions, the newest first.

    Unless an object is wanted, a `subject` limits the search to the events that name it.
    """
    period = parse_period(cluster, wanted)
    after = max(after, period.after)
    last = period.last if before is None else min(before - 1, period.last)
    events: Iterator[StoredEvent]
    if wanted.object is not None:
        require_schedulable(wanted.object)
        positions = object_event_positions(cluster, wanted.object, after, last)[::-1]
        pages = map(cluster.log.events_at_positions, cluster.log.pages_of_positions(positions))
        events = (event for page in pages for event in reversed(page))
    elif subject is not None:
        events = cluster.log.history(subject, after=after, until=last, newest_first=True)
    else:
        events = newest_decisions(cluster, after=after, until=last)
    return (each for each in events if each.type in (ATTEMPT, ADVISED))


def can_be_scheduled(ref: Ref) -> bool:
    """Return True for a Pod, a group or a job."""
    kind = find_kind(ref.kind) or find_recorded_kind(ref.kind)
    return kind in (None, POD, POD_GROUP, COMPOSITE_POD_GROUP)


def require_schedulable(ref: Ref) -> None:
    if not can_be_scheduled(ref):
        rule = "must be a Pod, a PodGroup, a CompositePodGroup or a job"
        raise invalid_value_error("object", ref.subject, rule)


def object_event_positions(cluster: ClusterView, ref: Ref, after: int, last: int) -> list[int]:
    """Return the positions of the `object_events` in (`after`, `last`], each once, the oldest first."""
    return sorted(
        {each.position for each in object_events(cluster, ref, after=after) if each.position <= last}
    )


def object_events(cluster: ClusterView, ref: Ref, *, after: int = 0) -> Iterator[StoredEvent]:
    """Yield the history of an object or a job, in no order. A group also has the attempts of its tree.

    The groups below a CompositePodGroup are only read if another scheduler may have judged them.
    """
    excerpt = Excerpt(cluster, ref).require_existing()
    if excerpt.kind is COMPOSITE_POD_GROUP:
        yield from stored_events_of(cluster.log, COMPOSITE_POD_GROUP, ref.key, after=after)
    else:
        yield from excerpt.events(after=after)
    if excerpt.kind in (POD_GROUP, COMPOSITE_POD_GROUP):
        for root in find_root_composites(cluster, ref.subject):
            yield from cluster.log.history(root, after=after)
            if cluster.state.observed is not None:  # ganger's own attempts are all about the root
                below_root = descendant_group_events(cluster, root, excerpt.last_position)
                yield from (each for each in below_root if each.position > after)
