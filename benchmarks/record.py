"""`ganger record` in a process of its own, over HTTP, into a durable SQLite store.

The reference decodes the same Pods with msgspec into dictionaries, one by one, and keeps nothing. The cpu and
the memory of the recorder are read from the kernel, so this needs Linux.
"""

import json
import statistics
import subprocess
import sys
import tempfile
import time
import timeit
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path
from threading import Thread
from typing import Final
from urllib.request import urlopen

from sqlalchemy import text

from benchmarks.busy_api_server import RATE, BusyApiServer
from benchmarks.harness import THE_COST, Row, sized
from benchmarks.listed_pods import JOB, LIFE, name_of
from benchmarks.processes import output_of, start
from benchmarks.workbench import cpu_s, peak_mib, serving
from ganger.domain.kube.kinds import POD
from ganger.store.engine import open_store
from ganger.store.log_reader import LogReader
from ganger.why.question import why
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from support.commands.forking import pid_of

PODS: Final = sized(20_000, tiny=60)
FEW_PODS: Final = sized(100, tiny=30)
PROGRAM: Final = Path(sys.executable).with_name("ganger")
JOBS: Final = sized(60, tiny=1)
DECODING: Final = "msgspec, the same Pods one by one"

_LOG_BYTES: Final = text(
    "SELECT sum(pgsize) FROM dbstat JOIN sqlite_master USING (name)"
    " WHERE tbl_name NOT IN ('snapshots', 'recorder_pages')"
)


def measure() -> list[Row]:
    """The rows of this module."""
    with recording(PODS, JOBS) as run:
        sync = run.first_sync("P32")
        reader = Cluster.open(run.log.store, run.log.stream, clock=SystemClock())
        cpu, size, decoding = run.cpu_s(), run.log_bytes(), run.server.decoding_s
        run.server.busy.set()
        logged = max(run.next_delay_s() for _ in range(JOBS))
        waiting = run.wait_for_jobs()
        cpu, decoding = run.cpu_s() - cpu, run.server.decoding_s - decoding
        event, event_s = cpu / decoding, cpu / (JOBS * JOB * len(LIFE))
        life = (run.log_bytes() - size) / (JOBS * JOB) / 1000
        asked = _why_s(reader, waiting)
        memory = _memory(run)
    with recording(FEW_PODS) as run:
        run.first_sync("P32")
        memory += _memory(run)
    delay = logged + asked
    answered = (
        f"a new Pod is in the log (worst of {JOBS}: {logged:.2f} s), then `why` answers ({asked:.2f} s)"
    )
    watched = f"cpu of a watch event, at {RATE} a second ({event_s * 1e6:.0f} µs)"
    return [
        sync,
        Row("P35", watched, DECODING, event, THE_COST),
        Row("P36", "a Pod's whole life in the log, with indexes", "", life, " kB"),
        Row("P37", answered, "", delay, " s"),
        *memory,
    ]


def _memory(run: RecorderRun) -> list[Row]:
    """The peaks of the recorder, and of a server of its log after the first page."""
    with serving(run.log.store.where, "--read-only", cluster=run.log.stream) as (server, port):
        with urlopen(f"http://127.0.0.1:{port}/ui") as page:
            page.read()
        peaks = {"recorder": run.peak_mib(), "server": peak_mib(server)}
    return [
        Row("P88", f"peak memory of a {who}, {run.server.pods:,} Pods", "", peak, " MiB")
        for who, peak in peaks.items()
    ]


def _why_s(reader: Cluster, pod: str) -> float:
    """The median cpu that `why` takes to say why `pod` waits, in a process that has the State."""
    reader.refresh()
    ask = partial(why, reader, POD, pod)
    return statistics.median(timeit.repeat(ask, timer=time.process_time, repeat=3, number=1))


class RecorderRun:
    """A recorder that runs, its server, and its log."""

    def __init__(self, folder: Path, server: BusyApiServer, log: LogReader, program: Path) -> None:
        words = "--store log.db --cluster bench record --kubeconfig config".split()
        self._start = partial(start, [program, *words], cwd=folder)
        self._process = self._start()
        self._waiting_pod = "/".join(name_of(server.pods + server.jobs * JOB))
        self.server = server
        self.log = log

    def close(self) -> None:
        self._process.kill()
        self._process.wait()

    def restart(self) -> None:
        """Kill the recorder, and wait until the next one is idle.

        After Jobs it lists all Pods again, since the server reports a version before theirs.
        """
        self.close()
        self.server.busy.clear()
        self._process = self._start()
        self.wait_for("PodDeleted", self._waiting_pod)
        self._wait(self._is_idle)

    def first_sync(self, row: str) -> Row:
        """The cpu from the first event until the recorder has written all Nodes and Pods, and is idle."""
        server = self.server
        self._wait(lambda: self.log.head().position > 0)
        began = self.cpu_s()
        self.wait_for("PodAdded", "/".join(name_of(server.pods - 1)))
        self._wait(self._is_idle)
        ours, reference = ((each / server.pods * 1e6) for each in (self.cpu_s() - began, server.decoding_s))
        what, ratio = f"cpu of the first sync of {server.pods:,} Pods ({ours:.0f} µs a Pod)", ours / reference
        return Row(row, what, f"{DECODING} ({reference:.0f} µs)", ratio, THE_COST)

    def next_delay_s(self) -> float:
        """The time from the creation of the next Job until another process finds its first Pod in the log."""
        key, created = self.server.created.get()
        self.wait_for("PodAdded", key)
        return time.monotonic() - created

    def wait_for_jobs(self) -> str:
        """Wait until all Jobs are in the log; the key of the waiting Pod which follows them."""
        self.wait_for("PodAdded", self._waiting_pod)
        return self._waiting_pod

    def wait_for(self, event_type: str, pod: str) -> None:
        self._wait(lambda: any(event.type == event_type for event in self.log.history(f"Pod/{pod}")))

    def cpu_s(self) -> float:
        return cpu_s(pid_of(self._process))

    def peak_mib(self) -> float:
        return peak_mib(pid_of(self._process))

    def log_bytes(self) -> int:
        with self.log.store.read_transaction() as connection:
            return int(connection.execute(_LOG_BYTES).scalar_one())

    def _is_idle(self) -> bool:
        before = self.cpu_s()
        time.sleep(0.5)
        return self.cpu_s() - before < 0.01

    def _wait(self, is_done: Callable[[], bool]) -> None:
        while not is_done():
            if self._process.poll() is not None:
                raise RuntimeError(f"the recorder has ended with code {self._process.returncode}")
            time.sleep(0.02)


@contextmanager
def recording(
    pods: int, jobs: int = 0, scheduler: str = "", program: Path = PROGRAM
) -> Iterator[RecorderRun]:
    """A recorder that has just been started, for a cluster of `pods` in which `jobs` will run."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        # An older program refuses a store with today's tables.
        output_of([program, "--store", "log.db", "db", "upgrade"], cwd=folder, stderr=subprocess.PIPE)
        store = stack.enter_context(closing(open_store(str(folder / "log.db"), create=False, read_only=True)))
        server = stack.enter_context(BusyApiServer(pods, jobs, scheduler))
        Thread(target=server.serve_forever).start()
        for end in (server.shutdown, server.closed.set, server.busy.set):
            stack.callback(end)
        (folder / "config").write_text(_kubeconfig(server.server_port))
        yield stack.enter_context(closing(RecorderRun(folder, server, LogReader(store, "bench"), program)))


def _kubeconfig(port: int) -> str:
    return json.dumps(
        {
            "clusters": [{"name": "bench", "cluster": {"server": f"http://127.0.0.1:{port}"}}],
            "contexts": [{"name": "bench", "context": {"cluster": "bench"}}],
            "current-context": "bench",
        }
    )
