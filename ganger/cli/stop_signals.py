"""Waiting for the end of a command that runs until a signal stops it."""

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from queue import Empty, SimpleQueue
from types import FrameType, TracebackType
from typing import Final, Self

import click

EXIT_CODE_BY_SIGNAL: Final = {signal.SIGTERM: 0, signal.SIGINT: 130}
SIGNAL_POLL_S: Final = 0.2
"""The main thread's longest sleep: only it runs handlers, and another thread's signal does not wake it."""


class Shutdown:
    """A context in which `wait` returns after a signal, or when another thread calls `request`.

    A signal handler can interrupt any code. If it raised an error, a lock might never be released. So it only
    stores the signal, for `wait`. Before `working` is set, there are no threads to stop, and a signal ends
    the process at once.
    """

    def __init__(self, *, working: bool = False) -> None:
        self.working = working
        self._ends: SimpleQueue[Exception | int | None] = SimpleQueue()  # a handler may use no other queue
        self._number: int | None = None

    def request(self, error: Exception | None = None) -> None:
        """Request the shutdown; `wait` then returns, or raises `error`."""
        self._ends.put(error)

    def is_requested(self) -> bool:
        return not self._ends.empty()

    def wait(self) -> None:
        """Block until shutdown. Raises the error passed to `request`, or click's Exit after a signal."""
        end = self._wait_for_signal_or_request()
        if isinstance(end, Exception):
            raise end
        if end is not None:
            raise click.exceptions.Exit(EXIT_CODE_BY_SIGNAL[signal.Signals(end)])

    def __enter__(self) -> Self:
        self._before = {each: signal.signal(each, self._queue_signal_or_exit) for each in EXIT_CODE_BY_SIGNAL}
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for each, handler in self._before.items():  # a second signal changes nothing
            signal.signal(each, handler if self._number is None else signal.SIG_IGN)

    def _wait_for_signal_or_request(self) -> Exception | int | None:
        while True:
            with suppress(Empty):
                return self._ends.get(timeout=SIGNAL_POLL_S)

    def _queue_signal_or_exit(self, number: int, frame: FrameType | None) -> None:
        if not self.working:
            os._exit(EXIT_CODE_BY_SIGNAL[signal.Signals(number)])
        self._number = number
        self._ends.put(number)


@contextmanager
def signals_as_interrupt() -> Iterator[None]:
    """Raise KeyboardInterrupt on SIGTERM and SIGHUP in the context, so that temporary files are removed."""

    def interrupt(number: int, frame: FrameType | None) -> None:
        raise KeyboardInterrupt

    before = {each: signal.getsignal(each) for each in (signal.SIGTERM, signal.SIGHUP)}
    signal.signal(signal.SIGTERM, interrupt)
    if before[signal.SIGHUP] != signal.SIG_IGN:  # as under nohup
        signal.signal(signal.SIGHUP, lambda *_: signal.raise_signal(signal.SIGTERM))
    try:
        yield
    finally:
        for each, handler in before.items():
            signal.signal(each, handler)
