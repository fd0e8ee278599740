"""Reads a stream in bursts. To wake a thread for each watch event costs more cpu than to read the event."""

import io
import time
from collections.abc import Callable
from selectors import EVENT_READ, DefaultSelector
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer

PAUSE_S: Final = 0.04


class BurstReader(io.RawIOBase):
    """Reads a socket stream in bursts to save cpu: it sleeps briefly if no data waits after a line."""

    def __init__(
        self, stream: io.BufferedReader, pause_s: float, pause: Callable[[float], object] = time.sleep
    ) -> None:
        self._stream = stream
        self._pause_s = pause_s
        self._pause = pause
        self._is_inside_line = False
        self._arrivals = DefaultSelector()
        self._arrivals.register(stream, EVENT_READ)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: WriteableBuffer) -> int:
        if not (self._is_inside_line or self._arrivals.select(0)):
            self._pause(self._pause_s)
        view = memoryview(buffer)
        piece = self._stream.read1(len(view))  # readinto1 can wait although it has bytes
        view[: len(piece)] = piece
        self._is_inside_line = not piece.endswith(b"\n")
        return len(piece)

    def close(self) -> None:
        self._arrivals.close()
        self._stream.close()
        super().close()
