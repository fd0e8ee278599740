"""Lets a caller end a decision that takes long. One decision can run thousands of CEL selectors.

A check can only end the work, by raising. It changes no result.
"""

from collections.abc import Callable
from typing import Final

CHECKS: Final[list[Callable[[], None]]] = []
"""Functions that raise to stop the work. A caller that has a clock, and knows the thread, adds one."""


def check_for_interrupt() -> None:
    """Run the registered cancellation callbacks, which raise to abort the work.

    Call it before a costly step, and never while a cache is half filled.
    """
    for check in CHECKS:
        check()
