"""The objects in one document of YAML, one after the other."""

import re
from collections.abc import Iterator
from itertools import chain, islice, pairwise
from typing import Any, Final

from ganger.domain.admission.documents import read_documents
from ganger.domain.errors import BadRequest
from ganger.sources.saved.limits import Allowance
from ganger.sources.saved.mapped_text import Text
from ganger.sources.saved.objects import LIST, SavedObject, check_size, implied_by, values_in
from ganger.sources.saved.parts import Part
from ganger.sources.saved.yaml_items import read_quickly

_ITEMS: Final = re.compile(rb"^items: *\r?\n( *)(?=- )", re.MULTILINE)
_END_OF_ITEMS: Final = re.compile(rb"\n[^\s#-]")


def objects_in_yaml(
    content: Text, part: Part, source: str, allowance: Allowance, implied: dict[str, Any]
) -> Iterator[SavedObject]:
    """As `objects_in_json`. Each item of a list in block style is read as a document of its own."""
    if content.startswith(b"- ", part.start):
        first, last, dash = part.start, part.end, b"- "
    elif found := _ITEMS.search(content, part.start, part.end):
        after = _END_OF_ITEMS.search(content, found.end(), part.end)
        first, last, dash = found.start(1), part.end if after is None else after.start() + 1, found[1] + b"- "
    else:
        return _at_once(content, part, source)
    allowance.count_objects(content.count(b"\n" + dash, first, last) + 1)

    def one_by_one() -> Iterator[SavedObject]:
        done = 0
        try:
            kind = implied if first == part.start else _of_frame(content, part, first, last)
            starts = re.compile(b"\n" + dash).finditer(content, first, last)
            for start, end in pairwise(chain([first], (each.start() + 1 for each in starts), [last])):
                check_size(end - start, source, part)
                text = b" " * len(dash) + content[start + len(dash) : end]
                if (quick := read_quickly(text)) is not None:
                    yield SavedObject(quick[0], kind, source, part, quick[1])
                    done += 1
                    continue
                for item in read_documents(text, ""):
                    yield SavedObject(item.value, kind, source, part)
                    done += 1
        except BadRequest:  # an alias of another item, or an error: the whole document tells which
            yield from islice(_at_once(content, part, source), done, None)

    return one_by_one()


def _of_frame(content: Text, part: Part, first: int, last: int) -> dict[str, Any]:
    """What a YAML list implies, whose items are between `first` and `last`. Raises BadRequest for no list."""
    before = content[part.start : content.rfind(b"items:", part.start, first)]
    frames = [each.value for each in read_documents(before + b"items: 0\n" + content[last : part.end], "")]
    if not str(frames[0].get("kind")).endswith(LIST):
        raise BadRequest("kind: must be that of a list")
    return implied_by(frames[0].get("apiVersion"), frames[0]["kind"])


def _at_once(content: Text, part: Part, source: str) -> Iterator[SavedObject]:
    for value in values_in(content[part.start : part.end], source, part):
        if not (str(value.get("kind")).endswith(LIST) and value.get("items", ()) is None):
            yield SavedObject(value, {}, source, part)
