"""The cluster over time in a real browser: by mouse, touch and keyboard, and without scripts."""

from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from urllib.parse import parse_qsl, urlsplit

import pytest
from playwright.sync_api import Browser, Page, expect

from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.store.engine import open_store
from ganger.store.files.importing import import_log
from support.commands.serving import serving
from support.paths import REPO

pytestmark = pytest.mark.slow

LOG = REPO / "examples" / "incidents" / "too-few-gpus.jsonl"
BEGIN = "2026-03-02T08:00:00Z"
CHART = f"/ui?from={BEGIN}&to=2026-03-02T09:39:00Z&at=2026-03-02T08:50:00Z"
"""A hundred columns of a minute, so a percent of the width is a minute."""


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    folder = tmp_path_factory.mktemp("served")
    with closing(open_store(str(folder / "ganger.db"), create=True)) as store, LOG.open("rb") as log:
        import_log(store, "default", log)
    with serving(folder, "--no-worker") as server:
        yield server.url


@pytest.fixture
def page(chromium: Browser, url: str) -> Iterator[Page]:
    """The page CHART, whose scripts must not fail."""
    errors: list[str] = []
    with chromium.new_context(base_url=url, has_touch=True) as context:
        opened = context.new_page()
        opened.on("pageerror", lambda error: errors.append(str(error)))
        opened.goto(CHART)
        yield opened
    assert errors == []


def _minutes(page: Page, *parameters: str) -> tuple[int, ...]:
    """Times in the URL, in minutes since the log begins."""
    query = dict(parse_qsl(urlsplit(page.url).query))
    since = (parse_rfc3339(query[name]) - parse_rfc3339(BEGIN) for name in parameters)
    return tuple(round(each / (60 * SECOND)) for each in since)


def _point(page: Page, percent: float) -> tuple[float, float]:
    box = page.get_by_role("slider").bounding_box()
    assert box is not None
    return box["x"] + box["width"] * percent / 100, box["y"] + box["height"] / 2


@contextmanager
def _next_page(page: Page) -> Iterator[None]:
    """Wait for the page that a gesture loads. Its slider must have the focus."""
    with page.expect_navigation():
        yield
    expect(page.get_by_role("slider")).to_be_focused()


def _drag(page: Page, begin: float, end: float) -> None:
    page.mouse.move(*_point(page, begin))
    page.mouse.down()
    page.mouse.move(*_point(page, end), steps=3)


def test_drag_shows_the_pointed_time_and_navigates_there_on_release(page: Page) -> None:
    _drag(page, 50, 10.5)
    expect(page.locator(".pointed")).to_have_text("2 Mar 08:10: 0 of 24 GPUs in use, 0 waiting")
    with _next_page(page):
        page.mouse.up()
    assert _minutes(page, "at", "from", "to") == (10, 0, 99)


def test_escape_cancels_a_drag(page: Page) -> None:
    _drag(page, 50, 10)
    page.keyboard.press("Escape")
    page.mouse.up()
    with _next_page(page):
        page.keyboard.press("ArrowRight")
    assert _minutes(page, "at") == (51,)


def test_keys_move_the_moment_and_the_chart_is_one_tab_stop(page: Page) -> None:
    page.locator("#chart-of-memory").focus()
    page.keyboard.press("Tab")
    for key, minute in (("ArrowLeft", 49), ("Home", 0), ("PageUp", 10), ("End", 99), ("PageDown", 89)):
        with _next_page(page):
            page.keyboard.press(key)
        assert _minutes(page, "at") == (minute,)
    page.keyboard.press("Tab")
    expect(page.locator("#chart-later")).to_be_focused()


def test_keys_zoom_and_move_the_window(page: Page) -> None:
    page.get_by_role("slider").focus()
    for key, window in (("+", (25, 75)), ("]", (50, 100)), ("-", (25, 124)), ("[", (0, 99))):
        with _next_page(page):
            page.keyboard.press(key)
        assert _minutes(page, "at", "from", "to") == (50, *window)
    with _next_page(page):
        page.keyboard.press("0")
    assert "from" not in page.url


def test_a_drag_with_shift_zooms(page: Page) -> None:
    page.keyboard.down("Shift")
    _drag(page, 70, 20)
    with _next_page(page):
        page.mouse.up()
    assert _minutes(page, "at", "from", "to") == (50, 20, 70)


def test_the_wheel_with_control_zooms_around_the_pointer(page: Page) -> None:
    page.mouse.move(*_point(page, 80))
    page.keyboard.down("Control")
    with _next_page(page):
        page.mouse.wheel(0, -200)
    assert _minutes(page, "at", "from", "to") == (50, 40, 90)


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize(
    ("down", "up", "expected"),
    [
        pytest.param([30.5], [30.5], (30, 0, 99), id="tap"),
        pytest.param([50], [70.5], (70, 0, 99), id="drag"),
        pytest.param([40, 60], [30, 70], (50, 25, 75), id="pinch"),
        pytest.param([40, 80], [20, 60], (50, 20, 120), id="drag with two fingers"),
    ],
)
def test_touch_gestures_select_a_time_and_zoom_or_pan_the_window(
    page: Page, down: Sequence[float], up: Sequence[float], expected: tuple[int, ...]
) -> None:
    screen = page.context.new_cdp_session(page)
    with _next_page(page):
        for event, fingers in (("touchStart", down), ("touchMove", up), ("touchEnd", ())):
            points = [dict(zip("xy", _point(page, each), strict=True)) for each in fingers]
            screen.send("Input.dispatchTouchEvent", {"type": event, "touchPoints": points})
    assert _minutes(page, "at", "from", "to") == expected


def test_the_slider_of_a_gang_begins_when_it_was_created(page: Page) -> None:
    page.goto("/ui/namespaces/research/podgroups/llama-pretrain")
    with _next_page(page):
        page.get_by_role("slider").press("Home")
    assert _minutes(page, "at") == (132,)
    with page.expect_navigation():
        page.get_by_role("link", name="next attempt").press("Enter")
    expect(page.get_by_role("link", name="next attempt")).to_be_focused()


def test_without_scripts_links_move_and_zoom(chromium: Browser, url: str) -> None:
    with chromium.new_context(java_script_enabled=False, base_url=url) as context:
        page = context.new_page()
        page.goto(CHART)
        assert not page.get_by_role("slider").is_visible()
        column = page.get_by_role("link", name="2 Mar 08:39")
        column.click()
        expect(column).to_have_attribute("aria-current", "time")
        column.press("Tab")
        with page.expect_navigation():
            page.keyboard.press("Enter")
        page.get_by_role("link", name="zoom in").click()
        assert _minutes(page, "at", "from", "to") == (40, 15, 65)
