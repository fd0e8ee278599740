"""Lets a caller end a decision that takes long. One decision can run thousands of CEL selectors.

A check can only end the work, by raising. It changes no result.
"""

from collections.abc import Callable
from typing import Final

CHECKS: Final[list[Callable[[], None]]] = []
"""Whoever has a clock, and knows which thread is to stop, adds a function."""


def may_interrupt() -> None:
    """To be called before a costly step. No cache may be half filled then."""
    for check in CHECKS:
        check()
