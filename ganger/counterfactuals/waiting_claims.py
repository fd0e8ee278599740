"""The volumes and devices that waiting Pods claim: the nodes that could serve them, and their users.

These answers only choose what is tried first. A fork decides whether a change helps.
"""

from collections.abc import Hashable, Iterator, Sequence
from functools import cached_property
from typing import Any

from ganger.domain.devices.allocations import DeviceId
from ganger.domain.devices.device_objects import DeviceUsage
from ganger.domain.nodes.plugins.claims.claim_cycle import Claimant, ClaimCluster, ClaimCycle, PodRefused
from ganger.domain.nodes.plugins.claims.dynamic_resources import DynamicResources
from ganger.domain.nodes.plugins.claims.volume_binding import VolumeBinding
from ganger.domain.nodes.plugins.claims.volume_zone import VolumeZone
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import claims_that_can_be_evaluated

_MAX_DEMANDS = 8

_Demands = tuple[tuple[ClaimCycle[Any], Hashable], ...]


class WaitingClaims:
    """The volume and device claims of the waiting Pods, as far as ganger can evaluate them."""

    def __init__(self, state: State, pods: Sequence[Pod]) -> None:
        self._state = state
        self._claimants = [claims_that_can_be_evaluated(state, pod) for pod in pods]
        self.any_devices = any(each.entries or each.extended for each in self._claimants)
        self.any_volumes = any(each.volumes for each in self._claimants)

    def could_be_served_on(self, node: str) -> bool:
        """Whether one of the Pods would get its volumes and devices on `node`, if all devices were free."""
        if not (self.any_devices or self.any_volumes):
            return True
        facts = self._state.nodes.facts(node)
        return any(
            not any(cycle.filter(demand, facts).reasons for cycle, demand in of_pod)
            for of_pod in self._prefilter_results_by_pod
        )

    @cached_property
    def _prefilter_results_by_pod(self) -> list[_Demands]:
        devices = self._state.devices.copy()
        devices.usage, devices.taint_rules = DeviceUsage(), {}
        unused = ClaimCluster(self._state.volumes, devices)
        cycles = (
            VolumeBinding().begin_cycle(unused),
            VolumeZone().begin_cycle(unused),
            DynamicResources().begin_cycle(unused),
        )
        return list(dict.fromkeys(_prefilter_results(pod, cycles) for pod in self._claimants))[:_MAX_DEMANDS]

    def are_used_by(self, pods: Sequence[Pod]) -> bool:
        """Return True if `pods` use devices or a ReadWriteOncePod claim that waiting Pods may need."""
        used = {key for pod in pods if pod.spec.volumes for key in pod.spec.volumes.claim_keys(pod.key)}
        devices = (device for pod in pods for device in self._devices_of(pod))
        return not used.isdisjoint(self._read_write_once_pod_keys) or (self.any_devices and any(devices))

    @cached_property
    def _read_write_once_pod_keys(self) -> set[str]:
        claims = self._state.volumes.claims
        keys = (key for pod in self._claimants if pod.volumes for key in pod.volumes.claim_keys(pod.key))
        return {key for key in keys if key in claims and claims[key].is_read_write_once_pod}

    def _devices_of(self, pod: Pod) -> Iterator[DeviceId]:
        claimant = self._state.claimant_of(pod)
        for consumer in filter(None, (claimant, claimant.group)):
            yield from self._devices_by_consumer_uid.get(consumer.uid, ())

    @cached_property
    def _devices_by_consumer_uid(self) -> dict[str, list[DeviceId]]:
        held: dict[str, list[DeviceId]] = {}
        for claim in self._state.devices.claims.values():
            for consumer in claim.reserved_for:
                held.setdefault(consumer.uid, []).extend(one.device_id for one in claim.devices)
        return held


def _prefilter_results(pod: Claimant, cycles: Sequence[ClaimCycle[Any]]) -> _Demands:
    """Run the volume and device plugins' PreFilter for the Pod; return no results if one rejects it."""
    try:
        return tuple((cycle, demand) for cycle in cycles if (demand := cycle.pre_filter(pod)) is not None)
    except PodRefused:
        return ()
