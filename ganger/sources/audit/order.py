"""Puts the requests of an audit log in the order of their times, whatever its size and its order.

A log has its lines in the order in which requests ended. Several API servers write one each, and what clouds
export may begin with the newest. So all that is needed of a log is sorted first: in memory while it is small,
else part by part in temporary files, which are then read side by side.

The order is that in which requests came in. A request that another one led to came in after it. Two for one
object that overlap may stand the other way round than they were carried out; versions tell that.
"""

import heapq
from collections.abc import Iterator
from contextlib import ExitStack
from operator import attrgetter
from tempfile import TemporaryFile
from typing import BinaryIO, Final, Self

import msgspec

from ganger.sources.audit.entries import AuditedRequest

MOST_HELD: Final = 64 << 20
"""Bytes of requests that are held in memory."""

_by_time: Final = attrgetter("at")
_encode: Final = msgspec.json.Encoder().encode
_decode: Final = msgspec.json.Decoder(AuditedRequest).decode


class RequestsByTime:
    """Takes requests in any order, and gives them back by time. It has files while it is open."""

    def __init__(self, most: int = MOST_HELD) -> None:
        self._most = most
        self._held: list[tuple[int, bytes]] = []
        self._size = 0
        self._files: list[BinaryIO] = []
        self._open = ExitStack()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._open.close()

    def add(self, request: AuditedRequest) -> None:
        """Take one more."""
        line = _encode(request)
        self._held.append((request.at, line))
        self._size += len(line)
        if self._size > self._most:
            self._put_away()

    def __iter__(self) -> Iterator[AuditedRequest]:
        self._held.sort(key=lambda each: each[0])
        held = (_decode(line) for _, line in self._held)
        return heapq.merge(*map(self._read, self._files), held, key=_by_time)

    def _put_away(self) -> None:
        self._held.sort(key=lambda each: each[0])
        file = self._open.enter_context(TemporaryFile())  # noqa: SIM115 — it is closed on exit
        file.writelines(line + b"\n" for _, line in self._held)
        self._files.append(file)
        self._held, self._size = [], 0

    def _read(self, file: BinaryIO) -> Iterator[AuditedRequest]:
        file.seek(0)
        return map(_decode, file)
