"""Cuts a text into its parts: JSON values, YAML documents and messages of kubectl.

`>>` and `2>&1` put these one after the other, with nothing between them. A part is two offsets into the text.
"""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from ganger.domain.errors import BadRequest
from ganger.sources.saved.json_values import JsonList, NotJson, json_value_end_offset, scan_json_list
from ganger.sources.saved.limits import MOST_OF_OBJECT, ReadBudget
from ganger.sources.saved.mapped_text import WINDOW, Text, release_mapped_pages
from ganger.sources.saved.messages import MESSAGE_PATTERN, TRUNCATED_MESSAGE, kubectl_message_at
from ganger.store.files.compression import MAX_FILE_BYTES

_BLANK: Final = re.compile(rb"(?>(?:[ \t\r\n]*\n|#[^\n]*+|%(?:YAML|TAG) [^\n]*+|[ \t\r]+\Z)*)")
_MARKER: Final = re.compile(rb"(?:---|\.\.\.)(?=\s|\Z)[ \t]*")
_JSON: Final = re.compile(rb"[ \t]*(?=[\[{])")
_TOP: Final = re.compile(
    rb"\n(?!\s|- )(?=(?:---|\.\.\.)(?:\s|\Z)|%b|(apiVersion|kind|metadata|items):|([\[{]))" % MESSAGE_PATTERN
)
_FIRST_KEY: Final = re.compile(rb"(apiVersion|kind|metadata|items):")
_MAX_FLOW_YAML_BYTES: Final = 1 << 20
"""Bytes up to which a text that begins like JSON, and is none, is tried as YAML."""


class TextPart(NamedTuple):
    """The byte range of one JSON or YAML document in a file. `index` and `line` count from 1."""

    start: int
    end: int
    index: int  # type: ignore[assignment]  # hides a method of tuples
    line: int
    is_json: bool
    listed: JsonList | None = None
    """Where its items are, if that was found with its end."""


def split_documents_and_messages(content: Text, name: str, allowance: ReadBudget) -> Iterator[TextPart | str]:
    """Yield the JSON or YAML documents and kubectl's messages, in order. Raises BadRequest."""
    view = memoryview(content)
    start = counted = released = index = 0
    line = 1
    is_open = False  # a `---` has begun a document that has nothing yet
    while (start := _skip_blanks(content, start, allowance)) < len(content):
        if start - released > WINDOW:
            release_mapped_pages()
            released = start
        allowance.count_objects(0 if is_open else 1)
        begins_json = _JSON.match(content, start, start + MOST_OF_OBJECT)
        if begins_json is None and (marker := _MARKER.match(content, start, start + MOST_OF_OBJECT)):
            allowance.count_objects(is_open)
            index += is_open
            is_open, start = marker[0].startswith(b"-"), marker.end()
            continue
        if begins_json is None and (message := kubectl_message_at(content, start)):
            allowance.count_non_dump_bytes(message[1] - start)
            is_open, (text, start) = False, message
            yield text
            continue
        index, is_open = index + 1, False
        line, counted = line + content.count(b"\n", counted, start), start
        end = (
            None
            if begins_json is None
            else _scan_json_document(content, view, begins_json.end(), name, index, allowance)
        )
        if begins_json is None or end is None:
            part = TextPart(start, _end_of_yaml(content, start, allowance), index, line, is_json=False)
            allowance.count_non_dump_bytes(part.end - start)
        elif isinstance(end, JsonList):
            part = TextPart(begins_json.end(), end.end, index, line, is_json=True, listed=end)
        else:
            part = TextPart(begins_json.end(), end, index, line, is_json=True)
        yield part
        start = part.end


def _skip_blanks(content: Text, start: int, allowance: ReadBudget) -> int:
    found = _BLANK.match(content, start, start + MAX_FILE_BYTES + 1)
    end = start if found is None else found.end()
    allowance.count_non_dump_bytes(end - start)
    return end


def _scan_json_document(
    content: Text, view: memoryview, start: int, name: str, index: int, allowance: ReadBudget
) -> JsonList | int | None:
    """Return a JSON list's item offsets, or another value's end offset; None if it may be flow-style YAML."""
    stop = len(content)
    try:
        if not isinstance(content, bytes) and (listed := scan_json_list(view, start, allowance)):
            return listed
        end = json_value_end_offset(view[: (stop := start + MAX_FILE_BYTES + 1)], start)
        if end - start > MOST_OF_OBJECT:
            allowance.count_non_dump_bytes(end - start)
        return end
    except NotJson as error:
        if error.offset is None and stop < len(content):
            allowance.count_non_dump_bytes(stop - start)
        if error.offset is None:
            raise BadRequest(f"{name} {TRUNCATED_MESSAGE}") from error
        if len(content) - start <= _MAX_FLOW_YAML_BYTES or content.find(b'"', start, error.offset) < 0:
            return None
        line = content.count(b"\n", 0, error.offset) + 1
        column = error.offset - _previous_newline_offset(content, error.offset)
        raise BadRequest(f"{name}, document {index}, line {line}, column {column}: {error}") from error


def _previous_newline_offset(content: Text, offset: int) -> int:
    for end in range(offset, 0, -WINDOW):
        if (found := content.rfind(b"\n", max(end - WINDOW, 0), end)) >= 0:
            return found
        release_mapped_pages()
    return -1


def _end_of_yaml(content: Text, start: int, allowance: ReadBudget) -> int:
    """The end of the YAML document at `start`.

    Without `---`, the next one begins where a whole object is followed by its first key again, or by JSON.
    """
    first = _FIRST_KEY.match(content, start)
    keys = set() if first is None else {first[1]}
    for found in _TOP.finditer(content, start, start + MAX_FILE_BYTES + 1):
        key, bracket = found.groups()
        is_whole = {b"apiVersion", b"kind"} < keys
        if not (key or bracket) or (is_whole and (bracket or (first is not None and key == first[1]))):
            return found.end()
        if bracket or key in keys:
            allowance.count_objects()  # bounds this loop
        else:
            keys.add(key)
    return len(content)
