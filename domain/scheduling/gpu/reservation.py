"""A reservation: capacity on nodes that is set aside for one gang, before the gang's Pods are there."""

import enum
from collections.abc import Iterable
from typing import NamedTuple

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_usage import NodeUsage


class NodeReservation(NamedTuple):
    """Capacity for `pods` Pods of `shape` on `node`."""

    node: str
    shape: PodShape
    pods: int


class ReservationPurpose(enum.StrEnum):
    LONG_WAIT = "longWait"
    LOST_MEMBER = "lostMember"
    FOLLOWERS = "followers"


class Reservation(NamedTuple):
    """Node capacity reserved for one gang or service. Others of equal or lower priority may not use it.

    The gang has waited, or has expected its members, since `since_us`. The reservation ends at `until_us` or,
    if that is None, when the gang starts or is gone. For a service, `successors` names its pending Pods. See
    `holds.is_exempt_from_hold` for the jobs that may use held nodes anyway.
    """

    entity: str
    priority: int
    purpose: ReservationPurpose
    shares: tuple[NodeReservation, ...]
    since_us: int
    until_us: int | None = None
    held_since_us: int | None = None
    """When a hold (`LONG_WAIT`) began."""
    expected_end_us: int | None = None
    """When the capacity of a hold is expected to be free, as of the last event."""
    successors: tuple[str, ...] = ()
    expected_pods: int = 0
    """For how many Pods capacity is kept. A Pod can have two shares: on its node, and on a spare node."""
    replaced_us: int | None = None
    """When the backoff of the Job controller ends, while the capacity is kept for Pods that it will make."""
    return_end_us: int | None = None
    """Until when a gang that returns can keep its nodes, once its new Pods wait."""
    yielding: frozenset[str] = frozenset()
    """The nodes that are kept after an eviction, or beyond the backoff. Higher priorities may hold them."""

    @property
    def entities(self) -> tuple[str, ...]:
        return self.entity, *self.successors

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(sorted({share.node for share in self.shares}))


def apply_reservations(usage: NodeUsage, shares: Iterable[NodeReservation]) -> None:
    rows: dict[PodShape, dict[int, int]] = {}
    for node, shape, pods in shares:
        counts, row = rows.setdefault(shape, {}), usage.columns.row[node]
        counts[row] = counts.get(row, 0) + pods
    for shape, counts in rows.items():
        usage.reserve_all(counts, shape)
