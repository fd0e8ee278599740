"""`ganger schedule` with a backlog, and how soon it binds a new Pod.

The backlog is a sweep of Jobs with one GPU each, on a stand-in for the API server. The nodes are full. An
old Pod that needs a whole node holds one, and a GPU of that node is idle. The first pass lasts until each Job
has had an attempt. Once all Pods have their condition, Jobs end on the other nodes. For each,
one Job starts and one is submitted. Meanwhile the scheduler still writes the Events of its first pass.

New Pods are created one by one on a real API server. The time runs until a watch shows the binding.
The cpu time of another process is read, so this needs Linux.
"""

import json
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, Final

from benchmarks.control_plane import LEASE, control_plane
from benchmarks.harness import THE_COST, Row, sized
from benchmarks.indexed_jobs import (
    GPUS_A_NODE,
    JOBS,
    NODES,
    PATIENCE_S,
    ROOM,
    JobsApiServer,
    job_of_pod,
    key_of,
    pod_of_job,
)
from benchmarks.job_record import JobRecord
from benchmarks.listed_pods import CREATED, DELETING, RUNNING, SUCCEEDED
from benchmarks.processes import start
from benchmarks.workbench import cpu_s
from ganger.domain.events import GroupAttempted, NodesHeld, SchedulerConfigured
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import NAMESPACE, POD
from ganger.domain.kube.messages import HELD_ROOM_MESSAGE
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.report.cache_fold import report_cache_of
from ganger.report.caches import MAX_LAG_EVENTS
from ganger.store.engine import open_store
from ganger.store.log import EventLog
from ganger.store.log_reader import LogReader
from ganger.testing.manifests import Manifest, node, pod
from support.api_servers.real_api_server import HOW_TO_INSTALL, has_programs
from support.api_servers.scripted_api_server import write_kubeconfig
from support.commands.forking import pid_of
from support.commands.serving import GANGER
from support.real_cluster.cluster import RealCluster, node_of

RUNS: Final = sized(3, tiny=1)
FEW: Final = sized(1_000, tiny=2)
STARTS: Final = sized(96, tiny=4)
ENDING_TOGETHER: Final = 4
NEW_PODS: Final = sized(10, tiny=1)
UNCACHED_EVENTS: Final = sized(50_000, tiny=MAX_LAG_EVENTS + 100)
PAUSE_S: Final = 0.3
"""Between two new Pods, so that each finds the scheduler idle."""

_POLL_S: Final = 0.02
_BOOKMARK_EVERY_S: Final = 30
_DAY_S: Final = 86_400


def measure(few: int = FEW, runs: int = RUNS) -> list[Row]:
    """The rows of this module. The last two need the programs of a control plane."""
    rows = _with_backlog(few, runs)
    if has_programs():
        return [*rows, _new_pod(runs), _new_pod_while_caches_are_built()]
    print(f"The binding of a new Pod is not measured. {HOW_TO_INSTALL}", file=sys.stderr)
    return rows


def _with_backlog(few: int, runs: int) -> list[Row]:
    more, many = 4 * few, 10 * few
    passes: dict[int, list[float]] = {few: [], more: []}
    starts: dict[int, list[float]] = {few: [], many: []}
    with sweep(many) as large:
        large.wait_for_conditions()
        for _ in range(runs):
            with sweep(more) as medium:
                passes[more].append(medium.first_pass_s)
            with sweep(few) as small:
                passes[few].append(small.first_pass_s)
                small.wait_for_conditions()
                starts[few].append(small.cpu_s_a_start())
            starts[many].append(large.cpu_s_a_start())
            print(f"first passes {_last_of(passes)}; a start {_last_of(starts)}", file=sys.stderr)
    started = {waiting: statistics.median(each) for waiting, each in starts.items()}
    first = {waiting: statistics.median(each) for waiting, each in passes.items()}
    return [
        Row(
            "P100",
            f"cpu of `schedule` for each started Job, with a hold and {many:,} waiting",
            f"with {few:,} waiting: {started[few] * 1000:.0f} ms",
            started[many] / started[few],
            THE_COST,
        ),
        Row(
            "P101",
            f"cpu of its first pass over {more:,} waiting Jobs",
            f"over {few:,}: {first[few]:.1f} s",
            first[more] / first[few],
            THE_COST,
        ),
    ]


def _last_of(seconds: dict[int, list[float]]) -> str:
    return ", ".join(f"{each[-1]:.3f} s with {waiting:,}" for waiting, each in seconds.items())


@contextmanager
def sweep(waiting: int) -> Iterator[Sweep]:
    """A scheduler that has made its first pass over so many Jobs. It is killed at the end."""
    with tempfile.TemporaryDirectory() as folder, SweepApiServer(waiting).running() as server:
        assert isinstance(server, SweepApiServer)
        words = "--store log.db --cluster sweep schedule --policy gpu --kubeconfig".split()
        command = [GANGER, *words, str(write_kubeconfig(Path(folder), server.url))]
        with (
            closing(open_store(f"{folder}/log.db", create=True)) as store,
            start(command, cwd=folder) as ganger,
        ):
            try:
                yield Sweep(server, ganger, LogReader(store, "sweep"))
            finally:
                ganger.kill()


def polls(ganger: subprocess.Popen[bytes], what: str) -> Iterator[None]:
    """The rounds of a wait until the scheduler has done `what`. Raises if it ends or takes too long."""
    until = time.monotonic() + PATIENCE_S
    while ganger.poll() is None and time.monotonic() < until:
        yield
        time.sleep(_POLL_S)
    raise RuntimeError(f"the scheduler has not {what}; its exit code is {ganger.returncode}")


def first_pass(ganger: subprocess.Popen[bytes], log: LogReader, entities: int) -> tuple[float, float]:
    """The seconds of cpu and of the clock until `entities` have had an attempt in `log`.

    They count from its configuration, which a scheduler commits once it has read the cluster.
    """
    position = 0
    for _ in polls(ganger, "read the cluster"):
        head = log.head().position
        if any(log.events_of_type(SchedulerConfigured.__name__, after=position, until=head)):
            break
        position = head
    tried: set[str] = set()
    cpu = sized(cpu_s(pid_of(ganger)), tiny=0)  # a tiny pass may be over by now, and would cost 0
    clock = time.perf_counter()
    for _ in polls(ganger, "tried all Jobs"):
        for each in log.events_of_type(GroupAttempted.__name__, after=position):
            attempt, position = EVENT_READER.decode_event(each.type, each.line).payload, each.position
            assert isinstance(attempt, GroupAttempted)
            tried.add(attempt.entity)
        if len(tried) >= entities:
            break
    return cpu_s(pid_of(ganger)) - cpu, time.perf_counter() - clock


def held_node(log: LogReader) -> str:
    """The node of the hold that lasts. Raises if there is none."""
    events = log.events_of_type(NodesHeld.__name__, newest_first=True, limit=1)
    held = next((EVENT_READER.decode_event(each.type, each.line).payload for each in events), None)
    if not isinstance(held, NodesHeld) or not held.room:
        raise RuntimeError("the scheduler holds no node")
    return held.room[0].node


class Sweep:
    def __init__(self, server: SweepApiServer, ganger: subprocess.Popen[bytes], log: LogReader) -> None:
        self._server, self._ganger, self._log = server, ganger, log
        self.first_pass_s, _ = first_pass(ganger, log, len(server.waiting))

    def wait_for_conditions(self) -> None:
        """Wait until the conditions of all Pods tell of the hold. Then a Job ends on the held node."""
        server = self._server
        for _ in polls(self._ganger, "written all conditions"):
            if len(server.patched) >= len(server.waiting):
                break
        held = held_node(self._log)
        server.end(next(number for number, name in server.running_on.items() if name == held))

    def cpu_s_a_start(self) -> float:
        server, held, before = self._server, held_node(self._log), cpu_s(pid_of(self._ganger))
        for _ in range(STARTS // ENDING_TOGETHER):
            elsewhere = [number for number, name in server.running_on.items() if name != held]
            for number in elsewhere[:ENDING_TOGETHER]:
                server.end(number)
                server.submit()
            for _ in polls(self._ganger, "started the next Jobs"):
                if server.start_bound() == ROOM - 1:
                    break
        used = cpu_s(pid_of(self._ganger)) - before
        if held_node(self._log) != held:
            raise RuntimeError("the hold has moved")
        return used / STARTS


class SweepApiServer(JobsApiServer):
    """Also plays the Job controller and the kubelets. A Job and its one Pod have a number."""

    def __init__(self, waiting: int) -> None:
        super().__init__()
        self.running_on: dict[int, str] = {}
        """The node of each running Job, the oldest first."""
        self.waiting: dict[str, int] = {}
        """By the name of the Pod."""
        self.patched: set[str] = set()
        """The paths of the Pods whose condition has told of the hold."""
        self._submitted, self._next_bookmark_s = 0, 0.0
        holder = pod("holder", gpu=GPUS_A_NODE, schedulerName="ganger")
        holder["metadata"]["creationTimestamp"] = _seconds_ago(30 * _DAY_S)
        self.put(POD, holder)
        for number in range(ROOM):
            self._start(self.submit(), f"node-{number % NODES}")
        for _ in range(waiting):
            self.submit()

    def submit(self) -> str:
        """Add a Job; return the name of its Pod."""
        made = _pod(self._submitted, CREATED)
        name: str = made["metadata"]["name"]
        self.waiting[name], self._submitted = self._submitted, self._submitted + 1
        with self.changed:
            self.put(JOBS, job_of_pod(made, 1))
            self.put(POD, made)
        return name

    def start_bound(self) -> int:
        """Start the Pods that have been bound; return how many run."""
        with self.changed:
            for name in filter(self.waiting.__contains__, self.bindings):
                if bound_to := node_of(self.objects(POD)[f"default/{name}"]):
                    self._start(name, bound_to)
            self.bindings.clear()
        return len(self.running_on)

    def end(self, number: int) -> None:
        """A running Job succeeds, and is deleted."""
        bound_to = self.running_on.pop(number)
        with self.changed:
            for stage in (SUCCEEDED, DELETING):
                self.put(POD, ended := _pod(number, stage, bound_to))
            self.delete(POD, key_of(ended))
            self.delete(JOBS, f"default/train-{number}")

    def service_actions(self) -> None:
        """Change an object now and then, so that all watches get a bookmark. A silent one counts as dead."""
        if time.monotonic() >= self._next_bookmark_s:
            self._next_bookmark_s = time.monotonic() + _BOOKMARK_EVERY_S
            self.put(NAMESPACE, {"metadata": {"name": "default"}})

    def answer(self, method: str, path: str, body: Any) -> tuple[int, Any]:
        if method == "PATCH" and "/pods/" in path and HELD_ROOM_MESSAGE in json.dumps(body):
            self.patched.add(path)
        answer: tuple[int, Any] = super().answer(method, path, body)
        return answer

    def _start(self, name: str, bound_to: str) -> None:
        number = self.waiting.pop(name)
        self.running_on[number] = bound_to
        self.put(POD, _pod(number, RUNNING, bound_to))


def _pod(number: int, stage: int, bound_to: str | None = None) -> Manifest:
    """The Pod of a Job that is too young to hold nodes."""
    made, now = pod_of_job(number, 1, stage, bound_to), _seconds_ago(0)
    made["metadata"]["creationTimestamp"] = now
    if bound_to is not None:
        made["status"]["startTime"] = now
    return made


def _seconds_ago(seconds: int) -> str:
    return rfc3339((int(time.time()) - seconds) * SECOND)


def _new_pod(runs: int) -> Row:
    with tempfile.TemporaryDirectory() as folder, control_plane(Path(folder)) as cluster:
        cluster.create(node("node"))
        taken: dict[str, list[float]] = {"ganger": [], "default-scheduler": []}
        for run in range(runs):
            schedulers = cluster.ganger(f"{folder}/{run}.db", "--policy", "gpu"), cluster.kube_scheduler()
            for scheduler, (name, seconds) in zip(schedulers, taken.items(), strict=True):
                with scheduler:
                    new = [pod(f"{name}-{run}-{each}", schedulerName=name) for each in range(NEW_PODS + 1)]
                    seconds += [seconds_to_bind(cluster, each) for each in new][1:]  # the first is a start
                cluster.clear(keep_nodes=True)
            cluster.client.delete(LEASE).raise_for_status()  # or the next store has to wait for it
    ours, theirs = map(statistics.median, taken.values())
    what = f"from a new Pod to its binding ({ours * 1000:.0f} ms)"
    return Row("P102", what, f"kube-scheduler: {theirs * 1000:.0f} ms", ours / theirs, THE_COST)


def _new_pod_while_caches_are_built() -> Row:
    """Bind new Pods with both schedulers in turn, until ganger has cached a record that had no caches."""
    with (
        tempfile.TemporaryDirectory() as folder,
        control_plane(Path(folder)) as cluster,
        closing(open_store(f"{folder}/record.db", create=True, durable=False)) as store,
    ):
        log, record = (
            EventLog(store, "default"),
            JobRecord(UNCACHED_EVENTS, end=int(time.time()) * SECOND),
        )
        record.begin(log, cluster.client.get("/api/v1/namespaces/kube-system").json()["metadata"]["uid"])
        record.write(log, range(record.jobs))
        uncached = log.head().position
        cluster.create(node("node"))
        taken: dict[str, list[float]] = {"ganger": [], "default-scheduler": []}
        with cluster.ganger(f"{folder}/record.db", "--policy", "gpu"), cluster.kube_scheduler():
            while report_cache_of(log).position() < uncached or len(taken["ganger"]) < 2:
                for name, seconds in taken.items():
                    pod_name = f"{name}-{len(seconds)}"
                    seconds.append(seconds_to_bind(cluster, pod(pod_name, schedulerName=name)))
                    cluster.delete("Pod", pod_name, gracePeriodSeconds=0)
    ours, theirs = (seconds[1:] for seconds in taken.values())  # the first is a start
    what = f"the same while caches are built ({_describe_times(ours)})"
    ratio = statistics.median(ours) / statistics.median(theirs)
    return Row("P102", what, f"kube-scheduler: {_describe_times(theirs)}", ratio, THE_COST)


def _describe_times(seconds: list[float]) -> str:
    return f"{statistics.median(seconds) * 1000:.0f} ms, at worst {max(seconds) * 1000:.0f} ms"


def seconds_to_bind(cluster: RealCluster, new: Manifest) -> float:
    """The time from the request that creates the Pod `new` until a watch has shown its binding."""
    time.sleep(PAUSE_S)
    selector = f"spec.nodeName!=,metadata.name={new['metadata']['name']}"
    query = {"watch": "true", "resourceVersion": "0", "fieldSelector": selector}
    with cluster.client.stream("GET", "/api/v1/namespaces/default/pods", params=query) as watch:
        began = time.perf_counter()
        cluster.create(new)
        assert node_of(json.loads(next(watch.iter_lines()))["object"])
        return time.perf_counter() - began
