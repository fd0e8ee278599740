"""What several benchmarks set up: a store, a server, and gangs of equal Pods."""

import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from benchmarks.processes import start
from benchmarks.startup import GANGER
from ganger.store.engine import Store, open_store
from ganger.testing.manifests import Manifest, group, pod
from support.commands.forking import pid_of


@contextmanager
def scratch_store(*, durable: bool = True) -> Iterator[Store]:
    """A new SQLite store, which is deleted afterwards."""
    with (
        TemporaryDirectory() as folder,
        closing(open_store(f"{folder}/log.db", create=True, durable=durable)) as store,
    ):
        yield store


@contextmanager
def serving(
    store: str, *options: str, cluster: str = "default", program: str | None = None
) -> Iterator[tuple[int, int]]:
    """A running `ganger serve`: its process and its port. `program` names another installed ganger."""
    where = "--store", store, "--cluster", cluster
    ganger = [sys.executable, "-c", GANGER] if program is None else [program]
    command = [*ganger, *where, "serve", "--port", "0", *options]
    with start(command, stderr=subprocess.PIPE, text=True) as server:
        try:
            assert server.stderr is not None
            yield (
                pid_of(server),
                int(next(line for line in server.stderr if "serving" in line).rpartition(":")[2]),
            )
        finally:
            server.terminate()
            server.communicate()


def cpu_s(process: int) -> float:
    """The cpu time of a process in seconds. /proc counts only hundredths, so a quick request would cost 0."""
    clock = (~process << 3) | 2  # what clock_getcpuclockid(3) returns on Linux; Python lacks that function
    return time.clock_gettime(clock)


def peak_mib(process: int) -> float:
    """The most resident memory that a process has had."""
    return int(Path(f"/proc/{process}/status").read_text().partition("VmHWM:")[2].split()[0]) / 1024


def gang(name: str, size: int, *, cpu: str = "100m", memory: str = "500Mi", **spec: Any) -> list[Manifest]:
    """A PodGroup with `spec` that needs all of its `size` Pods, and these Pods."""
    members = (pod(f"{name}-{number:04}", cpu=cpu, memory=memory, group=name) for number in range(size))
    return [group(name, size, **spec), *members]
