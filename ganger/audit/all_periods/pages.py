"""Pages of the periods of all jobs. The route, its stream and `ganger.open` all ask here.

A reader's *place* is a position and a time, since time alone can begin a period after the log's last event.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import groupby
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.audit.all_periods.entries import Entry
from ganger.audit.all_periods.items import PeriodFigures, PeriodItem, PeriodPage
from ganger.audit.all_periods.job_sizes import JobSizes
from ganger.audit.all_periods.log_notes import notes_on_log
from ganger.audit.all_periods.shared_list import SharedPeriodList
from ganger.audit.periods.wording import render_period
from ganger.domain.kube.phrase import Audience, always_visible
from ganger.domain.kube.times import LATEST, SECOND, rfc3339_micro
from ganger.history.cursors import make_cursor, position_of_cursor
from ganger.history.group_origins import GroupOrigins
from ganger.history.selection import (
    EventSelection,
    SelectedPeriod,
    invalid_value_error,
    parse_period,
)
from ganger.history.times.moments import Moment
from ganger.history.times.present import present_time
from ganger.interpreting.admission.label_selectors import LabelSelector, matches_labels, parse_label_selector
from ganger.interpreting.gpus.cards import to_card_count
from ganger.interpreting.workloads.lives.activity import PeriodActivity
from ganger.store.chain import LogHead
from ganger.store.log_reader import LogReader
from ganger.worker.cluster_view import ClusterView

BEGINNING: Final = Moment(0, LATEST)

_POSITIONS_AT_ONCE: Final = 20_000
"""The jobs of so many positions are examined together, since they share one pass through the log."""

PARTIAL_NOTE: Final = "These are only the jobs of the namespaces in which you may list Pods."
FIRST_READ_NOTE: Final = (
    "The recorder has only just read the cluster. Its periods are listed a minute after that read has ended."
)
FORBIDDEN_NOTE: Final = (
    "Some waits have no cause and no blockers, because you may not ask `why` about their jobs."
)


@dataclass(frozen=True, kw_only=True)
class PeriodFilter:
    """The items to select. None selects all. `since` and `until` are those of an `EventSelection`.

    An `activity` leaves out the ends of jobs. `wide` adds the figures of a row to each period.
    The functions are for a reader of some namespaces. `sees` and `may_ask_why` take a subject.
    """

    since: str | None = None
    until: str | None = None
    namespace: str | None = None
    label_selector: str | None = None
    activity: PeriodActivity | None = None
    wide: bool = False
    can_see_namespace: Callable[[str], bool] | None = None
    sees: Callable[[str], bool] = always_visible
    may_ask_why: Callable[[str], bool] = always_visible

    def wants_namespace(self, namespace: str) -> bool:
        if self.namespace and namespace != self.namespace:
            return False
        return self.can_see_namespace is None or self.can_see_namespace(namespace)

    def wants_activity(self, entry: Entry) -> bool:
        return self.activity is None or (entry.period is not None and entry.period.activity is self.activity)


class PageAndPlace(NamedTuple):
    """A page without a cursor, and the place up to which it has read."""

    page: PeriodPage
    place: Moment


def list_periods(
    shared: SharedPeriodList,
    wanted: PeriodFilter,
    after: Moment = BEGINNING,
    limit: int | None = None,
    *,
    may_be_behind: bool = False,
    give_way: Callable[[], None] = lambda: None,
) -> PageAndPlace:
    """Return the final items after a place. The page exceeds `limit` only to complete a position.

    All items from before the start of a pruned log are on one page, so that `next` is always in the log.
    If it `may_be_behind`, it can lack the items of a few further seconds. `give_way` is called between the
    steps of the computation. Raises BadRequest, and Expired if the whole period was pruned.
    """
    cluster = shared.cluster
    selector = _parse_selector(wanted.label_selector or "")
    entries: list[Entry] = []
    has_more, begins = False, cluster.log.position_before_start()
    with shared.reading(may_be_behind=may_be_behind, give_way=give_way) as final:
        period = parse_period(cluster, EventSelection(since=wanted.since, until=wanted.until))
        last = min(final, _end_of(period, wanted.until))
        every = _entries_between(shared, wanted, period, after, last, limit)
        of_activity = filter(wanted.wants_activity, every)
        selected = (each for each in of_activity if matches_labels(selector, each.identity.labels))
        for _, of_position in groupby(selected, key=lambda each: max(each.place.position, begins)):
            if has_more := limit is not None and len(entries) >= limit:
                break
            entries += of_position
    place = Moment(max(entries[-1].place.position, begins), LATEST) if has_more else max(after, last)
    if wanted.wide:
        now = max(present_time(cluster), cluster.log.head().at)
        items = _WideRenderer(cluster, wanted, now).render(entries)
    else:
        origins = GroupOrigins(cluster, wanted.sees)
        items = [_render(each, wanted, origins) for each in entries]
    page = PeriodPage(
        items=tuple(items),
        next=place.position if has_more else None,
        notes=tuple(_notes(shared, wanted, period, after, entries)),
    )
    return PageAndPlace(page, place)


def list_changed_periods(
    shared: SharedPeriodList, position: int, now: int, give_way: Callable[[], None]
) -> Iterator[tuple[int, list[PeriodItem]]]:
    """Yield the wide items of the periods that can have changed after a position, in parts with their ends.

    The first part has the earlier periods of the jobs that were under way at that position.
    """
    start, wanted = shared.cluster.log.head_before_start(), PeriodFilter()
    renderer = _WideRenderer(shared.cluster, wanted, now)
    after = Moment(max(position, start.position), LATEST)
    with shared.reading(may_be_behind=False, give_way=give_way) as last:
        earlier = []
        if after != BEGINNING:
            earlier = shared.entries(BEGINNING, after, wanted.wants_namespace, under_way_at=after.position)
        logged = [each for each in earlier if _is_period_of_log(each, start)]
        yield after.position, renderer.render(logged)
        for end, entries in _parts_between(shared, wanted, after, last):
            yield end.position, renderer.render([each for each in entries if each.period is not None])


def _is_period_of_log(entry: Entry, start: LogHead) -> bool:
    if entry.place.position > start.position:
        return entry.period is not None
    return _lasts_until(entry, start.at)


def cursor_of_place(log: LogReader, place: Moment, *, begins: int | None = None) -> str:
    """Return the cursor of a reader that has all items up to a place. The rest is as for `make_cursor`."""
    cursor = make_cursor(log, place.position, begins=begins)
    return cursor if place.now == LATEST else f"{cursor}.{max(place.now, 0)}"


def place_of_cursor(log: LogReader, cursor: str, field: str = "cursor") -> Moment:
    """Return the place after which a cursor goes on. Raises as `position_of_cursor`."""
    in_log, _, time = cursor.rpartition(".")
    if not (time.isascii() and time.isdecimal() and len(time) <= len(str(LATEST)) and in_log):
        return Moment(position_of_cursor(log, cursor, field), LATEST)
    return Moment(position_of_cursor(log, in_log, field), int(time))


def _parse_selector(text: str) -> LabelSelector:
    try:
        return parse_label_selector(text)
    except ValueError as error:
        raise invalid_value_error("labelSelector", text, str(error)) from error


def _end_of(period: SelectedPeriod, until: str | None) -> Moment:
    return Moment(period.last, period.until_us if until and not until.isdecimal() else LATEST)


def _entries_between(
    shared: SharedPeriodList,
    wanted: PeriodFilter,
    period: SelectedPeriod,
    after: Moment,
    last: Moment,
    limit: int | None,
) -> Iterator[Entry]:
    """Yield the entries in order. Those before the period, or before the log's start, come in one step."""
    start = Moment(max(period.after, shared.cluster.log.position_before_start()), LATEST)
    if after < start and after < last:
        earlier = shared.entries(after, min(start, last), wanted.wants_namespace, under_way_at=start.position)
        yield from sorted((each for each in earlier if _lasts_until(each, period.since_us)), key=_order)
    for _, entries in _parts_between(shared, wanted, max(after, start), last, limit):
        yield from entries


def _parts_between(
    shared: SharedPeriodList, wanted: PeriodFilter, after: Moment, last: Moment, limit: int | None = None
) -> Iterator[tuple[Moment, list[Entry]]]:
    """Yield the end and the sorted entries of each part of the log that is examined together.

    With a `limit`, the first part has only about as many jobs as the page needs.
    """
    while after < last:
        steps = (after.position + 1) // _POSITIONS_AT_ONCE + 1  # the next page finds the same end
        end = min(Moment(steps * _POSITIONS_AT_ONCE - 1, LATEST), last)
        if limit is not None and (
            enough := shared.end_of_step(after.position, wanted.wants_namespace, limit)
        ):
            end = min(end, Moment(enough, LATEST))
        yield end, sorted(shared.entries(after, end, wanted.wants_namespace), key=_order)
        after = end


def _lasts_until(entry: Entry, time: int) -> bool:
    return entry.period is not None and (entry.period.until is None or entry.period.until > time)


def _order(entry: Entry) -> tuple[Moment, str]:
    """The entries of one job keep their order."""
    return entry.place, entry.job.subject


def _render(entry: Entry, wanted: PeriodFilter, origins: GroupOrigins) -> PeriodItem:
    period = None
    if entry.period is not None:
        period = render_period(entry.period, Audience(entry.job.namespace, wanted.sees, origins.real_subject))
        if _is_cause_forbidden(entry, wanted):
            period = replace(period, cause=None, blockers=())
    return PeriodItem(
        position=entry.place.position,
        time=rfc3339_micro(entry.place.now),
        job=entry.job.subject,
        uid=entry.identity.uid,
        labels=dict(entry.identity.labels),
        state=entry.state,
        period=period,
        teardown_since=None if entry.teardown_since is None else rfc3339_micro(entry.teardown_since),
    )


class _WideRenderer:
    """Renders items with their figures. A period that lasts counts up to `now`."""

    def __init__(self, cluster: ClusterView, wanted: PeriodFilter, now: int) -> None:
        self._cluster = cluster
        self._origins = GroupOrigins(cluster, wanted.sees)
        self._wanted = wanted
        self._now = now
        self._sizes: JobSizes | None = None

    def render(self, entries: list[Entry]) -> list[PeriodItem]:
        if not entries:
            return []
        since = min(each.place.now for each in entries)
        if self._sizes is None or since < self._sizes.since:
            self._sizes = JobSizes(self._cluster, since)
        return [self._render_one(each, self._sizes) for each in entries]

    def _render_one(self, entry: Entry, sizes: JobSizes) -> PeriodItem:
        item, period = _render(entry, self._wanted, self._origins), entry.period
        if period is None:
            return item
        until = self._now if period.until is None else period.until
        job = sizes.row_at(entry.job, period.since)
        figures = PeriodFigures(
            seconds=max(until - period.since, 0) / SECOND,
            teardown=period.is_teardown,
            merged=entry.is_merged,
            gpus=None if job is None else float(to_card_count(job.gpus)),
            queue=job.queue if job is not None and job.queue else None,
        )
        return replace(item, wide=figures)


def _is_cause_forbidden(entry: Entry, wanted: PeriodFilter) -> bool:
    is_examined = entry.period is not None and entry.period.examination is not None
    return is_examined and not wanted.may_ask_why(entry.job.subject)


def _notes(
    shared: SharedPeriodList,
    wanted: PeriodFilter,
    period: SelectedPeriod,
    after: Moment,
    entries: list[Entry],
) -> Iterator[str]:
    if shared.awaits_first_read():
        yield FIRST_READ_NOTE
    if any(_is_cause_forbidden(each, wanted) for each in entries):
        yield FORBIDDEN_NOTE
    if wanted.can_see_namespace is not None and not wanted.namespace:
        yield PARTIAL_NOTE
    if after == BEGINNING:  # the first page has the notes on the whole period
        yield from notes_on_log(shared.cluster, period)
