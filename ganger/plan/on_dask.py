"""Runs on a Dask cluster.

Dask waits for ever for a worker, and cannot stop a task that has begun. So a thread here watches the cluster
and gives up when it is lost, and on the worker each task watches whether a client still wants it.
"""

import ctypes
import logging
from collections.abc import Callable, Iterator
from concurrent.futures import CancelledError, Executor, Future, ThreadPoolExecutor, wait
from contextlib import contextmanager, suppress
from threading import Event, Lock, Thread, get_ident
from time import monotonic
from typing import Any, Final

from distributed import Client, KilledWorker, Reschedule, get_worker

from ganger.plan.load import CannotPlan

_POLL_S: Final = 0.5
_LOST_TIMEOUT_S: Final = 15
"""Seconds that the cluster may be without a worker or an answer. A nanny restarts a worker sooner."""
_VERSION_EXPRESSION: Final = (
    "__import__('importlib.util').util.find_spec('ganger') and "
    "__import__('ganger.domain.scheduler_version', fromlist=['']).SCHEDULER"
)
"""Evaluated on the scheduler and the workers. It calls no function of ours, which they may lack."""


class DaskExecutor(Executor):
    """An Executor on a Dask cluster. Raises CannotPlan if `address` does not answer in `connect_s`."""

    def __init__(self, address: str, connect_s: float) -> None:
        for name in ("distributed", "distributed.client"):  # what matters comes as an exception
            logging.getLogger(name).setLevel(logging.CRITICAL)
        self._scheduler = f"the Dask scheduler at {address}"
        self._problem = f"{self._scheduler} was lost during the plan"
        self._ended, self._closing = Event(), Lock()
        try:
            self._client = Client(address, timeout=connect_s, set_as_default=False)
        except (OSError, ValueError) as error:
            raise CannotPlan(f"{self._scheduler} does not answer: {error}") from error
        self._executor: Executor = self._client.get_executor()

    def submit[T](self, fn: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        """Submit a task that stops when cancelled. Raises CannotPlan if the cluster is lost."""
        if self._client.status != "running":
            raise CannotPlan(self._problem)
        return self._executor.submit(_run_until_cancelled, fn, *args, **kwargs)

    @contextmanager
    def monitor_cluster(self, version: str) -> Iterator[Executor]:
        """Yield this executor. Raises CannotPlan if Dask is lost, has no worker or another ganger version."""
        try:
            self._require_same_ganger_version(version)
            Thread(target=self._close_when_cluster_lost, daemon=True).start()
            yield self
        except KilledWorker as error:
            raise CannotPlan(
                f"{error.allowed_failures + 1} Dask workers died in one run, perhaps for lack of memory: "
                f"see the log of {error.last_worker.address}"
            ) from error
        except (CancelledError, OSError) as error:
            raise CannotPlan(self._problem) from error
        except ImportError as error:  # a worker can join later
            raise CannotPlan(f"a Dask worker lacks {version}: {error}") from error
        finally:
            self._close()

    def _close(self) -> None:
        self._ended.set()
        with self._closing, suppress(TimeoutError):  # a scheduler that is lost does not answer
            self._client.close()

    def _require_same_ganger_version(self, version: str) -> None:
        workers = self._client.run(eval, _VERSION_EXPRESSION, on_error="return")
        if not workers:
            raise CannotPlan(f"{self._scheduler} has no worker")
        found = {f"the Dask worker at {address}": has for address, has in sorted(workers.items())}
        # It unpacks each task.
        found[self._scheduler] = self._client.run_on_scheduler(eval, _VERSION_EXPRESSION)
        for where, has in found.items():
            if has != version:
                has = has if isinstance(has, str) else "no ganger"
                raise CannotPlan(f"{where} has {has}, but this is {version}")

    def _close_when_cluster_lost(self) -> None:
        """Poll the Dask cluster; once it is unreachable or has no worker, close the client and its tasks."""
        client, seen = self._client, monotonic()
        while not self._ended.wait(_POLL_S):
            try:
                if client.nthreads(callback_timeout=_LOST_TIMEOUT_S):
                    seen = monotonic()
                elif monotonic() - seen > _LOST_TIMEOUT_S:
                    self._problem = f"{self._scheduler} has had no worker for {_LOST_TIMEOUT_S} seconds"
                    break
            except OSError, RuntimeError:
                break
        self._close()


def _run_until_cancelled[T](function: Callable[..., T], /, *args: Any, **kwargs: Any) -> T:
    """Call `function` in a thread of its own, and stop it when Dask has cancelled this task."""
    worker = get_worker()
    task = worker.state.tasks[worker.get_current_task()]
    with ThreadPoolExecutor(1) as pool:
        thread, result = pool.submit(get_ident).result(), pool.submit(function, *args, **kwargs)
        while wait([result], _POLL_S).not_done:
            if task.state == "cancelled" or worker.status.name in ("closing", "closed"):
                ctypes.pythonapi.PyThreadState_SetAsyncExc(
                    ctypes.c_ulong(thread), ctypes.py_object(SystemExit)
                )
                raise Reschedule  # a client may ask for the same run while this one stops
        return result.result()
