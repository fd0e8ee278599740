"""The pages sign in with a token, which stays in a cookie."""

from pathlib import Path

import pytest

from support.objects.build import pod
from support.running.api_world import PODS, Api
from support.running.tokens import require_tokens, token_of

FORM = {"token": token_of("ada")}


@pytest.fixture(autouse=True)
def _with_tokens(api: Api, tmp_path: Path) -> None:
    require_tokens(api, tmp_path, ada={"namespaces": ["default"], "write": True})
    api.client.follow_redirects = False


@pytest.mark.parametrize(
    ("scheme", "origin", "secure"),
    [("http", "http", ""), ("https", "https", "; Secure"), ("http", "https", "; Secure")],
)
def test_sign_in_cookie_is_http_only_and_secure_over_https(
    api: Api, scheme: str, origin: str, secure: str
) -> None:
    reply = api.client.post(
        f"{scheme}://localhost/ui/sign-in", data=FORM, headers={"Origin": f"{origin}://localhost"}
    )
    assert (
        reply.headers["set-cookie"] == f"ganger-token={FORM['token']}; HttpOnly; Path=/; SameSite=lax{secure}"
    )


def test_sign_in_cookie_authorizes_reads_but_not_writes(api: Api) -> None:
    api.client.post("/ui/sign-in", data=FORM)
    reply = api.client.get(PODS)
    assert (reply.status_code, reply.headers["cache-control"]) == (200, "no-store")
    assert api.refused("POST", PODS, json=pod("a"))[0] == 401


def test_sign_in_redirects_only_to_the_servers_own_pages(api: Api) -> None:
    own = ["/ui/pods?at=-2h", "/clusters/a.b/ui/namespaces/a/pods/b-0"]
    others = ["", "//evil.test", "https://evil.test/ui", "/\\evil.test", "/ui/..//evil.test", "/ui?\r\nA: b"]
    for wanted in own + others:
        reply = api.client.post("/ui/sign-in", data=FORM | {"next": wanted})
        assert reply.headers["location"] == (wanted if wanted in own else "/ui")


def test_a_bad_token_or_another_site_sets_no_cookie(api: Api) -> None:
    for token, code in [("", 401), ("foreign", 401), ("ä\0", 401), ("a" * 5000, 400)]:
        assert api.client.post("/ui/sign-in", data={"token": token}).status_code == code
    assert api.refused("POST", "/ui/sign-in", data=FORM, headers={"Origin": "http://evil.test"})[0] == 403
    assert not api.client.cookies
