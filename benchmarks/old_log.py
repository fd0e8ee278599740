"""The chart's layout, a writer with `--retain` and a read-only server, on an old and a young `job_record`.

`db upgrade` builds the caches up to a day before the end of the log; the rest is the work of the writer.
The writers follow a real API server with one further node, so that no long list hides the cost of the log.
A new Pod is recorded before each request. Costs are the CPU time of ganger, plus that of PostgreSQL.
"""

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from itertools import count
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Final
from urllib.request import urlopen

from benchmarks.control_plane import LEASE, control_plane
from benchmarks.databases import postgres, postgres_cpu_s
from benchmarks.harness import THE_COST, Row, sized
from benchmarks.job_record import JOB_INTERVAL_US, PODS_PER_JOB, JobRecord, job_name
from benchmarks.processes import start
from benchmarks.rejections import OLD_EVENTS, YOUNG_EVENTS
from benchmarks.startup import GANGER, Usage, usage_of
from benchmarks.workbench import cpu_s, peak_mib, serving
from ganger.domain.kube.times import SECOND
from ganger.exporting.retention import PRUNES_PER_RETENTION
from ganger.history.timeline import DAY
from ganger.report.cache_fold import report_cache_of
from ganger.report.caches import MAX_LAG_EVENTS
from ganger.store.engine import open_store
from ganger.store.log import EventLog
from ganger.store.retention.sizes import measure_store_size
from ganger.testing.manifests import node, pod
from support.api_servers.real_api_server import HOW_TO_INSTALL, has_programs, wait_until
from support.commands.forking import pid_of
from support.real_cluster.cluster import RealCluster, node_of

RUNS: Final = sized(5, tiny=1)
DATABASES: Final = sized(("SQLite", "PostgreSQL"), tiny=("PostgreSQL",))
PAGES: Final = {"a day's report": "/ganger/v1/report?since=24h", "`/ui`": "/ui"}
HISTORY_REQUESTS: Final = sized(20, tiny=1)
"""One history takes too little time for the kernel's count of PostgreSQL's CPU time."""
_REAL_NODE: Final = {"real": "yes"}
_pod_names = (f"probe-{number}" for number in count())


def measure() -> list[Row]:
    """Measure the rows of this module; none if the programs of a control plane are missing."""
    if not has_programs():
        print(f"`old_log` is not measured. {HOW_TO_INSTALL}", file=sys.stderr)
        return []
    return [row for database in DATABASES for row in measure_database(database)]


def measure_database(database: str) -> Iterator[Row]:
    """Yield the rows of SQLite or PostgreSQL."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(TemporaryDirectory()))
        cluster = stack.enter_context(control_plane(folder))
        cluster.create(node("real", labels=_REAL_NODE))
        old = Installation(cluster, database, OLD_EVENTS, stack)
        young = Installation(cluster, database, YOUNG_EVENTS, stack)
        compare = partial(_compare, old, young)
        with old.server(), young.server():
            with old.recorder(), young.recorder():
                yield compare("disk for each Pod", Installation.disk_kb_per_pod, "kB", runs=1)
                for name, path in PAGES.items():
                    yield compare(name, partial(Installation.request_s, path=path))
                yield compare("a Job's history", Installation.history_s)
            with old.recorder(prunes=True), young.recorder(prunes=True):
                yield compare("the writer's start and prune", lambda each: cpu_s(each.writer_pid), runs=1)
                for name, path in PAGES.items():
                    request = partial(Installation.request_s, path=path)
                    yield compare(f"{name}, first after a prune", request, runs=1)
                    yield compare(f"{name}, after a prune", request)
                yield compare("the writer's memory", lambda each: peak_mib(each.writer_pid), "MiB", runs=1)
                yield compare("the server's memory", lambda each: peak_mib(each.server_pid), "MiB", runs=1)
        yield compare("`serve` until ready", Installation.server_start_s)
        yield compare("init and the first binding", Installation.scheduler_start_s)
        yield compare(
            "memory of `log verify`", lambda each: each.run("log", "verify").mebibytes, "MiB", runs=1
        )


def _compare(
    old: Installation,
    young: Installation,
    what: str,
    cost_of: Callable[[Installation], float],
    unit: str = "s",
    runs: int = RUNS,
) -> Row:
    pairs = [(cost_of(old), cost_of(young)) for _ in range(runs)]
    old_cost, young_cost = map(median, zip(*pairs, strict=True))
    measured = f"{old.database}, {OLD_EVENTS:,} events: {what} ({old_cost:.3g} {unit})"
    return Row("P180", measured, f"with {YOUNG_EVENTS:,}", old_cost / young_cost, THE_COST)


class Installation:
    """A store with a record that ends now, and the processes that use it."""

    def __init__(self, cluster: RealCluster, database: str, events: int, stack: ExitStack) -> None:
        self.database = database
        self._cluster = cluster
        if database == "SQLite":
            self._location = f"{cluster.folder}/{events}.db"
        else:
            self._location = stack.enter_context(postgres())
        self.run("db", "upgrade")
        store = stack.enter_context(closing(open_store(self._location, create=False, durable=False)))
        self._log = EventLog(store, "default")
        uid = cluster.client.get("/api/v1/namespaces/kube-system").json()["metadata"]["uid"]
        self._record = JobRecord(events, end=int(time.time()) * SECOND)
        self._record.begin(self._log, uid)
        first_job_today = self._record.jobs - sized(DAY // JOB_INTERVAL_US, tiny=10)
        self._record.write(self._log, range(first_job_today))
        self.run("db", "upgrade")
        self._record.write(self._log, range(first_job_today, self._record.jobs))

    def run(self, *words: str) -> Usage:
        """Run a command on the store."""
        return usage_of((GANGER, "--store", self._location, *words), self._cluster.folder)

    @contextmanager
    def server(self) -> Iterator[None]:
        """Run a read-only server."""
        with serving(self._location, "--read-only") as (self.server_pid, self._port):
            self._get("/readyz")
            yield

    @contextmanager
    def recorder(self, *, prunes: bool = False) -> Iterator[None]:
        """Run a recorder, and wait until all is idle. If it `prunes`, it deletes a thirtieth of the log."""
        age_s = int(time.time()) - self._record.created_at(0) // SECOND
        retention = f"{age_s - age_s // PRUNES_PER_RETENTION}s" if prunes else "90d"
        words = "--store", self._location, "record", "--kubeconfig", "admin.kubeconfig", "--retain", retention
        with start([sys.executable, "-c", GANGER, *words], cwd=self._cluster.folder) as writer:
            self.writer_pid = pid_of(writer)
            try:
                while self._cache_lag() >= MAX_LAG_EVENTS or (
                    prunes and not self._log.position_before_start()
                ):
                    assert writer.poll() is None, "the recorder has ended"
                    time.sleep(sized(1, tiny=0.1))
                self._wait_until_idle()
                yield
            finally:
                writer.terminate()

    def request_s(self, path: str, times: int = 1) -> float:
        """Return the mean CPU time of a request to the server."""
        self._record_new_pod()
        before = cpu_s(self.server_pid) + self._database_cpu_s()
        for _ in range(times):
            self._get(path)
        return (cpu_s(self.server_pid) + self._database_cpu_s() - before) / times

    def history_s(self) -> float:
        """Return the CPU time of the history of the Job that ended last."""
        name = job_name(self._record.jobs - self._record.live_jobs - 1)
        return self.request_s(f"/ganger/v1/namespaces/default/jobs/{name}/history", HISTORY_REQUESTS)

    def server_start_s(self) -> float:
        """Return the CPU time until a new server is ready."""
        before = self._database_cpu_s()
        with self.server():
            return cpu_s(self.server_pid) + self._database_cpu_s() - before

    def scheduler_start_s(self) -> float:
        """Return the CPU time of the chart's init container, and of a scheduler until it has bound a Pod."""
        name = next(_pod_names)
        self._cluster.client.delete(LEASE)  # or this store has to wait for that of the other
        self._cluster.create(pod(name, schedulerName="ganger", nodeSelector=_REAL_NODE))
        before = self._database_cpu_s()
        init = self.run("db", "upgrade", "--schema-only")
        with self._cluster.ganger(self._location, "--retain", "90d") as scheduler:
            wait_until(lambda: node_of(self._cluster.objects("Pod")[name]), "the Pod is bound")
            seconds = init.seconds + cpu_s(pid_of(scheduler)) + self._database_cpu_s() - before
            scheduler.terminate()
            scheduler.wait()
        return seconds

    def disk_kb_per_pod(self) -> float:
        """Return the size of all tables and indexes, divided by the Pods that were ever created."""
        return measure_store_size(self._log.store).disk_bytes / (self._record.jobs * PODS_PER_JOB) / 1000

    def _cache_lag(self) -> int:
        return self._log.head().position - report_cache_of(self._log).position()

    def _get(self, path: str) -> None:
        with urlopen(f"http://127.0.0.1:{self._port}{path}") as answer:
            answer.read()

    def _record_new_pod(self) -> None:
        name = next(_pod_names)
        self._cluster.create(pod(name, nodeName="real"))
        wait_until(lambda: list(self._log.history(f"Pod/default/{name}")), "the Pod is recorded")
        self._cluster.delete("Pod", name, gracePeriodSeconds=0)

    def _wait_until_idle(self) -> None:
        """Wait until all processes together use less than a tenth of a core."""
        before = 0.0
        while (
            used := cpu_s(self.writer_pid) + cpu_s(self.server_pid) + self._database_cpu_s()
        ) > before + 0.6:
            before = used
            time.sleep(sized(6, tiny=0.1))

    def _database_cpu_s(self) -> float:
        if self.database == "SQLite":
            return 0.0
        return postgres_cpu_s(self._location)
