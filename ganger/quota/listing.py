"""The answer of `ganger quota`. Each queueing system gives its `QuotaQueue`s in these terms."""

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

import msgspec
from msgspec import UNSET, UnsetType

from ganger.domain.kube.readable_amounts import readable_quantity
from ganger.domain.kube.resources import to_quantity

FEW_JOBS: Final = 5
"""The number of running jobs, and of waiting jobs, named for each queue in a list of all queues."""


class QuotaFigures(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """One resource of one flavor in a queue and all queues below it.

    Figures are Kubernetes quantities. A figure is None if there is none, or if it is not known.
    """

    flavor: str
    """Empty in a system without flavors, and for requests that can get one of several flavors."""
    resource: str
    quota: str | None
    """What the queue is entitled to."""
    limit: str | None
    """The most that the queue can get by borrowing."""
    used: str | None
    borrowed: str | None
    """The usage above its quota."""
    lent: str | None
    """Its idle quota that it cannot get at present, because other queues use it."""
    waiting: str | None
    """What its waiting jobs request."""
    fair_share: str | None = None
    """The fair share. Only a Queue of KAI has it."""


class QuotaAmount(msgspec.Struct, frozen=True, kw_only=True):
    """A quantity of a resource. `flavor` is empty if there is none, or if none is chosen yet."""

    flavor: str
    resource: str
    amount: str


class QuotaJob(msgspec.Struct, frozen=True, kw_only=True):
    """A job that uses quota, or waits for quota."""

    job: str | None
    """The subject of the job. None for a reader who may not see its namespace."""
    amounts: tuple[QuotaAmount, ...]
    """What the job uses or waits for."""
    since: str | None = None
    """Since when it does so, in RFC 3339."""
    priority: int | None = None
    stalled: str | None = None
    """Why the job keeps Kueue's quota in vain, such as `it was evicted 4h ago`. None for other jobs."""

    def amounts_in_words(self) -> str:
        """Return text such as `4 nvidia.com/gpu, 1 cpu in h100`."""
        by_flavor: dict[str, list[str]] = {}
        for each in self.amounts:
            amount = readable_quantity(each.resource, each.amount)
            by_flavor.setdefault(each.flavor, []).append(f"{amount} {each.resource}")
        return "; ".join(", ".join(all_) + (flavor and f" in {flavor}") for flavor, all_ in by_flavor.items())


class QuotaQueue(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A queue or a cohort."""

    system: str
    """`Kueue`, `Volcano` or `KAI`."""
    kind: str
    name: str
    parent: str | None = None
    """The name of the cohort or queue above it, or None."""
    parent_kind: str | None = None
    figures: tuple[QuotaFigures, ...] = ()
    """Its quota and usage, for each flavor and resource."""
    holders: tuple[QuotaJob, ...] = ()
    """Its own jobs that use quota."""
    waiters: tuple[QuotaJob, ...] = ()
    """Its own jobs that wait for quota."""
    namespaces: tuple[str, ...] = ()
    """The namespaces whose LocalQueues or gangs name it."""
    notes: tuple[str, ...] = ()
    """Sentences about the queue. They name no object of a namespace."""

    @property
    def identity(self) -> tuple[str, str, str]:
        """Return a unique key: a cohort and a queue can have the same name."""
        return self.system, self.kind, self.name

    @property
    def parent_identity(self) -> tuple[str, str, str] | None:
        return None if self.parent is None else (self.system, self.parent_kind or self.kind, self.parent)


class QueuesOfSystem(NamedTuple):
    """The queues of Kueue, Volcano or KAI, unsorted, with notes on missing data and assumptions."""

    queues: tuple[QuotaQueue, ...] = ()
    notes: tuple[str, ...] = ()


class QuotaListing(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The queues of Kueue, Volcano and KAI at one point in time."""

    position: int
    time: str
    queues: tuple[QuotaQueue, ...]
    """The tree as a list: each queue is followed by the queues below it, sorted by name."""
    notes: tuple[str, ...]
    """Sentences that say why queues or figures are missing."""
    not_watched: tuple[str, ...] | UnsetType = UNSET
    """A sentence for each gap of the record at that time."""


def queues_with_tree_depth(queues: Iterable[QuotaQueue]) -> Iterator[tuple[int, QuotaQueue]]:
    """Yield each queue with its depth in the queue tree. Parents must come before their children."""
    depths: dict[tuple[str, str, str] | None, int] = {}
    for queue in queues:
        depths[queue.identity] = depths.get(queue.parent_identity, -1) + 1
        yield depths[queue.identity], queue


def quota_figures(
    resource: str,
    *,
    flavor: str = "",
    quota: int | None,
    limit: int | None = None,
    used: int,
    borrowed: int = 0,
    lent: int = 0,
    waiting: int = 0,
) -> QuotaFigures:
    """Build a queue's quota and usage of one resource as quantities, from amounts in base units."""
    return QuotaFigures(
        flavor=flavor,
        resource=resource,
        quota=None if quota is None else to_quantity(resource, quota),
        limit=None if limit is None else to_quantity(resource, limit),
        used=to_quantity(resource, used),
        borrowed=to_quantity(resource, borrowed),
        lent=to_quantity(resource, lent),
        waiting=to_quantity(resource, waiting),
    )


def quota_amount(resource: str, amount: int, flavor: str = "") -> QuotaAmount:
    """Build a quantity of a resource from an amount in base units."""
    return QuotaAmount(flavor=flavor, resource=resource, amount=to_quantity(resource, amount))
