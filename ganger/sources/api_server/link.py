"""What the connections of a process to one API server share: credentials, warnings, and news of a failure.

client-go sends all requests over one HTTP/2 connection, so it notices a failover of a load balancer once.
ganger has many connections. When one fails, the idle ones are probably dead too, and are not used again.
"""

import os
import re
import ssl
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import lru_cache
from http import HTTPStatus
from threading import Lock
from typing import Final

from urllib3 import BaseHTTPResponse

from ganger.sources.api_server.credentials import Credentials, Login
from ganger.sources.api_server.errors import BadKubeconfig
from ganger.sources.api_server.kubeconfig import ClusterAccess
from ganger.sources.api_server.proxies import proxy_for
from ganger.sources.api_server.tls import tls_context
from ganger.sources.http_client.exchange import Headers, WholeResponse
from ganger.sources.http_client.transport import NoAnswer, Transport
from ganger.sources.http_client.urls import parse_url
from ganger.text.url_masking import mask_secrets

MAX_IDLE_S: Final = 90
"""As in Go. Load balancers and firewalls forget an idle connection after some minutes, often in silence."""
REMEMBERED_WARNINGS: Final = 1024
MAX_WARNING_LENGTH: Final = 1024

_WARNING: Final = re.compile(r'299 \S+ "((?:[^"\\]|\\.)*)"')


class ServerLink:
    """The way to the API server of `access`. Thread-safe. Raises BadKubeconfig.

    `warn` gets a sentence for each distinct `Warning` header. `steady` is a monotonic clock in seconds.
    """

    def __init__(
        self,
        access: ClusterAccess,
        *,
        environment: Mapping[str, str] = os.environ,
        warn: Callable[[str], None] = lambda _: None,
        steady: Callable[[], float] = time.monotonic,
    ) -> None:
        url = parse_url(access.cluster.server)
        if url is None:
            server = mask_secrets(access.cluster.server)
            raise BadKubeconfig(f"context {access.name!r}: {server!r} is not the URL of a server")
        self.access = access
        self.url = url
        self.credentials = Credentials(access, secured=url.scheme == "https")
        self.proxy = proxy_for(url, access.cluster.proxy_url, environment)
        self.steady = steady
        self.failed_s = steady()
        """When a connection last failed."""
        self._warn_once = lru_cache(REMEMBERED_WARNINGS)(warn)
        self._warning_lock = Lock()

    def report_warnings(self, response: BaseHTTPResponse | WholeResponse) -> None:
        for warning in warnings_of(response):
            text = "".join(each if each.isprintable() else " " for each in warning[:MAX_WARNING_LENGTH])
            with self._warning_lock:
                self._warn_once(f"the API server warns: {text}")


class ServerConnection:
    """One thread's connection over `link`. It is opened when needed, and again when it is in doubt."""

    def __init__(self, link: ServerLink) -> None:
        self.transport = Transport(
            link.url,
            proxy=link.proxy,
            tls=self._tls_context,
            server_name=link.access.cluster.tls_server_name or None,
        )
        self._link = link
        self._login = Login()
        self._heard_s = link.steady()

    def prepare_request(self) -> Headers:
        """Close the connection if it is in doubt; return the login's headers. Raises CredentialsFailed."""
        link, before = self._link, self._login
        self._login = link.credentials.login()
        may_be_dead = self._heard_s < max(link.failed_s, link.steady() - MAX_IDLE_S)
        if may_be_dead or self._login.plugin_certificate != before.plugin_certificate:
            self.transport.close()
        return self._login.headers

    @contextmanager
    def awaiting_answer(self) -> Iterator[None]:
        """Note whether the server answers within the block. A NoAnswer puts all idle connections in doubt."""
        try:
            yield
        except NoAnswer:
            self._link.failed_s = self._link.steady()
            raise
        self._heard_s = self._link.steady()

    def renew_login(self) -> bool:
        """Give up the last request's login, which was refused. Returns whether the next one can differ."""
        self.transport.close()  # a client certificate belongs to the connection
        return self._link.credentials.discard(self._login)

    def _tls_context(self) -> ssl.SSLContext:
        certificate = self._login.plugin_certificate or self._link.credentials.own_certificate()
        return tls_context(self._link.access.cluster, certificate)


def warnings_of(response: BaseHTTPResponse | WholeResponse) -> tuple[str, ...]:
    """Return the texts of the response's `Warning` headers."""
    header = response.headers.get("warning")
    if not header:
        return ()
    quoted = _WARNING.findall(header.encode("latin-1").decode(errors="replace"))
    return tuple(re.sub(r"\\(.)", r"\1", each) for each in quoted)


def is_login_refused(status: int, body: bytes) -> bool:
    """Whether the status is the API server's own 401. A webhook or a policy can choose it for a denial."""
    if status != HTTPStatus.UNAUTHORIZED:
        return False
    return b"admission webhook" not in body and b"ValidatingAdmissionPolicy" not in body
