"""The demo: jobs of a real GPU cluster are scheduled, and the gang that waited longest is audited.

It shows the gang's rejection, fetches its history over REST, and replays the log. It exits with 0 only if
all gangs started, the history has the rejection, and the replay repeated each decision.
"""

import json
import re
import subprocess
import sys
import textwrap
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from ganger.cli.console import StderrDisplay
from ganger.cli.main import run as ganger
from ganger.questions.open_cluster import open_for_writing
from ganger.questions.settings import DEFAULT_CLUSTER, Settings
from ganger.simulate.simulate import SimulationSummary, simulate
from ganger.simulate.traces import read_trace
from ganger.worker.clocks import VirtualClock

TRACE = Path(__file__).parent / "traces" / "acme-kalos-2023"
STORE = "demo.db"
NODES = 160
SPEEDUP = 4
"""How much faster than recorded the jobs arrive: as recorded, 160 nodes are never full."""

ALL_JOBS = slice(None)
BUSY_JOBS = slice(180, 200)
"""A short part of the trace in which a gang has to wait for more than a day."""

SUCCESS, NOT_RUNNING = 0, 1
WIDTH = 100
TIMEOUT_S = 120


class StepFailed(Exception):
    """A step of the demo did not have the expected result."""


def main() -> int:
    """Run the demo in the current folder, and return its exit code."""
    try:
        name, position = _schedule()
        print(f"\n1. The gang {name} waited longest. Why was it rejected at position {position} of the log?")
        _run_ganger("why", f"podgroup/{name}", "--at", str(position), expected=NOT_RUNNING)
        print("\n2. What happened to it? The REST API has its history.")
        _show_history(name, position)
        print("\n3. Can this be reproduced? A replay makes each decision in the log again.")
        _run_ganger("replay", expected=SUCCESS)
    except StepFailed as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    print(
        "\nAll checks passed. Try next:\n"
        f"  .venv/bin/ganger --store {STORE} replay --for {name}  # each step of its wait\n"
        f"  .venv/bin/ganger --store {STORE} serve --read-only"
        f"  # open http://127.0.0.1:8470/ui?at={position}"
    )
    return 0


def simulate_trace(jobs: slice = ALL_JOBS) -> SimulationSummary:
    """Schedule the trace, or some of its jobs, into a new store in the current folder."""
    for suffix in ("", "-wal", "-shm"):
        with suppress(FileNotFoundError):
            Path(STORE + suffix).unlink()
    trace = read_trace(TRACE)
    trace = replace(trace, jobs=trace.jobs[jobs])
    clock = VirtualClock(0)
    settings = Settings(store=STORE, cluster=DEFAULT_CLUSTER)
    with (
        open_for_writing(settings, clock=clock, durable=False) as cluster,
        StderrDisplay().show_progress("simulating") as bar,
    ):
        return simulate(cluster, clock, trace, nodes=NODES, speedup=SPEEDUP, progress=bar)


def _schedule() -> tuple[str, int]:
    """Schedule the busy jobs. Return the gang that waited longest and the position of its first rejection."""
    print(f"ganger schedules a busy part of {TRACE.name}, the trace of a real GPU cluster.")
    print(
        f"It simulates {NODES} nodes with 8 GPUs each, and jobs arrive {SPEEDUP} times as fast as recorded."
    )
    summary = simulate_trace(BUSY_JOBS)
    jobs = f"{summary.jobs} jobs: {summary.jobs - summary.gangs} single Pods and {summary.gangs} gangs"
    print(f"{jobs}. {summary.gangs_started} of the gangs started. The event log is in {STORE}.")
    if summary.longest is None or summary.first_rejection is None or summary.gangs_started < summary.gangs:
        raise StepFailed("a gang never started, or no gang had to wait")
    return summary.longest.rpartition("/")[2], summary.first_rejection


def _run_ganger(*arguments: str, expected: int) -> None:
    """Print a command and run it on the demo's store."""
    command = ["--store", STORE, *arguments]
    print("$ ganger", *command, flush=True)
    code = ganger(command)
    if code != expected:
        raise StepFailed(f"the command exited with code {code}, not {expected}")


def _show_history(name: str, rejected_at: int) -> None:
    """Fetch the history of a gang from a server, and print its items as a table."""
    path = f"/ganger/v1/namespaces/default/podgroups/{name}/history?view=story"
    with _serving() as address:
        print(f"GET http://{address}{path}", flush=True)
        items = _get_json(address, path)["items"]
    print(f"{'POSITION':>10}  {'TIME':16}  WHAT HAPPENED")
    for item in items:
        start = f"{item['position']:>10}  {item['time'][:16].replace('T', ' ')}  "
        for line in item.get("lines") or [item["text"]]:
            print(textwrap.fill(line, WIDTH, initial_indent=start, subsequent_indent=" " * (len(start) + 2)))
            start = " " * len(start)
    if all(item["position"] != rejected_at for item in items):
        raise StepFailed(f"the history has no rejection at position {rejected_at}")


@contextmanager
def _serving() -> Iterator[str]:
    """Run `ganger serve --read-only` on a free port of the loopback interface, and yield its address."""
    arguments = ["--store", STORE, "serve", "--read-only", "--port", "0"]
    print("$ ganger", *arguments, "&", flush=True)
    command = [sys.executable, "-m", "ganger", *arguments]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as server:
        try:
            logged = ""
            for line in server.stderr or ():
                if listening := re.search(r" at http://(\S+)", line):
                    yield listening[1]
                    return
                logged += line
            raise StepFailed(f"the server did not start:\n{logged}")
        finally:
            server.terminate()


def _get_json(address: str, path: str) -> Any:
    with closing(HTTPConnection(address, timeout=TIMEOUT_S)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        if response.status != HTTPStatus.OK:
            raise StepFailed(f"the server answered {response.status}: {response.read().decode()}")
        return json.load(response)


if __name__ == "__main__":
    sys.exit(main())
