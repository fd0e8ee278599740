"""What web pages of other sites make a browser send is refused, and other programs notice nothing."""

import json
import queue

import httpx2
import pytest
from fastapi.responses import HTMLResponse, PlainTextResponse
from fastapi.testclient import TestClient
from playwright.sync_api import Browser

from ganger.api.cross_site import CrossSiteGuard
from support.objects.build import pod
from support.running.api_world import GANGER_V1, PODS, Api, status_of
from support.running.threaded_server import listening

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


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    "headers",
    [
        {"Origin": "http://localhost"},
        {"Sec-Fetch-Site": "same-origin"},
        {"Content-Type": "", "Origin": "http://localhost"},
        {"Content-Type": "text/plain"},
        {"Content-Type": "text/plain; a=application/json"},
        {"Content-Type": "multipart/form-data"},
    ],
    ids=str,
)
def test_body_of_a_form_or_of_a_browser_without_a_type_returns_415(api: Api, headers: dict[str, str]) -> None:
    """A page of another site can send these types, or none, without a CORS preflight."""
    api.post(PODS, pod("p"))
    for method in ("POST", "PUT", "PATCH", "DELETE"):
        path = PODS if method == "POST" else f"{PODS}/p"
        assert api.refused(method, path, content=b"{}", headers=headers)[:2] == (415, "UnsupportedMediaType")
    assert api.refused("POST", f"{GANGER_V1}/whatif", content=b"{}", headers=headers)[0] == 415
    assert api.refused("PUT", f"{GANGER_V1}/config", content=b"{}", headers=headers)[0] == 415


def test_request_without_a_body_needs_no_content_type(api: Api) -> None:
    api.post(PODS, pod("p"))
    assert api.client.post(f"{GANGER_V1}/whatif").status_code == 200
    assert api.client.delete(f"{PODS}/p").status_code == 200


def test_body_of_another_program_without_a_type_is_read_as_json(api: Api) -> None:
    assert api.client.post(PODS, content=json.dumps(pod("p"))).status_code == 201
    assert api.refused("POST", PODS, content=b"kind: Pod")[:2] == (400, "BadRequest")


SEND_WITHOUT_A_TYPE = [
    "fetch(url, {method: 'POST', mode: 'no-cors', body: new Blob([body])})",
    "fetch(url, {method: 'POST', mode: 'no-cors', body: new Blob([body]), referrerPolicy: 'no-referrer'})",
    "navigator.sendBeacon(url, new Blob([body]))",
]


def test_a_page_of_another_site_cannot_write_in_a_real_browser(api: Api, chromium: Browser) -> None:
    answers = queue.SimpleQueue()  # the browser hides them from the page

    async def recording_app(scope, receive, send):
        async def record(message):
            if message["type"] == "http.response.start":
                answers.put((scope["method"], dict(scope["headers"]).get(b"content-type"), message["status"]))
            await send(message)

        await api.app(scope, receive, record)

    with (
        listening(recording_app) as url,
        listening(HTMLResponse("<title>Another site</title>")) as other_url,
        chromium.new_page() as page,
    ):
        page.goto(other_url.replace("127.0.0.1", "localhost"))
        for call in SEND_WITHOUT_A_TYPE:
            page.evaluate(f"([url, body]) => void {call}", [url + PODS, json.dumps(pod("p"))])
            assert answers.get(timeout=60) == ("POST", None, 403), call
    assert api.served.cluster.log.head().position == 0
