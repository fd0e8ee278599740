"""Where a follower goes on in a log, and whether it can do so without a loss.

A cursor holds a position and the log's hash there. The hashes form a chain, so that hash stands for all
earlier events. Nothing is stored: each server of a store accepts a cursor, also after a restart.
"""

import struct
from collections.abc import Callable
from typing import Final

from ganger.domain.errors import Expired
from ganger.history.selection import invalid_value_error
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import LogReader, before_log_start_error

_HASH_BYTES: Final = 14

_LAYOUT: Final = struct.Struct(f">qq{_HASH_BYTES}s")
"""The position, the position of the hash, and the hash.

The two positions differ for an item that a prune has kept: its cursor has the hash of the log's start.
"""


def make_cursor(log: LogReader, position: int, *, begins: int | None = None) -> str:
    """Return the cursor of a reader that has all items up to `position`. Raises Expired.

    A prune can overtake a read. So give as `begins` the position before the log's start as it was before the
    read, and check after the read that the reader's own cursor is still valid.
    """
    hashed = max(position, log.position_before_start() if begins is None else begins)
    digest = log.hash_at(hashed)
    if digest is None:
        raise Expired(f"position {hashed} is no longer in the log")
    return _LAYOUT.pack(position, hashed, digest).hex()


def cursor_after_event(event: StoredEvent) -> str:
    """Return the cursor of a reader that has all events up to `event`."""
    return _LAYOUT.pack(event.position, event.position, event.hash).hex()


def position_of_cursor(log: LogReader, cursor: str, field: str = "cursor") -> int:
    """Return the position after which a cursor goes on.

    Raises BadRequest if the text is no cursor, and Expired after a prune past it or for another history.
    """
    position, hashed, digest = _decode(cursor, field)
    found = log.hash_at(hashed)
    begins = log.position_before_start()
    if hashed < begins:
        raise Expired(
            f"{field} has expired: it is at position {position}, and the log was pruned up to position "
            f"{begins}. Start again without it"
        )
    if found is None or found[:_HASH_BYTES] != digest:
        raise Expired(
            f"{field} has expired: the log has another history up to position {hashed}, so it was restored "
            "or belongs to another cluster. Start again without it"
        )
    return position


def _decode(cursor: str, field: str) -> tuple[int, int, bytes]:
    not_a_cursor = invalid_value_error(field, cursor, "must be a cursor from an earlier answer")
    try:
        position, hashed, digest = _LAYOUT.unpack(bytes.fromhex(cursor))
    except (ValueError, struct.error) as error:
        raise not_a_cursor from error
    if not 0 <= position <= hashed:
        raise not_a_cursor
    return position, hashed, digest


def require_unpruned(
    log: LogReader, after: int, *, period_after: int = 0, is_listed: Callable[[int], bool] = lambda _: False
) -> None:
    """Raise Expired if a list may have lost items after the position `after`. 0 asks for all that is left.

    `period_after` is the position before the period that was asked for. `is_listed` tells if the list has an
    item at a position before the log's start. Such a position can be the `next` of a page, so it passes.
    """
    if may_have_lost(log, after, period_after) and not is_listed(after):
        raise before_log_start_error(after, log.position_before_start())


def may_have_lost(log: LogReader, after: int, period_after: int) -> bool:
    """Return True if a prune has passed both positions, which are those of `require_unpruned`."""
    return after > 0 and max(after, period_after) < log.position_before_start()
