"""Every kind of page in a real browser: on a desk and on a phone, dark and light."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Literal, NamedTuple

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Browser, Page, expect

from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.store.engine import open_store
from ganger.store.files.importing import import_log
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.commands.serving import serving
from support.paths import REPO
from support.running.tokens import token_of, write_tokens
from support.suite.rounds import rounds

pytestmark = pytest.mark.slow

INCIDENTS = REPO / "examples" / "incidents"
TREE, GANG, RACK = "part-too-big", "too-few-gpus", "full-rack"
CHANGED = "ran-yesterday"

QUEUES = INCIDENTS.parent / "clusters" / "kueue-lent.json"
PAGES = [
    f"/clusters/{TREE}/ui",
    f"/clusters/{TREE}/ui/decisions",
    f"/clusters/{TREE}/ui/podgroups",
    f"/clusters/{TREE}/ui/nodes",
    f"/clusters/{TREE}/ui/namespaces/agents/compositepodgroups/ray-ppo",
    f"/clusters/{GANG}/ui/namespaces/research/podgroups/llama-pretrain",
    f"/clusters/{GANG}/ui/namespaces/research/podgroups/llama-pretrain?level=3&at=-1s",
    f"/clusters/{GANG}/ui/namespaces/search/podgroups/embeddings",
    f"/clusters/{GANG}/ui/nodes/a100-1",
    f"/clusters/{GANG}/ui/services",
    f"/clusters/{GANG}/ui/find?object=e",
    f"/clusters/{GANG}/ui/find?object=lama-pretain",
    "/ui/clusters",
    f"/clusters/{GANG}/ui?at=2026-03-02T10:00:00Z",
    f"/clusters/{GANG}/ui/namespaces/research/pods/llama-pretrain-0",
    f"/clusters/{GANG}/ui/namespaces/research/podgroups/llama-pretrain/whatif?change=delete",
    "/clusters/queues/ui/quota",
    "/clusters/queues/ui/why",
    "/clusters/queues/ui/report?by=job",
    f"/clusters/{GANG}/ui/report",
    f"/clusters/{CHANGED}/ui/changes?all=true",
    f"/clusters/{CHANGED}/ui/changes/30",
    f"/clusters/{CHANGED}/ui/log/30",
    f"/clusters/{TREE}/ui/log",
    f"/clusters/{CHANGED}/ui/log?before=20",
    f"/clusters/{GANG}/ui/namespaces/research/podgroups/llama-pretrain?at=1&from=2026-03-02T08:00:00Z",
]
WAITING = PAGES[5]
WITH_COMMANDS = f"/clusters/{CHANGED}/ui/namespaces/lab/podgroups/nightly"


class Screen(NamedTuple):
    width: int
    height: int
    mode: Literal["dark", "light"]


SCREENS = [Screen(*size, mode) for size in ((1440, 900), (390, 844)) for mode in ("dark", "light")]

UNFOLD = """() => document.querySelectorAll("details").forEach(each => each.open = true)"""

CUT_OFF = """() => [...document.querySelectorAll("body *")]
    .filter(each => each.scrollWidth > each.clientWidth + 1 && getComputedStyle(each).overflowX != "visible")
    .map(each => each.outerHTML.slice(0, 200))"""
"""The elements that do not show all of their width. An input may: its text is the user's."""


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """A server with four incidents, each as a cluster, and a cluster with queues."""
    folder = tmp_path_factory.mktemp("served")
    with closing(open_store(str(folder / "ganger.db"), create=True)) as store:
        for name in (TREE, GANG, RACK, CHANGED):
            with (INCIDENTS / f"{name}.jsonl").open("rb") as log:
                import_log(store, name, log)
        clock = VirtualClock(0)
        with open_file_source(QUEUES, QUEUES.name, ReadTally()) as source:
            assert write_sources_to_log(Cluster.open(store, "queues", clock=clock), clock, [source]) == []
    with serving(folder, "--no-worker") as server:
        yield server.url


@pytest.mark.parametrize("screen", SCREENS, ids=lambda screen: f"{screen.width}-{screen.mode}")
@pytest.mark.slow(ci_one_in=6)
def test_pages_have_no_overflow_console_error_or_accessibility_violation(
    chromium: Browser, url: str, screen: Screen
) -> None:
    size = {"width": screen.width, "height": screen.height}
    wrong: dict[str, object] = {}
    with chromium.new_context(viewport=size, color_scheme=screen.mode, base_url=url) as context:
        page = context.new_page()
        said: list[str] = []
        page.on("console", lambda message: said.append(message.text))
        page.on("pageerror", lambda error: said.append(str(error)))
        for path in PAGES[:: rounds(4, full=1)]:
            reply = page.goto(path)
            assert reply is not None
            page.evaluate(UNFOLD)
            found = [*said[not reply.ok :], *page.evaluate(CUT_OFF), *_axe_violations(page)]
            said.clear()
            if page.evaluate("document.documentElement.scrollWidth") > screen.width:
                found.append("it scrolls sideways")
            if found:
                wrong[path] = found
    assert wrong == {}


def test_pages_are_fully_visible_without_scripts_at_200_percent_zoom(chromium: Browser, url: str) -> None:
    size = {"width": 721, "height": 450}  # a desk at 200 %, just too wide for the layout of a phone
    with chromium.new_context(viewport=size, java_script_enabled=False, base_url=url) as context:
        page = context.new_page()
        for path in PAGES[:: rounds(5, full=1)]:
            page.goto(path)
            page.evaluate(UNFOLD)
            assert page.evaluate(
                "[...document.querySelectorAll('[slot]')].every(each => each.checkVisibility())"
            ), path
            assert page.evaluate(CUT_OFF) == [], path
            assert page.evaluate("document.documentElement.scrollWidth") <= size["width"], path


@pytest.mark.parametrize("is_secure", [True, False], ids=["https", "http"])
def test_copy_button_puts_kubectl_commands_on_the_clipboard(
    chromium: Browser, url: str, is_secure: bool
) -> None:
    with chromium.new_context(base_url=url, permissions=["clipboard-read", "clipboard-write"]) as context:
        page = context.new_page()
        page.goto(WITH_COMMANDS)
        page.evaluate("() => { window.kept = navigator.clipboard; }")
        if not is_secure:
            page.evaluate("() => { delete Navigator.prototype.clipboard; }")
        first = page.locator(".commands").first
        first.get_by_role("button", name="Copy").click()
        first.get_by_role("button", name="Copied").wait_for()
        copied = page.evaluate("() => kept.readText()")
        assert copied.startswith("kubectl ")
        assert copied == first.locator("pre").text_content()


def test_navigation_bar_fits_in_one_row_on_a_desktop_screen(chromium: Browser, url: str) -> None:
    with chromium.new_context(viewport={"width": 1280, "height": 800}, base_url=url) as context:
        page = context.new_page()
        page.goto("/clusters/queues/ui")
        boxes = [each.bounding_box() for each in page.locator("header :is(a, input, button)").all()]
        assert max(box["y"] for box in boxes) < min(box["y"] + box["height"] for box in boxes)


def test_commands_show_without_scripts(chromium: Browser, url: str) -> None:
    with chromium.new_context(java_script_enabled=False, base_url=url) as context:
        page = context.new_page()
        page.goto(WITH_COMMANDS)
        assert page.locator(".commands pre").first.is_visible()
        assert not page.locator(".commands button").first.is_visible()


def test_sign_in_returns_to_requested_page_and_sign_out_clears_cookie(
    chromium: Browser, tmp_path: Path
) -> None:
    tokens = write_tokens(tmp_path, ada={"namespaces": ["a"]})
    with serving(tmp_path, "--auth", str(tokens)) as server, chromium.new_context() as context:
        page, wanted = context.new_page(), f"{server.url}/ui/pods?after=a"
        page.goto(wanted)
        for user in ("unknown", "ada"):
            assert _axe_violations(page) == []
            page.get_by_label("token").fill(token_of(user))
            with page.expect_navigation():
                page.get_by_role("button", name="Sign in").click()
        assert (page.url, page.evaluate("document.cookie")) == (wanted, "")
        page.locator("#live[data-state=live]").wait_for()
        for role in ("link", "button"):
            assert _axe_violations(page) == []
            with page.expect_navigation():
                page.get_by_role(role, name="Sign out").click()
        assert context.cookies() == []


def _axe_violations(page: Page) -> list[str]:
    """Return the violations of WCAG and good practice that axe finds."""
    found = Axe().run(page).response["violations"]
    return [f"{each['id']}: {node['html'][:200]}" for each in found for node in each["nodes"][:2]]


@pytest.mark.slow(ci_one_in=2)
@pytest.mark.parametrize(("width", "height"), [(1280, 720), (390, 664)], ids=["laptop", "phone"])
def test_verdict_and_cause_or_first_remedy_are_visible_without_scrolling_or_scripts(
    chromium: Browser, url: str, width: int, height: int
) -> None:
    """The height of the phone is what its browser leaves for the page. There, the cause comes first."""
    outlooks = {
        WAITING: "cannot start",
        f"/clusters/{GANG}/ui/namespaces/research/pods/llama-pretrain-0": "cannot start",
        f"/clusters/{TREE}/ui/namespaces/agents/compositepodgroups/ray-ppo": "cannot start",
        "/clusters/queues/ui/namespaces/research/jobs/train": "waiting",
    }
    size = {"width": width, "height": height}
    with chromium.new_context(viewport=size, java_script_enabled=False, base_url=url) as context:
        page = context.new_page()
        for path, outlook in outlooks.items():
            page.goto(path)
            assert not page.get_by_text("Looking for what would help").is_visible()
            verdict = page.locator(".verdict:visible")
            assert outlook in verdict.inner_text().lower()
            result = page.locator(".helps li > .faint").first  # it ends the sentence of the remedy
            above, below = verdict.bounding_box(), result.bounding_box()
            cause = page.locator(".clauses:visible").bounding_box()
            assert above["y"] < cause["y"] < min(below["y"], height - 2 * below["height"]), path
            assert width < 600 or below["y"] < height - below["height"], path


def test_further_remedies_unfold_without_scripts(chromium: Browser, url: str) -> None:
    with chromium.new_context(java_script_enabled=False, base_url=url) as context:
        page = context.new_page()
        path = f"/clusters/{TREE}/ui/namespaces/agents/compositepodgroups/ray-ppo"
        told = page.request.get(path.replace("/ui/", "/ganger/v1/") + "/why").json()["wouldHelp"]
        first = [each for each in told if each["level"] == 1]
        assert 0 < len(first) < len(told)
        page.goto(path)
        assert page.locator(".helps li:visible").count() == len(first)
        page.locator(".help summary").click()
        assert page.locator(".helps li:visible").count() == len(told)


@pytest.mark.parametrize("width", [1280, 390])
def test_page_shows_cannot_start_when_only_the_remedy_search_proves_it(
    chromium: Browser, url: str, width: int
) -> None:
    """Its running member has chosen a rack. Only the search shows that waiting is in vain there."""
    with chromium.new_context(viewport={"width": width, "height": 720}, base_url=url) as context:
        page = context.new_page()
        page.goto(f"/clusters/{RACK}/ui/namespaces/vision/podgroups/allreduce")
        expect(page.locator(".verdict:visible")).to_contain_text("cannot start")
