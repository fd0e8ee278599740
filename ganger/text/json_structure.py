"""Measures the nesting of a JSON text without parsing it."""

from collections.abc import Iterator
from itertools import accumulate
from typing import Final

MAX_LINE_DEPTH: Final = 1000
"""Levels of nesting in a line of a log or a stream.

It is Python's limit on recursion, so no release has stored a deeper line.
"""

_CHUNK_BYTES: Final = 1 << 20
_NO_STRUCTURE: Final = bytes(set(range(256)) - set(b'"[]{},'))
_DEPTH_STEPS: Final = bytes.maketrans(b"[{]}", b"\x01\x01\xff\xff")


def brackets_and_commas(content: bytes) -> Iterator[bytes]:
    """The brackets and commas of a JSON text that stand outside of its strings, in pieces."""
    in_string, backslash = 0, b""
    for start in range(0, len(content), _CHUNK_BYTES):
        piece = (backslash + content[start : start + _CHUNK_BYTES]).replace(b"\\\\", b"").replace(b'\\"', b"")
        backslash = b"\\" if piece.endswith(b"\\") else b""
        parts = piece.translate(None, _NO_STRUCTURE).replace(b'""', b"").split(b'"')
        yield b"".join(parts[in_string::2])
        in_string = (in_string + len(parts) - 1) % 2


def depths_along(marks: bytes, depth: int) -> list[int]:
    """Return `depth`, and the depth after each bracket in a piece from `brackets_and_commas`."""
    return list(accumulate(memoryview(marks.translate(_DEPTH_STEPS, b",")).cast("b"), initial=depth))


def is_nested_deeper(content: bytes, levels: int) -> bool:
    if len(content) <= 2 * levels or content.count(b"{") + content.count(b"[") <= levels:
        return False
    depths = [0]
    for marks in brackets_and_commas(content):
        depths = depths_along(marks, depths[-1])
        if max(depths) > levels:
            return True
    return False
