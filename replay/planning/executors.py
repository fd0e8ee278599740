"""Where runs are made: in processes of this machine, or on a Dask cluster. Both are an Executor."""

import multiprocessing
import os
import signal
from collections.abc import Iterator
from concurrent.futures import Executor, ProcessPoolExecutor
from contextlib import contextmanager
from typing import Final

from ganger.domain.log.scheduler_version import SCHEDULER
from ganger.replay.planning.load import CannotPlan

_CONNECT_S: Final = 5
_VERSION: Final = "__import__('ganger.domain.log.scheduler_version', fromlist=['']).SCHEDULER"
"""What a worker is asked. It needs no function of ours, which another version may lack."""


@contextmanager
def processes(count: int | None) -> Iterator[Executor]:
    """So many, or one for each core. Runs that are under way at the end are not waited for."""
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()
    others = set(multiprocessing.active_children())
    pool = ProcessPoolExecutor(
        count or cores, initializer=signal.signal, initargs=(signal.SIGINT, signal.SIG_IGN)
    )
    try:
        yield pool
    finally:
        for process in set(multiprocessing.active_children()) - others:
            process.terminate()
        pool.shutdown(cancel_futures=True)


@contextmanager
def dask_cluster(address: str) -> Iterator[Executor]:
    """Raises CannotPlan if it does not answer, has no worker, or has one that would decide otherwise."""
    try:
        from distributed import Client
    except ImportError as error:
        raise CannotPlan("--dask needs the extra `dask`: install ganger with [dask]") from error
    try:
        client = Client(address, timeout=_CONNECT_S, set_as_default=False)
    except (OSError, ValueError) as error:
        raise CannotPlan(f"the Dask scheduler at {address} does not answer: {error}") from error
    with client:
        versions = client.run(eval, _VERSION, on_error="return")
        if not versions:
            raise CannotPlan(f"the Dask scheduler at {address} has no worker")
        for worker, version in sorted(versions.items()):
            if version != SCHEDULER:
                has = version if isinstance(version, str) else "no ganger"
                raise CannotPlan(f"the Dask worker at {worker} has {has}, but this is {SCHEDULER}")
        executor: Executor = client.get_executor()
        yield executor
