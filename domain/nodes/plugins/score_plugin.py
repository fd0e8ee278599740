"""The base classes of scores. A score gives each feasible node 0 to 100 points for a Pod.

It stands in the module of its plugin, beside the filter if the plugin has one. There are three kinds, by what
the points depend on: the fast ways of placing cache what a placement cannot change.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import ClassVar

import numpy as np
from numpy.typing import NDArray

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.profile import Profile
from ganger.domain.nodes.node_columns import AmountArray, NodeColumns, Points, Rows
from ganger.domain.nodes.node_usage import RequestVector, ScoreInput, ScoreInputAt
from ganger.domain.nodes.topology_counts import TopologyCounts


class Score(ABC):
    """A rule that prefers some nodes to others."""

    name: ClassVar[str]
    """The name in the configuration."""

    weight: ClassVar[str]
    """The field of Weights with what a point counts in the total; scores of other packages have none."""


class FactsScore(Score):
    """A score that depends only on the Pod and on node properties, not on the Pods running there."""

    relative: ClassVar[bool] = True
    """Whether a node's points depend on the other feasible nodes."""

    if_alike: ClassVar[int] = 0
    """The points of every node where `raw_scores` is 0 for all."""

    @abstractmethod
    def raw_scores(self, columns: NodeColumns, shape: PodShape) -> Points:
        """Return the score of each node before normalizing, shape (N,)."""

    def points(self, raw: Points) -> Points:
        """Normalize the raw scores of all feasible nodes to points from 0 to 100."""
        return raw


class NodeScore(FactsScore):
    """Base class of third-party scores, which read only the Pod and the properties of one node."""

    relative = False

    reads_labels: ClassVar[bool] = False
    """See `NodeFilter.reads_labels`."""

    @abstractmethod
    def rate(self, node: NodeFacts, shape: PodShape) -> int:
        """The points of `node`, 0 to 100. Equal arguments must give equal answers."""

    def raw_scores(self, columns: NodeColumns, shape: PodShape) -> Points:
        """Rate each node. Raises ValueError if a result is no whole number from 0 to 100."""
        points = [self.rate(node, shape) for node in columns.facts]
        for wrong in points:
            if type(wrong) is not int or not 0 <= wrong <= 100:
                raise ValueError(f"{wrong!r} is not a whole number from 0 to 100")
        return np.array(points, dtype=np.int64)


class UsageScore(Score):
    """A score that reads what is in use on the node: a Pod changes the points of its own node only."""

    @abstractmethod
    def points(self, load: ScoreInput, ask: RequestVector, profile: Profile) -> AmountArray:
        """Return each node's score from 0 to 100, given its resource usage and the Pod's requests."""

    @abstractmethod
    def score_single_node(self, load: ScoreInputAt, profile: Profile) -> int | None:
        """Return one node's score without numpy; None if the profile needs the array version."""


class TopologyScore(Score):
    """A score that reads the Pods in the whole topology domain of a node: any Pod can change any node."""

    @abstractmethod
    def make_scorer(self, counts: TopologyCounts, rows: Rows) -> Callable[[], Points | None]:
        """Return a function that scores the feasible nodes by the current Pod counts of their domains.

        The function sees later placements, and returns None if all nodes score the same.
        """


Numbers = NDArray[np.int64]


def normalize_scores_with(raw: Numbers, score: Callable[[Numbers, int, int], Numbers]) -> Numbers:
    """Normalize raw scores with the given function, through a lookup table if their range is small."""
    if len(raw) == 0:
        return raw
    least, most = int(raw.min()), int(raw.max())
    if most - least < len(raw):
        return score(np.arange(least, most + 1), least, most).take(raw - least)
    return score(raw, least, most)
