"""The least that a waiting job needs, in a form that equal jobs share."""

from typing import NamedTuple

from ganger.domain.kube.pod_shape import PodShape


class MinimumDemand(NamedTuple):
    """The minimum that a job needs to start: how many of its pending Pods must get nodes.

    `counts` gives the number of pending Pods of each shape. With a `topology_key`, all nodes must be in one
    topology domain. `is_admitted` separates the jobs that Kueue has admitted, since they may reserve nodes
    before older jobs do.
    """

    counts: tuple[tuple[PodShape, int], ...]
    needed: int
    priority: int
    scheduler: str
    topology_key: str | None = None
    is_admitted: bool = False
