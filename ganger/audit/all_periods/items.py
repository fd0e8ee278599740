"""The list of the periods of all jobs, as answers have it."""

from collections.abc import Iterable
from typing import Any

import msgspec
from msgspec import UNSET, UnsetType

from ganger.audit.all_periods.rows import PeriodRow, in_order
from ganger.audit.periods.items import LifePeriod
from ganger.domain.answers import ItemPage, JsonFields
from ganger.domain.kube.phrase import Ref
from ganger.interpreting.workloads.lives.ending import LifeState


class PeriodFigures(JsonFields, msgspec.Struct, frozen=True, kw_only=True):
    """What a review needs besides a period. All of it can change until the job ends."""

    seconds: float
    """The period's length. While it lasts, its length so far."""
    teardown: bool
    """True for a wait after the job's last run, while it was only being taken down."""
    merged: bool
    """True if the job has become a part of another, whose periods cover this time. It then has no row."""
    gpus: float | None
    """The job's size in GPU cards, as in a report. None if the report lacks the job."""
    queue: str | None
    """The job's queue, as in a report. None if it has none."""


class PeriodItem(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The beginning of a period of a job, or the job's end."""

    position: int
    """The position of the item in the log. Several items can have the same."""
    time: str
    """When the period began or the job ended, in RFC 3339."""
    job: str
    """The subject of the whole job, such as `Job/ml/train` or the root of a tree."""
    uid: str | None
    """The job's uid. None if the log did not have it at that position."""
    labels: dict[str, str]
    """The job's labels at that position. If the log lacks the job's own object, those of its first Pod."""
    state: LifeState
    """How the job stood from that position on."""
    period: LifePeriod | None
    """The period, as far as the log has it at the time of the request. None for the job's end."""
    teardown_since: str | None = None
    """Only for a job's end, if that came within 11 minutes of a run: the end of that run, in RFC 3339.
    The waits from then on do not count, since the job was only being taken down."""
    wide: PeriodFigures | UnsetType = UNSET
    """Only for a period, and only with `wide=true` or in Python."""


class PeriodPage(ItemPage[PeriodItem], msgspec.Struct, frozen=True, kw_only=True):
    """A page of the periods of all jobs."""

    items: tuple[PeriodItem, ...]
    """The items, in the order of the log."""
    next: int | None
    """The `after` of the next page. None on the last page."""
    notes: tuple[str, ...]
    """Sentences about what the list leaves out, such as a pruned period."""
    cursor: str | UnsetType = UNSET
    """Asks the route for the items after the place up to which this page has read. Only from the route."""

    def rows(self) -> list[dict[str, Any]]:
        """A flat row for each period, with the columns of `ganger periods -o csv`. A job's end has none."""
        return [each.to_dict() for each in rows_of_items(self.items)]


def rows_of_items(items: Iterable[PeriodItem]) -> list[PeriodRow]:
    """Return the rows of the periods among wide items, in order."""
    return in_order(row_of_item(each) for each in items if has_row(each))


def has_row(item: PeriodItem) -> bool:
    """Return False for a job's end, and for a period that another job has, too."""
    return item.period is not None and not (item.wide and item.wide.merged)


def row_of_item(item: PeriodItem) -> PeriodRow:
    """Raises ValueError for a job's end, and for an item that is not wide."""
    period, job = item.period, Ref.parse(item.job)
    if period is None or item.wide is UNSET:
        raise ValueError("only a period that was listed with `wide` has a row")
    cause = period.cause
    return PeriodRow(
        namespace=job.namespace,
        kind=job.kind,
        name=job.name,
        uid=_as_sql_text(item.uid),
        queue=_as_sql_text(item.wide.queue),
        gpus=item.wide.gpus,
        activity=period.activity,
        since=period.since,
        until=period.until,
        seconds=item.wide.seconds,
        cause=cause.code if cause else None,
        outlook=cause.outlook if cause else None,
        summary=_as_sql_text(cause.summary) if cause else None,
        detail=_as_sql_text(cause.detail) if cause else None,
        rejections=period.rejections,
        blockers=period.blockers,
        victims=period.victims,
        teardown=item.wide.teardown,
        exact=period.exact,
        position=period.position,
        labels=dict(sorted(item.labels.items())),
    )


def _as_sql_text(text: str | None) -> str | None:
    """Return None for an empty text. PostgreSQL refuses a NUL, which a quoted message can have."""
    return text.replace("\0", "\N{REPLACEMENT CHARACTER}") if text else None
