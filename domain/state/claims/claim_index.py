"""An index of the Pods that use each claim, derived from the Pods, groups and claims of a State."""

from collections.abc import Iterator
from typing import Any

from ganger.domain.devices.device_objects import DeviceObjects
from ganger.domain.kube.profile import Profile
from ganger.domain.nodes.plugins.claims.claim_cycle import Claimant, ClaimCluster
from ganger.domain.queue.queue import Lane, QueueGate
from ganger.domain.volumes.facts import VolumeNeeds
from ganger.domain.volumes.objects import VolumeObjects
lazy from ganger.domain.nodes.plugins.registry import enabled_claim_plugins


class ClaimIndex:
    """An index of the Pods that use each claim. It is mutable, owned by one State, and unordered.

    Do not rely on the order of its entries: it differs after the State is loaded from a snapshot.
    """

    def __init__(self, volumes: VolumeObjects, devices: DeviceObjects) -> None:
        self._pods_on: dict[str, dict[str, VolumeNeeds]] = {}
        self._users: dict[str, dict[str, None]] = {}
        self.cluster = ClaimCluster(volumes, devices, self._pods_on, self._users)
        self.gates: dict[str, QueueGate] = {}
        """The gates of the pending Pods that wait for a claim (PreEnqueue), by the key of the Pod."""
        self._named_by: dict[str, tuple[str, ...]] = {}
        self._pending: dict[str, dict[str, None]] = {}

    def copy(self) -> ClaimIndex:
        other = ClaimIndex(self.cluster.volumes.copy(), self.cluster.devices.copy())
        other._pods_on.update((node, pods.copy()) for node, pods in self._pods_on.items())
        other._users.update((claim, pods.copy()) for claim, pods in self._users.items())
        other._pending = {claim: pods.copy() for claim, pods in self._pending.items()}
        other.gates, other._named_by = self.gates.copy(), self._named_by.copy()
        return other

    @property
    def any_pod_uses_claims(self) -> bool:
        """Whether a pending Pod names a claim, or a Pod on a node has volumes."""
        return bool(self._pending or self._pods_on)

    @property
    def any_pending_pod_has_claims(self) -> bool:
        return bool(self._named_by)

    def pending_pods_of(self, claim: str) -> list[str]:
        """Return the sorted keys of the pending Pods that name a claim, given as `Kind/namespace/name`."""
        return sorted(self._pending.get(claim, ()))

    def add_pending(self, pod: Claimant, profile: Profile) -> None:
        self._named_by[pod.key] = tuple(dict.fromkeys(claims_named_by(pod)))
        for claim in self._named_by[pod.key]:
            self._pending.setdefault(claim, {})[pod.key] = None
        for plugin in enabled_claim_plugins(profile):
            if (text := plugin.pre_enqueue(pod, self.cluster)) is not None:
                self.gates.setdefault(pod.key, QueueGate(Lane.GATED, plugin.name, text))

    def remove_pending(self, pod: str) -> None:
        self.gates.pop(pod, None)
        for claim in self._named_by.pop(pod):
            _remove_from_index(self._pending, claim, pod)

    def add_on_node(self, pod: str, node: str, volumes: VolumeNeeds) -> None:
        self._pods_on.setdefault(node, {})[pod] = volumes
        for claim in volumes.claim_keys(pod):
            self._users.setdefault(claim, {})[pod] = None

    def remove_from_node(self, pod: str, node: str) -> None:
        for claim in dict.fromkeys(self._pods_on[node][pod].claim_keys(pod)):
            _remove_from_index(self._users, claim, pod)
        _remove_from_index(self._pods_on, node, pod)


def claims_named_by(pod: Claimant) -> Iterator[str]:
    """Yield `Kind/namespace/name` for each claim of a Pod or its group. Claims can repeat or be missing."""
    if pod.volumes is not None:
        yield from (f"PersistentVolumeClaim/{key}" for key in pod.volumes.claim_keys(pod.key))
    namespace = pod.key.partition("/")[0]
    names = (*(entry.claim for entry in pod.entries), *(name for _, name in pod.generated))
    yield from (f"ResourceClaim/{namespace}/{name}" for name in names if name)
    if pod.group is not None:
        yield from claims_named_by(pod.group)


def _remove_from_index(index: dict[str, dict[str, Any]], key: str, pod: str) -> None:
    del index[key][pod]
    if not index[key]:
        del index[key]
