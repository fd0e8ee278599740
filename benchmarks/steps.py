"""`replay --steps` of the demo beside `replay`, and the newest page of Log in an old and a young record."""

from contextlib import ExitStack, chdir, closing
from statistics import median
from tempfile import TemporaryDirectory
from typing import Final
from urllib.request import urlopen

from benchmarks.demo_trace import DEMO_JOBS
from benchmarks.harness import THE_COST, Row, sized
from benchmarks.rejections import OLD_EVENTS, YOUNG_EVENTS, write_record
from benchmarks.startup import GANGER, usage_of
from benchmarks.workbench import cpu_s, serving
from examples import demo
from ganger.store.engine import open_store

RUNS: Final = sized(3, tiny=1)
REQUESTS: Final = sized(20, tiny=1)
"""One page is so quick that it gives mostly noise."""


def measure() -> list[Row]:
    """Measure the rows of this module."""
    with TemporaryDirectory() as folder, chdir(folder):
        return [*_measure_command(folder), _measure_page()]


def _measure_command(folder: str) -> list[Row]:
    demo.simulate_trace(DEMO_JOBS)
    command = (GANGER, "--store", demo.STORE, "replay")
    pairs = [(usage_of((*command, "--steps"), folder), usage_of(command, folder)) for _ in range(RUNS)]
    with_steps, plain = zip(*pairs, strict=True)
    cpu = median(each.seconds for each in with_steps) / median(each.seconds for each in plain)
    memory = median(each.mebibytes for each in with_steps) / median(each.mebibytes for each in plain)
    return [
        Row("P210", "`replay --steps` of the demo", "`replay`", cpu, THE_COST),
        Row("P211", "its peak memory", "`replay`", memory, THE_COST),
    ]


def _measure_page() -> Row:
    with ExitStack() as stack:
        servers = []
        for events in (OLD_EVENTS, YOUNG_EVENTS):
            with closing(open_store(f"{events}.db", create=True, durable=False)) as store:
                write_record(store, events)
            usage_of((GANGER, "--store", f"{events}.db", "db", "upgrade"), ".")  # the snapshots of a recorder
            servers.append(stack.enter_context(serving(f"{events}.db", "--read-only")))
        runs = [[_pages_cpu_s(*server) for server in servers] for _ in range(RUNS + 1)]
    old, young = map(median, zip(*runs[1:], strict=True))
    what = f"the newest page of Log, {OLD_EVENTS:,} events ({old / REQUESTS:.2f} s)"
    return Row("P212", what, f"with {YOUNG_EVENTS:,}", old / young, THE_COST)


def _pages_cpu_s(process: int, port: int) -> float:
    before = cpu_s(process)
    for _ in range(REQUESTS):
        with urlopen(f"http://127.0.0.1:{port}/ui/log") as page:
            assert b"quorum met" in page.read()
    return cpu_s(process) - before
