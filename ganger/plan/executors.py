"""Where runs are made: in processes of this machine, or on a Dask cluster. Both are an Executor."""

import multiprocessing
import os
import signal
from collections.abc import Iterator
from concurrent.futures import Executor, ProcessPoolExecutor
from contextlib import contextmanager
from threading import Thread
from typing import Final

from ganger.domain.scheduler_version import SCHEDULER
from ganger.plan.load import CannotPlan

_CONNECT_TIMEOUT_S: Final = 5


@contextmanager
def process_pool(count: int | None) -> Iterator[Executor]:
    """Yield a pool of `count` processes, or one for each core. Unfinished runs are killed at the end."""
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()
    others = set(multiprocessing.active_children())
    pool = ProcessPoolExecutor(count or cores, initializer=_init_pool_process)
    try:
        yield pool
    finally:
        for process in set(multiprocessing.active_children()) - others:
            process.terminate()
        pool.shutdown(cancel_futures=True)


def _init_pool_process() -> None:
    """Leave Ctrl-C and errors to the parent, and exit when the parent is gone, even by SIGKILL."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    os.dup2(os.open(os.devnull, os.O_WRONLY), 2)
    parent = multiprocessing.parent_process()
    assert parent is not None, "only a process of the pool calls this"

    def exit_when_parent_dies() -> None:
        parent.join()
        os._exit(1)

    Thread(target=exit_when_parent_dies, daemon=True).start()


@contextmanager
def dask_executor(address: str) -> Iterator[Executor]:
    """Yield an executor on a Dask cluster; stop its tasks on exit. Raises CannotPlan if Dask fails."""
    try:
        from ganger.plan.on_dask import DaskExecutor
    except ModuleNotFoundError as error:
        raise CannotPlan("--dask needs the extra `dask`: install ganger with [dask]") from error
    with DaskExecutor(address, _CONNECT_TIMEOUT_S).monitor_cluster(SCHEDULER) as executor:
        yield executor
