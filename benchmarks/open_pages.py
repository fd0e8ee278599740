"""`ganger serve` under the mixed load, with and without open pages of waiting gangs in a real browser."""

import statistics
import tempfile
from pathlib import Path
from typing import Final

from playwright.sync_api import Browser, Page, expect

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.mixed_load import NODES, WAITING_GANGS, WRITES
from benchmarks.processes import FORKED
from support.commands.serving import TIMEOUT_S
from support.pages.browser import browser
from support.soak.harness import Harness
from support.soak.mixed import serving_full_cluster
from support.stores.postgres import Postgres
from support.stores.waiting import wait_for

PAGES: Final = sized(20, tiny=1)
RUNS: Final = sized(3, tiny=1)

_COUNT_UPDATES: Final = """() => performance.getEntriesByType("resource")
    .filter(each => each.initiatorType == "fetch" && each.responseStatus == 200).length"""


def measure() -> list[Row]:
    """The rows of this module. Each run has a new store, since the load makes its log grow."""
    binding_s: dict[int, list[float]] = {0: [], PAGES: []}
    intervals_s = []
    with tempfile.TemporaryDirectory() as folder, browser() as chromium:
        harness = Harness(Path(folder), Postgres, forked=FORKED)
        for count in (0, PAGES) * RUNS:
            store = harness.new_file_store()
            with serving_full_cluster(harness, store, 1, nodes=NODES, waiting=WAITING_GANGS) as load:
                pages = [_open_gang_page(chromium, load.servers[0].url, number) for number in range(count)]
                measured = load.measure(WRITES, with_readers=True)
                updates = [_count_updates(page) for page in pages]
                for page in pages:
                    page.close()
            binding_s[count].append(statistics.median(measured.binding_s))
            intervals_s += [measured.seconds / each for each in updates]
    if harness.figures.broken:
        raise AssertionError("\n".join(harness.figures.broken))
    alone_s, watched_s = map(statistics.median, binding_s.values())
    what, reference = f"{PAGES} open pages of waiting gangs", f"without them ({alone_s:.3f} s)"
    return [
        Row(
            "P320", f"{what}: from a gang's last Pod to its binding", reference, watched_s / alone_s, THE_COST
        ),
        Row("P321", f"{what}: between two updates of a page", "", statistics.median(intervals_s), " s"),
    ]


def _count_updates(page: Page) -> int:
    if sized(False, tiny=True):  # a tiny load can end before the first update
        wait_for(lambda: page.evaluate(_COUNT_UPDATES))
    updates = int(page.evaluate(_COUNT_UPDATES))
    assert updates, "a page had no update during the load"
    return updates


def _open_gang_page(chromium: Browser, url: str, number: int) -> Page:
    """Each page has its own connections, like that of another user."""
    page = chromium.new_page()
    page.goto(f"{url}/ui/namespaces/default/podgroups/waiting-{number}", timeout=TIMEOUT_S * 1000)
    expect(page.locator("#live")).to_have_text("live", timeout=TIMEOUT_S * 1000)
    return page
