"""`python jumping.py FOLDER SCRIPT …`: run a Python script whose clock `set_clock_error` can set while it
runs.

Only that process sees the wrong time. Its monotonic clock goes on, as when the date of a machine is set.
"""

import os
import runpy
import sys
import time
from datetime import timedelta
from pathlib import Path


def with_own_clock(folder: Path) -> list[str]:
    """The words before a command."""
    return [sys.executable, "-P", __file__, str(folder)]


def set_clock_error(folder: Path, pid: int, error: timedelta) -> None:
    """From now on, the clock of that process has this error."""
    (draft := folder / "clock").write_text(str(round(error.total_seconds())))
    draft.replace(folder / f"clock-{pid}")


if __name__ == "__main__":
    file, nanoseconds = Path(sys.argv[1], f"clock-{os.getpid()}"), time.time_ns
    time.time_ns = lambda: nanoseconds() + (int(file.read_text()) * 10**9 if file.exists() else 0)
    time.time = lambda: time.time_ns() / 10**9
    sys.argv = sys.argv[2:]
    runpy.run_path(sys.argv[0], run_name="__main__")
