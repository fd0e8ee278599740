"""The objects in one document, one after the other.

A large cluster has 100 MB of Pods. As plain data they need ten times as much memory. So the items of a list
stay text, until the observer reads the few fields that it needs.
"""

from array import array
from collections.abc import Iterator
from functools import lru_cache
from itertools import pairwise
from typing import Any, Final

import msgspec

from ganger.sources.saved.json_values import array_item_end_offsets
from ganger.sources.saved.limits import MOST_OF_OBJECT, ReadBudget
from ganger.sources.saved.mapped_text import Text
from ganger.sources.saved.parts import TextPart
from ganger.store.errors import TooLarge
lazy from ganger.interpreting.admission.documents import BadDocument, read_documents

LIST: Final = "List"
MASK: Final = "***"
"""Begins a redacted value. Source: troubleshoot.sh, pkg/redact: `***HIDDEN***` and `***TOKEN_…***`."""

_MASK_AS_WORD: Final = "\ue000**"
"""Stands for MASK while YAML is parsed, in which `*` begins an alias. U+E000 is for private use."""


class SavedObject(msgspec.Struct, frozen=True, gc=False):
    """A Kubernetes object from a saved file, as JSON text or a dict, with its location in the file.

    `implied` has defaults for its `apiVersion` and `kind`, taken from an enclosing list such as `PodList`.
    """

    content: memoryview | dict[str, Any]
    implied: dict[str, Any]
    source: str
    part: TextPart
    encoded: bytes | None = None
    """Plain data as JSON without its null fields, if that is at hand."""

    @property
    def file_location(self) -> str:
        return _format_file_location(self.source, self.part.index, self.part.line)

    def manifests(self) -> list[dict[str, Any]]:
        """The object as plain data, or its items if it is a list itself. Raises BadRequest."""
        if isinstance(self.content, dict):
            return [{**self.implied, **self.content}]
        values = parse_documents(bytes(self.content).strip(), self.source, self.part)
        return [{**self.implied, **value} for value in values]


@lru_cache(maxsize=1)
def _format_file_location(source: str, document: int, line: int) -> str:
    """Return "FILE, document N, line N"; cached, so that all items of a list share one string."""
    return f"{source}, document {document}, line {line}"


class _Frame(msgspec.Struct, rename="camel"):
    """The top-level fields of a Kubernetes List."""

    api_version: str | None = None
    items: msgspec.Raw = msgspec.Raw()
    kind: str | None = None


_frame: Final = msgspec.json.Decoder(_Frame).decode


def objects_in_json(
    content: Text, part: TextPart, source: str, allowance: ReadBudget, implied: dict[str, Any]
) -> Iterator[SavedObject]:
    """Return an iterator over the undecoded objects of one JSON document; they are counted up front.

    `implied` is the default `apiVersion` and `kind` for items of a bare array. Raises TooLarge, and later
    BadRequest.
    """
    text = memoryview(content)
    if (
        part.listed is not None
        and (of_items := _api_version_and_kind_of_items(part.listed.frame, implied)) is not None
    ):
        allowance.count_objects(len(part.listed.ends) - 1)
        spans = pairwise(part.listed.ends)
        return (SavedObject(text[start + 1 : end], of_items, source, part) for start, end in spans)
    if part.listed is not None:
        allowance.count_non_dump_bytes(part.end - part.start)
    items = text[part.start : part.end]
    if items[0] == ord("{"):
        try:
            frame = _frame(items)
        except msgspec.ValidationError, UnicodeError:  # reading it as an object tells what is wrong
            frame = _Frame()
        listed = memoryview(frame.items)
        if not (frame.kind or "").endswith(LIST) or bytes(listed[:1]) not in (b"[", b"n"):
            if frame.kind:
                check_object_size(len(items), source, part)
            return iter([SavedObject(items, {}, source, part)])
        items, implied = listed, type_meta_of_items(frame.api_version, frame.kind)  # an array, or null
    ends = array("q", [0])
    for end in array_item_end_offsets(items) if items[0] == ord("[") else ():
        allowance.count_objects()
        check_object_size(end - ends[-1], source, part)
        ends.append(end)
    return (SavedObject(items[start + 1 : end], implied, source, part) for start, end in pairwise(ends))


def _api_version_and_kind_of_items(frame: bytes, of_array: dict[str, Any]) -> dict[str, Any] | None:
    """Return the `apiVersion` and `kind` of the items of a JsonList; None if it is no list of objects."""
    if not frame:
        return of_array
    try:
        found = _frame(frame)
    except msgspec.ValidationError, UnicodeError:
        return None
    is_list = (found.kind or "").endswith(LIST) and bytes(found.items) == b"[]"
    return type_meta_of_items(found.api_version, found.kind) if is_list else None


def parse_documents(text: bytes, source: str, part: TextPart) -> list[dict[str, Any]]:
    """Parse the objects in `text`. Raises BadRequest with the line in the file, counted from `part`."""
    try:
        parsable = text.replace(MASK.encode(), _MASK_AS_WORD.encode())
        values = [document.value for document in read_documents(parsable, "")]
        return values if parsable == text else list(map(_restore_masks, values))
    except BadDocument as error:
        line = part.line + error.line - 1 if error.line else 0
        raise BadDocument(source, error.problem, part.index, line, error.column) from error


def _restore_masks(value: Any) -> Any:
    if isinstance(value, dict):
        return {_restore_masks(key): _restore_masks(each) for key, each in value.items()}
    if isinstance(value, list):
        return list(map(_restore_masks, value))
    return value.replace(_MASK_AS_WORD, MASK) if isinstance(value, str) else value


def type_meta_of_items(api_version: Any, kind_of_list: Any) -> dict[str, Any]:
    kind = str(kind_of_list).removesuffix(LIST)
    return {"apiVersion": api_version, "kind": kind} if kind else {}


def check_object_size(size: int, source: str, part: TextPart) -> None:
    if size > MOST_OF_OBJECT:
        limit = f"{MOST_OF_OBJECT >> 20} MiB, the limit for an object"
        raise TooLarge(f"{source}, document {part.index}: an object is larger than {limit}")
