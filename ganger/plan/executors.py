"""Where runs are made: in processes of this machine, or on a Dask cluster. Both are an Executor."""

import multiprocessing
import os
import signal
from collections.abc import Iterator
from concurrent.futures import Executor, ProcessPoolExecutor
from contextlib import contextmanager
from threading import Thread
from typing import Final

from ganger.domain.log.scheduler_version import SCHEDULER
from ganger.plan.load import CannotPlan

_CONNECT_S: Final = 5


@contextmanager
def processes(count: int | None) -> Iterator[Executor]:
    """So many, or one for each core. Runs that are under way at the end are not waited for."""
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()
    others = set(multiprocessing.active_children())
    pool = ProcessPoolExecutor(count or cores, initializer=_follow_parent)
    try:
        yield pool
    finally:
        for process in set(multiprocessing.active_children()) - others:
            process.terminate()
        pool.shutdown(cancel_futures=True)


def _follow_parent() -> None:
    """Ctrl-C and errors are the parent's to report. When it has gone, even by SIGKILL, this process ends."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    os.dup2(os.open(os.devnull, os.O_WRONLY), 2)
    parent = multiprocessing.parent_process()
    assert parent is not None, "only a process of the pool calls this"

    def end_with_parent() -> None:
        parent.join()
        os._exit(1)

    Thread(target=end_with_parent, daemon=True).start()


@contextmanager
def dask_cluster(address: str) -> Iterator[Executor]:
    """Raises CannotPlan if the cluster cannot make the runs, also later. At the end, its runs are stopped."""
    try:
        from ganger.plan.on_dask import DaskRuns
    except ModuleNotFoundError as error:
        raise CannotPlan("--dask needs the extra `dask`: install ganger with [dask]") from error
    with DaskRuns(address, _CONNECT_S).watched(SCHEDULER) as executor:
        yield executor
