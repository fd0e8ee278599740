"""What a score is to the rest of ganger: a class that gives feasible nodes 0 to 100 points for a Pod.

It stands in the module of its plugin, beside the filter if the plugin has one. There are three kinds, by what
the points depend on: the fast ways of placing keep what a placement cannot change.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import ClassVar

import numpy as np
from numpy.typing import NDArray

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.profile import Profile
from ganger.domain.nodes.node_columns import NodeColumns, Points, Rows, Whole
from ganger.domain.nodes.node_usage import Ask, Load, LoadAt
from ganger.domain.nodes.topology_counts import TopologyCounts


class Score(ABC):
    """A rule that prefers some nodes to others."""

    name: ClassVar[str]
    """The name in the configuration."""

    weight: ClassVar[str]
    """The field of Weights with what a point counts in the total; scores of other packages have none."""


class FactsScore(Score):
    """A score that reads the Pod and the facts of nodes, whatever runs on them."""

    relative: ClassVar[bool] = True
    """Whether a node's points depend on the other feasible nodes."""

    if_alike: ClassVar[int] = 0
    """The points of every node where `raw` is 0 for all."""

    @abstractmethod
    def raw(self, columns: NodeColumns, shape: PodShape) -> Points:
        """A number for each node, shape (N,)."""

    def points(self, raw: Points) -> Points:
        """The points of the feasible nodes, given the `raw` numbers of all of them."""
        return raw


class NodeScore(FactsScore):
    """A score of another package: it reads the Pod and the facts of one node, and nothing else."""

    relative = False

    reads_labels: ClassVar[bool] = False
    """As of NodeFilter."""

    @abstractmethod
    def rate(self, node: NodeFacts, shape: PodShape) -> int:
        """The points of `node`, 0 to 100. Equal arguments must give equal answers."""

    def raw(self, columns: NodeColumns, shape: PodShape) -> Points:
        """The points themselves. Raises ValueError if one is no whole number from 0 to 100."""
        points = [self.rate(node, shape) for node in columns.facts]
        for wrong in points:
            if type(wrong) is not int or not 0 <= wrong <= 100:
                raise ValueError(f"{wrong!r} is not a whole number from 0 to 100")
        return np.array(points, dtype=np.int64)


class UsageScore(Score):
    """A score that reads what is in use on the node: a Pod changes the points of its own node only."""

    @abstractmethod
    def points(self, load: Load, ask: Ask, profile: Profile) -> Whole:
        """The points of n nodes, shape (n,)."""

    @abstractmethod
    def points_at(self, load: LoadAt, profile: Profile) -> int | None:
        """The points of one node; None if that takes `points`."""


class TopologyScore(Score):
    """A score that reads the Pods in the whole topology domain of a node: any Pod can change any node."""

    @abstractmethod
    def among(self, counts: TopologyCounts, rows: Rows) -> Callable[[], Points | None]:
        """What gives the points of `rows`, which are all feasible nodes, whenever it is called.

        It follows `counts` as Pods are placed. None stands for no difference between nodes.
        """


Numbers = NDArray[np.int64]


def mapped(raw: Numbers, score: Callable[[Numbers, int, int], Numbers]) -> Numbers:
    """`score(raw, least, most)`, worked out once for each number between where those are fewer."""
    if len(raw) == 0:
        return raw
    least, most = int(raw.min()), int(raw.max())
    if most - least < len(raw):
        return score(np.arange(least, most + 1), least, most).take(raw - least)
    return score(raw, least, most)
