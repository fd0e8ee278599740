"""The base classes of the volume and device plugins. `claim_cycle.py` has their state in a cycle."""

from abc import abstractmethod
from typing import ClassVar, Generic

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.nodes.node_columns import Points
from ganger.domain.nodes.plugins.claims.claim_cycle import Claimant, ClaimCluster, ClaimCycle, D
from ganger.domain.nodes.plugins.plugin import Filter
from ganger.domain.nodes.plugins.score_plugin import Score


class ClaimPlugin(Filter, Generic[D]):
    """A filter that reads the claims of a Pod. It is asked only about Pods with volumes or devices."""

    timeout: ClassVar[str] = ""
    """Kubernetes' text if a Pod has waited in PreBind for too long."""

    def pre_enqueue(self, pod: Claimant, cluster: ClaimCluster) -> str | None:
        """Return why `pod` is gated, or None. That may depend only on its group and on their claims."""
        return None

    @abstractmethod
    def begin_cycle(self, cluster: ClaimCluster) -> ClaimCycle[D]:
        """Begin a cycle, in which nothing is reserved yet."""

    def describe_prebind_wait(self, pod: Claimant, node: NodeFacts, cluster: ClaimCluster) -> str | None:
        """PreBind: what `pod` still waits for, to follow "waiting for"; None if it can be bound to `node`.

        Raises PodRefused if it cannot be bound there any more.
        """
        return None


class ClaimScore(Score):
    """The score of a ClaimPlugin, whose raw numbers are in its answers."""

    def points(self, raw: Points) -> Points:
        """Normalize the `raw` scores of all feasible nodes to points."""
        return raw
