"""What the tests of next runs for the metrics cost, and whether they delay a binding.

Each CronJob needs four nodes of a full cluster, so its test also ends the running jobs on a copy.
For the binding, the scheduler is scraped each second, so that its rounds follow each other at the least gap.
"""

import gc
import statistics
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Event, Thread
from typing import Final

from benchmarks.backlog_scheduler import seconds_to_bind
from benchmarks.busy_dump import gpu_node, gpu_pod, with_identity
from benchmarks.busy_store import scheduled
from benchmarks.control_plane import control_plane
from benchmarks.harness import THE_COST, Row, sized
from benchmarks.schedule_memory import scrape
from ganger.testing.manifests import GPU, Manifest, node, pod
from ganger.why.waiting.next_run_rounds import NextRunRounds
from support.api_servers.real_api_server import HOW_TO_INSTALL, free_port, has_programs
from support.objects.submitted_jobs import cron_job_of, job

CRON_JOBS: Final = sized(100, tiny=2)
FEW_NODES: Final = sized(20, tiny=4)
MANY_NODES: Final = sized(1_000, tiny=8)
NEW_PODS: Final = sized(100, tiny=2)


def measure() -> list[Row]:
    """The rows of this module. The second needs the programs of a control plane."""
    few, many = _cpu_s_of_a_test(FEW_NODES), _cpu_s_of_a_test(MANY_NODES)
    what = f"cpu of the test of a next run, on {MANY_NODES:,} full nodes ({many * 1000:.0f} ms)"
    rows = [Row("P240", what, f"on {FEW_NODES}: {few * 1000:.0f} ms", many / few, THE_COST)]
    if has_programs():
        return [*rows, _new_pod()]
    print(f"The binding of a new Pod is not measured. {HOW_TO_INSTALL}", file=sys.stderr)
    return rows


def _cron_jobs() -> Iterator[Manifest]:
    run = job(4, 8, schedulerName="ganger", tolerations=[{"key": GPU, "operator": "Exists"}])
    for number in range(CRON_JOBS):
        yield cron_job_of(run, f"nightly-{number}")


def _full_nodes(count: int) -> Iterator[Manifest]:
    for number in range(count):
        name = f"gpu-{number:05}"
        yield gpu_node(name, 100 + number)
        running = gpu_pod("research", "run", number, name, 8, settings=0)
        running["spec"]["restartPolicy"] = "Never"
        yield running


def _cpu_s_of_a_test(nodes: int) -> float:
    """Return the mean of a whole pass in rounds of a second, with the copy of the State for each round."""
    gc.set_threshold(200_000)  # as the command does
    objects = with_identity(iter([*_full_nodes(nodes), *_cron_jobs()]))
    with TemporaryDirectory() as folder, scheduled(Path(folder, "log.db"), objects) as cluster:
        NextRunRounds(cluster).run_round(0)  # imports the checks
        rounds = NextRunRounds(cluster)
        began = time.process_time()
        while not rounds.known_runs().tested_at:
            rounds.run_round(1)
        used = time.process_time() - began
    known = rounds.known_runs()
    if known.blocked or known.untested:
        raise RuntimeError(f"{len(known.blocked)} runs are blocked, and {known.untested} are untested")
    return used / CRON_JOBS


def _new_pod() -> Row:
    taken: dict[str, list[float]] = {"ganger": [], "default-scheduler": []}
    with TemporaryDirectory() as folder, control_plane(Path(folder)) as cluster:
        cluster.create(*(node(f"node-{number}", gpu=8) for number in range(FEW_NODES)))
        for each in _cron_jobs():
            cluster.client.post("/apis/batch/v1/namespaces/default/cronjobs", json=each).raise_for_status()
        port = free_port()
        options = ("--policy", "gpu", "--metrics-port", str(port))
        with cluster.ganger(f"{folder}/log.db", *options), cluster.kube_scheduler():
            for name in taken:
                seconds_to_bind(cluster, pod(f"{name}-start", schedulerName=name))
            with _scraped(port):
                for number in range(NEW_PODS):
                    for name, seconds in taken.items():
                        seconds.append(seconds_to_bind(cluster, pod(f"{name}-{number}", schedulerName=name)))
    ours, theirs = taken.values()
    what = f"from a new Pod to its binding, while next runs are tested ({_describe_times(ours)})"
    ratio = statistics.median(ours) / statistics.median(theirs)
    return Row("P241", what, f"kube-scheduler: {_describe_times(theirs)}", ratio, THE_COST)


@contextmanager
def _scraped(port: int) -> Iterator[None]:
    has_ended = Event()

    def scrape_each_second() -> None:
        while not has_ended.wait(1):
            scrape(port)

    scrape(port)
    thread = Thread(target=scrape_each_second)
    thread.start()
    try:
        yield
    finally:
        has_ended.set()
        thread.join()


def _describe_times(seconds: list[float]) -> str:
    p95 = statistics.quantiles(seconds, n=20)[-1]
    return f"{statistics.median(seconds) * 1000:.0f} ms, p95 {p95 * 1000:.0f} ms"
