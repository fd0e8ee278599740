"""Lets work go on without a damaged event. Elsewhere, a read that reaches one raises DamagedEvent."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from ganger.store.errors import DamagedEvent, StoreError

SkippedEvents = dict[int, DamagedEvent]
"""The damaged events that were left out, by position."""

_skipped: ContextVar[SkippedEvents | None] = ContextVar("skipped", default=None)


@contextmanager
def skipping_damage() -> Iterator[SkippedEvents]:
    """In this block, the histories by subject and by type leave out damaged events.

    A fold and a read by position still fail. An answer must name the events that were left out. A nested
    block shares them with the outer one. If the block fails without them, their damage is its error.
    """
    outer = _skipped.get()
    skipped = {} if outer is None else outer
    token = _skipped.set(skipped)
    try:
        yield skipped
    except Exception as error:
        if skipped and not isinstance(error, DamagedEvent | StoreError):
            raise skipped[min(skipped)] from error
        raise
    finally:
        _skipped.reset(token)


@contextmanager
def dropped_at_damage() -> Iterator[None]:
    """End the block at its first damaged event, which the enclosing `skipping_damage` then notes.

    This is for a part of an answer that is better missing than based on a history with holes.
    """
    token = _skipped.set(None)
    try:
        try:
            yield
        finally:
            _skipped.reset(token)
    except DamagedEvent as damage:
        skip_or_raise(damage)


def skip_or_raise(damage: DamagedEvent) -> None:
    """Note the damage if this runs in a block of `skipping_damage`. Otherwise raise it."""
    skipped = _skipped.get()
    if skipped is None:
        raise damage
    skipped[damage.position] = damage
