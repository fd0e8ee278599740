"""SIGTERM and SIGINT end `ganger run` in order, whatever it is doing."""

import re
import subprocess
from pathlib import Path

import pytest

from ganger.store.engine import open_store
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from support.commands.forking import python
from support.objects.build import node, pod
from support.paths import PROGRAMS
from support.stores.leasing import current_lease
from support.suite.rounds import rounds

TIMEOUT_S = 120

LINES = (1, 2, 3, 5, 8, 13, 21, 34, 55, 89, 144, 233, 377, 610, 987)
"""Lines of Python at which the main thread is interrupted, from the start of its worker on."""


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(("number", "code"), [(15, 0), (2, 130)], ids=["SIGTERM", "Ctrl-C"])
def test_signal_at_any_moment_stops_run_cleanly_and_releases_the_lease(
    number: int, code: int, sqlite_path: Path
) -> None:
    store = open_store(str(sqlite_path), create=False)
    Cluster.open(store, "default", clock=SystemClock()).apply([node("n"), pod("waits", cpu="99")])
    tasks = [f"{number} {line} 0" for line in LINES[:: rounds(3, full=1)]] + [
        f"{number} 0 {seed}" for seed in range(1, rounds(3, full=6))
    ]
    ran = subprocess.run(
        [*python(), PROGRAMS / "interrupting.py", sqlite_path],
        input="\n".join(tasks),
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=True,
    )
    codes = [int(line) for line in re.findall(r"^-?\d+$", ran.stdout, re.MULTILINE)]
    assert dict(zip(tasks, codes, strict=True)) == dict.fromkeys(tasks, code)
    assert "error" not in ran.stderr
    assert current_lease(store, "default") is None
    store.close()
