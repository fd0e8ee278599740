"""The Pods with volumes on each node, as one cycle sees them."""

from collections.abc import Hashable, Mapping
from typing import Self

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.nodes.plugins.claims.claim_cycle import Claimant, ClaimCluster, ClaimCycle, PodRefused
from ganger.domain.volumes.facts import VolumeClaimFacts, VolumeNeeds
from ganger.domain.volumes.objects import VolumeObjects


class VolumeUsersCycle[D: Hashable](ClaimCycle[D]):
    """Base for plugins that read other Pods' volumes. Tracks the Pods added or removed in a cycle."""

    def __init__(self, cluster: ClaimCluster) -> None:
        self.cluster = cluster
        self._pods_on: dict[str, Mapping[str, VolumeNeeds]] = {}
        self._more_users: dict[str, int] = {}

    def volumes_by_pod_on(self, node: str) -> Mapping[str, VolumeNeeds]:
        return self._pods_on[node] if node in self._pods_on else self.cluster.pods_on.get(node, {})

    def is_claim_used(self, claim: str) -> bool:
        return len(self.cluster.users.get(claim, ())) + self._more_users.get(claim, 0) > 0

    def add_pod(self, pod: Claimant, node: NodeFacts) -> None:
        if pod.volumes is not None:
            self._pods_on[node.name] = {**self.volumes_by_pod_on(node.name), pod.key: pod.volumes}
            self._adjust_user_counts(pod.volumes.claim_keys(pod.key), 1)

    def remove_pod(self, pod: Claimant, node: NodeFacts) -> None:
        if pod.volumes is not None:
            self._pods_on[node.name] = {
                key: each for key, each in self.volumes_by_pod_on(node.name).items() if key != pod.key
            }
            self._adjust_user_counts(pod.volumes.claim_keys(pod.key), -1)

    def _adjust_user_counts(self, claims: list[str], step: int) -> None:
        for claim in claims:
            self._more_users[claim] = self._more_users.get(claim, 0) + step

    def copy(self) -> Self:
        copy = type(self)(self.cluster)
        copy._pods_on, copy._more_users = self._pods_on.copy(), self._more_users.copy()
        return copy


def non_ephemeral_claim_keys(pod: Claimant) -> list[str]:
    uses = () if pod.volumes is None else pod.volumes.claims
    return [use.claim_key_for_pod(pod.key) for use in uses if not use.ephemeral]


def require_volume_claim(objects: VolumeObjects, key: str) -> VolumeClaimFacts:
    """Return the claim with this key. Raises PodRefused if there is none."""
    if key not in objects.claims:
        raise PodRefused(f'persistentvolumeclaim "{key.partition("/")[2]}" not found')
    return objects.claims[key]
