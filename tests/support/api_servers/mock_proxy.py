"""A proxy on this machine. Whatever host it is asked for, it leads to one port of this machine."""

import socket
import ssl
import threading
from base64 import b64encode
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from select import select
from socketserver import ThreadingTCPServer
from typing import NamedTuple

from support.api_servers.scripted_api_server import serving_tls


class RunningProxy(NamedTuple):
    """Where a proxy listens, and the `host:port` that each connection has asked for."""

    address: str
    asked: list[str]


class _Listener(ThreadingTCPServer):
    request_queue_size = 64


@contextmanager
def proxy(scheme: str, port: int, *, login: str = "u:p") -> Iterator[RunningProxy]:
    """A proxy of the kind `scheme` that leads to `port`, for those that know `login`."""
    asked: list[str] = []
    tls = serving_tls() if scheme == "https" else None
    take = _socks_handshake if scheme.startswith("socks") else _http_handshake

    def serve(client: socket.socket, *_: object) -> None:
        client.settimeout(10)
        with suppress(OSError), tls.wrap_socket(client, server_side=True) if tls else client as client:
            if (taken := take(client, login.encode())) is not None:
                asked.append(taken[0])
                with socket.create_connection(("127.0.0.1", port)) as server:
                    server.sendall(taken[1])
                    _relay(client, server)

    with _Listener(("127.0.0.1", 0), serve) as listener:
        threading.Thread(target=listener.serve_forever, args=(0.01,)).start()
        try:
            yield RunningProxy(f"127.0.0.1:{listener.server_address[1]}", asked)
        finally:
            listener.shutdown()


def _http_handshake(client: socket.socket, login: bytes) -> tuple[str, bytes] | None:
    """Return the requested `host:port` and the bytes to pass on; None if the login is refused."""
    head = b""
    while not head.endswith(b"\r\n\r\n") and (byte := client.recv(1)):
        head += byte
    if b"Proxy-Authorization: Basic " + b64encode(login) + b"\r\n" not in head:
        client.sendall(b"HTTP/1.1 403 Forbidden\r\n\r\n")
        return None
    method, target = head.decode().split()[:2]
    if method != "CONNECT":
        return target.split("/")[2], head
    client.sendall(b"HTTP/1.1 200 OK\r\nVia: proxy\r\n\r\n")
    return target, b""


def _socks_handshake(client: socket.socket, login: bytes) -> tuple[str, bytes] | None:
    assert client.recv(4) == b"\x05\x02\x00\x02"
    client.sendall(b"\x05\x02")
    if client.recv(600) != b"\x01" + b"".join(bytes([len(each)]) + each for each in login.split(b":")):
        client.sendall(b"\x01\x01")
        return None
    client.sendall(b"\x01\x00")
    request = client.recv(300)
    client.sendall(b"\x05\x00\x00\x01" + bytes(6))
    return f"{request[5:-2].decode()}:{int.from_bytes(request[-2:], 'big')}", b""


def _relay(client: socket.socket, server: socket.socket) -> None:
    """Pass bytes both ways until one side ends. One thread does it, since TLS is not for two."""
    while True:
        has_more = isinstance(client, ssl.SSLSocket) and client.pending()
        for source in [client] if has_more else select([client, server], [], [])[0]:
            if not (part := source.recv(65_536)):
                return
            (server if source is client else client).sendall(part)
