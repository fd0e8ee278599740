"""SOCKS 5 as `ssh -D` offers it. Source: RFC 1928 and RFC 1929.

urllib3 has SOCKS only with PySocks, which has had no release since 2019.
"""

import socket
from typing import Final
from urllib.parse import SplitResult

from ganger.sources.http_client.urls import user_and_password

SOCKS_SCHEMES: Final = ("socks5", "socks5h")
_PORT: Final = 1080


def connect_by_socks(proxy: SplitResult, host: str, port: int, timeout_s: float) -> socket.socket:
    """Open a connection to `host` through a SOCKS proxy, which resolves the name. Raises OSError."""
    connection = socket.create_connection((proxy.hostname, proxy.port or _PORT), timeout_s)
    try:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        _authenticate(connection, *user_and_password(proxy))
        _send_connect_command(connection, host, port)
    except BaseException:
        connection.close()
        raise
    return connection


def _authenticate(connection: socket.socket, user: bytes, password: bytes) -> None:
    connection.sendall(b"\x05\x02\x00\x02" if user else b"\x05\x01\x00")
    method = _recv_exactly(connection, 2)[1]
    if method == 2:
        connection.sendall(b"\x01" + _length_prefixed(user) + _length_prefixed(password))
        if _recv_exactly(connection, 2)[1]:
            raise OSError("it does not accept the user and password of its URL")
    elif method:
        raise OSError("it wants a user and a password")


def _send_connect_command(connection: socket.socket, host: str, port: int) -> None:
    connection.sendall(b"\x05\x01\x00\x03" + _length_prefixed(host.encode("idna")) + port.to_bytes(2, "big"))
    _, code, _, kind = _recv_exactly(connection, 4)
    if code:
        raise OSError(f"SOCKS error {code}")
    _recv_exactly(connection, {1: 4, 4: 16}.get(kind) or _recv_exactly(connection, 1)[0])  # its own address
    _recv_exactly(connection, 2)


def _length_prefixed(text: bytes) -> bytes:
    if len(text) > 255:
        raise OSError("SOCKS takes at most 255 bytes for a user, a password or a host")
    return bytes([len(text)]) + text


def _recv_exactly(connection: socket.socket, count: int) -> bytes:
    got = b""
    while len(got) < count:
        part = connection.recv(count - len(got))
        if not part:
            raise OSError("it closed the connection")
        got += part
    return got
