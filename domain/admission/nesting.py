"""How deeply a manifest may be nested."""

from typing import Any, Final

MOST_DEPTH: Final = 100
"""The most lists and mappings within each other."""


def is_too_deep(value: Any) -> bool:
    """Whether `value` is nested more deeply than a manifest may be."""
    return _deeper_than(MOST_DEPTH, value)


def _deeper_than(levels: int, value: Any) -> bool:
    if isinstance(value, dict):
        value = value.values()
    elif not isinstance(value, list):
        return False
    return levels == 0 or any(_deeper_than(levels - 1, item) for item in value)
