"""Keeps what was found about the past of a log: examinations, the causes of rejections, and harm.

A result is filed under its type and its question. It is valid while all of these are as they were:

- the log's hash at the last position that it rests on, so a store that went back has no wrong result;
- the start of the log, since a prune changes what can be known;
- the gaps of a record that began by its time, since a recorder reports a gap after the fact;
- for a result in the store, ganger's source and its plugins (`code_digest.py`).

A process keeps results in memory, and also in the store if it may write to it. A miss only means that the
caller computes. A result is not yet worded for a reader.
"""

from bisect import bisect_right
from collections.abc import Hashable, Iterable, Mapping
from functools import cached_property
from hashlib import sha256
from itertools import batched
from pickle import UnpicklingError
from typing import Final, NamedTuple, Self
from weakref import WeakKeyDictionary

import msgspec

from ganger.audit.code_digest import code_digest
from ganger.audit.packed_values import pack, unpack
from ganger.history.logged_gaps import read_gaps_split_by_kind
from ganger.store.bounded_store import BoundedStore
from ganger.store.chain import StoredEvent
from ganger.store.continued_log import ContinuedLog
from ganger.store.errors import StoreError
from ganger.store.log_reader import PAGE, LogReader
from ganger.store.patience import limited_patience
from ganger.store.skipped_damage import skipped_events
from ganger.worker.cluster_view import ClusterView
from ganger.worker.folded_log import CACHE_WAIT_S
lazy from ganger.store.examination_rows import ExaminationRow, read_examinations, write_examinations

MAX_BYTES: Final = 32 * 2**20
"""The memory for the results of one log."""

_BYTES_OF_ENTRY: Final = 300
"""The key of a result, and its place in memory."""

_SAVED_AT_ONCE: Final = 500
_DIGEST_BYTES: Final = sha256().digest_size


class _Entry(NamedTuple):
    """A packed result. It rests on the events up to `position`, and on the gaps that began by `until`.

    If the log ended before `position`, it holds only until the next event. `basis` is a digest of all that.
    """

    position: int
    until: int
    basis: bytes
    packed: bytes


_MEMORIES: Final = WeakKeyDictionary[LogReader, BoundedStore[_Entry]]()


class KeptResults:
    """The results for one question of one thread, which reads the log up to its head, or up to `end`.

    Create it before anything is computed. As a context, it saves the new results when it ends. The `repr` of
    a question must identify it.

    With `has_messages`, the results quote other programs in plain strings. A server hides the names in such
    a text only if it has read its event, so a server with tenants does not take them from the store.
    """

    def __init__(self, cluster: ClusterView, end: int | None = None, *, has_messages: bool = False) -> None:
        self._cluster = cluster
        self._log = log = cluster.log
        self._end = log.head().position if end is None else end
        self._start = log.head_before_start()
        self._memory = _MEMORIES.setdefault(log, BoundedStore(MAX_BYTES, _size_of))
        self._is_stored = log.has_store and not isinstance(log, ContinuedLog)
        self._may_read = self._is_stored and not (has_messages and log.on_read is not None)
        self._may_save = self._is_stored and not log.store.read_only
        self._unsaved: dict[bytes, _Entry] = {}
        gaps = [each.gap for each in read_gaps_split_by_kind(log)]
        self._gap_starts = [gap.since for gap in gaps]
        self._gap_digests = [_digest_of(self._start)]
        """For each n, a digest of the log's start and of the first n gaps."""
        for gap in gaps:
            self._gap_digests.append(_digest_of((self._gap_digests[-1], gap)))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_error: object) -> None:
        self._save()  # also after a deadline, so that the next question gets further

    def recall[T](self, kind: type[T], question: Hashable) -> T | None:
        """Return the result of this type for a question; None if it is not known."""
        return self.recall_all(kind, [question]).get(question)

    def recall_all[Q: Hashable, T](self, kind: type[T], questions: Iterable[Q]) -> dict[Q, T]:
        """Return the known results of this type, by their questions."""
        keys = {question: _digest_of((kind, question)) for question in questions}
        remembered = {key: entry for key in keys.values() if (entry := self._memory.get(key)) is not None}
        entries = self._valid_among(remembered)
        stored = self._valid_among(self._read([key for key in keys.values() if key not in entries]))
        for key, entry in stored.items():
            self._memory.put(key, entry)
        entries |= stored
        try:
            return {question: unpack(entries[key].packed) for question, key in keys.items() if key in entries}
        except UnpicklingError as error:
            self._note(f"a kept examination was not used: {error}")
            return {}

    def keep(self, result: object, *questions: Hashable, until: int, position: int | None = None) -> None:
        """Keep a complete result, unless the question has skipped damage, which may have cut it.

        It rests on the events and gaps up to the time `until`. A `position` leaves out the events after it.
        """
        if position is None:
            position = min(self._log.position_at(until), self._end) + 1
        basis = self._basis_of(position, until, self._hashes_at([position]))
        self._log.head()  # raises if the hash belongs to another history than the result
        if basis is None or skipped_events():
            return
        entry = _Entry(position, until, basis, pack(result))
        for question in questions:
            key = _digest_of((type(result), question))
            self._memory.put(key, entry)
            if self._may_save:
                self._unsaved[key] = entry
        if len(self._unsaved) >= _SAVED_AT_ONCE:
            self._save()

    def _valid_among(self, entries: Mapping[bytes, _Entry]) -> dict[bytes, _Entry]:
        hashes = self._hashes_at(each.position for each in entries.values())
        return {
            key: entry
            for key, entry in entries.items()
            if entry.basis == self._basis_of(entry.position, entry.until, hashes)
        }

    def _hashes_at(self, positions: Iterable[int]) -> dict[int, bytes]:
        """Return the hashes of the intact events at some positions, or at the end if that comes first."""
        wanted = sorted({min(each, self._end) for each in positions})
        if not self._is_stored:  # a log in memory cannot go back, and its hashes are costly
            return dict.fromkeys(wanted, b"")
        hashes = {self._start.position: self._start.hash}
        for page in batched(wanted, PAGE, strict=False):
            events = self._log.scan_positions(page)
            hashes |= {each.position: each.hash for each in events if isinstance(each, StoredEvent)}
        return hashes

    def _basis_of(self, position: int, until: int, hashes: Mapping[int, bytes]) -> bytes | None:
        last = min(position, self._end)
        if last not in hashes:
            return None
        gaps = self._gap_digests[bisect_right(self._gap_starts, until)]
        return _digest_of((gaps, last, hashes[last]))

    def _read(self, keys: list[bytes]) -> dict[bytes, _Entry]:
        """Return the stored entries that are intact, and come from the code that runs now."""
        if not (keys and self._may_read):
            return {}
        try:
            rows = read_examinations(self._log, keys)
        except StoreError as error:
            self._may_read = False
            self._note(f"the kept examinations were not read: {error}")
            return {}
        entries = {}
        for key, row in rows.items():
            seal, content = row.body[:_DIGEST_BYTES], row.body[_DIGEST_BYTES:]
            if seal == self._seal_of(key, content):
                entries[key] = msgspec.msgpack.decode(content, type=_Entry)
        return entries

    def _save(self) -> None:
        rows = {}
        for key, entry in self._unsaved.items():
            content = msgspec.msgpack.encode(entry)
            rows[key] = ExaminationRow(entry.position, self._seal_of(key, content) + content)
        self._unsaved = {}
        if not rows:
            return
        try:
            with limited_patience(most_s=CACHE_WAIT_S):
                write_examinations(self._log, rows, begins=self._start.position)
        except StoreError as error:
            self._may_save = False
            self._note(f"the examinations were not saved: {error}")

    def _seal_of(self, key: bytes, content: bytes) -> bytes:
        return sha256(self._code + key + content).digest()

    @cached_property
    def _code(self) -> bytes:
        return code_digest()

    def _note(self, note: str) -> None:
        if note not in self._cluster.notes:
            self._cluster.notes.append(note)


def _size_of(entry: _Entry) -> int:
    return len(entry.packed) + _BYTES_OF_ENTRY


def _digest_of(value: object) -> bytes:
    return sha256(repr(value).encode()).digest()
