"""`ganger schedule` and the real kube-scheduler bind the same gangs, on the same real API server.

Only one scheduler runs at a time. It has read the cluster and bound one Pod. Then it is paused while the
groups and Pods are created, and the time runs from then until a watch has shown every binding. If the gangs
come one by one, it is not paused, and each time runs from the reply to the creation of a gang's last Pod.

The reference for the cpu is the program that the variable `BASELINE` names, such as the `ganger` of the last
release. Without it, the reference is kube-scheduler. ganger runs with its default policy, `gpu`, and
`BASELINE` is told to use that policy.

One load alone: `median_costs(LOADS["training"], [OURS], runs=1)`.
"""

import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from itertools import chain
from pathlib import Path
from typing import Final, NamedTuple

from benchmarks import kube
from benchmarks.binding_watch import BindingWatch
from benchmarks.control_plane import LEASE, control_plane, create_all
from benchmarks.gang_loads import LOADS, Load, create_job, nodes_of
from benchmarks.harness import THE_COST, Row, sized
from benchmarks.workbench import cpu_s
from ganger.testing.manifests import Manifest
from support.api_servers.real_api_server import has_pod_groups
from support.commands.forking import pid_of
from support.commands.serving import GANGER
from support.real_cluster.cluster import RealCluster, paused

RUNS: Final = sized(5, tiny=1)
PAUSE_S: Final = sized((0.3, 0.8), tiny=(0.0, 0.0))
"""The range of the pause before a gang that comes alone. It is random, so that no timer is in step."""
LOG_LINES: Final = 5


class Scheduler(NamedTuple):
    name: str
    program: Path | None = None
    """A ganger; None for kube-scheduler."""
    options: Sequence[str] = ()

    @property
    def name_in_pods(self) -> str:
        return "default-scheduler" if self.program is None else "ganger"


THEIRS: Final = Scheduler("kube-scheduler")
OURS: Final = Scheduler("ganger", GANGER)


class Cost(NamedTuple):
    seconds: float
    cpu_s: float


def gang_rows() -> list[Row]:
    """The time of each load, and the cpu for the small gangs."""
    rival = THEIRS
    if "BASELINE" in os.environ:
        rival = Scheduler("BASELINE", Path(os.environ["BASELINE"]), ("--policy", "gpu"))
    rows = []
    for name, load in LOADS.items():
        if load.in_racks and not has_pod_groups():
            print(f"the load `{name}` is not measured: it needs Kubernetes 1.37 or newer", file=sys.stderr)
            continue
        print(f"{name}: {_describe(load)}", file=sys.stderr)
        shows_cpu = name == "small"
        costs = median_costs(load, [THEIRS, OURS, rival] if shows_cpu and rival != THEIRS else [THEIRS, OURS])
        gangs = "with native gangs" if has_pod_groups() else "without gangs"
        reference = f"kube-scheduler, {gangs}: {costs[THEIRS].seconds:.3g} s"
        ratio = costs[OURS].seconds / costs[THEIRS].seconds
        rows.append(Row("P78" if load.one_by_one else "P70", _describe(load), reference, ratio, THE_COST))
        if shows_cpu:
            reference = f"{rival.name}: {costs[rival].cpu_s:.1f} s"
            ratio = costs[OURS].cpu_s / costs[rival].cpu_s
            rows.append(Row("P77", "the scheduler's own cpu for that", reference, ratio, THE_COST))
    return rows


def _describe(load: Load) -> str:
    if load.one_by_one:
        return f"from the last Pod of a gang of {load.size} to its last binding, on {load.nodes:,} idle nodes"
    gangs = "one gang" if load.gangs == 1 else f"{load.gangs} gangs"
    gpus = f" × {load.gpus} GPUs" if load.gpus else ""
    racks = ", each in one rack," if load.in_racks else ""
    return f"{gangs} of {load.size:,}{gpus}{racks} on {load.nodes:,} nodes, until all are bound"


def median_costs(load: Load, schedulers: Sequence[Scheduler], runs: int = RUNS) -> dict[Scheduler, Cost]:
    """On a new control plane, where the schedulers take turns. Each run has a new process and a new store."""
    costs: dict[Scheduler, list[Cost]] = {each: [] for each in schedulers}
    with (
        tempfile.TemporaryDirectory() as folder,
        control_plane(Path(folder), gates=load.gates) as cluster,
    ):
        create_all(cluster, nodes_of(load))
        for run in range(runs):
            for scheduler in schedulers:
                with _running(cluster, scheduler, f"{folder}/{scheduler.name}-{run}.db") as process:
                    costs[scheduler] += _run(cluster, load, scheduler, process)
                cluster.clear(keep_nodes=True)
    return {scheduler: _median(each) for scheduler, each in costs.items()}


def _median(costs: Sequence[Cost]) -> Cost:
    return Cost(*map(statistics.median, zip(*costs, strict=True)))


@contextmanager
def _running(cluster: RealCluster, scheduler: Scheduler, store: str) -> Iterator[subprocess.Popen[bytes]]:
    if scheduler.program is None:
        starting, logs = cluster.kube_scheduler(), "kube-scheduler.log"
    else:
        cluster.client.delete(LEASE)  # if there is one, a new store has to wait for it
        starting, logs = cluster.ganger(store, *scheduler.options, program=scheduler.program), "ganger-*.log"
    with starting as process:
        try:
            yield process
        except TimeoutError as error:
            state = "still runs" if process.poll() is None else f"has ended with status {process.returncode}"
            log = max(cluster.folder.glob(logs), key=os.path.getmtime)  # it is deleted with the plane
            error.add_note(f"{scheduler.name} {state}. Its log ends with:")
            error.add_note("\n".join(log.read_text().splitlines()[-LOG_LINES:]))
            raise


def _run(
    cluster: RealCluster, load: Load, scheduler: Scheduler, process: subprocess.Popen[bytes]
) -> list[Cost]:
    with closing(BindingWatch(cluster)) as watch:
        cluster.create(*(first := create_job(cluster, Load(1, 1, 1), "first", scheduler.name_in_pods)))
        watch.bound_at(_names(first))
        timing = _one_by_one if load.one_by_one else _all_at_once
        costs = list(timing(cluster, load, scheduler, process, watch))
    seconds, used_s = _median(costs)
    ended = f"; our watch was opened {watch.reopened + 1} times" if watch.reopened else ""
    print(f"{scheduler.name}: {seconds:.3f} s, {used_s:.3f} s of cpu{ended}", file=sys.stderr)
    return costs


def _all_at_once(
    cluster: RealCluster,
    load: Load,
    scheduler: Scheduler,
    process: subprocess.Popen[bytes],
    watch: BindingWatch,
) -> Iterator[Cost]:
    def create_gang(number: int) -> list[Manifest]:
        return create_job(cluster, load, f"gang-{number:03}", scheduler.name_in_pods)

    with ThreadPoolExecutor(kube.CLIENTS) as pool:
        manifests = list(chain.from_iterable(pool.map(create_gang, range(load.gangs))))
    # After a pause of ten seconds, ganger has lost its lease, and the time includes a new start.
    paused_at = time.perf_counter()
    with paused(process):
        create_all(cluster, [each for each in manifests if each["kind"] == "PodGroup"])
        create_all(cluster, [each for each in manifests if each["kind"] == "Pod"])
        names, cpu_before_s = _names(manifests), cpu_s(pid_of(process))
        print(f"paused for {time.perf_counter() - paused_at:.1f} s", file=sys.stderr)
        start = time.perf_counter()  # the scheduler may take our core as soon as it goes on
    yield Cost(watch.bound_at(names) - start, cpu_s(pid_of(process)) - cpu_before_s)


def _one_by_one(
    cluster: RealCluster,
    load: Load,
    scheduler: Scheduler,
    process: subprocess.Popen[bytes],
    watch: BindingWatch,
) -> Iterator[Cost]:
    for number in range(load.gangs):
        time.sleep(random.uniform(*PAUSE_S))
        cpu_before_s = cpu_s(pid_of(process))
        cluster.create(*(pods := create_job(cluster, load, f"gang-{number:03}", scheduler.name_in_pods)))
        start = time.perf_counter()
        yield Cost(watch.bound_at(_names(pods)) - start, cpu_s(pid_of(process)) - cpu_before_s)


def _names(manifests: list[Manifest]) -> list[str]:
    """The names of the Pods."""
    return [each["metadata"]["name"] for each in manifests if each["kind"] == "Pod"]
