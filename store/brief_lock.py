"""Long work on a stream is done in short transactions, between which other processes can append."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

from sqlalchemy import Connection

from ganger.store.log_reader import LogReader


@contextmanager
def lock_stream_briefly(log: LogReader) -> Iterator[Connection]:
    """Lock the stream for one transaction, then sleep equally long so that other processes can write.

    SQLite does not queue the processes that wait for its lock.
    """
    with log.store.write_transaction() as connection:
        log.store.backend.lock_stream(connection, log.stream)
        since = time.monotonic()
        yield connection
    time.sleep(time.monotonic() - since)
