"""Remembers what searches of `ganger changes` have found about the past, for the next search.

The test of a past moment reads only the events up to that moment. Further events change its result only if
they report a gap that began before it. So a result is filed under its question, those gaps, and the *epoch*
of the log. An epoch lasts for as long as the log only grows: a prune, a restore or another log ends it.

A result is a fact about one job, with no operation of the present and no text for a reader. So the period,
`taken_back` and the reader's rights are applied anew in each search. Results are kept as bytes, which
bounds the memory exactly, and keeps each search from changing them.
"""

import pickle
import threading
from bisect import bisect_right
from hashlib import sha256
from typing import Final, cast

from ganger.history.logged_gaps import read_gaps_split_by_kind
from ganger.store.bounded_store import BoundedStore
from ganger.store.chain import EMPTY_HEAD, LogHead, StoredEvent
from ganger.store.log_reader import LogReader

MAX_BYTES: Final = 32 * 2**20
_BYTES_OF_ENTRY: Final = 200
"""The key of a result, and its place in the store."""


class PastHarm:
    """The results of the searches in one cluster. Threads can share it."""

    def __init__(self, max_bytes: int = MAX_BYTES) -> None:
        self._store: BoundedStore[bytes] = BoundedStore(max_bytes, lambda each: len(each) + _BYTES_OF_ENTRY)
        self._lock = threading.Lock()
        self._epoch = 0
        self._start = EMPTY_HEAD
        self._head = EMPTY_HEAD

    def results_for(self, log: LogReader) -> PastResults:
        """Return the results that hold for `log` as it is now. They serve one search."""
        with self._lock:
            start = log.head_before_start()
            if start != self._start or not _contains(log, self._head):
                self._epoch += 1
            self._start = start
            self._head = log.head()
            return PastResults(self._store, self._epoch, log, start)


def _contains(log: LogReader, head: LogHead) -> bool:
    """The hash of an event covers all events before it."""
    events = log.scan_positions([head.position])
    return any(isinstance(each, StoredEvent) and each.hash == head.hash for each in events)


class PastResults:
    """The results of one epoch.

    The `repr` of a `question` must identify it. `until` is the last time whose gaps can change the result.
    """

    def __init__(self, store: BoundedStore[bytes], epoch: int, log: LogReader, start: LogHead) -> None:
        self._store = store
        self._log = log
        self._start = start
        gaps = [each.gap for each in read_gaps_split_by_kind(log)]
        self._gap_starts = [gap.since for gap in gaps]
        self._digests = [_digest_of(epoch)]
        """For each n, a digest of the epoch and of the first n gaps."""
        for gap in gaps:
            self._digests.append(_digest_of((self._digests[-1], gap)))

    def recall[T](self, kind: type[T], question: object, until: int) -> T | None:
        """Return the result of this type for a question; None if it is not known."""
        body = self._store.get(self._key_of(kind, question, until))
        return None if body is None else cast(T, pickle.loads(body))

    def keep(self, result: object, question: object, until: int) -> None:
        """Remember a complete result, unless the search has met damage or a prune, which may have cut it."""
        self._log.head()  # raises if the store went back during the search
        if self._log.head_before_start() == self._start:  # the store itself refuses results after damage
            self._store.put(self._key_of(type(result), question, until), pickle.dumps(result))

    def _key_of(self, kind: type, question: object, until: int) -> bytes:
        gaps = bisect_right(self._gap_starts, until)
        return _digest_of((self._digests[gaps], kind, question))


def _digest_of(value: object) -> bytes:
    return sha256(repr(value).encode()).digest()
