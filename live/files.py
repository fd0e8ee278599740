"""What people have of a cluster in files: lists of objects, recorded watches, and audit logs.

Which of them a file is follows from what stands in it. Streams are read as they are followed, and may be of
any length. Lists are one moment of a cluster; they are held in memory, and have a limit.
"""

from codecs import BOM_UTF16_BE, BOM_UTF16_LE
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path
from typing import Any, BinaryIO, Final, Literal

import msgspec

from ganger.domain.admission.documents import read_documents
from ganger.domain.errors import BadRequest, GangerError
from ganger.domain.kube.kinds import (
    KINDS,
    PERSISTENT_VOLUME,
    PERSISTENT_VOLUME_CLAIM,
    PRIORITY_CLASS,
    STORAGE_CLASS,
)
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.log.events import KindListed
from ganger.live.audit_logs import AuditLog, is_audit_log, opened_audit_log
from ganger.live.observer import Change, Observation, is_read
from ganger.live.saved_lists import saved_list
from ganger.live.unreadable_files import SAVE_AGAIN, problem_with
from ganger.store.errors import BadArchive
from ganger.store.files.compression import open_archive, read_lines, read_whole

MOST_BLANK_LINES: Final = 1000
"""Lines at the beginning of a stream that may be blank."""

_EXPORTED: Final = {kind.resource: kind for kind in KINDS} | {
    "priorityClasses": PRIORITY_CLASS,
    "pvcs": PERSISTENT_VOLUME_CLAIM,
    "pvs": PERSISTENT_VOLUME,
    "storageClasses": STORAGE_CLASS,
}
"""Kinds by the names of their lists in an export of kube-scheduler-simulator."""


class BadSource(GangerError):
    """A file says nothing about a cluster, or cannot be read."""


@dataclass
class Tally:
    """How many objects of each kind were read, and how many of others were skipped; each counts once."""

    read: Counter[str] = field(default_factory=Counter)
    skipped: Counter[str] = field(default_factory=Counter)
    _seen: set[tuple[str, str]] = field(default_factory=set)

    def count(self, api_group: str, kind: str, name: str) -> bool:
        """Count an object; whether it is of a kind that is read."""
        wanted = is_read(api_group, kind)
        if (kind, name) not in self._seen:
            self._seen.add((kind, name))
            (self.read if wanted else self.skipped)[kind] += 1
        return wanted


@dataclass(frozen=True)
class Moment:
    """Something that was observed, when (in microseconds) and where it stands in which file."""

    at: int
    seen: Observation
    place: str


@dataclass(frozen=True)
class Source:
    """Observations in their order, to be read once. `cluster`, `kind` and `lacks` are for ClusterObserved."""

    kind: str
    moments: Iterator[Moment]
    lacks: Sequence[str] = ()
    cluster: str = ""
    listed: Sequence[KindListed] = ()
    minor: int = 0
    """The minor version that an API server has named."""


class _Watched(msgspec.Struct, frozen=True):
    """A line of a watch: what an API server sends, with the kind or without."""

    type: Literal["ADDED", "MODIFIED", "DELETED", "BOOKMARK"]
    object: dict[str, Any]


class _Recorded(msgspec.Struct, frozen=True):
    """A line of kube-scheduler-simulator's recorder."""

    time: str
    event: Literal["Add", "Update", "Delete"]
    resource: dict[str, Any]


_CHANGES: Final[dict[str, Change]] = {"Add": "ADDED", "Update": "MODIFIED", "Delete": "DELETED"}


@contextmanager
def opened_source(path: Path, name: str, tally: Tally) -> Iterator[Source]:
    """What the file at `path`, which messages call `name`, says of a cluster.

    Raises BadSource, BadRequest or BadArchive with line, field and rule, also while it is read.
    """
    fields: set[str] = set()
    with open_archive(path, "r") as file, suppress(BadArchive):  # a first line without end is no stream
        first = islice(read_lines(file), MOST_BLANK_LINES)
        fields = _fields_of(next(filter(bytes.strip, first), b""))
    with open_archive(path, "r") as file:
        if {"event", "resource"} <= fields:
            yield Source("watch", _in_time(_recorded(file, name), tally))
        elif {"type", "object"} <= fields:
            yield Source("watch", _in_time(_watched(file, name), tally))
        elif _has_audited_lines(path):
            with opened_audit_log(read_lines(file), name) as log:
                yield _audited(log, name, tally)
        elif (listed := saved_list(content := read_whole(file, name))) is not None:
            yield Source("objects", _listed(listed, name, tally))
        elif is_audit_log([content]):
            with opened_audit_log([content], name) as log:
                yield _audited(log, name, tally)
        else:
            yield Source("objects", _at_one_moment(content, name, tally))


def _has_audited_lines(path: Path) -> bool:
    """Whether one of the first lines of a file is of an audit log. Others may stand before it."""
    with open_archive(path, "r") as file, suppress(BadArchive):
        return is_audit_log(islice(read_lines(file), MOST_BLANK_LINES))
    return False


def _audited(log: AuditLog, name: str, tally: Tally) -> Source:
    return Source("audit", _in_requests(log, name, tally), log.lacks)


def _in_requests(log: AuditLog, name: str, tally: Tally) -> Iterator[Moment]:
    """The observations of an audit log. Like the times in objects, theirs are whole seconds: so those of a
    second are written together, which takes half the time."""
    for at, place, seen in log.observations:
        tally.count(seen.api_group, seen.kind, f"{place.namespace}/{place.name}")
        yield Moment(at - at % SECOND, seen, name)


def _fields_of(line: bytes) -> set[str]:
    try:
        return set(msgspec.json.decode(line, type=dict[str, msgspec.Raw]))
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return set()


_Line = tuple[Change, dict[str, Any], str | None, str]
"""A change, the object, when it was seen, and the place of the line."""


def _watched(file: BinaryIO, name: str) -> Iterator[_Line]:
    for line, place in _decoded(file, name, _Watched):
        if line.type != "BOOKMARK":
            yield line.type, line.object, None, place


def _recorded(file: BinaryIO, name: str) -> Iterator[_Line]:
    for line, place in _decoded(file, name, _Recorded):
        yield _CHANGES[line.event], line.resource, line.time, place


def _decoded(file: BinaryIO, name: str, form: Any) -> Iterator[tuple[Any, str]]:
    decode: Callable[[bytes], Any] = msgspec.json.Decoder(form).decode
    for number, line in enumerate(read_lines(file), 1):
        if line.strip():
            place = f"{name}, line {number}"
            try:
                yield decode(line), place
            except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
                is_cut = not line.rstrip().endswith(b"}")
                problem = "it ends in the middle of an object: remove this line" if is_cut else str(error)
                raise BadSource(f"{place}: {problem}") from error


def _in_time(lines: Iterable[_Line], tally: Tally) -> Iterator[Moment]:
    """The observations of a stream, each as late as all the times that it has shown by then say."""
    at = 0
    for change, body, seen_at, place in lines:
        observation = _observation(change, body, place, tally)
        at = max([at, *_times_in(body, seen_at)])
        if observation is not None:
            yield Moment(at, observation, place)


def _listed(
    objects: Sequence[tuple[dict[str, Any], msgspec.Raw]], name: str, tally: Tally
) -> Iterator[Moment]:
    """The objects of a list as kubectl prints it, each with its heading."""
    place = f"{name}, document 1, line 1"
    found = [
        (msgspec.structs.replace(seen, object=text), place)
        for heading, text in objects
        if (seen := _observation("ADDED", heading, place, tally)) is not None
    ]
    at = max((time for heading, _ in objects for time in _times_in(heading)), default=0)
    yield from _together(found, at, name, tally)


def _at_one_moment(content: bytes, name: str, tally: Tally) -> Iterator[Moment]:
    """Objects as they are at one moment, which is the newest time that stands in one of them."""
    if content.startswith((BOM_UTF16_LE, BOM_UTF16_BE)):  # written by `>` in PowerShell
        content = content.decode("utf-16", errors="replace").encode()
    try:
        found = [
            (observation, place)
            for body, place in _objects(content, name)
            if (observation := _observation("ADDED", body, place, tally)) is not None
        ]
    except (BadRequest, BadSource) as error:
        problem = problem_with(content)
        if problem is None:
            raise
        raise BadSource(f"{name} {problem}") from error
    if not found:
        problem = problem_with(content)
        if problem is not None:
            raise BadSource(f"{name} {problem}")
    at = max((time for seen, _ in found for time in _times_in(seen.object)), default=0)
    yield from _together(found, at, name, tally)


def _together(found: Sequence[tuple[Observation, str]], at: int, name: str, tally: Tally) -> Iterator[Moment]:
    """What was `found` in the file `name`, all of it `at` one time. Raises BadSource if that is nothing."""
    if not found:
        skipped = ", ".join(f"{count} {kind}" for kind, count in sorted(tally.skipped.items()))
        nothing = f"has no Node, Pod or PodGroup{f' (skipped: {skipped})' if skipped else ''}: {SAVE_AGAIN}"
        raise BadSource(f"{name} {nothing}")
    for seen, place in found:
        yield Moment(at, seen, place)


def _objects(content: bytes, source: str) -> Iterator[tuple[dict[str, Any], str]]:
    """The objects in lists, documents or an export of kube-scheduler-simulator, and where each stands."""
    for document in read_documents(content, source):
        value = document.value
        if "kind" in value or not value.keys() & _EXPORTED.keys():
            yield value, document.place
            continue
        for name, items in value.items():
            kind = _EXPORTED.get(name)
            for number, item in enumerate(items if isinstance(items, list) else ()):
                place = f"{source}, {name}[{number}]"
                if not isinstance(item, dict):
                    raise BadSource(f"{place}: an object is a mapping of fields")
                of = {"kind": name} if kind is None else {"apiVersion": kind.api_version, "kind": kind.name}
                yield {**of, **item}, place


def _observation(change: Change, body: dict[str, Any], place: str, tally: Tally) -> Observation | None:
    """What was observed of an object; None if it is of a kind that says nothing about scheduling."""
    kind, metadata = body.get("kind"), body.get("metadata")
    if not isinstance(kind, str) or not kind:
        raise BadRequest(f"{place}: kind: Required value: an object says of which kind it is")
    if not isinstance(metadata, dict) or not isinstance(metadata.get("name"), str):
        raise BadSource(f"{place}: metadata.name: Required value: an object has a name")
    api_group = str(body.get("apiVersion") or "").rpartition("/")[0]
    name = f"{metadata.get('namespace') or ''}/{metadata['name']}"
    return Observation(change, api_group, kind, body) if tally.count(api_group, kind, name) else None


def _times_in(body: Any, *more: str | None) -> Iterator[int]:
    """The times that an object and its conditions show."""
    metadata, status = body.get("metadata") or {}, body.get("status") or {}
    texts = [*more, metadata.get("creationTimestamp"), body.get("eventTime"), body.get("lastTimestamp")]
    conditions = status.get("conditions") if isinstance(status, dict) else None
    for condition in conditions if isinstance(conditions, list) else ():
        if isinstance(condition, dict):
            texts += [condition.get("lastTransitionTime"), condition.get("lastHeartbeatTime")]
    for text in texts:
        if isinstance(text, str):
            with suppress(ValueError):  # the observer says what is wrong with the object
                yield parse_rfc3339(text)
