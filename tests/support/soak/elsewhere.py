"""`python elsewhere.py NAME SECONDS SCRIPT …`: run a Python script as it would run on another machine.

The machine is called NAME, and its clock is SECONDS ahead. It has booted by itself, and signals from it reach
no process of this one.
"""

import os
import runpy
import socket
import sys
import time
import uuid
from pathlib import Path

_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


def fake_other_machine(name: str, ahead_s: int) -> None:
    """Change what this process sees of its machine."""
    seconds, nanoseconds, kill, read_text, boot = (
        time.time,
        time.time_ns,
        os.kill,
        Path.read_text,
        uuid.uuid4(),
    )

    def kill_own(process: int, number: int) -> None:
        if process != os.getpid():
            raise ProcessLookupError
        kill(process, number)

    def read(path: Path, **how: str) -> str:
        return f"{boot}\n" if path == _BOOT_ID else read_text(path, **how)

    time.time = lambda: seconds() + ahead_s
    time.time_ns = lambda: nanoseconds() + ahead_s * 10**9
    os.kill = kill_own
    Path.read_text = read
    socket.gethostname = lambda: name


if __name__ == "__main__":
    fake_other_machine(sys.argv[1], int(sys.argv[2]))
    sys.argv = sys.argv[3:]
    sys.path[0] = str(Path(sys.argv[0]).parent)
    runpy.run_path(sys.argv[0], run_name="__main__")
