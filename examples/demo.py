"""The demo: a real GPU cluster's trace through an embedded store, and what can be asked afterwards; then
trees of groups in the racks of a real network. All of it fits in 80 lines.

Exits with 0 only if every step held: all gangs started, the one that waited longest is explained as
of its first rejection, the chain is unbroken, and of the two trees the one that has to started and the
other was rejected.
"""

import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from examples.racks.nodes import nodes
from ganger.cli.console import StderrDisplay
from ganger.cli.main import run as ganger
from ganger.interpreting.admission.documents import read_documents
from ganger.questions.open_cluster import open_for_writing
from ganger.questions.settings import DEFAULT_CLUSTER, Settings
from ganger.simulate.simulate import SimulationSummary, simulate
from ganger.simulate.traces import read_trace
from ganger.worker.clocks import SystemClock, VirtualClock
from ganger.worker.cycle_worker import Worker

TRACE = Path(__file__).parent / "traces" / "acme-kalos-2023"
STORE = "demo.db"
NODES = 160
SPEEDUP = 4
"""How much faster than recorded the jobs arrive: as recorded, 160 nodes are never full."""

FOLDER = Path(__file__).parent / "racks"
RACKS = "racks"
JOBS = ("pretrain", "wide")

HELD, NOT_PLACED = 0, 1


def main() -> int:
    """Run the demo in the current folder; 0 if all of it held."""
    pace = f"{SPEEDUP} times as fast as recorded, in virtual time"
    print(f"Trace {TRACE.name} on {NODES} of its nodes (8 GPUs each), {pace}.", flush=True)
    summary = simulate_trace()
    jobs = f"{summary.jobs} jobs: {summary.jobs - summary.gangs} single Pods and {summary.gangs} gangs"
    print(f"{jobs}. {summary.gangs_started} of the gangs started.")
    if summary.longest is None or summary.first_rejection is None or summary.gangs_started < summary.gangs:
        print("error: a gang never started, or no gang had to wait", file=sys.stderr)
        return 1
    kind, _, key = summary.longest.partition("/")
    name = key.rpartition("/")[2]
    at_first = str(summary.first_rejection)
    steps: Sequence[tuple[str, int, Sequence[str]]] = (
        (
            "Why was the gang that waited longest rejected at first?",
            NOT_PLACED,
            ("why", kind, name, "--at", at_first),
        ),
        ("What happened to it then, and is the event log intact?", HELD, ("history", kind, name, "--story")),
        ("", HELD, ("log", "verify")),
        ("Where did the GPUs and the waiting go?", HELD, ("report", "--by", "size")),
    )
    if not _ask(steps, ["--store", STORE]) or not _racks():
        return 1
    print(
        "\nAll checks passed. Try next:\n"
        f"  .venv/bin/ganger --store {STORE} replay  # decides all again, and compares\n"
        f"  .venv/bin/ganger --store {STORE} serve --read-only"
        f"  # open http://127.0.0.1:8470/ui?at={at_first}, when the wait began"
    )
    return 0


def _ask(steps: Sequence[tuple[str, int, Sequence[str]]], where: Sequence[str]) -> bool:
    """Run the command of each step; whether all ended with the code that is expected."""
    for question, expected, arguments in steps:
        print(question and f"\n{question}\n", "$ ganger ", " ".join([*where, *arguments]), sep="", flush=True)
        code = ganger([*where, *arguments])
        if code != expected:
            print(f"error: ended with code {code}, not {expected}", file=sys.stderr)
            return False
    return True


def _racks() -> bool:
    """The second act: two trees of groups on the hosts of a real network; whether it went as expected."""
    hosts = list(nodes())
    settings = Settings(store=STORE, cluster=RACKS)
    clock = VirtualClock(SystemClock().now())
    with open_for_writing(settings, clock=clock, durable=False) as cluster:
        cluster.apply(hosts)
        for job in JOBS:
            cluster.apply(
                [found.value for found in read_documents((FOLDER / f"{job}.yaml").read_text(), job)]
            )
        Worker(cluster).settle(clock)
        if not cluster.state.bound_pods_below("CompositePodGroup", "default/pretrain"):
            print("error: pretrain has not started", file=sys.stderr)
            return False
    question = (
        f"Second act: {len(hosts)} hosts of a real GPU cluster. Each replica of a job must be in one rack.\n"
        "pretrain runs, with 8 Pods in each replica. wide has 9 Pods in each. Why does it not run?"
    )
    step = question, NOT_PLACED, ("why", "compositepodgroup/wide")
    return _ask([step], ["--store", STORE, "--cluster", RACKS])


def simulate_trace() -> SimulationSummary:
    """Run the trace into a new store in the current folder."""
    for suffix in ("", "-wal", "-shm"):
        with suppress(FileNotFoundError):
            Path(STORE + suffix).unlink()
    clock = VirtualClock(0)
    settings = Settings(store=STORE, cluster=DEFAULT_CLUSTER)
    with (
        open_for_writing(settings, clock=clock, durable=False) as cluster,
        StderrDisplay().show_progress("simulating") as bar,
    ):
        return simulate(cluster, clock, read_trace(TRACE), nodes=NODES, speedup=SPEEDUP, progress=bar)


if __name__ == "__main__":
    sys.exit(main())
