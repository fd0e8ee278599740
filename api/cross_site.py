"""Refuses requests that web pages of other sites send through a browser.

A page of any site can make a browser send requests to the user's machine and network (cross-site request
forgery). It can also use a host name that resolves to this server, so that the browser lets the page read the
answers (DNS rebinding). The page cannot change three headers: `Host` has the name under which the browser
found the server, `Origin` and `Sec-Fetch-Site` have the site of the page. Other programs send only
`Host`.

Sources: RFC 9110 §7.2 and RFC 9112 §3.2 (Host); Fetch §3.2 (Origin); W3C Fetch Metadata.
"""

import re
from collections.abc import Collection
from ipaddress import ip_address
from typing import Final, NamedTuple

from starlette.datastructures import Headers
from starlette.types import ASGIApp, Receive, Scope, Send

from ganger.api.errors import bad_value_error, error_response
from ganger.api.local_clients import is_from_test_client
from ganger.domain.errors import BadRequest, Forbidden, GangerError

_AUTHORITY: Final = re.compile(r"(\[[^\[\]]*\]|[^\[\]:]+)(?::(\d*))?")
_DEFAULT_PORTS: Final = {"http": "80", "https": "443"}
_OWN_PAGES: Final = ("same-origin", "none")
"""`Sec-Fetch-Site` of requests by this server's own pages, and of addresses that the user typed."""


class CrossSiteGuard:
    """ASGI middleware that rejects cross-site requests, and requests for an unknown `Host`.

    Allowed hosts are localhost, IP addresses and those in `names`. FastAPI's TestClient needs no entry.
    """

    def __init__(self, app: ASGIApp, names: Collection[str] = ()) -> None:
        self._app = app
        self._names = frozenset(map(_normalize_hostname, names))

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "http" and (refusal := self._find_host_or_origin_error(scope)) is not None:
            await error_response(refusal)(scope, receive, send)
            return
        await self._app(scope, receive, send)

    def _find_host_or_origin_error(self, scope: Scope) -> GangerError | None:
        headers = Headers(scope=scope)
        hosts = [host for host in headers.getlist("host") if host]
        if not hosts and scope["http_version"] == "1.0":  # not a browser: those send Host
            return None
        if len(hosts) != 1:
            return BadRequest(f"Host: there must be one, this request has {len(hosts) or 'none'}")
        (host,) = hosts
        named = _parse_host_port(host)
        if named is None:
            return bad_value_error("Host", host, "must be a name or an address, with or without a port")
        if not self._is_allowed_host(named.name) and not is_from_test_client(scope):
            return Forbidden(
                f'Host: Invalid value: "{host}": must be localhost, an IP address, or a name that'
                " `ganger serve --allowed-host` was given"
            )
        if _is_cross_site(headers, named) and not _is_link_navigation(headers, scope["method"]):
            return Forbidden("requests by web pages of other sites are refused")
        return None

    def _is_allowed_host(self, name: str) -> bool:
        return (
            name in self._names or name == "localhost" or name.endswith(".localhost") or _is_ip_address(name)
        )


def is_from_browser(headers: Headers) -> bool:
    """Return whether a browser sent a request that has a body. No page can leave out both headers."""
    return "origin" in headers or "sec-fetch-site" in headers


class _HostPort(NamedTuple):
    """A normalized host name and its port; the port is empty for the scheme's default."""

    name: str
    port: str


def _parse_host_port(text: str) -> _HostPort | None:
    """The host in a `Host` header, or in an `Origin` after the scheme; None if it is malformed."""
    match = _AUTHORITY.fullmatch(text)
    return None if match is None else _HostPort(_normalize_hostname(match[1]), match[2] or "")


def _normalize_hostname(name: str) -> str:
    return name.lower().removesuffix(".")


def _is_ip_address(name: str) -> bool:
    bracketed = name.startswith("[")
    try:
        return (ip_address(name.strip("[]")).version == 6) == bracketed
    except ValueError:
        return False


def _is_cross_site(headers: Headers, host: _HostPort) -> bool:
    """Return whether another site's page sent the request, judging by `Sec-Fetch-Site` or `Origin`."""
    if (site := headers.get("sec-fetch-site")) is not None:
        return site not in _OWN_PAGES
    return any(not _is_same_origin(origin, host) for origin in headers.getlist("origin"))


def _is_same_origin(origin: str, host: _HostPort) -> bool:
    scheme, _, rest = origin.partition("://")
    found, default = _parse_host_port(rest), _DEFAULT_PORTS.get(scheme, "")
    return found is not None and (found.name, found.port or default) == (host.name, host.port or default)


def _is_link_navigation(headers: Headers, method: str) -> bool:
    """Whether the user followed a link to this server, so that no other page can read the answer."""
    return (
        method in ("GET", "HEAD")
        and headers.get("sec-fetch-mode") == "navigate"
        and headers.get("sec-fetch-dest") == "document"
    )
