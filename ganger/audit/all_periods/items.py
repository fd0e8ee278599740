"""The list of the periods of all jobs, as answers have it."""

import msgspec
from msgspec import UNSET, UnsetType

from ganger.audit.periods.items import LifePeriod
from ganger.domain.answers import ItemPage, JsonFields
from ganger.interpreting.workloads.lives.ending import LifeState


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
