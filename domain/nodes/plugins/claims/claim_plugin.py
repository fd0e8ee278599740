"""The base classes of the volume and device plugins. `claim_cycle.py` has their state in a cycle."""

from abc import abstractmethod
from collections.abc import Hashable
from typing import ClassVar

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.nodes.node_columns import Points
from ganger.domain.nodes.plugins.claims.claim_cycle import Claimant, ClaimCluster, ClaimCycle
from ganger.domain.nodes.plugins.plugin import Filter
from ganger.domain.nodes.plugins.score_plugin import Score


class ClaimPlugin[D: Hashable](Filter):
    """A filter that reads the claims of a Pod. It is asked only about Pods with volumes or devices."""

    timeout: ClassVar[str] = ""
    """Kubernetes' text if a Pod has waited in PreBind for too long."""

    def pre_enqueue(self, pod: Claimant, cluster: ClaimCluster) -> str | None:
        """Return why the Pod is gated, or None. May depend only on the Pod, its group and their claims."""
        return None

    @abstractmethod
    def begin_cycle(self, cluster: ClaimCluster) -> ClaimCycle[D]:
        """Begin a cycle, in which nothing is reserved yet."""

    def describe_prebind_wait(self, pod: Claimant, node: NodeFacts, cluster: ClaimCluster) -> str | None:
        """Describe what the Pod is waiting for in PreBind; None if it can be bound to `node` now.

        The text completes "waiting for …". Raises PodRefused if the Pod can no longer be bound there.
        """
        return None


class ClaimScore(Score):
    """A volume or device score, whose raw values come from the plugin's Filter results."""

    def points(self, raw: Points) -> Points:
        """Normalize the `raw` scores of all feasible nodes to points."""
        return raw
