"""Reads a cluster from files: lists of objects, recorded watches, and audit logs.

The format of a file is detected from its content. Streams are read as they are followed, and may be of
any length. Lists are one moment of a cluster, and have a limit.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from itertools import chain, islice, takewhile
from pathlib import Path
from typing import Any, BinaryIO, Final, Literal

import msgspec

from ganger.domain.events.envelope import TOO_DEEP
from ganger.domain.kube.times import SECOND
from ganger.interpreting.observing.observer import Change, Observation
from ganger.sources.audit.entries import is_audit_log
from ganger.sources.reading.listed_objects import parse_name_and_times_only
from ganger.sources.reading.object_lists import object_list_source
from ganger.sources.reading.observation_source import (
    BadSource,
    ObservationSource,
    ReadTally,
    TimedObservation,
    group_kind_and_key,
    newest_time,
    timestamps_in,
)
from ganger.sources.saved.limits import MOST_OF_OBJECT
from ganger.sources.saved.mapped_text import release_mapped_pages
from ganger.sources.saved.messages import LOGS_MARKER
from ganger.sources.saved.reader import SavedFiles, is_folder_or_archive, read_saved_files
from ganger.store.errors import BadArchive
from ganger.store.files.compression import MAX_FILE_BYTES, open_archive, read_lines
from ganger.text.json_structure import MAX_LINE_DEPTH, is_nested_deeper
lazy from ganger.sources.reading.audit_logs import AuditLog, open_audit_log

_SNIFF_LINES: Final = 1000
"""The first lines of a file, in which the format of a stream must show."""

_BEGIN_OF_LIST: Final = re.compile(rb'\{\s*"apiVersion":\s*"v1",\s*(?:"kind":\s*"List",\s*)?"items":')
_SNIFF_BYTES: Final = 100


class _Fields(msgspec.Struct):
    """The fields by which the formats of streams are detected."""

    event: msgspec.Raw = msgspec.Raw()
    object: msgspec.Raw = msgspec.Raw()
    resource: msgspec.Raw = msgspec.Raw()
    type: msgspec.Raw = msgspec.Raw()


class _WatchLine(msgspec.Struct, frozen=True):
    """One line of a saved Kubernetes watch stream."""

    type: Literal["ADDED", "MODIFIED", "DELETED", "BOOKMARK"]
    object: dict[str, Any]


class _RecorderLine(msgspec.Struct, frozen=True):
    """A line of kube-scheduler-simulator's recorder."""

    time: str
    event: Literal["Add", "Update", "Delete"]
    resource: dict[str, Any]


_CHANGES: Final[dict[str, Change]] = {"Add": "ADDED", "Update": "MODIFIED", "Delete": "DELETED"}


@contextmanager
def open_file_source(
    path: Path, name: str, tally: ReadTally, namespace: str = "default", asked_kind: str = ""
) -> Iterator[ObservationSource]:
    """Yield an ObservationSource for a file, folder or archive. `name` is for error messages.

    Listed objects without a namespace are in `namespace`. `asked_kind` is the kind in the user's question.
    Raises BadSource, BadRequest or BadArchive with line, field and rule, also while it is read.
    """
    with ExitStack() as opened:
        stream = (
            None if is_folder_or_archive(path) else _try_open_watch_or_audit_log(path, name, tally, opened)
        )
        if stream is not None:
            yield stream
            return
        saved = read_saved_files(path, name, only_scheduling=True, asked_kind=asked_kind)
        if (content := _content_if_json_audit_log(saved)) is not None:
            yield _audit_log_source([content], name, tally, opened)
        else:
            source = object_list_source(saved, name, tally, namespace, asked_kind)
            del saved  # its texts are freed with the last of their objects
            yield source


def _try_open_watch_or_audit_log(
    path: Path, name: str, tally: ReadTally, opened: ExitStack
) -> ObservationSource | None:
    """Open a file as a saved watch or an audit log with one entry per line; None if it is neither."""
    fields = _Fields()
    with open_archive(path, "r") as file, suppress(BadArchive):
        if _BEGIN_OF_LIST.match(file.read(_SNIFF_BYTES)):  # it may be one line, which is slow to read as such
            return None
    with open_archive(path, "r") as file, suppress(BadArchive):  # a first line without end is no stream
        first = islice(read_lines(file), _SNIFF_LINES)
        fields = _sniff_stream_format_fields(next(filter(bytes.strip, first), b""))
    if fields.event and fields.resource:
        return ObservationSource(
            "watch",
            _watch_lines_to_observations(
                _read_simulator_recorder_lines(opened.enter_context(open_archive(path, "r")), name), tally
            ),
        )
    if fields.type and fields.object:
        return ObservationSource(
            "watch",
            _watch_lines_to_observations(
                _read_watch_lines(opened.enter_context(open_archive(path, "r")), name), tally
            ),
        )
    if _has_audit_log_lines(path):
        lines = read_lines(opened.enter_context(open_archive(path, "r")))
        return _audit_log_source(lines, name, tally, opened)
    return None


def _has_audit_log_lines(path: Path) -> bool:
    """Whether any of the file's first 1000 lines is an audit log entry."""
    with open_archive(path, "r") as file, suppress(BadArchive):
        lines = islice(read_lines(file, most=MOST_OF_OBJECT), _SNIFF_LINES)
        return is_audit_log(takewhile(lambda line: not line.startswith(LOGS_MARKER), lines))
    return False


def _content_if_json_audit_log(saved: SavedFiles) -> bytes | None:
    """The text of a single file, if it is an audit log in one JSON document."""
    file = next((file for file in saved.files if not file.path), None)
    if (
        file is None
        or len(file.parts) != 1
        or not file.parts[0].is_json
        or len(file.content) > MAX_FILE_BYTES
    ):
        return None
    first = list(islice(file.documents[0], 1))
    file.documents[0] = chain(first, file.documents[0])
    if any(map(parse_name_and_times_only, first)):
        return None
    content = file.content[:]
    release_mapped_pages()
    return content if is_audit_log([content]) else None


def _audit_log_source(
    entries: Iterable[bytes], name: str, tally: ReadTally, opened: ExitStack
) -> ObservationSource:
    log = opened.enter_context(
        open_audit_log(entries, name, (each.declared_kind for each in tally.declarations))
    )
    return ObservationSource("audit", _audit_observations(log, name, tally), log.lacks)


def _audit_observations(log: AuditLog, name: str, tally: ReadTally) -> Iterator[TimedObservation]:
    """Yield an audit log's observations, with times cut to whole seconds so that writes can be batched."""
    for at, place, seen in log.observations:
        tally.count_and_check_needed(seen.api_group, seen.kind, f"{place.namespace}/{place.name}")
        yield TimedObservation(at - at % SECOND, seen, name)


def _sniff_stream_format_fields(line: bytes) -> _Fields:
    try:
        return msgspec.json.decode(line, type=_Fields)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return _Fields()


_Line = tuple[Change, dict[str, Any], str | None, str]
"""A change, the object, when it was seen, and the place of the line."""


def _read_watch_lines(file: BinaryIO, name: str) -> Iterator[_Line]:
    for line, place in _decode_lines(file, name, _WatchLine):
        if line.type != "BOOKMARK":
            yield line.type, line.object, None, place


def _read_simulator_recorder_lines(file: BinaryIO, name: str) -> Iterator[_Line]:
    for line, place in _decode_lines(file, name, _RecorderLine):
        yield _CHANGES[line.event], line.resource, line.time, place


def _decode_lines(file: BinaryIO, name: str, form: Any) -> Iterator[tuple[Any, str]]:
    decode: Callable[[bytes], Any] = msgspec.json.Decoder(form).decode
    for number, line in enumerate(read_lines(file), 1):
        if line.strip():
            place = f"{name}, line {number}"
            if is_nested_deeper(line, MAX_LINE_DEPTH):
                raise BadSource(f"{place}: {TOO_DEEP}: the limit is {MAX_LINE_DEPTH:,} levels")
            try:
                yield decode(line), place
            except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
                is_cut = not line.rstrip().endswith(b"}")
                problem = "it ends in the middle of an object: remove this line" if is_cut else str(error)
                raise BadSource(f"{place}: {problem}") from error


def _watch_lines_to_observations(lines: Iterable[_Line], tally: ReadTally) -> Iterator[TimedObservation]:
    """Yield the observations of a stream, each at the newest time that the stream has shown so far."""
    at = 0
    for change, body, seen_at, place in lines:
        api_group, kind, key = group_kind_and_key(body, place)
        times = [seen_at] if seen_at else _write_times_in(body)
        at = max(at, newest_time(timestamps_in(body, *times)))
        if tally.count_and_check_needed(api_group, kind, key):
            yield TimedObservation(at, Observation(change, api_group, kind, body), place)


def _write_times_in(body: Any) -> list[str | None]:
    """Return the times in `managedFields`. Nothing else dates the change of a label or a quota."""
    entries = (body.get("metadata") or {}).get("managedFields")
    if not isinstance(entries, list):
        return []
    return [entry.get("time") for entry in entries if isinstance(entry, dict)]
