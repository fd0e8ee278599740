"""A proxy for a PostgreSQL server that can cut a connection in the middle of an exchange."""

import shutil
import socket
import tempfile
import threading
from contextlib import suppress
from pathlib import Path
from types import TracebackType
from typing import Self

SOCKET = ".s.PGSQL.5432"


class CuttableProxy:
    """Passes on what clients and the server say, until `cut_after` so many pieces; `folder` is its host."""

    def __init__(self, server: str) -> None:
        self.folder = tempfile.mkdtemp(prefix="cut-")
        self.cuts = 0
        self._server = str(Path(server, SOCKET))
        self._left: int | None = None
        self._for_good = False
        self._lock = threading.Lock()
        self._listener = socket.socket(socket.AF_UNIX)
        self._listener.bind(str(Path(self.folder, SOCKET)))
        self._listener.listen()
        self._open: list[socket.socket] = []
        self._threads = [threading.Thread(target=self._accept)]
        self._threads[0].start()

    def cut_after(self, pieces: int, *, for_good: bool = False) -> None:
        """Lose the piece that follows the next `pieces`, in either direction, and end its connection.

        `for_good`: end all others as well, and refuse new ones.
        """
        with self._lock:
            self._left, self._for_good = pieces, for_good

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for each in (self._listener, *self._open):
            _shut_down(each)
        for thread in self._threads:
            thread.join()
        for each in (self._listener, *self._open):
            each.close()
        shutil.rmtree(self.folder)

    def _accept(self) -> None:
        while True:
            try:
                client, _ = self._listener.accept()
            except OSError:
                return
            server = socket.socket(socket.AF_UNIX)
            server.connect(self._server)
            self._open += [client, server]
            for ends in ((client, server), (server, client)):
                thread = threading.Thread(target=self._relay, args=ends)
                self._threads.append(thread)
                thread.start()

    def _relay(self, source: socket.socket, target: socket.socket) -> None:
        try:
            while (piece := source.recv(1 << 16)) and not self._is_cut():
                target.sendall(piece)
        except OSError:
            pass
        _shut_down(source)
        _shut_down(target)

    def _is_cut(self) -> bool:
        with self._lock:
            if self._left is None:
                return False
            self._left -= 1
            if self._left >= 0:
                return False
            self._left = None
            self.cuts += 1
            if self._for_good:
                for each in (self._listener, *self._open):
                    _shut_down(each)
            return True


def _shut_down(each: socket.socket) -> None:
    with suppress(OSError):  # it may have ended already
        each.shutdown(socket.SHUT_RDWR)
