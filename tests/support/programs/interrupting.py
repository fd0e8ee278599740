"""`ganger run` that gets signals at chosen moments; forks a child for each task it is given.

Each line of standard input is a task, `<signal> <line> <seed>`: the child gets the signal at that line of
Python which its main thread runs once the worker starts, and again while it waits. With a seed other than 0
it gets many more, at moments that follow from the seed. The answer is the exit code.
"""

import os
import random
import signal
import sys
import threading
import time
from types import FrameType
from typing import Any

from ganger.cli.main import run
from ganger.worker.pool import Pool

MANY = 50


def schedule_signals(number: int, line: int, seed: int) -> None:
    """Have this process interrupted from the start of its worker on."""
    left = line

    def count(frame: FrameType, event: str, _: Any) -> Any:
        nonlocal left
        left -= event == "line"
        if left == 0:
            left = -1
            signal.raise_signal(number)
        return count

    def send() -> None:
        moments = random.Random(seed)
        for _ in range(MANY if seed else 1):
            time.sleep(moments.random() / 100)
            os.kill(os.getpid(), number)

    start = Pool.start

    def start_and_interrupt(pool: Pool, threads: int) -> None:
        threading.Thread(target=send, daemon=True).start()
        sys.settrace(count)
        sys._getframe(1).f_trace = count
        start(pool, threads)

    Pool.start = start_and_interrupt  # type: ignore[method-assign]


def main(store: str) -> None:
    """Take tasks until the input ends."""
    run(["--store", store, "run", "--until-settled"])  # imports what the children need
    for task in sys.stdin:
        child = os.fork()
        if child == 0:
            schedule_signals(*map(int, task.split()))
            os._exit(run(["--store", store, "run"]))
        _, status = os.waitpid(child, 0)
        print(os.waitstatus_to_exitcode(status), flush=True)


if __name__ == "__main__":
    main(sys.argv[1])
