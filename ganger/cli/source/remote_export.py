"""Reads the exported log of a server, and checks its hashes while it arrives."""

import io
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, BinaryIO

from ganger.cli.errors import FromServer
from ganger.cli.source.client import Client
from ganger.questions.errors import CannotDo
from ganger.questions.notes import progress_bar, warn
from ganger.questions.targets import PeriodQuery
from ganger.sources.http_client.transport import NoAnswer
from ganger.store.chain import EMPTY_HEAD, LogHead
from ganger.store.errors import BadArchive
from ganger.store.files.archive import PROGRESS_INTERVAL, parse_header, read_archive
from ganger.store.files.compression import read_lines

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer


def download_export(client: Client, period: PeriodQuery, out: BinaryIO) -> LogHead:
    """Download the server's log for `period` to `out`, and return the log's head."""
    with stream_export_lines(client, period) as lines, progress_bar("exporting") as bar:
        archive = read_archive(_tee_lines(lines, out))
        head = EMPTY_HEAD if archive.start is None else archive.start.head
        for event in archive.events:
            head = LogHead(event.position, event.hash, event.at)
            if event.position % PROGRESS_INTERVAL == 0:
                bar(event.position, archive.header.last_position)
    return head


def fetch_export_position_range(client: Client, period: PeriodQuery) -> tuple[int, int]:
    """Ask the server for the log positions (exclusive start, inclusive end) of a time period."""
    with stream_export_lines(client, period) as lines:
        header = parse_header(next(lines, b""))
    return header.first_position - 1, header.last_position


def fetch_hash_at(client: Client, position: int) -> str | None:
    """Return the hash at the end of the batch at `position`; None if the server's log lacks the position.

    It reads the header of an export, which needs no other right than the export itself.
    """
    try:
        with stream_export_lines(client, PeriodQuery(until=str(position))) as lines:
            return parse_header(next(lines, b"")).head_hash
    except FromServer as error:
        if error.reason != "Expired":
            raise
        return None


@contextmanager
def stream_export_lines(client: Client, period: PeriodQuery) -> Iterator[Iterator[bytes]]:
    """Yield the lines of the server's log for `period`. Raises FromServer, or CannotDo if it is cut off."""
    try:
        with client.export(period.since, period.until) as pieces:
            for warning in client.take_warnings():
                warn(warning)
            yield read_lines(io.BufferedReader(_ChunkReader(pieces)))
    except NoAnswer as error:
        problem = f"the connection to {client.who} was cut; try again, or see the server's log"
        raise CannotDo(f"the export is not complete: {problem}") from error
    except BadArchive as error:
        raise CannotDo(f"the export is not complete: in the answer of {client.who}, {error}") from error
    except FromServer as error:
        if error.reason == "Forbidden":
            rule = (
                "to export the log, you must be allowed to read all namespaces and to get /ganger/v1/export"
            )
            raise FromServer(error.reason, f"{error.message}; {rule}") from error
        raise


def _tee_lines(lines: Iterable[bytes], out: BinaryIO) -> Iterator[bytes]:
    """Yield `lines`, and write each to `out` once the reader has accepted it and asks for the next."""
    for line in lines:
        yield line
        out.write(line)


class _ChunkReader(io.RawIOBase):
    def __init__(self, pieces: Iterator[bytes]) -> None:
        self._pieces = pieces
        self._piece = io.BytesIO()

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: WriteableBuffer, /) -> int:
        if count := self._piece.readinto(buffer):
            return count
        self._piece = io.BytesIO(next(self._pieces, b""))
        return self._piece.readinto(buffer)
