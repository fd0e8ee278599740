"""Chooses the proxy for a server.

Source: `proxy-url` of a kubeconfig, and Go's ProxyFromEnvironment, whose NO_PROXY takes networks, too.
"""

import re
from collections.abc import Mapping
from ipaddress import ip_address, ip_network
from typing import Final
from urllib.parse import SplitResult

from ganger.sources.api_server.errors import BadKubeconfig
from ganger.sources.http_client.socks import SOCKS_SCHEMES
from ganger.sources.http_client.urls import is_loopback_host, parse_url
from ganger.text.url_masking import mask_secrets

_DEFAULT_PORTS: Final = {"http": 80, "https": 443}
_HOST_AND_PORT: Final = re.compile(r"(\[.*]|[^:]*):([0-9]+)")


def proxy_for(
    server: SplitResult, configured: str | None, environment: Mapping[str, str]
) -> SplitResult | None:
    """Return the proxy for `server`: the `configured` one, else the environment's; None for none.

    Raises BadKubeconfig for a proxy of a kind that is not supported.
    """
    url = configured
    if not url and not _bypasses_proxy(server, _env_value(environment, "no_proxy")):
        url = _env_value(environment, f"{server.scheme}_proxy")
    if not url:
        return None
    proxy = parse_url(url, ("http", "https", *SOCKS_SCHEMES))
    if proxy is None:
        raise BadKubeconfig(
            f"the proxy {mask_secrets(url)!r} is not supported: give an http://, https:// or socks5:// URL"
        )
    return proxy


def _env_value(environment: Mapping[str, str], name: str) -> str:
    return environment.get(name.upper()) or environment.get(name) or ""


def _bypasses_proxy(server: SplitResult, exceptions: str) -> bool:
    """Whether `server` is on loopback, or matches an entry of NO_PROXY."""
    host, port = server.hostname or "", server.port or _DEFAULT_PORTS[server.scheme]
    entries = exceptions.replace(",", " ").lower().split()
    return is_loopback_host(host) or any(_matches_entry(host, port, entry) for entry in entries)


def _matches_entry(host: str, port: int, entry: str) -> bool:
    """Whether an entry is `*`, or names `host`, a parent domain or its network, with `port` or with none."""
    if entry == "*":
        return True
    if with_port := _HOST_AND_PORT.fullmatch(entry):
        if with_port[2] != str(port):
            return False
        entry = with_port[1]
    try:
        return ip_address(host) in ip_network(entry.strip("[]"), strict=False)
    except ValueError:  # one of them is a name
        name = entry.removeprefix("*").removeprefix(".")
        return bool(name) and (host == name or host.endswith(f".{name}"))
