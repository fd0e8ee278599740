"""What web pages of other sites make a browser send is refused, and other programs notice nothing."""

import httpx2
import pytest
from fastapi.responses import PlainTextResponse
from fastapi.testclient import TestClient

from ganger.api.cross_site import CrossSiteGuard
from support.objects.build import pod
from support.running.api_world import GANGER_V1, PODS, Api, status_of

OTHER_SITE = (403, "Forbidden", "requests by web pages of other sites are refused")


@pytest.mark.parametrize(
    "hosts",
    [
        pytest.param("localhost localhost:8470 LOCALHOST:1 localhost. ganger.localhost", id="loopback"),
        pytest.param("127.0.0.1 127.0.0.1:8470 10.1.2.3:80", id="IPv4"),
        pytest.param("[::1] [::1]:8470 [FE80::1]:1 [fe80::1%25eth0]:1", id="IPv6"),
        pytest.param("ganger ganger.example.com Ganger.Example.com.:8470", id="given"),
    ],
)
def test_host_header_may_be_localhost_an_ip_or_a_configured_name(hosts: str) -> None:
    client = TestClient(CrossSiteGuard(PlainTextResponse("ok"), ["ganger.EXAMPLE.com", "ganger"]))
    answers = {host: client.get("/", headers={"Host": host}).text for host in hosts.split()}
    assert answers == dict.fromkeys(answers, "ok")


@pytest.mark.parametrize(
    "hosts",
    [
        pytest.param("evil.example evil.example:8470 . 2130706433", id="another"),
        pytest.param("localhost.evil.example 127.0.0.1.evil.example notlocalhost", id="loopback in part"),
        pytest.param(
            "::1 [::1 [127.0.0.1] [localhost] localhost:a a:80:80 localhost@evil.example", id="malformed"
        ),
        pytest.param("localhost,evil.example", id="several"),
    ],
)
def test_unknown_or_malformed_host_header_is_rejected_even_for_get(api: Api, hosts: str) -> None:
    for host in hosts.split():
        for path in (
            "/livez",
            "/metrics",
            "/ui",
            "/clusters/default/ui",
            PODS,
            f"{GANGER_V1}/queue",
            "/nothing",
        ):
            code, reason, message = api.refused("GET", path, headers={"Host": host})
            assert (code, reason) in [(403, "Forbidden"), (400, "BadRequest")]
            assert message.startswith(f'Host: Invalid value: "{host}": must be ')


def test_request_with_two_host_headers_returns_400(api: Api) -> None:
    request = api.client.build_request("GET", "/livez")
    several = httpx2.Headers([("Host", "localhost"), ("Host", "localhost")])
    request.headers = several
    assert status_of(api.client.send(request)) == (
        400,
        "BadRequest",
        "Host: there must be one, this request has 2",
    )


BY_A_PAGE = [
    pytest.param({"Sec-Fetch-Site": "cross-site"}, id="of another site"),
    pytest.param({"Sec-Fetch-Site": "same-site"}, id="of another server of the site"),
    pytest.param({"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "no-cors"}, id="as an image"),
    pytest.param(
        {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate", "Sec-Fetch-Dest": "iframe"},
        id="framed",
    ),
    pytest.param({"Origin": "https://evil.example"}, id="by an older browser"),
    pytest.param({"Origin": "http://localhost:3000"}, id="of another server of this machine"),
    pytest.param({"Origin": "null"}, id="of nobody"),
]


@pytest.mark.parametrize("headers", BY_A_PAGE)
def test_cross_site_request_returns_403_for_every_method(api: Api, headers: dict[str, str]) -> None:
    api.post(PODS, pod("p"))
    for method in ("GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"):
        path = PODS if method == "POST" else f"{PODS}/p"
        assert api.refused(method, path, headers=headers | {"Content-Type": "application/json"}) == OTHER_SITE
    assert api.served.cluster.log.head().position == 1


@pytest.mark.parametrize(
    "headers",
    [
        pytest.param({}, id="no browser"),
        pytest.param(
            {"Sec-Fetch-Site": "same-origin", "Origin": "null"}, id="its own page, which says no more"
        ),
        pytest.param({"Sec-Fetch-Site": "none"}, id="typed"),
        pytest.param({"Origin": "http://localhost"}, id="its own page in an older browser"),
        pytest.param({"Origin": "http://LOCALHOST:80"}, id="the same, written otherwise"),
    ],
)
def test_same_origin_requests_may_read_and_write(api: Api, headers: dict[str, str]) -> None:
    assert api.client.post(PODS, json=pod("p"), headers=headers).status_code == 201
    assert api.client.get(f"{PODS}/p", headers=headers).status_code == 200


def test_cross_site_navigation_is_allowed_for_get_but_not_post(api: Api) -> None:
    followed = {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate", "Sec-Fetch-Dest": "document"}
    assert api.client.get("/ui", headers=followed).status_code == 200
    assert api.refused("POST", f"{GANGER_V1}/replay", headers=followed) == OTHER_SITE


@pytest.mark.parametrize(
    "media_type", [None, "", "text/plain", "text/plain; a=application/json", "multipart/form-data"]
)
def test_body_with_missing_or_form_content_type_returns_415(api: Api, media_type: str | None) -> None:
    """A page of another site can send these types, or none, without a CORS preflight."""
    api.post(PODS, pod("p"))
    headers = {} if media_type is None else {"Content-Type": media_type}
    for method in ("POST", "PUT", "PATCH", "DELETE"):
        path = PODS if method == "POST" else f"{PODS}/p"
        assert api.refused(method, path, content=b"{}", headers=headers)[:2] == (415, "UnsupportedMediaType")
    assert api.refused("POST", f"{GANGER_V1}/whatif", content=b"{}", headers=headers)[0] == 415
    assert api.refused("PUT", f"{GANGER_V1}/config", content=b"{}", headers=headers)[0] == 415


def test_request_without_a_body_needs_no_content_type(api: Api) -> None:
    api.post(PODS, pod("p"))
    assert api.client.post(f"{GANGER_V1}/whatif").status_code == 200
    assert api.client.delete(f"{PODS}/p").status_code == 200
