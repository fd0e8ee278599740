"""The names of the processes that use a store, and which of them have ended.

A process counts as ended if its heartbeat has not changed for `TTL_S` by the steady clock of this process.
Dates of machines are not compared. A process on this machine is known to have ended at once. To see each
other's process ids, two processes must share the booted kernel and the namespace of process ids. A host name
is not enough, since machines are cloned.
"""

import os
import socket
import time
import uuid
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import Final

TTL_S: Final = 15.0
"""How long a process still counts as running after its heartbeat last changed."""

_BOOT = Path("/proc/sys/kernel/random/boot_id")
_NAMESPACE = Path("/proc/self/ns/pid")


def new_process_name() -> str:
    """A new, unique name for this process: host, machine, process id and a random part."""
    return f"{socket.gethostname()}/{machine_id() or 'unknown'}/{os.getpid()}/{uuid.uuid4().hex[:8]}"


@cache
def machine_id() -> str | None:
    """An id that is equal for processes which see each other's process ids; None if it is unknown."""
    try:
        return f"{_BOOT.read_text().strip()}-{_NAMESPACE.readlink().name}"
    except OSError:
        return None


def has_local_process_ended(name: str) -> bool:
    """Return True if the named process ran on this machine and has exited; False if that is unknown."""
    place, _, process = name.rpartition("/")[0].rpartition("/")
    here = machine_id()
    if here is None or place.rpartition("/")[2] != here or not process.isdecimal():
        return False
    return not (_pid_exists_by_signal(int(process)) or Path(f"/proc/{process}").exists())


def _pid_exists_by_signal(process: int) -> bool:
    """Whether the process exists, tested with a signal that does nothing.

    /proc may hide the processes of other users, and a sandbox may block signals. So both are tried.
    """
    try:
        os.kill(process, 0)
    except ProcessLookupError:
        return False
    except OSError:
        return True
    return True


class Peers:
    """Detects that other processes have ended, by tracking when their heartbeats last changed."""

    def __init__(self, steady: Callable[[], float] = time.monotonic) -> None:
        self._steady = steady
        self._seen: dict[str, tuple[int | None, float]] = {}

    def has_process_ended(self, name: str, beat: int | None, ttl_s: float = TTL_S) -> bool:
        """Return True if the process has exited, or its heartbeat has not changed for `ttl_s` seconds."""
        if has_local_process_ended(name):
            return True
        now = self._steady()
        seen = self._seen.get(name)
        if seen is None or seen[0] != beat:
            self._seen[name] = (beat, now)
            return False
        return now - seen[1] >= ttl_s
