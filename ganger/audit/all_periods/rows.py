"""A period as a flat row: that of the table `job_periods`, of `ganger periods`, and of a page's `rows()`."""

from collections.abc import Iterable

import msgspec

from ganger.domain.answers import JsonFields
from ganger.interpreting.findings.finding import Outlook
from ganger.interpreting.workloads.lives.activity import PeriodActivity


class PeriodRow(JsonFields, msgspec.Struct, frozen=True, kw_only=True):
    """A time in which a job ran, was suspended, or waited with one cause and outlook."""

    namespace: str
    """The job's namespace."""
    kind: str
    """The kind of the whole job, such as `Job`, or of the root of a tree."""
    name: str
    """The job's name."""
    uid: str | None
    """The job's uid. None if the log did not have it when the period began."""
    queue: str | None
    """The job's queue in Kueue, Volcano or KAI, as in `report --by job`. None if it has none."""
    gpus: float | None
    """The job's size in GPU cards, as in `report --by job`. None if the report lacks the job."""
    activity: PeriodActivity
    """`waiting`, `running`, `suspended`, or `idle` while the job wants no Pods."""
    since: str
    """When the period began, in RFC 3339."""
    until: str | None
    """When it ended, in RFC 3339. None while it lasts."""
    seconds: float
    """Its length. While it lasts, its length so far."""
    cause: str | None
    """The code of the wait's cause, such as `scheduling.resources`. None if the job did not wait, or if
    ganger cannot tell."""
    outlook: Outlook | None
    """Whether waiting could be enough. None without a cause."""
    summary: str | None
    """The cause in one sentence, with the figures of the period's beginning. None without a cause."""
    detail: str | None
    """One further fact of the cause, such as `n3 is cordoned`. None if the summary is enough."""
    rejections: int
    """How often a scheduler rejected the job in this period."""
    blockers: tuple[str, ...]
    """The jobs that were in its way, such as `Job/ml/train`, the longest first."""
    victims: tuple[str, ...]
    """The jobs that lost Pods to it in this period."""
    teardown: bool
    """True for a wait after the job's last run, while it was only being taken down. Reports leave it out."""
    exact: bool
    """False if the cause may have changed unnoticed in this period, or if a prune has cut the period."""
    position: int
    """The position in the log at which the period began."""
    labels: dict[str, str]
    """The job's labels when the period began."""


class PeriodRows(JsonFields, msgspec.Struct, frozen=True, kw_only=True):
    """The answer of `ganger periods`."""

    items: tuple[PeriodRow, ...]
    """The periods, in the order of their beginnings."""
    notes: tuple[str, ...]
    """Sentences about what the list leaves out, such as a pruned period."""


def in_order(rows: Iterable[PeriodRow]) -> list[PeriodRow]:
    """Sort by the beginning. Of two periods of a job that begin together, the first has no length."""

    def key(row: PeriodRow) -> tuple[object, ...]:
        return row.since, row.position, row.namespace, row.name, row.kind, row.until is None, row.seconds

    return sorted(rows, key=key)
