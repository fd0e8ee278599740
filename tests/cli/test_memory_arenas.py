"""The threads of `serve`, `record` and `schedule` share one heap of glibc."""

import os
import platform
import subprocess
import sys

import pytest

PROGRAM = """
import ctypes, threading
from ganger.worker.heap import use_one_malloc_arena

use_one_malloc_arena()
together = threading.Barrier(4)
threads = [threading.Thread(target=lambda: (bytearray(10_000), together.wait())) for _ in range(4)]
for step in (threading.Thread.start, threading.Thread.join):
    list(map(step, threads))
ctypes.CDLL(None).malloc_stats()
"""


@pytest.mark.slow(one_in=2)
@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="only glibc has such arenas")
@pytest.mark.parametrize(("variables", "arenas"), [({}, 1), ({"MALLOC_ARENA_MAX": "3"}, 3)])
def test_threads_share_one_arena_unless_the_environment_asks_for_more(variables, arenas):
    others = {name: value for name, value in os.environ.items() if name != "MALLOC_ARENA_MAX"}
    command = [sys.executable, "-c", PROGRAM]
    done = subprocess.run(command, env=others | variables, capture_output=True, text=True, check=True)
    assert done.stderr.count("Arena ") == arenas
