"""`make soak [ONLY=…] [MINUTES=N | ROUNDS=N] [SEED=N]`: run the scenarios, and print one table."""

import argparse
import importlib
import random
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable
from contextlib import ExitStack
from functools import cache, partial
from pathlib import Path

import httpx2
from rich.console import Console
from rich.table import Table

from support.api_servers.real_api_server import HOW_TO_INSTALL, has_programs
from support.soak.figures import Figures
from support.soak.harness import Harness
from support.stores.postgres import Postgres

SCENARIOS = (
    "kills",
    "pauses",
    "outages",
    "clocks",
    "twins",
    "load",
    "mixed",
    "poison",
    "starve",
    "memory",
    "clusters",
    "backups",
    "scheduler",
    "failures",
    "mutations",
    "properties",
)
MINUTES = 10
SCHEDULER_ROUNDS = 200
"""Of `scheduler`, if it runs alone and no length is given."""


def main() -> int:
    """0 if every promise was kept, 1 if not, 2 if programs are missing, 130 if it was interrupted."""
    parser = argparse.ArgumentParser(prog="support.soak", description="Break what is around ganger.")
    parser.add_argument("only", nargs="?", choices=SCENARIOS, help="one scenario instead of all")
    length = parser.add_mutually_exclusive_group()
    length.add_argument("--minutes", type=float, help=f"how long all of it takes; default: {MINUTES}")
    length.add_argument("--rounds", type=int, help="how many rounds each scenario has")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="makes chance repeatable")
    options = parser.parse_args()
    for each in (signal.SIGINT, signal.SIGTERM):
        signal.signal(each, signal.default_int_handler)  # what was started is ended all the same
    names = [options.only] if options.only else list(SCENARIOS)
    if "scheduler" in names and not has_programs():
        print(f"`scheduler` is not run. {HOW_TO_INSTALL}", file=sys.stderr)
        if options.only:
            return 2
        names.remove("scheduler")
    seconds = (MINUTES if options.minutes is None else options.minutes) * 60 / len(names)
    rounds = options.rounds
    if options.only == "scheduler" and options.minutes is None and rounds is None:
        rounds = SCHEDULER_ROUNDS
    found = {}
    print(f"seed {options.seed}", file=sys.stderr)
    try:
        with ExitStack() as stack:
            for name in names:
                print(f"{name} …", file=sys.stderr)
                found[name] = _run_scenario(name, options.seed, seconds, rounds, partial(_postgres, stack))
    except KeyboardInterrupt:
        return 130
    return _print_results(found)


@cache
def _postgres(stack: ExitStack) -> Postgres:
    """One server for all scenarios, which ends with `stack`."""
    server = Postgres(fsync="off")  # processes are killed, the machine is not
    stack.callback(server.close)
    return server


def _run_scenario(
    name: str, seed: int, seconds: float, rounds: int | None, postgres: Callable[[], Postgres]
) -> Figures:
    with tempfile.TemporaryDirectory(prefix="ganger-soak-") as folder:
        harness = Harness(Path(folder), postgres, seed=seed, seconds=seconds, rounds=rounds)
        try:
            importlib.import_module(f"support.soak.{name}").run(harness)
        except (AssertionError, httpx2.HTTPError, subprocess.SubprocessError) as error:
            harness.figures.check(False, f"{type(error).__name__}: {error}")
    return harness.figures


def _print_results(found: dict[str, Figures]) -> int:
    columns = ("rounds", "acknowledged", "lost", "longest pause", "slowest answer", "memory", "promises")
    table = Table("", *columns)
    for name, each in found.items():
        table.add_row(
            name,
            str(each.rounds),
            str(each.acknowledged),
            str(each.lost),
            f"{each.pause_s:.1f} s",
            f"{each.latency_s:.1f} s",
            f"{each.memory_mib} MiB",
            "BROKEN" if each.broken else "kept",
        )
    console = Console(width=100)
    console.print(table)
    for name, each in found.items():
        for line in (*each.notes, *each.broken):
            console.print(f"{name}: {line}", markup=False, highlight=False, soft_wrap=True)
    return 1 if any(each.broken for each in found.values()) else 0


if __name__ == "__main__":
    sys.exit(main())
