"""Connections to an API server through proxies, and when there is none."""

from pathlib import Path
from urllib.parse import urlsplit

import pytest

from ganger.sources.api_server.errors import BadKubeconfig, Unreachable
from ganger.sources.api_server.opening import open_live_cluster_source
from ganger.sources.api_server.proxies import proxy_for
from support.api_servers.mock_proxy import proxy
from support.api_servers.scripted_api_server import ScriptedApiServer, ca_entry, write_kubeconfig

PROXY = {"HTTPS_PROXY": "http://proxy:3128", "http_proxy": "plain:80"}


@pytest.mark.parametrize(
    ("server", "given", "no_proxy", "expected"),
    [
        pytest.param("https://api.example.com", None, "", "http://proxy:3128", id="environment"),
        pytest.param("http://api.example.com", None, "", "http://plain:80", id="by scheme"),
        pytest.param("https://api.example.com", "socks5://a:1", "*", "socks5://a:1", id="proxy-url"),
        pytest.param("https://api.example.com", None, "x, example.com", None, id="a domain above"),
        pytest.param("https://api.example.com", None, ".example.com", None, id="a domain with a dot"),
        pytest.param("https://myexample.com", None, "example.com", "http://proxy:3128", id="another domain"),
        pytest.param("https://10.1.2.3:6443", None, "10.0.0.0/8", None, id="a network"),
        pytest.param("https://11.1.2.3:6443", None, "10.0.0.0/8,a/b", "http://proxy:3128", id="another"),
        pytest.param("https://10.1.2.3:6443", None, "10.1.2.3:6443", None, id="a port"),
        pytest.param("https://api.example.com", None, "example.com:443", None, id="the port of https"),
        pytest.param("http://api.example.com", None, "example.com:80", None, id="the port of http"),
        pytest.param("https://api.example.com", None, "example.com:80", "http://proxy:3128", id="other port"),
        pytest.param("https://10.1.2.3", None, "10.1.2.3:443", None, id="an address with that port"),
        pytest.param("https://[fd00::1]", None, "[fd00::1]:443", None, id="IPv6 with a port"),
        pytest.param("https://[fd00::1]:6443", None, "FD00:0::1", None, id="IPv6 in another spelling"),
        pytest.param("https://[fd00::1]", None, "fd00::1:443", "http://proxy:3128", id="IPv6 and no port"),
        pytest.param("https://api.example.com", None, "*", None, id="all"),
        pytest.param("https://127.0.0.1:6443", None, "", None, id="this machine"),
        pytest.param("https://localhost:6443", None, "", None, id="this machine by name"),
    ],
)
def test_proxy_is_chosen_by_proxy_url_environment_and_no_proxy(
    server: str, given: str | None, no_proxy: str, expected: str | None
) -> None:
    found = proxy_for(urlsplit(server), given, {**PROXY, "NO_PROXY": no_proxy})
    assert (found and found.geturl()) == expected


def test_proxy_url_with_unsupported_scheme_is_rejected() -> None:
    with pytest.raises(BadKubeconfig, match="give an http://, https:// or socks5:// URL"):
        proxy_for(urlsplit("https://a"), "ftp://b", {})


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("scheme", ["http", "https", "socks5", "socks5h"])
@pytest.mark.parametrize("which", ["server", "tls_server"])
def test_a_cluster_is_read_through_a_proxy(
    request: pytest.FixtureRequest, tmp_path: Path, scheme: str, which: str
) -> None:
    server = request.getfixturevalue(which)
    with proxy(scheme, server.port, login="u:p/ő") as running:
        cluster = {"proxy-url": f"{scheme}://u:p%2F%C5%91@{running.address}", **ca_entry()}
        with open_live_cluster_source(
            kubeconfig=write_kubeconfig(tmp_path, server.url, cluster=cluster)
        ) as source:
            assert len(list(source.moments)) == 8
    assert running.asked == [f"127.0.0.1:{server.port}"]
    if which == "tls_server":
        assert not any("proxy-authorization" in each.headers for each in server.requests)


@pytest.mark.parametrize(
    ("scheme", "trusts", "reason"),
    [
        ("http", True, "403 Forbidden"),
        ("https", True, "403 Forbidden"),
        ("https", False, "its certificate is not valid"),
        ("socks5", True, "does not accept the user and password"),
    ],
)
def test_proxy_failure_error_names_the_proxy_and_masks_its_password(
    tls_server: ScriptedApiServer, tmp_path: Path, scheme: str, trusts: bool, reason: str
) -> None:
    with proxy(scheme, tls_server.port) as running:
        cluster = {"proxy-url": f"{scheme}://u:wrong@{running.address}", **(ca_entry() if trusts else {})}
        opened = open_live_cluster_source(
            kubeconfig=write_kubeconfig(tmp_path, tls_server.url, cluster=cluster)
        )
        with (
            pytest.raises(Unreachable, match=rf"the proxy {scheme}://u:\*+@{running.address}: .*{reason}"),
            opened,
        ):
            pass


def test_untrusted_certificate_behind_proxy_is_attributed_to_the_server(
    tls_server: ScriptedApiServer, tmp_path: Path
) -> None:
    with proxy("http", tls_server.port) as running:
        cluster = {"proxy-url": f"http://u:p@{running.address}"}
        opened = open_live_cluster_source(
            kubeconfig=write_kubeconfig(tmp_path, tls_server.url, cluster=cluster)
        )
        with pytest.raises(Unreachable, match=r"'prod'\) has a certificate of an authority"), opened:
            pass
