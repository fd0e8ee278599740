"""Finds where JSON values end, without decoding or copying them."""

import re
from collections.abc import Iterator
from typing import Final

import msgspec

_skip: Final = msgspec.json.Decoder(msgspec.Raw).decode
_TRAILING: Final = "JSON is malformed: trailing characters (byte "
_BYTE: Final = re.compile(r" \(byte (\d+)\)$")
_EMPTY: Final = re.compile(rb"\s*\[\s*\]")


class NotJson(Exception):
    """`problem` stands at byte `offset`, which is None if the text ends too early."""

    def __init__(self, problem: str, offset: int | None) -> None:
        super().__init__(problem)
        self.offset = offset


def end_of_value(text: memoryview, start: int) -> int:
    """Where the value at `start` and the blanks after it end. Raises NotJson.

    msgspec decodes only whole texts, but its error names the first byte after the value, from 1.
    """
    try:
        _skip(text[start:])
    except msgspec.DecodeError as error:
        problem = str(error)
        if problem.startswith(_TRAILING):
            return start + int(problem[len(_TRAILING) : -1]) - 1
        byte = _BYTE.search(problem)
        raise NotJson(_BYTE.sub("", problem), None if byte is None else start + int(byte[1])) from error
    except RecursionError as error:
        raise NotJson("it is nested too deep", start) from error
    return len(text)


def ends_of_items(array: memoryview) -> Iterator[int]:
    """The offsets of the comma or bracket after each item of a well-formed `array`."""
    end = 0
    if _EMPTY.match(array) is None:
        while array[end] != ord("]"):
            end = end_of_value(array, end + 1)
            yield end
