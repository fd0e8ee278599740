"""Swagger UI at /docs, in a real browser."""

import pytest
from playwright.sync_api import expect

from support.pages.html_pages import Page
from support.running.api_world import NODES
from support.running.threaded_server import listening
from support.running.tokens import bearer, require_tokens, token_of


@pytest.fixture
def page(api, chromium):
    with listening(api.app) as url, chromium.new_context(base_url=url) as context:
        context.set_default_timeout(120_000)  # Swagger UI computes for long on a busy machine
        yield context.new_page()


def _execute(page):
    """Send the request of the open operation, and return the status code."""
    with page.expect_response(f"**/clusters/default{NODES}*") as reply:
        page.locator("button.execute").click()
    return reply.value.status


def test_try_it_out_writes_with_a_token_and_the_page_loads_only_our_document(api, page, tmp_path):
    require_tokens(api, tmp_path, ada={"namespaces": ["*"], "write": True})
    page.goto("/clusters/default/docs?url=/openapi/v2&configUrl=/version")
    requested = []
    errors = []
    page.on("request", lambda request: requested.append(request.url))
    page.on("console", lambda message: message.type == "error" and errors.append(message.text))
    page.locator("[name=token]").fill(token_of("ada"))
    page.get_by_role("button", name="Sign in").click()
    page.locator("[data-path='/ganger/v1/queue']").wait_for()
    assert page.url.endswith("?url=/openapi/v2&configUrl=/version")
    origin = page.evaluate("location.origin")
    assert {url.removeprefix(origin).partition("?")[0] for url in requested} - {"/ui/icon.svg"} == {
        "/ui/sign-in",
        "/clusters/default/docs",
        "/docs/swagger-ui.css",
        "/docs/swagger-ui-bundle.js",
        "/docs/docs.mjs",
        "/clusters/default/openapi.json",
    }

    page.locator("[data-tag='v1']").click()
    page.locator(f".opblock-post [data-path='{NODES}']").click()
    page.locator(".try-out__btn").click()
    assert _execute(page) == 401

    page.locator(".auth-wrapper .authorize").click()
    page.locator(".modal-ux input").fill(token_of("ada"))
    page.locator(".modal-ux .authorize").click()
    page.locator(".modal-ux .btn-done").click()
    assert _execute(page) == 201
    expect(page.locator(".live-responses-table")).to_contain_text("resourceVersion", timeout=60_000)
    assert len(api.get(NODES, **bearer("ada"))["items"]) == 1
    assert [error for error in errors if "status of 401" not in error] == []


def test_only_the_docs_page_allows_embedded_images(api):
    assert "img-src 'self' data:;" in api.client.get("/docs").headers["content-security-policy"]
    assert "img-src 'self';" in api.client.get("/ui").headers["content-security-policy"]


def test_the_page_links_the_licences_of_swagger_ui(api, tmp_path):
    links = Page(api.client.get("/docs").text).links
    named_by_bundle = api.client.get("/docs/swagger-ui-bundle.js").text.partition(" */")[0].split()[-1]
    require_tokens(api, tmp_path, ada={"namespaces": ["default"]})
    for file, words in {"LICENSE": "Apache License", "NOTICE": "SmartBear", named_by_bundle: "MIT"}.items():
        assert f"/docs/{file}" in links
        assert words in api.client.get(f"/docs/{file}").text


@pytest.mark.parametrize("prefix", ["", "/clusters/default"])
def test_the_web_page_links_the_docs_of_its_cluster(api, prefix):
    assert f"{prefix}/docs" in Page(api.client.get(f"{prefix}/ui/pods").text).links


def test_other_files_of_the_dependency_are_not_served(api):
    assert api.refused("GET", "/docs/__init__.py") == (404, "NotFound", "there is no file __init__.py")
