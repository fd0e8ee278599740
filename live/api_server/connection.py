"""One connection to an API server, and what can be wrong with it."""

import socket
import ssl
from collections.abc import Callable
from http.client import HTTPConnection, HTTPResponse
from typing import Final
from urllib.parse import SplitResult

from ganger.live.api_server.proxies import connect

CONNECT_TIMEOUT_S: Final = 10
PORTS: Final = {"http": 80, "https": 443}


class ApiConnection(HTTPConnection):
    """A connection through `proxy`, if there is one.

    It is secured by what `secured` gives for each new one, and expects a certificate for `server_name`.
    """

    def __init__(
        self,
        host: str,
        port: int,
        *,
        proxy: SplitResult | None,
        secured: Callable[[], ssl.SSLContext] | None,
        server_name: str,
        patience_s: float,
    ) -> None:
        super().__init__(host, port)
        self.default_port = PORTS["http" if secured is None else "https"]
        self._patience_s = patience_s
        self._proxy = proxy
        self._secured = secured
        self._server_name = server_name

    def connect(self) -> None:
        """Open the connection; http.client calls this when there is none."""
        context = None if self._secured is None else self._secured()
        connection = connect(self.host, self.port, self._proxy, CONNECT_TIMEOUT_S)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if context is not None:
            connection = context.wrap_socket(connection, server_hostname=self._server_name)
        connection.settimeout(self._patience_s)
        self.sock = connection

    def ask(self, target: str, headers: list[tuple[str, str]], document: bytes | None = None) -> HTTPResponse:
        """Send a GET, or POST a JSON `document`; the answer, of which only the head has been read."""
        self.putrequest("GET" if document is None else "POST", target, skip_accept_encoding=True)
        for name, value in headers:
            self.putheader(name, value)
        if document is not None:
            self.putheader("Content-Type", "application/json")
            self.putheader("Content-Length", str(len(document)))
        self.endheaders(document)
        return self.getresponse()


def problem_with(error: Exception) -> str:
    """What went wrong with a connection, and what to do; goes on after the name of the server."""
    match error:
        case ssl.SSLCertVerificationError(verify_code=code):
            return _CERTIFICATE.get(code) or f"has a certificate that is not valid: {error.verify_message}"
        case ssl.SSLError():
            return f"cannot be asked by TLS: {error.reason or error}: check the scheme and port of its URL"
        case socket.gaierror():
            return "cannot be found: its name is not known here; check the URL, the network and the VPN"
        case TimeoutError():
            return "does not answer: check the network, the VPN and the proxy"
        case OSError(strerror=str(text)):
            return f"cannot be reached: {text}; check the URL, the network and the VPN"
        case _:
            return "closed the connection without an answer: it is overloaded, or its etcd does not answer"


_CERTIFICATE: Final = {
    10: "has a certificate that has expired: renew it, or check the clock of this machine",
    18: "has a certificate that it signed itself, which the kubeconfig does not trust: get a new kubeconfig",
    19: "has a certificate of an authority that the kubeconfig does not trust: get a new kubeconfig",
    20: "has a certificate of an authority that the kubeconfig does not trust: get a new kubeconfig",
    62: "has a certificate for other names: set tls-server-name in the kubeconfig to one of them",
    64: "has a certificate for other addresses: set tls-server-name in the kubeconfig to a name that it has",
}
"""What to do about a certificate, by the error code of OpenSSL."""
