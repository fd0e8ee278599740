"""The limit on the nesting depth of a manifest."""

from typing import Any, Final

MAX_DEPTH: Final = 100
"""The most lists and mappings within each other."""


def is_too_deep(value: Any) -> bool:
    return _is_deeper_than(MAX_DEPTH, value)


def _is_deeper_than(levels: int, value: Any) -> bool:
    if isinstance(value, dict):
        value = value.values()
    elif not isinstance(value, list):
        return False
    return levels == 0 or any(_is_deeper_than(levels - 1, item) for item in value)
