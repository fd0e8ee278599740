"""Lets a question go on without a damaged event. Elsewhere, a read that reaches one raises DamagedEvent.

The rule has four parts (decision 69):

1. A question runs in a block of `skipping_damage`, where a history by subject or type leaves the event out.
2. No State is folded across the event. The States from there to the next snapshot are unreadable, and a part
   of the answer that needs such a State, or the event itself, is left out: see `left_out_if_unreadable`.
3. The answer names all that is in `skipped_events`. `history/gaps.py` has the words.
4. A cache that outlives the question takes no result once `skipped_events` has an entry, or else it keeps the
   skipped events with the result: see `keeping_skips_in`.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar

from ganger.store.errors import DamagedEvent, StoreError

_skipped: ContextVar[dict[int, DamagedEvent] | None] = ContextVar("skipped", default=None)
_may_skip: ContextVar[bool] = ContextVar("may_skip", default=False)


@contextmanager
def skipping_damage() -> Iterator[None]:
    """In this block, the histories by subject and by type leave out damaged events.

    A fold and a read by position still fail. A nested block shares the skipped events with the outer block.
    If the outer block fails without these events, their damage is its error.
    """
    if _skipped.get() is not None:
        with _allowing_skips(True):
            yield
        return
    skipped: dict[int, DamagedEvent] = {}
    token = _skipped.set(skipped)
    try:
        with _allowing_skips(True):
            yield
    except Exception as error:
        if skipped and not isinstance(error, DamagedEvent | StoreError):
            raise skipped[min(skipped)] from error
        raise
    finally:
        _skipped.reset(token)


@contextmanager
def keeping_skips_in(kept: dict[int, DamagedEvent]) -> Iterator[None]:
    """Add to `kept` what the block skips, for a result that several questions use and extend.

    In the block, `skipped_events` is `kept`. Afterwards, the running question has skipped all of it.
    """
    token = _skipped.set(kept)
    try:
        yield
    finally:
        _skipped.reset(token)
        for damage in kept.values():
            note_skipped(damage)


def left_out_if_unreadable() -> _LeavingOut:
    """End the block if it needs a damaged event or an unreadable State, and skip that damage."""
    return _LeavingOut()


class _LeavingOut:
    """A class, so that a type checker knows that the code after the block can run."""

    def __enter__(self) -> None:
        return None

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        if not isinstance(error, DamagedEvent):
            return False
        skip_or_raise(error)
        return True


@contextmanager
def dropped_at_damage() -> Iterator[None]:
    """End the block at its first damaged event, and skip that damage.

    This is for a part of an answer that is better missing than based on a history with holes.
    """
    with left_out_if_unreadable(), _allowing_skips(False):
        yield


def skip_or_raise(damage: DamagedEvent) -> None:
    """Note the damage if this runs in a block of `skipping_damage`. Otherwise raise it."""
    if not _may_skip.get():
        raise damage
    note_skipped(damage)


def note_skipped(damage: DamagedEvent) -> None:
    """Add damage to the skipped events of the running question, if there is one. The longest span stays."""
    skipped = _skipped.get()
    if skipped is None:
        return
    known = skipped.get(damage.position)
    if known is None or known.next_readable_position < damage.next_readable_position:
        skipped[damage.position] = damage.with_span(damage.span)  # a copy, since a traceback keeps States


def skipped_events() -> Mapping[int, DamagedEvent]:
    """Return the damaged events that the running question has left out so far, by position."""
    return _skipped.get() or {}


@contextmanager
def _allowing_skips(is_allowed: bool) -> Iterator[None]:
    token = _may_skip.set(is_allowed)
    try:
        yield
    finally:
        _may_skip.reset(token)
