"""The errors for a cluster that cannot be read: one line each, with what to do about it."""

import socket
import ssl
from typing import Final

from ganger.domain.errors import GangerError


class ClusterError(GangerError):
    """A cluster cannot be read."""


class BadKubeconfig(ClusterError):
    """A kubeconfig is missing, cannot be read, or does not specify how to reach the cluster."""


class NoKubeconfig(BadKubeconfig):
    """No cluster is configured: there is no kubeconfig, and no service account of a Pod."""


class CredentialsFailed(ClusterError):
    """There are no credentials, or the API server does not accept them."""


class Unreachable(ClusterError):
    """There is no connection to the API server, or no answer on it."""


class StreamStalled(Unreachable):
    """A streaming response, such as a watch, sent no data within the read timeout."""


class RequestRefused(ClusterError):
    """An error status or an unexpected body from the API server. `words` is the server's message."""

    def __init__(self, message: str, *, code: int, words: str = "") -> None:
        super().__init__(message)
        self.code, self.words = code, words or message


# What can be wrong with a connection to an API server, and what to do about it.


def describe_connection_error(error: BaseException) -> str:
    """Describe what went wrong and what to do, as a clause that follows the name of the server."""
    match error:
        case ssl.SSLCertVerificationError(verify_code=code):
            return (
                _CERTIFICATE_ADVICE.get(code)
                or f"has a certificate that is not valid: {error.verify_message}"
            )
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


_CERTIFICATE_ADVICE: Final = {
    10: "has a certificate that has expired: renew it, or check the clock of this machine",
    18: "has a certificate that it signed itself, which the kubeconfig does not trust: get a new kubeconfig",
    19: "has a certificate of an authority that the kubeconfig does not trust: get a new kubeconfig",
    20: "has a certificate of an authority that the kubeconfig does not trust: get a new kubeconfig",
    62: "has a certificate for other names: set tls-server-name in the kubeconfig to one of them",
    64: "has a certificate for other addresses: set tls-server-name in the kubeconfig to a name that it has",
}
"""The problem with a certificate and its remedy, by the error code of OpenSSL."""
