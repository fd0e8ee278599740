"""Host ports: ports of a node that one Pod uses alone."""

from collections.abc import Iterable, Sequence

import msgspec

ANY_ADDRESS = "0.0.0.0"


class HostPort(msgspec.Struct, frozen=True, gc=False, array_like=True, order=True):
    """A port of a node, on one of its addresses or, for `0.0.0.0`, on all of them."""

    protocol: str
    port: int
    address: str


def ports_conflict(ports: Iterable[HostPort], others: Sequence[HostPort]) -> bool:
    """Whether two lists of host ports share a port and protocol on the same or a wildcard address."""
    return any(
        (one.protocol, one.port) == (other.protocol, other.port)
        and (one.address == other.address or ANY_ADDRESS in (one.address, other.address))
        for one in ports
        for other in others
    )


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
            for wanted in ports
            for node, address in self._takers.get((wanted.protocol, wanted.port), ())
            if wanted.address == address or ANY_ADDRESS in (wanted.address, address)
        }

    def copy(self) -> "HostPorts":
        copy = HostPorts()
        copy._takers = {port: takers.copy() for port, takers in self._takers.items() if takers}
        return copy
