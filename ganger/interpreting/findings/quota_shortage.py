"""The figures of a job that lacks quota. `quota_shortage_words.py` puts them into words."""

from collections.abc import Iterable, Mapping
from itertools import accumulate
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, Ref
from ganger.interpreting.findings.shortage import Horizon


class QuotaHolder(NamedTuple):
    """What a job uses of a quota. `age` is a text such as `, for 3h`, and `remark` says why it is idle."""

    amount: int
    age: str = ""
    remark: str = ""


class SharedLimit(NamedTuple):
    """The limit in a tree of Kueue's cohorts that leaves a ClusterQueue the least quota.

    `kept` has what the lendingLimits of other queues keep, and `borrowed` what other queues have borrowed.
    """

    owner: str
    is_borrowing_limit: bool
    amount: int
    used: int
    kept: tuple[tuple[str, int], ...]
    borrowed: tuple[tuple[str, int], ...]


class QuotaRow(msgspec.Struct, frozen=True, kw_only=True):
    """One resource of one quota, of which a job needs more than is free. Amounts are in base units."""

    owner: Phrase
    """Whose limit it is, such as `ClusterQueue nlp`."""
    flavor: str = ""
    """Kueue's flavor, if the queue has a choice. Rows of different flavors are alternatives."""
    resource: str
    counted_as: str
    """The resource whose units the amounts have: `cpu` for `limits.cpu`, and for KAI's parts of GPUs."""

    needed: int
    is_minimum: bool = False
    """Whether the job may ask for more than `needed`, as with partial admission."""
    is_additional: bool = False
    """Whether the job may use a part of the quota already, and it is not known how much."""
    needed_elsewhere: int = 0
    """What other pod sets of the job need, which may get another flavor."""
    own: int = 0
    """What the job's existing Pods use. `used` includes it, and `needed` does not."""
    room: dict[Horizon, int]
    """What is free, with borrowing. There is no `IF_EMPTY` if the limit or the need changes as jobs end."""

    limit: int
    used: int
    rule: Phrase
    """The name of `limit`, such as `the Queue's spec.capability`."""
    shared: SharedLimit | None = None

    holders: Mapping[Ref, QuotaHolder] = {}
    """The other jobs whose end gives quota, in the order in which to name them."""
    services: Mapping[Ref, QuotaHolder] = {}
    """The holders that do not end by themselves. Only a detailed answer takes them out of `holders`."""
    unread: int = 0
    """What Pods use that were not read."""

    @property
    def exceeds_whole_quota(self) -> bool:
        return self.needed > self.room.get(Horizon.IF_EMPTY, self.needed)

    def fits_without(self, jobs: Iterable[Ref]) -> bool:
        """Return True if `limit` has room for the job after the end of `jobs`. Borrowing is not counted."""
        freed = sum(self.holders[job].amount for job in jobs if job in self.holders)
        return self.used - freed + self.needed <= self.limit

    def needs_end_of_all(self, jobs: Iterable[Ref]) -> bool:
        """Return True if each of `jobs` holds this quota, and without any of them, too little comes free."""
        amounts = [self.holders[job].amount if job in self.holders else 0 for job in jobs]
        return sum(amounts) - min(amounts) < self.needed - self.room[Horizon.NOW] <= sum(amounts)

    def comes_free_with(self, other: QuotaRow) -> bool:
        """Return True if `other` is of the same quota, and the end of its holders frees enough here too."""
        if (self.owner, self.flavor) != (other.owner, other.flavor):
            return False
        lacking = self.needed - self.room[Horizon.NOW]
        amounts = (holder.amount for job, holder in self.holders.items() if job in other.holders)
        own = self.own if other.own else 0
        return any(freed >= lacking for freed in accumulate(amounts, initial=own))


class QuotaShortage(msgspec.Struct, frozen=True, kw_only=True):
    """The quotas that refuse a job, the deciding row first.

    With `is_lasting`, the usage and the holders are those that stay after the running jobs have ended.
    With `runs_in_turn`, the rows count several Pods, which need not all run at once.
    """

    rows: tuple[QuotaRow, ...]
    is_lasting: bool = False
    runs_in_turn: bool = False
    has_endless_jobs: bool = False
    """Whether Pods stay at best that a reader takes for running jobs: see `EndlessJobs`."""

    @property
    def horizon(self) -> Horizon:
        return self.horizon_of(self.rows[0])

    def horizon_of(self, row: QuotaRow) -> Horizon:
        if row.exceeds_whole_quota:
            return Horizon.IF_EMPTY
        return Horizon.AT_BEST if self.is_lasting else Horizon.NOW

    def with_endless_jobs(self) -> QuotaShortage:
        """Return a copy whose words do not claim that all running jobs have ended."""
        return replace(self, has_endless_jobs=True)

    def as_lasting(self) -> QuotaShortage:
        """Return a shortage that was found on the copy without running jobs, as it is seen from today."""
        rows = []
        for row in self.rows:
            room = dict(row.room)
            room[Horizon.AT_BEST] = room.pop(Horizon.NOW)
            rows.append(replace(row, room=room))
        return replace(self, rows=tuple(rows), is_lasting=True)


def deciding_rows(rows: Iterable[QuotaRow]) -> tuple[QuotaRow, ...]:
    """Return the rows worth naming, of limits that a job must all pass. `rows` has the scarcest first.

    Beside a request that exceeds a whole quota, it does not matter what other jobs use today.
    """
    every = list(rows)
    if exceeded := tuple(row for row in every if row.exceeds_whole_quota):
        unheld = (row for row in every if not (row.exceeds_whole_quota or row.holders or row.unread))
        return *exceeded, *unheld
    named: list[QuotaRow] = []
    for row in every:
        if not any(map(row.comes_free_with, named)):
            named.append(row)
    return tuple(named)
