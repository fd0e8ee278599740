"""A refusal or an error keeps the header of the other pages, but only for a user who may see that."""

import re
from pathlib import Path

import pytest

from support.objects.build import node, pod
from support.pages.html_pages import Page
from support.running.api_world import Api
from support.running.tokens import bearer, require_tokens

BROWSER = {"Accept": "text/html"}

ERRORS = [
    pytest.param("/ui/namespaces/default/pods/missing?at=2", 404, id="an unknown object"),
    pytest.param("/ui/no/such/page/here/at/all?at=2", 404, id="an unknown path"),
    pytest.param("/ui/pods/a?at=2", 404, id="a path without its namespace"),
    pytest.param("/ui/report?at=2&sort=%3Cscript%3E", 400, id="a bad value"),
    pytest.param("/ui/pods?at=%3Cscript%3E&shown=2", 400, id="a mistyped time"),
]
REFUSAL = "/ui/namespaces/theirs/pods/secret?at=2"


@pytest.fixture(autouse=True)
def _cluster(api: Api) -> None:
    api.served.requests.cluster.apply([node("n1"), pod("a"), pod("secret", namespace="theirs")])


def _header_links(html: str) -> list[str]:
    return Page(re.search(r"<header>.*</header>", html, re.DOTALL)[0]).links


def _check_header(api: Api, url: str, code: int, headers: dict[str, str]) -> list[str]:
    reply = api.client.get(url, headers=headers)
    assert reply.status_code == code
    assert "<script>" not in reply.text
    assert _header_links(reply.text) == _header_links(api.client.get("/ui?at=2", headers=headers).text)
    return _header_links(reply.text)


@pytest.mark.parametrize(("url", "code"), ERRORS)
def test_error_has_the_tabs_of_its_moment(api: Api, url: str, code: int) -> None:
    assert "/ui/changes?at=2" in _check_header(api, url, code, BROWSER)


@pytest.mark.parametrize(("url", "code"), [*ERRORS, pytest.param(REFUSAL, 403, id="a refusal")])
def test_tenant_keeps_the_tabs_and_can_sign_out(api: Api, tmp_path: Path, url: str, code: int) -> None:
    require_tokens(api, tmp_path, ada={"namespaces": ["default"]})
    assert "/ui/sign-out" in _check_header(api, url, code, BROWSER | bearer("ada"))


def test_tabs_do_not_repeat_a_time_that_the_log_lacks(api: Api) -> None:
    reply = api.client.get("/ui/pods?at=999")
    assert reply.status_code == 410
    assert "/ui/changes" in _header_links(reply.text)


@pytest.mark.parametrize("url", [REFUSAL, "/ui/no/such/page/here/at/all"])
def test_user_without_rights_in_the_cluster_gets_no_tabs(api: Api, tmp_path: Path, url: str) -> None:
    require_tokens(api, tmp_path, bob={"namespaces": ["*"], "clusters": ["other"]})
    assert _header_links(api.client.get(url).text) == ["/ui"]
    assert _header_links(api.client.get(REFUSAL, headers=bearer("bob")).text) == ["/ui", "/ui/sign-out"]
