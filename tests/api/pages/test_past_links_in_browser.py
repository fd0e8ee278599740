"""From a past moment, no link and no form leads to an error or to the present.

The walk opens each kind of page, and looks at the address of every link and form. It loads one of each shape.
"""

import re
from collections import deque
from collections.abc import Iterator
from compression import zstd
from contextlib import closing
from urllib.parse import parse_qsl, urlsplit

import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from ganger.store.engine import open_store
from ganger.store.files.importing import import_log
from support.commands.serving import serving
from support.paths import DATA, REPO

pytestmark = pytest.mark.slow

MOMENTS = {"simulated": "2026-03-02T10:00:00Z", "recorded": "2026-01-01T01:12:00Z"}

LINKS = """() => [...document.querySelectorAll("a[href]:not([href^='#'])")].map(each => ({
    url: new URL(each.getAttribute("href"), location).href,
    text: each.textContent.trim(),
    isTab: each.matches("header nav a"),
}))"""

FORMS = """() => [...document.forms].map(form => {
    for (const field of form.querySelectorAll("[required]")) field.value = "e";
    const target = new URL(form.action);
    target.search = new URLSearchParams(new FormData(form));
    return target.href;
})"""
"""The addresses that the forms would load, as they are filled in."""


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    folder = tmp_path_factory.mktemp("past")
    with closing(open_store(str(folder / "ganger.db"), create=True)) as store:
        with (REPO / "examples" / "incidents" / "too-few-gpus.jsonl").open("rb") as log:
            import_log(store, "simulated", log)
        with zstd.open(DATA / "stories" / "quota-wait.jsonl.zst") as log:
            import_log(store, "recorded", log)
    with serving(folder, "--no-worker") as server:
        yield server.url


@pytest.fixture
def page(chromium: Browser, url: str) -> Iterator[Page]:
    with chromium.new_context(base_url=url) as context:
        yield context.new_page()


def _query(address: str) -> dict[str, str]:
    return dict(parse_qsl(urlsplit(address).query))


def _route(address: str) -> str:
    """Return the path without names and positions, such as `/ui/pods/*`."""
    path = re.sub(r"^/clusters/[^/]+|/namespaces/[^/]+", "", urlsplit(address).path)
    return re.sub(r"^(/ui/[^/]+|/ganger/v1/[^/]+)/[^/]+", r"\1/*", path)


def _shape(source: str, target: str) -> tuple[object, ...]:
    """Two links have one shape if they join the same routes, and change the same parameters."""
    if _route(source) != _route(target):
        return _route(source), _route(target), "at" in _changed(source, target)
    return _route(target), _changed(source, target)


def _changed(source: str, target: str) -> frozenset[str]:
    return frozenset(name for name, _ in _query(target).items() - _query(source).items())


class Walk:
    """Visits the pages of one cluster, and collects the `faults`."""

    def __init__(self, page: Page, start: str) -> None:
        self.faults: set[str] = set()
        self.routes: set[str] = set()
        self._page = page
        self._root = urlsplit(start).path
        self._shapes: set[object] = set()
        self._ahead = deque([("the start", start)])
        while self._ahead:
            self._visit(*self._ahead.popleft())

    def _is_new(self, shape: object) -> bool:
        is_new = shape not in self._shapes
        self._shapes.add(shape)
        return is_new

    def _is_page(self, address: str) -> bool:
        path = urlsplit(address).path
        return path.startswith(self._root) and not path.endswith(".csv")

    def _visit(self, link: str, address: str) -> None:
        if not self._is_new(address):
            return
        # The status and the address do not depend on the slow parts.
        reply = self._page.request.get(address, headers={"Prefer": "return=minimal"})
        here = reply.url
        if reply.status != 200:
            self.faults.add(f"{link}: {reply.status} for {address}")
        elif self._is_page(here) and "at" not in _query(here):
            self.faults.add(f"{link}: it ends in the present")
        elif self._is_page(here) and self._is_new(("opened", _route(here), _query(here).get("by") == "job")):
            self.routes.add(_route(here))
            self._page.goto(here)
            self._look_at_links(here)
            self._submit_forms(here)

    def _look_at_links(self, here: str) -> None:
        for link in self._page.evaluate(LINKS):
            target, at = link["url"], _query(link["url"]).get("at")
            name = f"{_route(here)} -> {_route(target)}"
            if link["text"] == "now":
                continue
            if self._is_page(target) and at is None:
                self.faults.add(f"{name}: it has no moment")
            elif link["isTab"] and at != _query(here)["at"]:
                self.faults.add(f"{name}: the tab has another moment")
            elif self._is_new(_route(target) if link["isTab"] else _shape(here, target)):
                self._ahead.append((name, target))

    def _submit_forms(self, here: str) -> None:
        for target in self._page.evaluate(FORMS):
            name = f"a form of {_route(here)} -> {_route(target)}"
            if _query(target).get("at") != _query(here)["at"]:
                self.faults.add(f"{name}: it has another moment")
            elif self._is_new(("form", _route(target), *_query(target))):
                self._ahead.append((name, target))


def _submit(form: Locator) -> int:
    with form.page.expect_navigation() as navigation:
        form.evaluate("form => form.requestSubmit()")
    return navigation.value.status


@pytest.mark.parametrize("cluster", MOMENTS)
def test_links_and_forms_keep_the_moment_and_lead_to_a_page(page: Page, cluster: str) -> None:
    walk = Walk(page, f"/clusters/{cluster}/ui?at={MOMENTS[cluster]}")
    assert sorted(walk.faults) == []
    assert walk.routes >= {"/ui/changes", "/ui/find", "/ui/log/*", "/ui/nodes/*", "/ui/podgroups/*"}


@pytest.mark.parametrize(
    ("path", "field", "typed", "meant"),
    [
        pytest.param("", "at", "9:30", "2026-03-02T09:30:00Z", id="earlier on that day"),
        pytest.param("/nodes", "at", "23:00", "2026-03-02T23:00:00Z", id="later on that day"),
        pytest.param("/report", "until", "9:30", "2026-03-02T09:30:00Z", id="the end of a period"),
        pytest.param("/changes", "since", "9:30", "2026-03-02T09:30:00Z", id="the start of a period"),
        pytest.param("/decisions", "since", "23:00", "2026-03-01T23:00:00Z", id="a start before midnight"),
        pytest.param("", "object", "9:30", "2026-03-02T09:30:00Z", id="in the search field"),
        pytest.param("", "at", "3 Mar 2026 9:30", "2026-03-03T09:30:00Z", id="with its own day"),
    ],
)
def test_a_typed_time_stays_on_the_day_of_the_page(
    page: Page, path: str, field: str, typed: str, meant: str
) -> None:
    page.goto(f"/clusters/simulated/ui{path}?at={MOMENTS['simulated']}")
    box = page.locator(f"input[name={field}]:visible")
    box.fill(typed)
    assert _submit(page.locator("form", has=box)) == 200
    assert _query(page.url) == {"at": MOMENTS["simulated"], "at" if field == "object" else field: meant}
    expect(page.locator("main")).to_contain_text("The past:")
