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
    """One resource of one flavor in a queue and all below it, as Kubernetes quantities.

    `quota` is what it is entitled to, and `limit` the most that it can get by borrowing. `borrowed` is the
    use above its quota. `lent` is its idle quota that it cannot get now, since others use it. `waiting` is
    what its waiting jobs request. A figure is None if there is none, or if it is not known. `flavor` is empty
    in a system without flavors, and for requests that can get one of several. Only a Queue of KAI has a
    `fair_share`.
    """

    flavor: str
    resource: str
    quota: str | None
    limit: str | None
    used: str | None
    borrowed: str | None
    lent: str | None
    waiting: str | None
    fair_share: str | None = None


class QuotaAmount(msgspec.Struct, frozen=True, kw_only=True):
    """A quantity of a resource. `flavor` is empty if there is none, or if none is chosen yet."""

    flavor: str
    resource: str
    amount: str


class QuotaJob(msgspec.Struct, frozen=True, kw_only=True):
    """A job, as `Kind/namespace/name`, which holds `amounts` or waits for them `since` a time in RFC 3339.

    `job` is None for a reader who may not see its namespace.
    """

    job: str | None
    amounts: tuple[QuotaAmount, ...]
    since: str | None = None
    priority: int | None = None

    def amounts_in_words(self) -> str:
        """Return text such as `4 nvidia.com/gpu, 1 cpu in h100`."""
        by_flavor: dict[str, list[str]] = {}
        for each in self.amounts:
            amount = readable_quantity(each.resource, each.amount)
            by_flavor.setdefault(each.flavor, []).append(f"{amount} {each.resource}")
        return "; ".join(", ".join(all_) + (flavor and f" in {flavor}") for flavor, all_ in by_flavor.items())


class QuotaQueue(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A queue or a cohort. `system` is `Kueue`, `Volcano` or `KAI`, and `kind` that of its object.

    `parent` is the name of the cohort or queue above it, which is of `parent_kind`. `holders` and `waiters`
    are its own jobs. `namespaces` are those whose LocalQueues or gangs name it. `notes` are sentences about
    it, which name no object of a namespace.
    """

    system: str
    kind: str
    name: str
    parent: str | None = None
    parent_kind: str | None = None
    figures: tuple[QuotaFigures, ...] = ()
    holders: tuple[QuotaJob, ...] = ()
    waiters: tuple[QuotaJob, ...] = ()
    namespaces: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()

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
    """All queues at `position` and `time`. Each is followed by those below it, by name.

    `notes` say why queues or figures are missing. `not_watched` has a sentence for each gap of a record that
    the moment is in.
    """

    position: int
    time: str
    queues: tuple[QuotaQueue, ...]
    notes: tuple[str, ...]
    not_watched: tuple[str, ...] | UnsetType = UNSET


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
