"""Caches that are bounded in bytes. `lru_cache` alone counts entries, and users choose the size of keys."""

from collections.abc import Callable
from functools import lru_cache, wraps
from typing import Any, Final, cast

import msgspec

MAX_CACHED_CHARS: Final = 320
"""Every valid name and label key is shorter."""

_CACHED_TEXTS: Final = 4096


def cache_short_texts[Result](function: Callable[[str], Result]) -> Callable[[str], Result]:
    """Cache the results for texts of up to `MAX_CACHED_CHARS`."""
    cached = lru_cache(maxsize=_CACHED_TEXTS)(function)

    @wraps(function)
    def call(text: str) -> Result:
        return cached(text) if len(text) <= MAX_CACHED_CHARS else function(text)

    return call


def bounded_cache[Function: Callable[..., Any]](
    entries: int, *, key_bytes: int
) -> Callable[[Function], Function]:
    """Like `lru_cache`, for keys that usually have at most `key_bytes`. A hit costs no more than there.

    The cache is emptied whenever the longer keys add up to more than `entries * key_bytes`.
    """

    def decorate(function: Function) -> Function:
        long_bytes = 0

        @lru_cache(maxsize=entries)
        @wraps(function)
        def cached(*arguments: Any, **named: Any) -> Any:
            nonlocal long_bytes
            size = sum(map(_approximate_size, (*arguments, *named.values())))
            long_size = size if size > key_bytes else 0
            long_bytes += long_size
            if long_bytes > entries * key_bytes:
                cached.cache_clear()
                long_bytes = long_size
            return function(*arguments, **named)

        return cast(Function, cached)

    return decorate


def _approximate_size(argument: object) -> int:
    """Return the size of data as text. Other objects, such as readers, exist without the cache too."""
    if isinstance(argument, str | bytes):
        return len(argument)
    return len(repr(argument)) if isinstance(argument, tuple | msgspec.Struct) else 0
