"""Host ports: ports of a node that one Pod uses alone."""

from bisect import bisect_left
from collections.abc import Collection, Iterable, Sequence

import msgspec

ANY_ADDRESS = "0.0.0.0"


class HostPort(msgspec.Struct, frozen=True, gc=False, array_like=True, order=True):
    """A port of a node, on one of its addresses or, for `0.0.0.0`, on all of them."""

    protocol: str
    port: int
    address: str


def ports_conflict(ports: Iterable[HostPort], others: Sequence[HostPort]) -> bool:
    """Whether two lists of host ports share a port and protocol on the same or a wildcard address."""
    if not others:
        return False
    wanted = _addresses_by_port(ports)
    return any(_overlaps(other.address, wanted.get((other.protocol, other.port), ())) for other in others)


def conflicts_with_sorted(port: HostPort, others: Sequence[HostPort]) -> bool:
    """Like `ports_conflict`, for one port. It does not walk through the ports with other numbers."""
    start, end = (bisect_left(others, HostPort(port.protocol, port.port + step, "")) for step in (0, 1))
    return ports_conflict([port], others[start:end])


def _addresses_by_port(ports: Iterable[HostPort]) -> dict[tuple[str, int], set[str]]:
    addresses: dict[tuple[str, int], set[str]] = {}
    for each in ports:
        addresses.setdefault((each.protocol, each.port), set()).add(each.address)
    return addresses


def _overlaps(address: str, others: Collection[str]) -> bool:
    return bool(others) and (address == ANY_ADDRESS or address in others or ANY_ADDRESS in others)


class HostPorts:
    """Counts the Pods that use each host port of each node. Another scheduler may bind two to one port."""

    def __init__(self) -> None:
        self._takers: dict[tuple[str, int], dict[tuple[str, str], int]] = {}
        """By protocol and port, then by node and address."""

    def reserve(self, node: str, ports: Iterable[HostPort], count: int = 1) -> None:
        for wanted in ports:
            takers = self._takers.setdefault((wanted.protocol, wanted.port), {})
            place = (node, wanted.address)
            takers[place] = takers.get(place, 0) + count

    def release(self, node: str, ports: Iterable[HostPort]) -> None:
        for wanted in ports:
            takers = self._takers[wanted.protocol, wanted.port]
            place = (node, wanted.address)
            takers[place] -= 1
            if not takers[place]:
                del takers[place]

    def conflicting_nodes(self, ports: Iterable[HostPort]) -> set[str]:
        return {
            node
            for port, wanted in _addresses_by_port(ports).items()
            for node, address in self._takers.get(port, ())
            if _overlaps(address, wanted)
        }

    def copy(self) -> HostPorts:
        copy = HostPorts()
        copy._takers = {port: takers.copy() for port, takers in self._takers.items() if takers}
        return copy
