"""Lets a caller end a decision that takes long. One decision can run thousands of CEL selectors."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

_CHECK: Final[ContextVar[Callable[[], None] | None]] = ContextVar("check", default=None)


@contextmanager
def checked_by(check: Callable[[], None]) -> Iterator[None]:
    """In this context and thread, `check` is called before each costly step. It ends the work by raising."""
    token = _CHECK.set(check)
    try:
        yield
    finally:
        _CHECK.reset(token)


def may_interrupt() -> None:
    """To be called before a costly step. No cache may be half filled then."""
    if (check := _CHECK.get()) is not None:
        check()
