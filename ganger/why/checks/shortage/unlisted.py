"""Host ports and DRA devices as resources: what a Pod requests of them, and what the nodes supply.

No Node lists them, but both can be counted like a resource. Each node has one of each host port. A request
for 8 devices of a DeviceClass is like a request for 8 GPUs, if `device_supply.py` can count these devices.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Protocol

import numpy as np
from msgspec.structs import replace

from ganger.domain.kube.host_ports import HostPort, conflicts_with_sorted
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_columns import AmountArray, NodeColumns
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.findings.shortage import Horizon, NodesWithTrait
from ganger.interpreting.findings.shortage_resources import host_port_resource
from ganger.why.checks.shortage.device_supply import device_supplies, requested_devices, resource_of_request


class Supply(Protocol):
    """An unlisted resource. Arrays have one element for each node."""

    total: AmountArray
    faulty: Sequence[NodesWithTrait]
    """The nodes that should have the resource, with the fault for which they lack it."""

    def users(self, state: State) -> dict[str, int]:
        """Return the amount that each bound Pod uses, by the Pod's key."""

    def limit_in(self, usage: NodeUsage) -> AmountArray:
        """Return the most that can be free beside what `usage` reserves for other jobs."""


def with_unlisted_requests(state: State, pod: Pod, shape: PodShape) -> PodShape:
    """Return `shape` with the Pod's host ports and devices among its requests."""
    if not (shape.host_ports or pod.spec.entries):
        return shape
    amounts = Counter(map(host_port_resource, shape.host_ports))
    for request in requested_devices(state, pod) or ():
        amounts[resource_of_request(request)] += request.count or 0
    return replace(shape, requests=tuple(sorted((*shape.requests, *amounts.items()))))


def unlisted_supplies(state: State, pods: Sequence[Pod]) -> dict[str, Supply] | None:
    """Return the supply of each unlisted resource of the waiting `pods`; None if one cannot be counted."""
    if (devices := device_supplies(state, pods)) is None:
        return None
    supplies: dict[str, Supply] = {**devices}
    if state.profile_for(pods).checks_ports:
        columns = state.nodes.current_columns()
        for port in sorted({port for pod in pods for port in pod.spec.shape.host_ports}):
            supplies[host_port_resource(port)] = _HostPortSupply(columns, port)
    return supplies


class UnlistedResources:
    """The `supplies` with their users: in the State of `now`, and in `later`, where some jobs have ended."""

    def __init__(self, supplies: Mapping[str, Supply], now: State, later: State | None) -> None:
        self.supplies = supplies
        self._columns = now.nodes.current_columns()
        self._states = {Horizon.NOW: now, Horizon.AT_BEST: later or now}
        self._users: dict[tuple[str, Horizon], dict[str, int]] = {}

    def use_of(self, pod: Pod, resource: str) -> int:
        return self._users_at(resource, Horizon.NOW).get(pod.key, 0)

    def unused(self, resource: str, horizon: Horizon, only: Iterable[Pod] | None = None) -> AmountArray:
        """Return what the bound Pods leave on each node, now or at best. With `only`, no other Pod counts."""
        users = self._users_at(resource, horizon)
        pods = self._states[horizon].pods
        left = self.supplies[resource].total.copy()
        for key in users if only is None else users.keys() & {pod.key for pod in only}:
            if (row := self._columns.row.get(pods[key].node or "")) is not None:
                left[row] -= users[key]
        return np.maximum(left, 0)

    def _users_at(self, resource: str, horizon: Horizon) -> dict[str, int]:
        if (resource, horizon) not in self._users:
            self._users[resource, horizon] = self.supplies[resource].users(self._states[horizon])
        return self._users[resource, horizon]


class _HostPortSupply:
    def __init__(self, columns: NodeColumns, port: HostPort) -> None:
        self._port = port
        self.total: AmountArray = np.ones(len(columns), dtype=np.int64)
        self.faulty: Sequence[NodesWithTrait] = ()

    def users(self, state: State) -> dict[str, int]:
        with_ports = (pod for pod in state.bound_pods() if pod.spec.shape.host_ports)
        return {
            pod.key: 1 for pod in with_ports if conflicts_with_sorted(self._port, pod.spec.shape.host_ports)
        }

    def limit_in(self, usage: NodeUsage) -> AmountArray:
        return np.where(usage.nodes_with_port_conflict(PodShape(host_ports=(self._port,))), 0, 1)
