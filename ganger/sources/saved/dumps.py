"""The metadata of a saved list: when it was made, and which kinds were asked for."""

import re
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec

from ganger.domain.errors import BadRequest
from ganger.domain.events import KindListed
from ganger.domain.events.observed_events import ReadScope
from ganger.domain.kube.kinds import CLAIM_KINDS, DEVICE_CLASS, POD, RESOURCE_CLAIM, RESOURCE_CLAIM_TEMPLATE
from ganger.domain.kube.times import parse_rfc3339
from ganger.interpreting.observing.observer import Observation
from ganger.interpreting.workloads.read_kinds.field_selection import as_json
from ganger.sources.saved.mapped_text import iter_releasing_mapped_pages
from ganger.sources.saved.objects import parse_documents
from ganger.sources.saved.parts import TextPart
from ganger.sources.saved.reader import SavedFile

DUMP_FIELD: Final = "ganger"
"""The field of a List in which `ganger dump` writes `DumpMetadata`."""

_MAX_EMPTY_LIST_BYTES: Final = 300
_YAML_HEADER: Final = re.compile(rb"^%b:(?=\s).*(?:\n(?![^\s#]).*)*" % DUMP_FIELD.encode(), re.MULTILINE)
_EMPTY: Final = re.compile(rb"""\bitems"?\s*:\s*\[\s*\]""")
_KIND: Final = re.compile(rb"""\bkind"?\s*:\s*"?(\w*)List\b""")
_CLASS_NAME: Final = re.compile(rb'"deviceClassName":\s*"([^"]+)"')
_NO_CLASS: Final = re.compile(rb"device class (\S+) does not exist")


class AskedKind(msgspec.Struct, frozen=True, omit_defaults=True):
    """A kind that `ganger dump` listed, and in which namespace (empty: all)."""

    kind: str
    namespace: str = ""


class DumpMetadata(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The time, cluster uid and version of a dump, the kinds that it lists, and those it was refused."""

    time: str
    cluster: str = ""
    minor_version: int = 0
    listed: tuple[AskedKind, ...] = ()
    lacks: tuple[str, ...] = ()
    scope: ReadScope | None = None
    """None in a dump of ganger 0.4.0 or older; see `stated_scope`."""


class _Frame(msgspec.Struct):
    facts: Any = msgspec.field(default=None, name=DUMP_FIELD)


def read_dump_metadata(file: SavedFile) -> list[DumpMetadata]:
    """Return the metadata of each list in `file` that `ganger dump` has written. Raises BadRequest."""
    facts = []
    for part in file.parts:
        written = _header_in_json(file, part) if part.is_json else _header_in_yaml(file, part)
        if isinstance(written, dict):
            try:
                facts.append(msgspec.convert(written, DumpMetadata))
                parse_rfc3339(facts[-1].time)
            except ValueError as error:
                raise BadRequest(f"{file.name}: {DUMP_FIELD}: Invalid value: {error}") from error
    return facts


def _header_in_json(file: SavedFile, part: TextPart) -> object:
    text = memoryview(file.content)[part.start : part.end] if part.listed is None else part.listed.frame
    with suppress(msgspec.DecodeError, UnicodeError, RecursionError):  # reading its objects reports that
        return msgspec.json.decode(text, type=_Frame).facts
    return None


def _header_in_yaml(file: SavedFile, part: TextPart) -> object:
    """Parse the field DUMP_FIELD of a List, without parsing the items."""
    items = _find_yaml_field(file, part, "items")
    start = None if items is None else _find_yaml_field(file, part, DUMP_FIELD)
    header = None if start is None else _YAML_HEADER.match(file.content, start, part.end)
    return None if header is None else parse_documents(header[0], file.name, part)[0][DUMP_FIELD]


def _find_yaml_field(file: SavedFile, part: TextPart, name: str) -> int | None:
    """Return the offset of a top-level field of a YAML document, or None."""
    key = f"{name}:".encode()
    if file.content.startswith(key, part.start):
        return part.start
    newline = file.content.find(b"\n" + key, part.start, part.end)
    return None if newline < 0 else newline + 1


def kinds_listed_as_empty(file: SavedFile) -> list[KindListed]:
    """Return the cluster-scoped volume and device kinds for which the file has an empty list.

    If the list's kind is just `List`, the kind is taken from the file name, such as `deviceclasses.yaml`.
    """
    stem = file.name.rpartition("/")[2].partition(".")[0].lower()
    found = []
    for part in (each for each in file.parts if each.end - each.start < _MAX_EMPTY_LIST_BYTES):
        text = file.content[part.start : part.end]
        if _EMPTY.search(text) and (named := _KIND.search(text)):
            word = named[1].decode() or (stem if len(file.parts) == 1 else "")
            kinds = (kind for kind in CLAIM_KINDS if word in (kind.name, kind.singular, kind.plural))
            found += [KindListed(kind=kind.name, namespace="") for kind in kinds if not kind.namespaced]
    return found


def infer_no_device_class_exists(objects: Sequence[Observation]) -> list[KindListed]:
    """Return a KindListed for DeviceClass if none was saved, and Pods report each claimed one as missing."""

    def find_device_class_names(pattern: re.Pattern[bytes], *kinds: str) -> set[bytes]:
        texts = (as_json(each.object) for each in iter_releasing_mapped_pages(objects) if each.kind in kinds)
        return {name for text in texts for name in pattern.findall(bytes(text))}

    if any(each.kind == DEVICE_CLASS.name for each in objects):
        return []
    claimed = find_device_class_names(_CLASS_NAME, RESOURCE_CLAIM.name, RESOURCE_CLAIM_TEMPLATE.name)
    is_absent = claimed and claimed <= find_device_class_names(_NO_CLASS, POD.name)
    return [KindListed(kind=DEVICE_CLASS.name, namespace="")] if is_absent else []
