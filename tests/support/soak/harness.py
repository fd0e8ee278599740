"""What a scenario works with: stores and servers that end with it, chance, a time limit, and its figures."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import timedelta
from itertools import chain, count
from pathlib import Path
from random import Random
from threading import Event, Thread
from typing import Final

import httpx2
import psutil

from ganger.testing.manifests import Manifest, group, node, pod
from support.commands.forking import pid_of, python
from support.commands.serving import GANGER, Server, serving
from support.soak.acknowledged import Acknowledged, Change
from support.soak.clients import groups_path, pods_path
from support.soak.figures import Figures
from support.soak.log_check import Judge, WrongLog, lost_changes, read_events, wrong_decisions
from support.stores.postgres import Postgres

PATIENCE_S: Final = 60
"""How long is waited for what should take seconds, before it counts as never."""

NODES: Final = 30
CPUS_PER_NODE: Final = 16

_MEASURE_S: Final = 0.5
_MADE: Final = (201, 409)  # 409: it was made by a request that had no answer


class Harness:
    """One run of a scenario, with files in `folder`: chance comes from `seed`, rounds begin for `seconds`.

    With `rounds`, there are so many, however long they take.
    `postgres` gives the server that has the databases; it is called only if one is needed.
    With `forked`, commands and servers are forks, as `forking.py` describes them.
    """

    def __init__(
        self,
        folder: Path,
        postgres: Callable[[], Postgres],
        *,
        seed: int = 1,
        seconds: float = 0.0,
        rounds: int | None = None,
        forked: bool = False,
    ) -> None:
        self.seed = seed
        self.random = Random(seed)
        self.figures = Figures()
        self.postgres = postgres
        self.folder = folder
        self._until = time.monotonic() + seconds
        self._rounds = rounds
        self._forked = forked and "GANGER" not in os.environ
        self._names = count(1)

    def rounds(self, least: int = 1) -> Iterator[int]:
        """The number of each round, from 0, until the last one. A time limit allows at least `least`."""
        for number in count():
            self.figures.rounds += 1
            yield number
            is_late = time.monotonic() >= self._until and number + 1 >= least
            if is_late if self._rounds is None else number + 1 >= self._rounds:
                return

    def new_file_store(self) -> str:
        """A new store in an SQLite file, which has nodes."""
        return self._with_nodes(f"store-{next(self._names)}.db")

    @contextmanager
    def database(self) -> Iterator[str]:
        """A new store in PostgreSQL, which has nodes."""
        with self.postgres().database() as location:
            self.command(location, "db", "upgrade").check_returncode()
            yield self._with_nodes(location)

    def _with_nodes(self, store: str) -> str:
        self.apply(store, [node(f"n{number}", cpu=str(CPUS_PER_NODE)) for number in range(NODES)])
        return store

    def apply(self, store: str, manifests: Sequence[Manifest]) -> None:
        """Write `manifests` to `store` as one batch, without a server."""
        given = json.dumps({"apiVersion": "v1", "kind": "List", "items": manifests})
        self.command(store, "apply", "-f", "-", given=given).check_returncode()

    def command(
        self, store: str, *words: str, given: str = "", through: Sequence[str] = ()
    ) -> subprocess.CompletedProcess[bytes]:
        """Run `ganger`, which reads `given`; what it prints is kept."""
        if self._forked and not through:
            through = python()
        command = [*through, str(GANGER), "--store", store, *words]
        return subprocess.run(
            command, cwd=self.folder, input=given.encode(), stdout=subprocess.PIPE, check=False
        )

    @contextmanager
    def serving(self, store: str, *words: str, through: Sequence[str] = ()) -> Iterator[Server]:
        """A server of `store`, whose memory is measured and whose log has to be free of tracebacks."""
        ended = Event()
        is_fork = self._forked and not through
        with serving(self.folder, *words, store=store, through=None if is_fork else through) as server:
            measuring = Thread(target=self._measure, args=(pid_of(server.process), ended))
            measuring.start()
            try:
                yield server
            finally:
                ended.set()
                measuring.join()
        told = iter(server.told)
        for line in told:
            if line.startswith("Traceback"):
                error = next((each for each in told if not each.startswith(" ")), line)
                self.figures.check(False, f"a server logs a traceback: {error.strip()}")

    def interrupt(self, signal_number: int, after_s: float, store: str, *words: str) -> None:
        """Send a signal to a command at some moment; it has to end, and not by an error."""
        command = [str(GANGER), "--store", store, *words]
        with subprocess.Popen(
            command, cwd=self.folder, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE
        ) as process:
            time.sleep(after_s)
            process.send_signal(signal_number)
            try:
                _, told = process.communicate(timeout=PATIENCE_S)
            finally:
                process.kill()
        ended = process.returncode in (0, 130, -signal_number)  # 130: it was interrupted
        last = told.decode().splitlines()[-1:]
        self.figures.check(
            ended, f"`ganger {words[0]}` ends with {process.returncode} after a signal: {last}"
        )

    def _measure(self, process: int, ended: Event) -> None:
        try:
            while not ended.wait(_MEASURE_S):
                resident = psutil.Process(process).memory_info().rss >> 20
                self.figures.memory_mib = max(self.figures.memory_mib, resident)
        except psutil.NoSuchProcess:
            return  # it was killed

    def start_gang(
        self, server: Server, most_s: float, after: str, *, since: float | None = None, cluster: str = ""
    ) -> str:
        """Make a gang of one Pod, which has to run within `most_s` seconds of `since`; the uid of the Pod."""
        name = f"probe-{next(self._names)}"
        waiting = [
            (groups_path("probe"), group(name, min_count=1, namespace="probe")),
            (pods_path("probe"), pod(name, cpu="1m", group=name, namespace="probe")),
        ]
        found: Manifest = {}

        def has_started() -> bool:
            while waiting:
                path, manifest = waiting[0]
                if not try_create(server, cluster + path, manifest):
                    return False
                del waiting[0]
            with suppress(httpx2.TransportError):
                found.update(server.client.get(f"{cluster}{pods_path('probe')}/{name}").json())
            return "nodeName" in found.get("spec", {})

        self.wait(has_started, most_s, f"to start a gang {after}", since=since)
        return str(found.get("metadata", {}).get("uid"))

    def wait(
        self, until: Callable[[], bool], most_s: float, what: str, *, since: float | None = None
    ) -> None:
        """Wait for something that has to be so within `most_s` seconds, and note how long it took."""
        began = since or time.monotonic()
        while not (done := until()) and time.monotonic() - began < most_s + PATIENCE_S:
            time.sleep(0.05)
        took = time.monotonic() - began
        self.figures.pause_s = max(self.figures.pause_s, took)
        told = f"{took:.1f} s" if done else "for ever"
        self.figures.check(done and took <= most_s, f"it takes {told} {what}, more than {most_s:.0f} s")

    def check(self, store: str, acknowledged: Acknowledged, *judges: Judge) -> None:
        """Check the servers' answers, and the whole log of their `store`, also by further `judges`."""
        self.figures.acknowledged += len(acknowledged)
        self.figures.latency_s = max(self.figures.latency_s, acknowledged.latency_s)
        for defect in acknowledged.defects:
            self.figures.check(False, defect)
        self.check_log(store, acknowledged, *judges)

    def check_log(self, store: str, acknowledged: Iterable[Change], *judges: Judge) -> None:
        """The log of `store` has to hold what was acknowledged, and only decisions that may be made."""
        export = self.command(store, "log", "export")
        export.check_returncode()
        try:
            events = read_events(export.stdout.splitlines(keepends=True))
        except WrongLog as error:
            self.figures.check(False, str(error))
            return
        for change in lost_changes(events, acknowledged):
            self.figures.lost += 1
            self.figures.check(False, f"acknowledged, and not in the log: {change}")
        for fault in chain(wrong_decisions(events), *(judge(events) for judge in judges)):
            self.figures.check(False, fault)
        replay = self.command(store, "replay", through=[sys.executable])  # with a hash seed of its own
        told = replay.stdout.decode()
        self.figures.check(replay.returncode == 0, f"decided again, the log differs: {told}")


def try_create(server: Server, path: str, manifest: Manifest) -> bool:
    """Ask for an object once; whether it is there. What cannot be done now can be tried again."""
    try:
        return server.client.post(path, json=manifest).status_code in _MADE
    except httpx2.TransportError:
        return False


def on_other_machine(name: str, clock_error: timedelta = timedelta(0)) -> list[str]:
    """Starts a command as on another machine, called `name`, whose clock has this error."""
    launcher, seconds = Path(__file__).with_name("elsewhere.py"), round(clock_error.total_seconds())
    return [str(GANGER.with_name("python")), str(launcher), name, str(seconds)]
