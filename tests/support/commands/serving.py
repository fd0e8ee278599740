"""`ganger serve` as a process of its own, and a client of it."""

import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx2

from support.commands.forking import Forked
from support.running.api_world import GANGER_V1

GANGER = Path(os.environ.get("GANGER") or Path(sys.executable).with_name("ganger"))
"""The command to test; the variable GANGER names another one than that of this checkout."""

TIMEOUT_S = 60


class Server:
    """A running `ganger serve`; `told` are the lines that it has logged."""

    def __init__(self, process: subprocess.Popen[str], url: str, told: list[str]) -> None:
        self.process = process
        self.url = url
        self.told = told
        # The server closes an idle connection after 5 seconds, and a request at that moment would be lost.
        limits = httpx2.Limits(keepalive_expiry=2)
        self.client = httpx2.Client(base_url=url, timeout=TIMEOUT_S, limits=limits)

    def post(self, path: str, *manifests: Any) -> list[Any]:
        replies = [self.client.post(path, json=manifest) for manifest in manifests]
        assert all(reply.status_code == 201 for reply in replies), replies[-1].text
        return [reply.json() for reply in replies]

    def get(self, path: str) -> Any:
        reply = self.client.get(path)
        assert reply.status_code == 200, reply.text
        return reply.json()

    def follow_until(self, event_type: str, after: int = 0) -> int:
        """Follow the log from `after` on; the position of the first event of a type."""
        headers = {"Accept": "text/event-stream", "Last-Event-ID": str(after)}
        with self.client.stream("GET", f"{GANGER_V1}/log", headers=headers) as stream:
            for line in stream.iter_lines():
                if line.startswith("data: "):
                    event = json.loads(line.removeprefix("data: "))["event"]
                    if event["type"] == event_type:
                        return int(event["position"])
        raise AssertionError(f"the stream ended without {event_type}")

    def kill(self) -> None:
        """As the machine's power cut would end it."""
        self.process.kill()
        self.process.wait(TIMEOUT_S)

    def stop(self, number: int = signal.SIGTERM) -> int:
        """Ask it to end; its exit code."""
        self.process.send_signal(number)
        return self.process.wait(TIMEOUT_S)


def start_server(
    folder: Path, *words: str, store: str = "ganger.db", through: Sequence[str] | None = None
) -> subprocess.Popen[str]:
    """Start `ganger serve` on a free port: a fork, or else a new process, started by `through`."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("GANGER_")}
    command = [*(through or ()), str(GANGER), "--store", store, "serve", "--port", "0", *words]
    starting = Forked if through is None and "GANGER" not in os.environ else subprocess.Popen
    return starting(
        command, cwd=folder, env=environment, stderr=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True
    )


@contextmanager
def serving(
    folder: Path, *words: str, store: str = "ganger.db", through: Sequence[str] | None = None
) -> Iterator[Server]:
    """A server that has begun to listen; it is killed at the end if it still runs."""
    process = start_server(folder, *words, store=store, through=through)
    assert process.stderr is not None
    told: list[str] = []
    listening = threading.Event()
    reading = threading.Thread(target=_collect_log, args=(process.stderr, told, listening))
    reading.start()
    try:
        assert listening.wait(TIMEOUT_S)
        url = next((line.split()[-1] for line in told if " at http" in line), None)
        assert url is not None, "".join(told)
        server = Server(process, url, told)
        with server.client:
            yield server
    finally:
        process.kill()
        process.wait(TIMEOUT_S)
        reading.join(TIMEOUT_S)
        process.stderr.close()


def _collect_log(lines: Iterable[str], told: list[str], listening: threading.Event) -> None:
    """Collect a server's log. Set `listening` once it has an address, or has ended without one."""
    for line in lines:
        told.append(line)
        if " at http" in line:
            listening.set()
    listening.set()
