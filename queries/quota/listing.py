"""The answer of `ganger quota`. Each queueing system gives its `QuotaQueue`s in these terms."""

from typing import NamedTuple

import msgspec
from msgspec import UNSET, UnsetType

from ganger.domain.kube.resources import quantity_of


class QuotaFigures(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """One resource of one flavor in a queue and all below it, as Kubernetes quantities.

    `quota` is what it is entitled to, and `limit` the most that it can get by borrowing; None if no such figure
    is set. `borrowed` is the use above its quota. `lent` is the part of its idle quota that others use.
    `waiting` is what its waiting jobs request. `flavor` is empty in a system without flavors.
    """

    flavor: str
    resource: str
    quota: str | None
    limit: str | None
    used: str
    borrowed: str
    lent: str
    waiting: str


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


class QuotaQueue(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A queue or a cohort. `system` is `Kueue`, `Volcano` or `KAI`, and `kind` that of its object.

    `parent` is the name of the cohort or queue above it, which is of `parent_kind`. `holders` and `waiters` are
    its own jobs. `namespaces` are those whose LocalQueues or gangs name it. `notes` are sentences about it,
    which name no object of a namespace.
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


class QueuesOfSystem(NamedTuple):
    """The queues of one system in any order, and sentences about what was not read or was assumed."""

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
    """The figures for amounts in base units."""
    return QuotaFigures(
        flavor=flavor,
        resource=resource,
        quota=None if quota is None else quantity_of(resource, quota),
        limit=None if limit is None else quantity_of(resource, limit),
        used=quantity_of(resource, used),
        borrowed=quantity_of(resource, borrowed),
        lent=quantity_of(resource, lent),
        waiting=quantity_of(resource, waiting),
    )


def quota_amount(resource: str, amount: int, flavor: str = "") -> QuotaAmount:
    """An amount in base units."""
    return QuotaAmount(flavor=flavor, resource=resource, amount=quantity_of(resource, amount))
