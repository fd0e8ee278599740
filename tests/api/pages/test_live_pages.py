"""An open page follows the log. The server is another process than the writer."""

import time
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit
from uuid import uuid4

import pytest
from playwright.sync_api import Browser, Page, Request, Route, expect

from ganger.api.errors import TooManyRequests
from ganger.domain.events import NotWatched
from ganger.domain.kube.kinds import POD
from ganger.interpreting.findings.cause_titles import cause_title
from ganger.record.writer import RecordWriter
from ganger.store.engine import open_store
from ganger.why.help_cache import HelpCache
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from support.commands.serving import TIMEOUT_S, serving
from support.objects.build import group, node, pod
from support.running.api_world import Api
from support.running.record_writing import NODE, listed_pod, seen
from support.running.tokens import bearer, write_tokens

GANG = "/namespaces/default/podgroups/g"

SHOWN_PARTS = """() => [...document.querySelectorAll("[slot]")]
    .filter(each => each.assignedSlot).map(each => each.slot).sort().join()"""
HIDE = """hidden => {
    Object.defineProperty(document, "hidden", {value: hidden, configurable: true});
    document.dispatchEvent(new Event("visibilitychange"));
}"""

expect.set_options(timeout=TIMEOUT_S * 1000 / 2)


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("live")


@pytest.fixture(scope="module")
def url(folder: Path) -> Iterator[str]:
    with serving(folder) as server:
        yield server.url


@pytest.fixture
def cluster(folder: Path, url: str) -> Iterator[Cluster]:
    """A new cluster with a gang of two, and room for one."""
    with closing(open_store(str(folder / "ganger.db"), create=False)) as store:
        opened = Cluster.open(store, uuid4().hex, clock=SystemClock())
        members = [pod(name, cpu="1", group="g") for name in "ab"]
        opened.apply([node("n1", cpu="1"), group("g", min_count=2), *members])
        yield opened


@pytest.fixture
def page(chromium: Browser, url: str) -> Iterator[Page]:
    errors: list[str] = []
    with chromium.new_context(base_url=url, viewport={"width": 900, "height": 300}) as context:
        opened = context.new_page()
        opened.on("pageerror", lambda error: errors.append(str(error)))
        yield opened
    assert errors == []


def _open(page: Page, cluster: Cluster, path: str) -> None:
    page.goto(f"/clusters/{cluster.log.stream}/ui{path}")
    expect(page.locator("#live")).to_have_text("live")


def _is_live_update(request: Request) -> bool:
    return "prefer" in request.headers


@pytest.mark.slow
def test_decisions_page_updates_rows_and_bars_and_keeps_a_row_open(page: Page, cluster: Cluster) -> None:
    _open(page, cluster, "/decisions")
    page.locator(".decisions summary").last.click()
    cluster.apply([pod("trainer", gpu=1)])
    expect(page.locator(".decisions")).to_contain_text("Pod default/trainer")
    expect(page.locator(".cause-bars")).to_contain_text(cause_title("scheduling.resourceAbsent"))
    expect(page.locator(".decisions pre:visible")).to_contain_text("PodGroup/default/g")


@pytest.mark.slow
def test_open_gang_page_shows_scheduled_before_its_slow_sections_load(page: Page, cluster: Cluster) -> None:
    _open(page, cluster, GANG)
    held: list[Route] = []
    page.route(
        page.url, lambda route: route.continue_() if _is_live_update(route.request) else held.append(route)
    )
    cluster.apply([node("n2", cpu="1")])
    expect(page.locator("h1")).to_contain_text("Scheduled")
    expect(page.locator("[slot=help]")).to_have_count(0)
    expect(page.locator("[slot=chart]")).to_be_visible()
    page.unroute(page.url)
    loaded = page.context.new_page()
    loaded.goto(page.url)
    page.wait_for_function(f"parts => ({SHOWN_PARTS})() == parts", arg=loaded.evaluate(SHOWN_PARTS))


@pytest.mark.slow
def test_open_page_updates_within_a_second_of_a_commit(page: Page, cluster: Cluster) -> None:
    """One of ten changes is enough, since other tests can keep the machine busy."""

    def seconds_until_shown(name: str) -> float:
        _open(page, cluster, GANG)
        cluster.apply([pod(name, cpu="1", group="g")])
        committed = time.monotonic()
        page.wait_for_function("name => document.body.textContent.includes(name)", arg=name)
        return time.monotonic() - committed

    assert any(seconds_until_shown(f"newcomer-{number}") < 1 for number in range(10))


@pytest.mark.slow
def test_open_page_loads_remedy_section_when_its_gang_waits_again(page: Page, cluster: Cluster) -> None:
    cluster.apply([node("n2", cpu="1")])
    _open(page, cluster, GANG)
    expect(page.locator("[slot=help]")).to_have_count(0)
    cluster.apply([pod("c", cpu="1", group="g")])
    expect(page.locator("[slot=help]")).to_be_visible()


@pytest.mark.slow
def test_live_update_preserves_focus_input_scroll_and_open_sections(page: Page, cluster: Cluster) -> None:
    _open(page, cluster, GANG)
    history = page.locator("details", has=page.locator("summary", has_text="History"))
    history.locator("summary").first.click()
    field = page.locator(".moment [name=at]")
    field.fill("yester")
    page.evaluate("scrollTo(0, 20)")
    cluster.apply([pod("newcomer", cpu="1", group="g")])
    expect(page.locator("main")).to_contain_text("newcomer")
    expect(field).to_be_focused()
    assert (field.input_value(), history.get_attribute("open")) == ("yester", "")
    assert page.evaluate("scrollY") == 20


@pytest.mark.slow
def test_burst_of_changes_causes_few_page_updates_and_preserves_focus(page: Page, cluster: Cluster) -> None:
    _open(page, cluster, "/nodes")
    link = page.get_by_role("link", name="n1", exact=True)
    link.focus()
    requests: list[Request] = []
    page.on("request", lambda request: requests.append(request))  # noqa: PLW0108 — Playwright marks handlers
    names = [f"m{number:02}" for number in range(60)]
    for name in names:
        cluster.apply([node(name)])
    expect(page.locator("tbody td:first-child")).to_have_text([*names, "n1"])
    expect(link).to_be_focused()
    assert sum(map(_is_live_update, requests)) < len(names) / 3


@pytest.mark.slow
def test_home_page_updates_live_and_preserves_its_namespace_filter(page: Page, cluster: Cluster) -> None:
    cluster.apply([pod("other", cpu="9", namespace="theirs")])
    _open(page, cluster, "?namespace=default")
    expect(page.locator("#waiting tbody a")).to_have_text(["g"])
    cluster.apply([node("n2", cpu="1")])
    expect(page.locator("#running tbody a")).to_have_text(["g"])
    expect(page.locator("#waiting")).to_have_count(0)
    expect(page.locator(".overview")).to_contain_text("job is running")


@pytest.mark.slow
def test_home_page_of_a_quiet_log_follows_the_clock_and_the_rights(page: Page, tmp_path: Path) -> None:
    admin = {"namespaces": ["*"], "write": True}
    tokens = write_tokens(tmp_path, root=admin, ada={"namespaces": ["red", "blue"]})
    with serving(tmp_path, "--no-worker", "--auth", str(tokens)) as server:
        server.client.headers.update(bearer("root"))
        for name in ("red", "blue"):
            server.post(f"/api/v1/namespaces/{name}/pods", pod(f"{name}-job", namespace=name))
        page.set_extra_http_headers(bearer("ada"))
        page.goto(f"{server.url}/ui")
        expect(page.locator("#waiting tbody a")).to_have_count(2)
        age = page.locator("[data-of=age]").first
        expect(age).not_to_have_text(age.inner_text())
        write_tokens(tmp_path, root=admin, ada={"namespaces": ["red"]})
        expect(page.locator("#waiting tbody a")).to_have_text(["red-job"])
        assert "blue" not in page.content()


@pytest.mark.slow
def test_home_page_is_loaded_again_until_its_list_has_all_events(page: Page, url: str) -> None:
    loads: list[Route] = []

    def mark_first_loads_as_behind(route: Route) -> None:
        loads.append(route)
        reply = route.fetch()
        mark = f"<p data-behind>old {len(loads)}</p>" if len(loads) <= 2 else ""
        route.fulfill(
            response=reply, body=reply.text().replace('<p class="verdict">', f'{mark}<p class="verdict">')
        )

    page.route(f"{url}/ui", mark_first_loads_as_behind)
    page.goto("/ui")
    expect(page.locator("[data-behind]")).to_have_text("old 2")
    expect(page.locator("[data-behind]")).to_have_count(0)


@pytest.mark.slow
def test_page_that_waits_for_its_parts_says_so_and_drops_the_remedies_of_an_old_verdict(
    page: Page, cluster: Cluster
) -> None:
    _open(page, cluster, GANG)
    expect(page.get_by_role("heading", name="Would help")).to_be_visible()
    page.route(page.url, lambda route: route.continue_() if _is_live_update(route.request) else None)
    cluster.delete([(POD, "default/b")])
    expect(page.get_by_text("Looking for what would help")).to_be_visible()
    expect(page.locator("#live")).to_have_text("updating")


@pytest.mark.slow
def test_chart_gets_the_update_that_came_during_a_cancelled_gesture(page: Page, cluster: Cluster) -> None:
    cluster.apply([node("n0", cpu="100m")])
    _open(page, cluster, "")
    slider = page.get_by_role("slider")
    slider.hover()
    page.mouse.down()
    cluster.apply([node("with-gpus", cpu="2", gpu=1)])
    expect(page.locator("#running")).to_be_visible()
    gpus = page.locator("time-slider .controls a", has_text="GPU")
    expect(gpus).to_have_count(0)
    slider.press("Escape")
    expect(gpus).not_to_have_count(0)


@pytest.mark.slow
def test_page_shows_the_error_of_a_fresh_load_and_recovers(page: Page, cluster: Cluster) -> None:
    _open(page, cluster, GANG)
    missing = page.url.replace("/podgroups/g", "/podgroups/missing")
    page.route(page.url, lambda route: route.fulfill(response=route.fetch(url=missing)))
    cluster.apply([node("small", cpu="100m")])
    expect(page.locator("main")).to_contain_text("not found")
    page.unroute(page.url)
    expect(page.get_by_role("heading", name="Would help")).to_be_visible()
    expect(page.locator("#live")).to_have_text("live")


def test_part_for_which_the_server_is_too_busy_is_marked_for_another_load(
    api: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: object, **__: object) -> None:
        raise TooManyRequests("busy")

    api.served.requests.cluster.apply([group("g", min_count=1), pod("a", group="g")])
    assert "data-behind" not in api.client.get(f"/ui{GANG}").text
    monkeypatch.setattr(HelpCache, "explain_with_remedies", refuse)
    assert "data-behind" in api.client.get(f"/ui{GANG}").text


@pytest.mark.slow
def test_a_hidden_tab_closes_its_stream_and_catches_up(page: Page) -> None:
    page.goto("/ui/nodes")
    expect(page.locator("#live")).to_have_text("live")
    with page.expect_event("requestfailed", lambda request: request.resource_type == "eventsource"):
        page.evaluate(HIDE, arg=True)
    assert page.request.post("/api/v1/nodes", data=node("meanwhile")).ok
    page.evaluate(HIDE, arg=False)
    expect(page.locator("main")).to_contain_text("meanwhile")


@pytest.mark.slow
def test_page_reconnects_to_a_restarted_server_with_a_shorter_log(page: Page, tmp_path: Path) -> None:
    with serving(tmp_path, "--no-worker") as first:
        first.post("/api/v1/nodes", node("a"), node("b"))
        page.goto(f"{first.url}/ui/nodes")
        expect(page.locator("#live")).to_have_text("live")
    expect(page.locator("#live")).to_have_text("reconnecting")
    with serving(tmp_path, "--no-worker", "--port", str(urlsplit(first.url).port), store="new.db") as second:
        expect(page.locator("#live")).to_have_text("live")
        second.post("/api/v1/nodes", node("restarted"))
        expect(page.locator("tbody td:first-child")).to_have_text(["restarted"])


@pytest.mark.slow
def test_page_is_marked_out_of_date_during_a_recording_gap(page: Page, folder: Path) -> None:
    with closing(open_store(str(folder / "ganger.db"), create=False)) as store:
        record = Cluster.open(store, uuid4().hex, clock=SystemClock())
        writer = RecordWriter(record, "uid", "scheduling")
        writer.write([seen(NODE), seen(listed_pod("default/p"))], {})
        _open(page, record, "/namespaces/default/pods/p")
        gap = partial(NotWatched, cause="unreachable", kinds=("pods",), since=record.clock.now())
        writer.write((), {}, [gap()])
        expect(page.locator("#live")).to_have_text("may be out of date")
        expect(page.locator(".gap")).to_contain_text("the API server was not available")
        writer.write((), {}, [gap(until=record.clock.now())])
        expect(page.locator("#live")).to_have_text("live")


@pytest.mark.parametrize("path", ["", "/decisions", "/nodes", "/nodes/n", GANG])
def test_page_subscribes_to_log_stream_unless_it_shows_a_past_moment(api: Api, path: str) -> None:
    api.served.requests.cluster.apply([node("n"), group("g", min_count=1)])
    assert 'data-stream="/ganger/v1/log?after=2' in api.client.get(f"/ui{path}").text
    assert "data-stream" not in api.client.get(f"/ui{path}?at=2").text
