"""Asks Linux which account owns the client's end of a TCP connection on this machine.

The kernel finds one socket by its addresses in a hash table, so the cost does not grow with the number of
open sockets, as that of reading /proc/net/tcp does. Source: sock_diag(7), and linux/inet_diag.h.
"""

import os
import socket
import struct
import sys
from contextlib import closing
from typing import Final

Address = tuple[str, int]

_NETLINK_SOCK_DIAG: Final = 4
_SOCK_DIAG_BY_FAMILY: Final = 20
_NLM_F_REQUEST: Final = 1
_ALL_STATES: Final = 0xFFFFFFFF
_ANY_COOKIE: Final = b"\xff" * 8

_HEADER: Final = struct.Struct("=IHH8x")
"""nlmsghdr: length, type and flags."""
_REQUEST: Final = struct.Struct("=BB2xI4s16s16s4x8s")
"""inet_diag_req_v2: family, protocol, states, the two ports, the two addresses, and the cookie."""
_ANSWER: Final = struct.Struct("=4x4s56xII")
"""inet_diag_msg: the two ports, the uid and the inode."""


def connection_owner(client: Address, server: Address) -> int | None:
    """Return the uid that owns the socket at `client`; None if no process has it open.

    Raises OSError if the system does not take the question.
    """
    if sys.platform != "linux":
        raise OSError("only Linux tells who owns a connection")
    family = socket.AF_INET6 if ":" in client[0] else socket.AF_INET
    ports = struct.pack("!HH", client[1], server[1])
    addresses = (socket.inet_pton(family, host) for host, _ in (client, server))
    request = _REQUEST.pack(family, socket.IPPROTO_TCP, _ALL_STATES, ports, *addresses, _ANY_COOKIE)
    header = _HEADER.pack(_HEADER.size + len(request), _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, _NETLINK_SOCK_DIAG) as kernel:
        kernel.send(header + request)
        answer = kernel.recv(1024, socket.MSG_DONTWAIT)  # the kernel has answered when `send` returns
    if _HEADER.unpack_from(answer)[1] != _SOCK_DIAG_BY_FAMILY:
        return None
    found_ports, uid, inode = _ANSWER.unpack_from(answer, _HEADER.size)
    # If the connection is gone, the kernel answers with whatever listens on the client's port. And a socket
    # that its process has closed has no inode, and can show uid 0.
    return int(uid) if found_ports == ports and inode else None


def can_find_connection_owners() -> bool:
    """Return whether this system names the owner of a connection. Some sandboxes of Linux do not."""
    with (
        closing(socket.create_server(("127.0.0.1", 0))) as listener,
        closing(socket.create_connection(listener.getsockname())) as client,
    ):
        try:
            return connection_owner(client.getsockname(), listener.getsockname()) == os.geteuid()
        except OSError:
            return False
