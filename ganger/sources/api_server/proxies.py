"""Chooses the proxy for a server.

Source: `proxy-url` of a kubeconfig, and Go's ProxyFromEnvironment, whose NO_PROXY takes networks, too.
"""

from collections.abc import Mapping
from ipaddress import ip_address, ip_network
from urllib.parse import SplitResult

from ganger.domain.kube.url_masking import mask_secrets
from ganger.sources.api_server.errors import BadKubeconfig
from ganger.sources.http_client.socks import SOCKS_SCHEMES
from ganger.sources.http_client.urls import is_loopback_host, parse_url


def proxy_for(
    server: SplitResult, configured: str | None, environment: Mapping[str, str]
) -> SplitResult | None:
    """Return the proxy for `server`: the `configured` one, else the environment's; None for none.

    Raises BadKubeconfig for a proxy of a kind that is not supported.
    """
    url = configured
    if not url and not _bypasses_proxy(
        server.hostname or "", server.port, _env_value(environment, "no_proxy")
    ):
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


def _bypasses_proxy(host: str, port: int | None, exceptions: str) -> bool:
    """Whether `host` is loopback, or matches a host name, parent domain or CIDR in NO_PROXY."""
    try:
        address = ip_address(host)
    except ValueError:
        address = None
    if is_loopback_host(host):
        return True
    for each in exceptions.replace(" ", ",").lower().split(","):
        name = each.removesuffix(f":{port}").removeprefix("*").removeprefix(".")
        if each == "*" or (name and (host == name or host.endswith(f".{name}"))):
            return True
        if address is not None and "/" in name:
            try:
                if address in ip_network(name, strict=False):
                    return True
            except ValueError:
                continue
    return False
