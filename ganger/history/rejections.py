"""The rejections in a log, as pages or as counts. The route, the command and `ganger.open` all ask here.

Only events are read, and no State is folded. So the cost depends on the period, not on the age of the log.
"""

import json
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import islice
from typing import Final

import msgspec

from ganger.domain.errors import BadRequest, Expired
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP, find_kind
from ganger.domain.kube.times import rfc3339, rfc3339_micro
from ganger.domain.workloads.read_scope import is_snapshot_without_history
from ganger.history.excerpt import Excerpt
from ganger.history.gaps import gap_notes
from ganger.history.lives import descendant_group_events, find_root_composites
from ganger.history.logged_rejections import LoggedRejection, RejectionReader
from ganger.history.times.moments import parse_time_us
from ganger.store.chain import StoredEvent
from ganger.worker.cluster import Cluster

GROUPINGS: Final = ("reason", "namespace", "gang")

WAITING_NOTE: Final = (
    "A gang that is gated or waits for quota has no rejection, and a scheduler may not repeat an old "
    "rejection. For all jobs that waited at a time, run `ganger why -A --at TIME`."
)
SNAPSHOT_NOTE: Final = (
    "This source has only the last rejection of each gang, with the time at which the cluster was read. "
    "To keep all rejections, run `ganger record`."
)
PARTIAL_NOTE: Final = "These are only the rejections of the namespaces in which you may list Pods."


@dataclass(frozen=True, kw_only=True)
class RejectionFilter:
    """The rejections to select. None selects all.

    `since` and `until` are inclusive, and each is a position, an RFC 3339 time or an age. `reason` is a whole
    reason, in upper or lower case. `object` is a Pod, a group or a job.

    The two functions are for a reader of some namespaces. `redact` hides the names of other tenants in a
    reason before it is compared or counted, so that a filter cannot confirm a guess.
    """

    since: str | None = None
    until: str | None = None
    namespace: str | None = None
    reason: str | None = None
    object: Ref | None = None
    can_see_namespace: Callable[[str], bool] | None = None
    redact: Callable[[str], str] | None = None


@dataclass(frozen=True, kw_only=True)
class Paging:
    """The part of a list to return. `after` and `before` are exclusive positions."""

    after: int = 0
    before: int | None = None
    limit: int | None = None
    newest_first: bool = False


WHOLE_LIST: Final = Paging()


class Rejection(msgspec.Struct, frozen=True, kw_only=True):
    """A scheduler has tried a gang or a single Pod, and has not placed it."""

    position: int
    """The position of the attempt, or of the first event in which another scheduler reports the rejection."""
    time: str
    """The time of that event, in RFC 3339."""
    namespace: str
    """The namespace of the gang."""
    gang: str
    """The subject of the group, such as `PodGroup/default/train`, or of a Pod that has no group."""
    scheduler: str
    """The name of the cluster's scheduler, or `ganger VERSION, rules N`."""
    outcome: str
    """`unschedulable`, `error`, or `waitingOnPreemption` if ganger waits for evicted Pods to end."""
    reasons: tuple[str, ...]
    """The reasons, such as `Insufficient cpu`, in alphabetical order."""
    message: str
    """The scheduler's whole message about one of the Pods, or else about the group."""


class RejectionPage(msgspec.Struct, frozen=True, kw_only=True):
    """A page of rejections."""

    items: tuple[Rejection, ...]
    """The rejections, the oldest first unless the request asks for another order."""
    next: int | None
    """The `after` of the next page, or its `before` if the newest are first. None on the last page."""
    notes: tuple[str, ...]
    """Sentences about what the list leaves out, such as a pruned period."""


class RejectionCount(msgspec.Struct, frozen=True, kw_only=True):
    """The rejections of one reason, namespace or gang."""

    name: str
    """The reason, the namespace, or the subject of the gang."""
    rejections: int
    """The number of rejections. A rejection with several reasons counts for each reason."""
    gangs: int
    """The number of distinct gangs and single Pods among these rejections."""


class RejectionCounts(msgspec.Struct, frozen=True, kw_only=True):
    """Rejections, counted by reason, namespace or gang."""

    by: str
    """`reason`, `namespace` or `gang`."""
    items: tuple[RejectionCount, ...]
    """The counts, with the most rejections first."""
    rejections: int
    """The number of all selected rejections."""
    gangs: int
    """The number of distinct gangs and single Pods among all selected rejections."""
    notes: tuple[str, ...]
    """Sentences about what the counts leave out, such as a pruned period."""


def find_rejections(
    cluster: Cluster, wanted: RejectionFilter, *, by: str | None = None, paging: Paging = WHOLE_LIST
) -> RejectionPage | RejectionCounts:
    """Return a page of rejections, or with `by` their counts.

    Raises BadRequest, NotFound for an unknown object, and Expired if the whole period was pruned.
    """
    if by is None:
        return list_rejections(cluster, wanted, paging)
    return count_rejections(cluster, wanted, by, paging)


def list_rejections(cluster: Cluster, wanted: RejectionFilter, paging: Paging = WHOLE_LIST) -> RejectionPage:
    """Return a page of rejections. Raises as `find_rejections`."""
    period = parse_period(cluster, wanted)
    selected = _select_rejections(cluster, wanted, period, paging)
    items = tuple(map(_to_item, islice(selected, paging.limit)))
    has_more = next(selected, None) is not None
    return RejectionPage(
        items=items,
        next=items[-1].position if has_more else None,
        notes=tuple(_notes(cluster, wanted, period, is_empty=not items)),
    )


def count_rejections(
    cluster: Cluster, wanted: RejectionFilter, by: str, paging: Paging = WHOLE_LIST
) -> RejectionCounts:
    """Count the rejections. A limit keeps the largest counts. Raises as `find_rejections`."""
    if by not in GROUPINGS:
        raise _bad_value_error("by", by, f"must be one of {', '.join(GROUPINGS)}")
    period = parse_period(cluster, wanted)
    totals: Counter[str] = Counter()
    gangs_by_name: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for rejection in _select_rejections(cluster, wanted, period, paging):
        totals[rejection.gang] += 1
        for name in _counted_names(rejection, by):
            gangs_by_name[name][rejection.gang] += 1
    counts = [
        RejectionCount(name=name, rejections=gangs.total(), gangs=len(gangs))
        for name, gangs in gangs_by_name.items()
    ]
    counts.sort(key=lambda count: (-count.rejections, count.name))
    return RejectionCounts(
        by=by,
        items=tuple(counts[: paging.limit]),
        rejections=totals.total(),
        gangs=len(totals),
        notes=tuple(_notes(cluster, wanted, period, is_empty=not totals)),
    )


def _counted_names(rejection: LoggedRejection, by: str) -> tuple[str, ...]:
    if by == "reason":
        return rejection.reasons
    return (rejection.namespace if by == "namespace" else rejection.gang,)


def _to_item(rejection: LoggedRejection) -> Rejection:
    return Rejection(
        position=rejection.position,
        time=rfc3339_micro(rejection.at),
        namespace=rejection.namespace,
        gang=rejection.gang,
        scheduler=rejection.scheduler,
        outcome=rejection.outcome,
        reasons=rejection.reasons,
        message=rejection.message,
    )


@dataclass(frozen=True)
class Period:
    """The positions in (`after`, `last`], and their times. `after` is 0 if a time precedes the log."""

    after: int
    last: int
    since_us: int
    until_us: int


def parse_period(cluster: Cluster, wanted: RejectionFilter) -> Period:
    log = cluster.log
    start = log.head_before_start()
    since = wanted.since or "0"
    until = wanted.until or str(log.head().position)
    since_us = _parse_time(cluster, "since", since)
    until_us = _parse_time(cluster, "until", until)
    are_positions = since.isdecimal() and until.isdecimal()
    is_reversed = int(since) > int(until) if are_positions else since_us > until_us
    if wanted.since and wanted.until and is_reversed:
        raise _bad_value_error("since", since, f"must be at or before until, which is {until}")
    ends_before_log = int(until) <= start.position if until.isdecimal() else until_us < start.at
    if wanted.until and start.position and ends_before_log:
        raise Expired(f"the period until {until} was pruned: {_describe_log_start(cluster)}")
    if since.isdecimal():
        after = max(int(since) - 1, 0)
    else:
        after = log.position_at(since_us - 1) if since_us > start.at else 0
    last = int(until) if until.isdecimal() else log.position_at(until_us)
    return Period(after, last, since_us, until_us if wanted.until else max(until_us, cluster.clock.now()))


def _parse_time(cluster: Cluster, field: str, text: str) -> int:
    try:
        return parse_time_us(cluster, text)
    except ValueError as error:
        raise _bad_value_error(field, text, str(error)) from error


def _bad_value_error(field: str, value: str, rule: str) -> BadRequest:
    return BadRequest(f"{field}: Invalid value: {json.dumps(value)}: {rule}")


def _select_rejections(
    cluster: Cluster, wanted: RejectionFilter, period: Period, paging: Paging
) -> Iterator[LoggedRejection]:
    after = max(period.after, paging.after)
    last = period.last if paging.before is None else min(period.last, paging.before - 1)
    reader = RejectionReader(cluster)
    if wanted.object is None:
        rejections = reader.read_all(after, last, newest_first=paging.newest_first)
    else:
        events = object_events(cluster, wanted.object)
        rejections = reader.read_containing(events, after, last, newest_first=paging.newest_first)
    rejections = (each for each in rejections if is_wanted_namespace(each.namespace, wanted))
    if wanted.redact is not None:
        rejections = (_redact_reasons(each, wanted.redact) for each in rejections)
    if wanted.reason:
        reason = wanted.reason.casefold()
        rejections = (each for each in rejections if reason in map(str.casefold, each.reasons))
    return rejections


def is_wanted_namespace(namespace: str, wanted: RejectionFilter) -> bool:
    if wanted.namespace and namespace != wanted.namespace:
        return False
    return wanted.can_see_namespace is None or wanted.can_see_namespace(namespace)


def _redact_reasons(rejection: LoggedRejection, redact: Callable[[str], str]) -> LoggedRejection:
    reasons = sorted(set(map(redact, rejection.reasons)))
    return msgspec.structs.replace(rejection, reasons=tuple(reasons))


def object_events(cluster: Cluster, ref: Ref) -> Iterator[StoredEvent]:
    """Yield the history of a Pod, a group or a job. A group also has the events of its whole tree."""
    kind = find_kind(ref.kind)
    if kind not in (None, POD, POD_GROUP, COMPOSITE_POD_GROUP):
        rule = "must be a Pod, a PodGroup, a CompositePodGroup or a job"
        raise _bad_value_error("object", ref.subject, rule)
    excerpt = Excerpt(cluster, ref).require_existing()
    yield from excerpt.events()
    if kind in (POD_GROUP, COMPOSITE_POD_GROUP):
        for root in find_root_composites(cluster, ref.subject):
            yield from cluster.log.history(root)
            if cluster.state.observed is not None:  # ganger's own attempts are all about the root
                yield from descendant_group_events(cluster, root, excerpt.last_position)


def _notes(cluster: Cluster, wanted: RejectionFilter, period: Period, *, is_empty: bool) -> Iterator[str]:
    if is_snapshot_without_history(cluster.state):
        yield SNAPSHOT_NOTE
    if period.after < cluster.log.position_before_start():
        yield f"Earlier rejections were pruned, or not exported: {_describe_log_start(cluster)}."
    head = cluster.log.head()
    if head.position and head.at < period.since_us:
        yield f"The log ends before this period, at {rfc3339(head.at)}."
    yield from gap_notes(cluster.log, period.since_us, period.until_us)
    if wanted.can_see_namespace is not None and not wanted.namespace and wanted.object is None:
        yield PARTIAL_NOTE
    if wanted.reason and is_empty:
        yield "The reason must be a whole text, such as `Insufficient cpu`. Count by reason to see all texts."
    yield WAITING_NOTE


def _describe_log_start(cluster: Cluster) -> str:
    start = cluster.log.head_before_start()
    return f"the log begins after position {start.position}, at {rfc3339(start.at)}"
