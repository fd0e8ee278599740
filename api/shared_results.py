"""Slow results about all jobs, which readers with equal rights share for a short time.

Readers of one question stand in a line, where they need neither a thread nor a slot. The first computes the
result, and the others find it when their turn comes.

A result stays *recent* for a multiple of the time that it took. So a busy server spends a small share of its
time on each question, and the results of a small cluster are hardly ever old. The reader decides whether a
result may lack the last events of the log, and must then say so.
"""

from collections.abc import Callable, Hashable
from contextlib import AbstractAsyncContextManager
from typing import Any, Final, NamedTuple
from weakref import WeakValueDictionary

from fastapi import Request

from ganger.api.access import UserAccess
from ganger.api.concurrency_limits import ConcurrencyLimit
from ganger.domain.kube.times import SECOND
from ganger.history.times.moments import Moment
from ganger.store.bounded_store import BoundedStore
from ganger.store.log_reader import LogReader
from ganger.worker.clocks import steady_us

REUSE_FACTOR: Final = 20
MAX_AGE_US: Final = 60 * SECOND

MAX_WAITING: Final = 64
"""The readers who can wait for one result."""

MAX_RESULTS: Final = 200
MAX_JOBS: Final = 50_000
"""The jobs in all results together. A larger result is kept alone."""


class SharedQuestion(NamedTuple):
    """What one request asks. `moment` is that of its arrival, unless the `parameters` name a past moment."""

    log: LogReader
    parameters: Hashable
    access: UserAccess
    moment: Moment

    @property
    def key(self) -> Hashable:
        return self.log, self.parameters, self.access.sharing_group


class Computed[T](NamedTuple):
    """A result about a `moment`, which has so many `jobs`."""

    value: T
    moment: Moment
    jobs: int


class _Kept(NamedTuple):
    """A result for the rights of `access`. The times are those of the steady clock."""

    result: Computed[Any]
    access: UserAccess
    began_us: int
    took_us: int


class SharedResults:
    """The newest result of each question to a server."""

    def __init__(self, now_us: Callable[[], int] = steady_us) -> None:
        self.now_us = now_us
        self.reuse_factor = REUSE_FACTOR
        self._kept: BoundedStore[_Kept] = BoundedStore(MAX_JOBS, _size_of)
        self._lines: WeakValueDictionary[Hashable, ConcurrencyLimit] = WeakValueDictionary()

    def turn(self, request: Request, line: Hashable) -> AbstractAsyncContextManager[None]:
        """Wait for the earlier readers in a `line`. Raises as `ConcurrencyLimit.acquire`."""
        return self._lines.setdefault(line, ConcurrencyLimit(made=1, waiting=MAX_WAITING)).acquire(request)

    def find(
        self, question: SharedQuestion, *, may_be_behind: bool, quiet_us: int = 0
    ) -> Computed[Any] | None:
        """Return a recent result for the reader's rights. It can block.

        Unless it `may_be_behind`, it has all events up to the question. If it has them, it may also be older
        than the question by less than `quiet_us`, even if it is not recent any more.
        """
        kept = self._kept.get(question.key)
        if kept is None:
            return None
        asked, known = question.moment, kept.result.moment
        is_recent = self._is_recent(kept, asked)
        if known.position < asked.position:
            is_usable = may_be_behind and is_recent
        else:
            is_usable = is_recent or asked.now - known.now < quiet_us
        return kept.result if is_usable and question.access.may_share_result_of(kept.access) else None

    def compute[T](self, question: SharedQuestion, work: Callable[[], Computed[T]]) -> Computed[T]:
        """Return the result of `work`, and keep it for other readers.

        Call it in a block of `skipping_damage`, so that a result which has skipped damage is not kept.
        """
        began_us = self.now_us()
        result = work()
        self._kept.put(question.key, _Kept(result, question.access, began_us, self.now_us() - began_us))
        return result

    def _is_recent(self, kept: _Kept, asked: Moment) -> bool:
        """Both clocks count, since that of a cluster can stand still or jump."""
        age_us = max(self.now_us() - kept.began_us, asked.now - kept.result.moment.now)
        return age_us - kept.took_us < min(self.reuse_factor * kept.took_us, MAX_AGE_US)


def _size_of(kept: _Kept) -> int:
    return min(max(kept.result.jobs, MAX_JOBS // MAX_RESULTS), MAX_JOBS)
