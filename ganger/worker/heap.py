"""The heap of a process that runs for long, with many threads."""

import ctypes
import os
import platform
from typing import Final

_M_ARENA_MAX: Final = -8
"""The parameter of `mallopt`, from glibc's malloc.h."""


def use_one_malloc_arena() -> None:
    """Let the threads that start later share one heap, so that the memory does not grow for hours.

    By default, glibc has up to eight heaps for each core, and each heap retains the memory of its largest
    answer. Python runs one thread at a time, so more heaps gain no speed. MALLOC_ARENA_MAX overrides this.
    """
    if "MALLOC_ARENA_MAX" not in os.environ and platform.libc_ver()[0] == "glibc":
        ctypes.CDLL(None).mallopt(_M_ARENA_MAX, 1)
