"""The web pages on the log of the demo, from a real server: time to the first byte, and size."""

import time
from collections.abc import Iterator
from contextlib import chdir, contextmanager
from statistics import median
from tempfile import TemporaryDirectory
from urllib.request import Request, urlopen

from benchmarks.harness import THE_COST, Row
from benchmarks.workbench import serving
from examples import demo

RUNS = 7
GANG = "/ui/namespaces/default/podgroups/kalos-192"
MOMENTS = ("", "2026-01-14T07:00:00Z", "2026-01-24T02:00:00Z")
"""Now, soon after the gang was created, and shortly before it started."""


def measure() -> list[Row]:
    """The worst of three moments."""
    with _demo_server() as url:
        slowest = max(_ratio(f"{url}{GANG}?at={at}", f"{url}/ui/decisions?at={at}") for at in MOMENTS)
        paths = ("/ui?", "/ui/decisions?", "/ui/pods?", "/ui/nodes?", f"{GANG}?", f"{GANG}?level=3&")
        largest = max(_fetch(f"{url}{path}at={at}")[1] for path in paths for at in MOMENTS) / 1_000
    return [
        Row("P30", "first byte of a gang's page", "the page Decisions", slowest, THE_COST),
        Row("P31", "the largest page, compressed", "", largest, " kB"),
    ]


@contextmanager
def _demo_server() -> Iterator[str]:
    with TemporaryDirectory() as folder, chdir(folder):
        demo.simulate_trace()
        with serving(demo.STORE, "--no-worker") as (_, port):
            yield f"http://127.0.0.1:{port}"


def _ratio(ours: str, reference: str) -> float:
    runs = [(_fetch(ours)[0], _fetch(reference)[0]) for _ in range(RUNS)]
    ours_s, reference_s = map(median, zip(*runs, strict=True))
    return ours_s / reference_s


def _fetch(url: str) -> tuple[float, int]:
    """The seconds to the first byte of the body, and its compressed size."""
    start = time.perf_counter()
    with urlopen(Request(url, headers={"Accept-Encoding": "gzip"})) as reply:
        first = reply.read(1)
        return time.perf_counter() - start, len(first + reply.read())
