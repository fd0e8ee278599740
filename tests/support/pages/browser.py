"""A real Chromium: Debian's, or another one that is installed. Playwright downloads none."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager

from playwright.sync_api import Browser, sync_playwright

NAMES = ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome", "google-chrome-stable")
"""The first has no user interface of its own, so it opens a page for a third of the CPU."""

FEATURES = (
    # Chromium turns its allocator GWP-ASan on in a few starts, at random. That can give a string an odd
    # address. fontconfig 2.14 reads an odd address as an offset, and the whole browser ends with SIGSEGV.
    "GwpAsanMalloc:ProcessSamplingProbability/0",
    "GwpAsanPartitionAlloc:ProcessSamplingProbability/0",
    # Playwright enables these, but Chromium reads only the last --enable-features.
    "CDPScreenshotNewSurface",
    "SkipListAccountsWithoutGaiaCookies",
)


class NoBrowser(Exception):
    """This machine has no Chromium."""


@contextmanager
def browser() -> Iterator[Browser]:
    """A browser without a window. Raises NoBrowser.

    While it is open, this thread has a running event loop: `asyncio.run` fails. So no session keeps it.
    """
    path = next(filter(None, map(shutil.which, NAMES)), None)
    if path is None:
        raise NoBrowser(f"no browser: none of {', '.join(NAMES)} is installed")
    flags = [f"--enable-features={','.join(FEATURES)}"]
    with (
        sync_playwright() as playwright,
        playwright.chromium.launch(executable_path=path, args=flags) as chromium,
    ):
        yield chromium
