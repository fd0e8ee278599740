"""The web pages from a real server: time and size on the log of the demo, and the cpu of a large cluster."""

import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import chdir, contextmanager
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from urllib.request import Request, urlopen

from benchmarks.busy_dump import write_dump
from benchmarks.demo_trace import DEMO_JOBS
from benchmarks.harness import THE_COST, Row, sized
from benchmarks.processes import start
from benchmarks.startup import GANGER, usage_of
from benchmarks.workbench import cpu_s, serving
from examples import demo
from support.commands.forking import pid_of

RUNS = sized(7, tiny=1)
STARTS = sized(5, tiny=1)
GANG = "/ui/namespaces/default/podgroups/kalos-192"
MOMENTS = sized(("", "2026-01-14T07:00:00Z", "2026-01-24T02:00:00Z"), tiny=("",))
"""Now, soon after the gang was created, and shortly before it started."""


def measure() -> list[Row]:
    """The worst of three moments."""
    with _demo_server() as url:
        slowest = max(_ratio(f"{url}{GANG}?at={at}", f"{url}/ui/podgroups?at={at}") for at in MOMENTS)
        paths = ("/ui?", "/ui/decisions?", "/ui/pods?", "/ui/nodes?", f"{GANG}?", f"{GANG}?level=3&")
        largest = max(_fetch(f"{url}{path}at={at}")[1] for path in paths for at in MOMENTS) / 1_000
    return [
        Row("P30", "first byte of a gang's page", "the page PodGroups", slowest, THE_COST),
        Row("P31", "the largest page, compressed", "", largest, " kB"),
        *first_page(),
    ]


def first_page() -> list[Row]:
    """The cpu for the whole first page of 5,000 nodes and 501 waiting gangs: the first time, and again."""
    with TemporaryDirectory() as folder:
        write_dump(file := Path(folder, "5000.json"), sized(5000, tiny=20))
        command = (GANGER, "why", "-A", "-f", file.name)
        runs = [(usage_of(command, folder).seconds, *_pages_of(file)) for _ in range(STARTS)]
    why_s, start_s, again = map(median, zip(*runs, strict=True))
    first = start_s / why_s
    return [
        Row("P86", "`ganger ui -f` with its first page, 5,000 nodes", "`why -A -f`", first, THE_COST),
        Row("P87", "that page again", "`why -A` from the same server", again, THE_COST),
    ]


def _pages_of(file: Path) -> tuple[float, float]:
    """The seconds of cpu from the start of `ganger ui` to its first page; then a page against `why -A`."""
    command = [sys.executable, "-c", GANGER, "ui", "--no-browser", "-f", str(file)]
    with start(command, stdout=subprocess.PIPE, text=True) as server:

        def cpu_of(url: str) -> float:
            before = cpu_s(pid_of(server))
            _fetch(url)
            return cpu_s(pid_of(server)) - before

        try:
            assert server.stdout is not None
            root = server.stdout.readline().strip().removesuffix("/ui")
            page = f"{root}/ui?check=all"  # else a slow machine would check fewer jobs
            _fetch(page)
            return cpu_s(pid_of(server)), cpu_of(page) / cpu_of(f"{root}/ganger/v1/why")
        finally:
            server.terminate()


@contextmanager
def _demo_server() -> Iterator[str]:
    with TemporaryDirectory() as folder, chdir(folder):
        demo.simulate_trace(DEMO_JOBS)
        with serving(demo.STORE, "--no-worker") as (_, port):
            yield f"http://127.0.0.1:{port}"


def _ratio(ours: str, reference: str) -> float:
    runs = [(_fetch(ours)[0], _fetch(reference)[0]) for _ in range(RUNS)]
    ours_s, reference_s = map(median, zip(*runs, strict=True))
    return ours_s / reference_s


def _fetch(url: str) -> tuple[float, int]:
    """The seconds to the first byte of the body, and its compressed size."""
    began = time.perf_counter()
    with urlopen(Request(url, headers={"Accept-Encoding": "gzip"})) as reply:
        first = reply.read(1)
        return time.perf_counter() - began, len(first + reply.read())
