"""Finds where JSON values end, without decoding or copying them."""

import re
from array import array
from collections.abc import Iterator
from typing import Final, NamedTuple

import msgspec

from ganger.sources.saved.limits import MOST_OF_OBJECT, ReadBudget
from ganger.sources.saved.mapped_text import WINDOW, release_mapped_pages

_skip: Final = msgspec.json.Decoder(msgspec.Raw).decode
_items: Final = msgspec.json.Decoder(list[msgspec.Raw]).decode
_BATCH_BYTES: Final = 1 << 17
_BEGINNING_BYTES: Final = 24
_BLANKS: Final = re.compile(rb"[ \t\r\n]*")
_TRAILING: Final = "JSON is malformed: trailing characters (byte "
_BYTE: Final = re.compile(r" \(byte (\d+)\)$")
_EMPTY: Final = re.compile(rb"\s*\[\s*\]")
_FIELD: Final = re.compile(rb'[ \t\r\n]{0,999}"(\w{1,99})"[ \t\r\n]{0,999}:[ \t\r\n]{0,999}')
_MAX_FIELDS: Final = 10
_MAX_FRAME_BYTES: Final = 4096


class NotJson(Exception):
    """The error for malformed JSON at byte `offset`, which is None if the text ends too early."""

    def __init__(self, problem: str, offset: int | None) -> None:
        super().__init__(problem)
        self.offset = offset


def json_value_end_offset(text: memoryview, start: int) -> int:
    """Return where the value at `start` and the blanks after it end. Raises NotJson.

    The offset is taken from msgspec's "trailing characters" error, which counts bytes from 1.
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


def array_item_end_offsets(array: memoryview) -> Iterator[int]:
    """The offsets of the comma or bracket after each item of a well-formed `array`."""
    end = 0
    if _EMPTY.match(array) is None:
        while array[end] != ord("]"):
            end = json_value_end_offset(array, end + 1)
            yield end


class JsonList(NamedTuple):
    """The byte offsets of a JSON list and of its items.

    `ends` has the offset of the opening bracket, then of the comma or bracket after each item. `frame` is the
    enclosing object's text without the items; empty for a bare array.
    """

    end: int
    ends: array[int]
    frame: bytes


def scan_json_list(text: memoryview, start: int, allowance: ReadBudget) -> JsonList | None:
    """Find the item offsets of the JSON array or Kubernetes List at `start`, using little memory.

    None if it is something else. Raises NotJson if an item is malformed, and TooLarge.
    """
    if text[start] == ord("["):
        ends = _scan_item_offsets(text, start, allowance)
        return None if ends is None else JsonList(ends[-1] + 1, ends, b"")
    at = start
    for _ in range(_MAX_FIELDS):
        field = _FIELD.match(text, at + 1)
        if field is None:
            return None
        at = field.end()
        if field[1] == b"items" and bytes(text[at : at + 1]) == b"[":
            if (ends := _scan_item_offsets(text, at, allowance)) is None:
                return None
            before, after = bytes(text[start:at]) + b"[]", ends[-1] + 1
            frame = before + bytes(text[after : after + _MAX_FRAME_BYTES])
            try:
                size = json_value_end_offset(memoryview(frame), 0)
            except NotJson as error:
                if error.offset is None and after + _MAX_FRAME_BYTES < len(text):
                    return None
                offset = None if error.offset is None else after + error.offset - len(before)
                raise NotJson(str(error), offset) from error
            return JsonList(after + size - len(before), ends, frame[:size])
        at = _value_end_if_within_size_limit(text, at) or len(text)
        if bytes(text[at : at + 1]) != b",":
            return None
    return None


def _scan_item_offsets(text: memoryview, at: int, allowance: ReadBudget) -> array[int] | None:
    """Return the offsets of a JSON array's brackets and commas; None if empty or an item is too large."""
    if _EMPTY.match(text, at, at + _MAX_FRAME_BYTES):
        return None
    ends, released, guess_from = array("q", [at]), at, at
    while len(ends) == 1 or text[at] == ord(","):
        if len(ends) > 1 and at >= guess_from:
            ends.extend(_ends_of_next_items(text, at))
            guess_from, at = at + _BATCH_BYTES // 2, ends[-1]
        end = _value_end_if_within_size_limit(text, at + 1)
        if end is None:
            return None
        if end == len(text):
            raise NotJson("it ends too early", None)
        ends.append(at := end)
        allowance.check_object_count(len(ends) - 1)
        if at - released > WINDOW:
            release_mapped_pages()
            released = at
    if text[at] != ord("]"):
        raise NotJson("JSON is malformed: expected ',' or ']'", at)
    return ends


def _ends_of_next_items(text: memoryview, comma: int) -> Iterator[int]:
    """Yield the offsets of the commas after many items that follow `comma`, at a third of the usual cost.

    The items of a dump begin alike, so the last such beginning nearby probably is that of an item. If it is
    not, the text up to there is no JSON, and nothing is yielded.
    """
    batch = bytes(text[comma : comma + _BATCH_BYTES])
    try:
        items = _items(b"[%b]" % batch[1 : max(batch.rfind(batch[:_BEGINNING_BYTES]), 0)])
    except msgspec.DecodeError, RecursionError:
        return
    at = 0
    for item in items:
        blanks = _BLANKS.match(batch, at + 1)
        assert blanks is not None
        yield comma + (at := batch.index(b",", blanks.end() + len(item)))


def _value_end_if_within_size_limit(text: memoryview, start: int) -> int | None:
    stop = start + MOST_OF_OBJECT
    try:
        end = json_value_end_offset(text[:stop], start)
    except NotJson as error:
        if error.offset is None and stop < len(text):
            return None
        raise
    return None if end == stop else end
