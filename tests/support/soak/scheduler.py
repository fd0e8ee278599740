"""`ganger schedule` has two replicas on a real API server. They decide by the policy `gpu`.

While the leader binds, a clock jumps, the leader is killed, the store goes back, or the leader is paused.
"""

import subprocess
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack
from datetime import timedelta
from itertools import count, cycle
from typing import Final

import psutil

from ganger.store import leases
from ganger.testing.manifests import Manifest, node, pod, priority_class
from support.api_servers.admission_policies import enforce_policy
from support.real_cluster.at_rest import open_log, unsettled
from support.real_cluster.cluster import (
    RealCluster,
    condition_of,
    gang_labels,
    gangs_of,
    node_of,
    paused,
    real_cluster,
)
from support.real_cluster.gateway import Gateway, Write
from support.soak.clocks import MOST_OFF
from support.soak.harness import Harness
from support.soak.jumping import set_clock_error, with_own_clock
from support.soak.log_check import Event, read_events
from support.soak.room import GpuUsage, watching
from support.soak.standby import Standby

MOST_S: Final = 40
"""Until another replica leads, and until all is at rest."""

_NODES, _GPUS = 8, 4
_MOST_WAITING: Final = 3
_JUMPS: Final = (timedelta(hours=2), timedelta(days=40), -timedelta(hours=2), -timedelta(days=40))
_STARTED: Final = "scheduling as "
_REFUSED: Final = "-refused"
"""A Pod whose name ends so passes the dry run, but not the binding. Its gang ends up short."""
_THEIRS: Final = "theirs"
"""A running Pod of another scheduler."""


def run(harness: Harness) -> None:
    """Each round adds gangs, hits the leader, and checks the cluster once it is at rest."""
    with harness.postgres().database() as store, real_cluster(harness.folder) as cluster:
        harness.command(store, "db", "upgrade").check_returncode()
        cluster.create(priority_class("high", 10), *(node(f"n{each}", gpu=_GPUS) for each in range(_NODES)))
        _refuse_some_bindings(cluster)
        began_s = time.time()
        with watching(cluster) as room, cluster.behind_a_gateway() as gateway, ExitStack() as stack:
            cluster.create(pod(_THEIRS, nodeName="n0"))
            attack = _FaultInjector(harness, cluster, gateway, room, store, stack)
            for number in harness.rounds(least=len(attack.faults)):
                attack.round(number)
                if harness.figures.broken or room.overbooked:
                    break
        for fault in room.overbooked:
            harness.figures.check(False, fault)
        export = harness.command(store, "log", "export")
        export.check_returncode()
        events = read_events(export.stdout.splitlines(keepends=True))
        bound = {uid: name for uid, name in attack.bound.items() if uid not in attack.forgotten}
        written = attack.written_when_bound - attack.forgotten
        for fault in (
            *placed_twice(events, bound),
            *wrongly_written(events, written),
            *misdated_events(events, began_s),
        ):
            harness.figures.check(False, fault)
        harness.figures.acknowledged = len(attack.bound)
        replay = harness.command(store, "replay")
        said = replay.stdout.decode()
        harness.figures.check(replay.returncode == 0 and "same" in said, f"replay says: {said}")
        harness.figures.check("Traceback" not in cluster.notes(), f"a traceback: {cluster.notes()[-2000:]}")


def placed_twice(events: Sequence[Event], bound: dict[str, str]) -> Iterator[str]:
    """Yield a message for each Pod with two nodes. `bound` has the server's nodes, by Pod uid."""
    placed: dict[str, str] = {}
    for event in events:
        payload = event["payload"]
        if event["type"] == "PodAssumed":
            if payload["uid"] in placed:
                yield f"{payload['pod']} gets a second node at position {event['position']}"
            placed[payload["uid"]] = payload["node"]
        elif event["type"] == "BindingFailed":
            placed.pop(payload["uid"], None)
    for uid, name in bound.items():
        if placed.get(uid) != name:
            yield f"Pod {uid} is bound to {name}, but the log has decided on {placed.get(uid)}"


def wrongly_written(events: Sequence[Event], written: Iterable[str]) -> Iterator[str]:
    """Yield a message for each bound Pod named in `written` that no decision has made a victim."""
    victims = {event["payload"]["pod"] for event in events if event["type"] == "PodEvicted"}
    for name in written:
        if f"default/{name}" not in victims:
            yield f"the bound Pod {name} was written to, but is no victim"


def misdated_events(events: Sequence[Event], began_s: float) -> Iterator[str]:
    """Yield a message for each event whose time is not between `began_s` and now."""
    slack_s = MOST_OFF.total_seconds()
    for event in events:
        if not began_s - slack_s < event["at"] / 10**6 < time.time() + slack_s:
            yield f"position {event['position']} is at {event['at'] / 10**6 - began_s:.0f} s after the start"


class _FaultInjector:
    def __init__(
        self,
        harness: Harness,
        cluster: RealCluster,
        gateway: Gateway,
        room: GpuUsage,
        store: str,
        stack: ExitStack,
    ) -> None:
        self.faults = (self._jump, self._kill, self._fail_over, self._pause)
        """In this order, a replica whose clock was wrong must lead, and the store can lose that takeover."""
        self.bound: dict[str, str] = {}
        self.written_when_bound: set[str] = set()
        self.forgotten: set[str] = set()
        """The keys of these two whose decisions a failover may have lost."""
        self._harness, self._cluster, self._room, self._store = harness, cluster, room, store
        self._random, self._gateway, self._stack = harness.random, gateway, stack
        self._log = stack.enter_context(open_log(store))
        self._standby = Standby(harness.postgres(), harness.folder / "standby")
        self._replicated: set[str] = set()
        self._jumps = cycle(self._random.sample(_JUMPS, len(_JUMPS)))
        self._running: set[str] = set()
        """The names of the Pods that were bound in an earlier time of rest. No name is used twice."""
        gateway.refuse = self._record_write
        self._replicas: list[subprocess.Popen[bytes]] = [self._start(), self._start()]
        self._gangs = count()
        self._when = ""

    def round(self, number: int) -> None:
        self._harness.wait(lambda: self._leader() is not None, MOST_S, "until a replica leads")
        leader = self._leader()
        assert leader is not None, self._cluster.notes()
        self._disrupt()
        self._add_gangs(leader)
        self._await_a_decision()
        fault = self.faults[number % len(self.faults)]
        self._when = f"in round {number} ({fault.__name__.strip('_')})"
        fault(leader)
        self._await_gangs()
        self._end_gangs()
        self._wait_until_no_faults(self._needless_waits, "until gangs use the room that was freed")
        self._wait_until_no_faults(self._unrest, "until the State equals the server's lists")
        self._wait_until_no_faults(self._ongoing_writes, "until the writes end")
        self._running |= {name for name, each in self._pods().items() if node_of(each)}
        ended = [each for each in self._replicas if each.poll() is not None]
        self._harness.figures.check(not ended, f"a replica has ended by itself: {self._cluster.notes()}")
        if len(self._replicas) < 2:
            self._replicas.append(self._start())

    def _start(self) -> subprocess.Popen[bytes]:
        """Return once the replica has opened the store. It would end if the store failed before."""
        options, through = ("--policy", "gpu", "--retain", "30d"), with_own_clock(self._harness.folder)
        before = self._cluster.notes().count(_STARTED)
        replica = self._stack.enter_context(self._cluster.ganger(self._store, *options, through=through))
        self._harness.wait(lambda: self._cluster.notes().count(_STARTED) > before, MOST_S, "for a start")
        return replica

    def _jump(self, leader: subprocess.Popen[bytes]) -> None:
        """A clock is wrong for some seconds, or until new gangs have started in spite of it."""
        replica, error = self._random.choice([leader, *self._replicas]), next(self._jumps)
        self._when += f", with the clock of the {'leader' if replica is leader else 'standby'} {error} off,"
        set_clock_error(self._harness.folder, replica.pid, error)
        self._add_gangs(leader)
        if self._random.random() < 0.3:
            time.sleep(self._random.uniform(1, 5))
        else:
            self._await_gangs()
        set_clock_error(self._harness.folder, replica.pid, timedelta(0))

    def _kill(self, leader: subprocess.Popen[bytes]) -> None:
        leader.kill()
        leader.wait()
        self._replicas.remove(leader)
        self._replicate()

    def _fail_over(self, leader: subprocess.Popen[bytes]) -> None:
        """The store loses the last decisions, or all since the last kill. New gangs ask for their room."""
        if self._random.random() < 0.5:
            with paused(leader):
                self._replicate()
        self._add_gangs(leader)
        self._await_a_decision()
        time.sleep(self._random.choice([0, 1]))
        self._standby.take_over()
        self._log = self._stack.enter_context(open_log(self._store))
        self._add_gangs(leader)
        self._await_gangs()
        self.forgotten |= {*self.bound, *self.written_when_bound} - self._replicated

    def _replicate(self) -> None:
        self._replicated = {*self.bound, *self.written_when_bound}
        self._standby.catch_up()

    def _pause(self, leader: subprocess.Popen[bytes]) -> None:
        with paused(leader):
            if self._random.random() < 0.4:
                self._harness.wait(
                    lambda: self._leader() not in (None, leader), MOST_S, "to replace a leader"
                )
            time.sleep(self._random.uniform(0, 1))

    def _await_gangs(self) -> None:
        self._wait_until_no_faults(
            lambda: [*self._missing_conditions(), *self._needless_waits()],
            "until all gangs are whole, or cannot be",
        )

    def _needless_waits(self) -> Iterator[str]:
        pods = self._pods()
        if _versions(pods) != _versions(self._room.pods):
            yield "the watch of Pods differs from their list"
        refused = gangs_of({name: each for name, each in pods.items() if name.endswith(_REFUSED)})
        yield from self._room.needless_waits(but=refused)

    def _record_write(self, write: Write) -> None:
        if write.pod in self._running:
            self.written_when_bound.add(write.pod)

    def _ongoing_writes(self) -> Iterator[str]:
        self._pods()
        if not self._gateway.rests():
            yield f"the last writes are {self._gateway.writes[-3:]}"

    def _disrupt(self) -> None:
        """Set DisruptionTarget on some running Pods, as a drain does, or the controller that resets it."""
        for name, each in self._pods().items():
            if name == _THEIRS or (node_of(each) and self._random.random() < 0.2):
                status = self._random.choice(["True", "False"])
                condition = {"type": "DisruptionTarget", "status": status, "reason": "EvictionByEvictionAPI"}
                self._cluster.patch("Pod", f"{name}/status", {"status": {"conditions": [condition]}})

    def _wait_until_no_faults(self, faults: Callable[[], Iterable[str]], what: str) -> None:
        """If that takes too long, tell the faults that were seen last, and what the replicas have said."""
        last: list[str] = []

        def are_gone() -> bool:
            found = list(faults())
            last[:] = found or last
            return not found

        if self._harness.figures.broken:
            return
        self._harness.wait(are_gone, MOST_S, f"{self._when} {what}")
        if self._harness.figures.broken:
            self._harness.figures.check(False, f"last seen: {last}\n{self._cluster.notes()[-3000:]}")

    def _leader(self) -> subprocess.Popen[bytes] | None:
        standing = leases.read_lease_status(self._log.log.store, "default")
        holder = (standing and standing.holder) or ""
        return next((each for each in self._replicas if f"/{each.pid}/" in holder), None)

    def _add_gangs(self, leader: subprocess.Popen[bytes]) -> None:
        figures = self._harness.figures
        figures.memory_mib = max(figures.memory_mib, psutil.Process(leader.pid).memory_info().rss >> 20)
        for _ in range(self._random.randint(1, 3)):
            name, size = f"g{next(self._gangs)}", self._random.randint(2, 8)
            names = [f"{name}-{member}" for member in range(size)]
            names[0] += _REFUSED if self._random.random() < 0.1 else ""
            spec = {"priorityClassName": "high"} if self._random.random() < 0.2 else {}
            spec |= {"gpu": self._random.randint(1, 2), "labels": gang_labels(name, size)}
            self._cluster.create(*(pod(each, schedulerName="ganger", **spec) for each in names))

    def _await_a_decision(self) -> None:
        """Return at some moment between a commit and its last binding, if a gang fits."""
        until = time.monotonic() + 1
        while not self._log.state.assumed and time.monotonic() < until:
            time.sleep(0.002)
            self._log.refresh()
        time.sleep(self._random.uniform(0, 0.05))

    def _pods(self) -> dict[str, Manifest]:
        pods = self._cluster.objects("Pod")
        for each in pods.values():
            if (name := node_of(each)) and each["metadata"]["name"] != _THEIRS:
                self.bound[each["metadata"]["uid"]] = name
        self._cluster.act_as_kubelets(pods)
        return pods

    def _unrest(self) -> list[str]:
        return unsettled(self._log, self._cluster, self._pods(), every_backoff=False)

    def _missing_conditions(self) -> Iterator[str]:
        """Yield a message for each gang whose waiting Pods lack a condition, or omit that it is short."""
        for name, members in gangs_of(self._pods()).items():
            said = [condition_of(each).get("message", "") for each in members if not node_of(each)]
            if not all(said):
                yield f"a Pod of {name} waits without a condition"
            elif len(said) < len(members) and not all("below its minimum" in each for each in said):
                yield f"{name} is short, and its Pods say {said}"

    def _end_gangs(self) -> None:
        """Delete the gangs that cannot become whole, some that run, and those that have waited longest."""
        gangs = gangs_of(self._pods())
        waiting = sorted(
            (name for name in gangs if not all(map(node_of, gangs[name]))), key=lambda n: int(n[1:])
        )
        for name, members in gangs.items():
            is_refused = any(each["metadata"]["name"].endswith(_REFUSED) for each in members)
            is_done = name not in waiting and self._random.random() < 0.6
            if is_refused or is_done or name in waiting[:-_MOST_WAITING]:
                self._cluster.finish(members if is_done else [])
                for each in members:
                    self._cluster.delete("Pod", each["metadata"]["name"])


def _versions(pods: dict[str, Manifest]) -> set[str]:
    return {each["metadata"]["resourceVersion"] for each in pods.values()}


def _refuse_some_bindings(cluster: RealCluster) -> None:
    validation = {"expression": f"request.dryRun || !request.name.endsWith('{_REFUSED}')"}
    enforce_policy(cluster.client, "soak", "pods/binding", validation)
