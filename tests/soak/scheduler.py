"""`ganger schedule` has two replicas on a real API server. The leader is killed or paused while it binds.

They decide by the policy `gpu`.
"""

import subprocess
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack
from itertools import count
from typing import Final

import psutil

from ganger.store import leases
from ganger.testing.manifests import GPU, Manifest, node, pod, priority_class
from ganger.worker.cluster import Cluster
from real_cluster.at_rest import reading, unrest
from real_cluster.cluster import (
    RealCluster,
    condition_of,
    gang_labels,
    gangs_of,
    has_ended,
    node_of,
    real_cluster,
    stopped,
)
from real_cluster.gateway import Gateway, Write
from soak.harness import Harness
from soak.log_check import Event, read_events

MOST_S: Final = 40
"""Until another replica leads, and until all is at rest."""

_NODES, _GPUS = 8, 4
_MOST_WAITING: Final = 3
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
        cluster.create(pod(_THEIRS, nodeName="n0"))
        with reading(store) as log, cluster.behind_a_gateway() as gateway, ExitStack() as stack:
            attack = _Attack(
                harness,
                cluster,
                gateway,
                log,
                lambda: stack.enter_context(cluster.ganger(store, "--policy", "gpu")),
            )
            for number in harness.rounds():
                attack.round(number)
                if harness.figures.broken:
                    break
        export = harness.command(store, "log", "export")
        export.check_returncode()
        events = read_events(export.stdout.splitlines(keepends=True))
        for fault in (*placed_twice(events, attack.bound), *harmed(events, attack.written_when_bound)):
            harness.figures.check(False, fault)
        harness.figures.acknowledged = len(attack.bound)
        replay = harness.command(store, "replay")
        said = replay.stdout.decode()
        harness.figures.check(replay.returncode == 0 and "same" in said, f"replay says: {said}")
        harness.figures.check("Traceback" not in cluster.notes(), f"a traceback: {cluster.notes()[-2000:]}")


def placed_twice(events: Sequence[Event], bound: dict[str, str]) -> Iterator[str]:
    """Tells of Pods with two nodes. `bound` has the nodes that the server has shown, by uid."""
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


def harmed(events: Sequence[Event], written: Iterable[str]) -> Iterator[str]:
    """Tells of those bound Pods that were `written` to, by name, which no decision has made victims."""
    victims = {event["payload"]["pod"] for event in events if event["type"] == "PodEvicted"}
    for name in written:
        if f"default/{name}" not in victims:
            yield f"the bound Pod {name} was written to, but is no victim"


class _Attack:
    def __init__(self, harness: Harness, cluster: RealCluster, gateway: Gateway, log: Cluster, start) -> None:
        self.bound: dict[str, str] = {}
        self.written_when_bound: set[str] = set()
        self._harness, self._cluster, self._log, self._start = harness, cluster, log, start
        self._random, self._gateway = harness.random, gateway
        self._running: set[str] = set()
        """The names of the Pods that were bound in an earlier time of rest. No name is used twice."""
        gateway.refuse = self._note
        self._replicas: list[subprocess.Popen[bytes]] = [start(), start()]
        self._gangs = count()

    def round(self, number: int) -> None:
        self._harness.wait(lambda: self._leader() is not None, MOST_S, "until a replica leads")
        leader = self._leader()
        assert leader is not None, self._cluster.notes()
        self._disrupt()
        self._add_gangs(leader)
        self._await_a_decision()
        if number % 2 == 0:
            leader.kill()
            leader.wait()
        else:
            with stopped(leader):
                self._pause(leader, is_long=number % 10 == 3)
        self._await_none(self._untold, f"in round {number} until all gangs are whole or told")
        self._end_gangs()
        self._await_none(self._unrest, f"in round {number} until the State equals the server's lists")
        self._await_none(self._writes, f"in round {number} until the writes end")
        self._running |= {name for name, each in self._pods().items() if node_of(each)}
        ended = [each for each in self._replicas if each.poll() is not None and each is not leader]
        self._harness.figures.check(not ended, f"a replica has ended by itself: {self._cluster.notes()}")
        self._replicas = [each if each.poll() is None else self._start() for each in self._replicas]

    def _note(self, write: Write) -> None:
        if write.pod in self._running:
            self.written_when_bound.add(write.pod)

    def _writes(self) -> Iterator[str]:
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

    def _await_none(self, faults: Callable[[], Iterable[str]], what: str) -> None:
        """If that takes too long, tell the faults that were seen last, and what the replicas have said."""
        last: list[str] = []

        def are_gone() -> bool:
            found = list(faults())
            last[:] = found or last
            return not found

        self._harness.wait(are_gone, MOST_S, what)
        if self._harness.figures.broken:
            self._harness.figures.check(False, f"last seen: {last}\n{self._cluster.notes()[-3000:]}")

    def _leader(self) -> subprocess.Popen[bytes] | None:
        standing = leases.standing_of(self._log.log.store, "default")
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

    def _pause(self, leader: subprocess.Popen[bytes], *, is_long: bool) -> None:
        if is_long:
            self._harness.wait(lambda: self._leader() not in (None, leader), MOST_S, "to replace a leader")
        time.sleep(self._random.uniform(0, 1))

    def _pods(self) -> dict[str, Manifest]:
        """The server's Pods. Room is freed only after such a look, so no overbooking is missed."""
        pods = self._cluster.objects("Pod")
        used: Counter[str] = Counter()
        for each in pods.values():
            if (name := node_of(each)) and not has_ended(each) and each["metadata"]["name"] != _THEIRS:
                used[name] += int(each["spec"]["containers"][0]["resources"]["limits"][GPU])
                self.bound[each["metadata"]["uid"]] = name
        self._harness.figures.check(max(used.values(), default=0) <= _GPUS, f"a node is overbooked: {used}")
        self._cluster.act_as_kubelets(pods)
        return pods

    def _unrest(self) -> list[str]:
        return unrest(self._log, self._cluster, self._pods(), every_backoff=False)

    def _untold(self) -> Iterator[str]:
        """Tells of waiting Pods without a cause, and of short gangs whose Pods do not say that they are."""
        for name, members in gangs_of(self._pods()).items():
            said = [condition_of(each).get("message", "") for each in members if not node_of(each)]
            if not all(said):
                yield f"a Pod of {name} waits without a condition"
            elif len(said) < len(members) and not all("short" in each for each in said):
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


def _refuse_some_bindings(cluster: RealCluster) -> None:
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods/binding"]}
    specs = {
        "validatingadmissionpolicies": {
            "matchConstraints": {"resourceRules": [rule]},
            "validations": [{"expression": f"request.dryRun || !request.name.endsWith('{_REFUSED}')"}],
        },
        "validatingadmissionpolicybindings": {"policyName": "soak", "validationActions": ["Deny"]},
    }
    for plural, spec in specs.items():
        manifest = {"metadata": {"name": "soak"}, "spec": spec}
        cluster.client.post(
            f"/apis/admissionregistration.k8s.io/v1/{plural}", json=manifest
        ).raise_for_status()
