"""Keeps the memory of a process with many threads from growing for hours."""

import ctypes
import os
import platform
from typing import Final

_M_ARENA_MAX: Final = -8
"""The parameter of `mallopt`, from glibc's malloc.h."""


def use_one_arena() -> None:
    """Let the threads that start later share one heap.

    By default, glibc has up to eight heaps for each core, and each heap keeps the memory of its largest
    scrape. Python runs one thread at a time, so more heaps gain no speed. MALLOC_ARENA_MAX overrides this.
    """
    if "MALLOC_ARENA_MAX" not in os.environ and platform.libc_ver()[0] == "glibc":
        ctypes.CDLL(None).mallopt(_M_ARENA_MAX, 1)
