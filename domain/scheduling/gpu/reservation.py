"""A reservation: room on nodes that is for one gang, although none of its Pods is there."""

import enum
from collections.abc import Iterable
from typing import NamedTuple

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_usage import NodeUsage


class NodeReservation(NamedTuple):
    """Room for `pods` Pods of `shape` on `node`."""

    node: str
    shape: PodShape
    pods: int


class Purpose(enum.StrEnum):
    LONG_WAIT = "longWait"
    LOST_MEMBER = "lostMember"
    FOLLOWERS = "followers"


class Reservation(NamedTuple):
    """Nothing of `priority` or less may take the `shares` of the gang `entity`, which is a subject.

    The gang has waited, or has expected its members, since `since_us`. It ends at `until_us`; with None, only
    when the gang starts or is gone. If `entity` is a service, its pending Pods are the entities `successors`.
    """

    entity: str
    priority: int
    purpose: Purpose
    shares: tuple[NodeReservation, ...]
    since_us: int
    until_us: int | None = None
    held_since_us: int | None = None
    """When a hold (`LONG_WAIT`) began."""
    expected_end_us: int | None = None
    """When the room of a hold is expected to be free, as of the last event."""
    successors: tuple[str, ...] = ()

    @property
    def entities(self) -> tuple[str, ...]:
        """All that may use the room."""
        return self.entity, *self.successors

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(sorted({share.node for share in self.shares}))


def reserve(usage: NodeUsage, shares: Iterable[NodeReservation]) -> None:
    rows: dict[PodShape, dict[int, int]] = {}
    for node, shape, pods in shares:
        counts, row = rows.setdefault(shape, {}), usage.columns.row[node]
        counts[row] = counts.get(row, 0) + pods
    for shape, counts in rows.items():
        usage.reserve_all(counts, shape)
