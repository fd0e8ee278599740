"""What people have of a cluster in files: lists of objects, recorded watches, and audit logs.

Which of them a file is follows from what stands in it. Streams are read as they are followed, and may be of
any length. Lists are one moment of a cluster, and have a limit.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from itertools import chain, islice, takewhile
from pathlib import Path
from typing import TYPE_CHECKING, Any, BinaryIO, Final, Literal

import msgspec
from msgspec.structs import replace

from ganger.domain.errors import BadRequest, GangerError
from ganger.domain.kube.kinds import (
    KINDS,
    PERSISTENT_VOLUME,
    PERSISTENT_VOLUME_CLAIM,
    PRIORITY_CLASS,
    STORAGE_CLASS,
    Kind,
)
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.log.events import KindListed
from ganger.domain.observing.observer import Change, Observation
from ganger.domain.workloads.jobs.job_kind import JobKind
from ganger.domain.workloads.needed_kinds import is_needed_kind, is_read_only_kind
from ganger.domain.workloads.other_kinds import ObjectName, select_job_parts, undeclared_job_kind
from ganger.domain.workloads.own_kinds import describe_kind_mismatch, is_job_kind_manifest, read_declarations
from ganger.domain.workloads.registry import READ_KINDS
from ganger.domain.workloads.trimming.trimmed_objects import to_plain_json
from ganger.sources.audit.entries import is_audit_log
from ganger.sources.saved.dumps import absent_kinds_among, empty_kinds_in, facts_in
from ganger.sources.saved.limits import MOST_OF_OBJECT
from ganger.sources.saved.mapped_text import release, releasing
from ganger.sources.saved.messages import LOGS, SAVE_AGAIN, problem_with
from ganger.sources.saved.objects import SavedObject
from ganger.sources.saved.reader import Saved, SavedFile, is_container, read_saved
from ganger.store.errors import BadArchive
from ganger.store.files.compression import MAX_FILE_BYTES, as_utf8_stream, open_archive, read_universal_lines

if TYPE_CHECKING:
    from ganger.sources.reading.audit_logs import AuditLog

_EXPORTED: Final = {kind.resource: kind for kind in KINDS} | {
    "priorityClasses": PRIORITY_CLASS,
    "pvcs": PERSISTENT_VOLUME_CLAIM,
    "pvs": PERSISTENT_VOLUME,
    "storageClasses": STORAGE_CLASS,
}
"""Kinds by the names of their lists in an export of kube-scheduler-simulator."""

_OF_POD: Final = {"apiVersion": "v1", "kind": "Pod"}
_OF_CLUSTER: Final = frozenset(
    kind.name for kind in (*KINDS, *(each.kind for each in READ_KINDS)) if not kind.namespaced
)


class _Times(msgspec.Struct, rename="camel"):
    last_heartbeat_time: Any = None
    last_transition_time: Any = None


class _Status(msgspec.Struct):
    conditions: list[_Times] | None = None


class _Metadata(msgspec.Struct, rename="camel"):
    name: str
    creation_timestamp: Any = None
    namespace: str | None = None
    resource_version: Any = None


class _Heading(msgspec.Struct, rename="camel", kw_only=True, omit_defaults=True):
    """The fields that tell an object from others, and those with times."""

    api_version: str | None = None
    event_time: Any = None
    kind: str | None = None
    last_timestamp: Any = None
    metadata: _Metadata
    status: _Status | None = None


_heading: Final = msgspec.json.Decoder(_Heading).decode
_fields: Final = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode


class ListedObject(msgspec.Struct, frozen=True, gc=False):
    """An object as JSON, and as plain data at least the fields that name it or have times."""

    heading: dict[str, Any]
    text: msgspec.Raw
    place: str


def listed_objects(saved: SavedObject) -> Iterator[ListedObject]:
    """`saved`, or the objects in it if it is a list or an export of kube-scheduler-simulator."""
    as_json = saved if saved.encoded is None else replace(saved, content=memoryview(saved.encoded))
    if (found := without_decoding(as_json)) is not None:
        yield found
        return
    for value in saved.manifests():
        is_export = "kind" not in value and value.keys() & _EXPORTED.keys()
        for body, place in _exported(value, saved.source) if is_export else [(value, saved.place)]:
            yield ListedObject(body, msgspec.Raw(msgspec.json.encode(to_plain_json(body))), place)


def without_decoding(saved: SavedObject) -> ListedObject | None:
    """`saved` if it is JSON with a kind and a name; else None."""
    if isinstance(saved.content, dict) or len(saved.content) > MOST_OF_OBJECT:
        return None
    try:
        heading = msgspec.to_builtins(_heading(saved.content))
    except (msgspec.DecodeError, UnicodeError, RecursionError):  # decoding all of it tells what is wrong
        return None
    text = msgspec.Raw(saved.content)
    if implied := saved.implied and {
        field: each for field, each in saved.implied.items() if field not in heading
    }:
        heading |= implied
    if implied and implied != _OF_POD:  # a Pod is read without them, so its text needs no copy
        text = msgspec.Raw(msgspec.json.encode(implied)[:-1] + b"," + bytes(text).lstrip()[1:])
    return ListedObject(heading, text, saved.place) if "kind" in heading else None


def in_namespace(listed: ListedObject, namespace: str) -> ListedObject:
    """`listed`, which has a name, in `namespace` if it names none and its kind needs one."""
    if listed.heading["metadata"].get("namespace") or listed.heading["kind"] in _OF_CLUSTER:
        return listed
    heading, fields = listed.heading, _fields(listed.text)
    body = {field: heading[field] for field in _OF_POD if field in heading} | fields
    body["metadata"] = {**_fields(fields["metadata"]), "namespace": namespace}
    heading = heading | {"metadata": heading["metadata"] | {"namespace": namespace}}
    return ListedObject(heading, msgspec.Raw(msgspec.json.encode(body)), listed.place)


def _exported(export: dict[str, Any], source: str) -> Iterator[tuple[dict[str, Any], str]]:
    for name, items in export.items():
        kind = _EXPORTED.get(name)
        for number, item in enumerate(items if isinstance(items, list) else ()):
            place = f"{source}, {name}[{number}]"
            if not isinstance(item, dict):
                raise BadRequest(f"{place}: an object is a mapping of fields")
            of = {"kind": name} if kind is None else {"apiVersion": kind.api_version, "kind": kind.name}
            yield {**of, **item}, place


MOST_BLANK_LINES: Final = 1000
"""Lines at the beginning of a stream that may be blank."""

_BEGIN_OF_LIST: Final = re.compile(rb'\{\s*"apiVersion":\s*"v1",\s*(?:"kind":\s*"List",\s*)?"items":')
_TELLING: Final = 100
_MOST_DIGITS: Final = 40
_COUNTED_AT_ONCE: Final = 1000


class BadSource(GangerError):
    """A file says nothing about a cluster, or cannot be read."""


@dataclass
class Tally:
    """How many objects of each kind were read, and how many of others were skipped; each counts once.

    `notes` are other remarks on the files. `on_count` is told now and then how many objects were found.
    `declarations` are those of the user. The kinds that they and the files declare are read, too.
    """

    read: Counter[str] = field(default_factory=Counter)
    skipped: Counter[str] = field(default_factory=Counter)
    notes: list[str] = field(default_factory=list)
    on_count: Callable[[int], None] = lambda _: None
    declarations: Sequence[JobKind] = ()
    _seen: set[tuple[str, str]] = field(default_factory=set)

    def count(self, api_group: str, kind: str, name: str, *, is_job: bool = False) -> bool:
        """Count an object; whether it is read. One of any kind is, if it `is_job`."""
        wanted = is_job or is_needed_kind(api_group, kind) or self.declares(api_group, kind)
        if (kind, name) not in self._seen:
            self._seen.add((kind, name))
            (self.read if wanted else self.skipped)[kind] += 1
            if len(self._seen) % _COUNTED_AT_ONCE == 0:
                self.on_count(len(self._seen))
        return wanted

    def takes_declaration(self, listed: ListedObject) -> bool:
        """Add `listed` to `declarations` if it is one; return whether it is. Raises BadRequest."""
        if found := is_job_kind_manifest(listed.heading):
            in_file = read_declarations([(msgspec.json.decode(listed.text), listed.place)])
            self.declarations = (*in_file, *self.declarations)  # the later one counts, which is the user's
        return found

    def declares(self, api_group: str, kind: str) -> bool:
        return any(each.spec.kind == kind and each.job_kind.group == api_group for each in self.declarations)


class Moment(msgspec.Struct, frozen=True, gc=False):
    """Something that was observed, when (in microseconds) and where it stands in which file.

    An object of a saved list has its `key`, and as `version` its resourceVersion or 0.
    """

    at: int
    seen: Observation
    place: str
    key: str = ""
    version: int = 0


@dataclass(frozen=True)
class Source:
    """Observations in their order, to be read once. `cluster`, `kind` and `lacks` are for ClusterObserved.

    `if_empty` is the error if neither this source nor another one has anything.
    """

    kind: str
    moments: Iterator[Moment]
    lacks: Sequence[str] = ()
    cluster: str = ""
    listed: Sequence[KindListed] = ()
    minor: int = 0
    """The minor version that an API server has named."""
    if_empty: str = "the cluster has no Node, Pod or PodGroup"


class _Fields(msgspec.Struct):
    """The fields that tell the lines of streams apart."""

    event: msgspec.Raw = msgspec.Raw()
    object: msgspec.Raw = msgspec.Raw()
    resource: msgspec.Raw = msgspec.Raw()
    type: msgspec.Raw = msgspec.Raw()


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
def opened_source(
    path: Path, name: str, tally: Tally, namespace: str = "default", asked: str = ""
) -> Iterator[Source]:
    """What the file, folder or archive at `path`, which messages call `name`, says of a cluster.

    Listed objects without a namespace are in `namespace`. `asked` is the kind in the user's question.
    Raises BadSource, BadRequest or BadArchive with line, field and rule, also while it is read.
    """
    with ExitStack() as opened:
        stream = None if is_container(path) else _stream(path, name, tally, opened)
        if stream is not None:
            yield stream
            return
        saved = read_saved(path, name, only_scheduling=True, asked=asked)
        if (content := _audit_log_in(saved)) is not None:
            yield _audited([content], name, tally, opened)
        else:
            source = _listed(saved, name, tally, namespace, asked)
            del saved  # its texts are freed with the last of their objects
            yield source


def _stream(path: Path, name: str, tally: Tally, opened: ExitStack) -> Source | None:
    """The watch or the audit log in a file with an entry a line; None for other files."""
    fields = _Fields()
    with _text_of(path) as file, suppress(BadArchive):
        if _BEGIN_OF_LIST.match(file.read(_TELLING)):  # it may be one line, which is slow to read as such
            return None
    with _text_of(path) as file, suppress(BadArchive):  # a first line without end is no stream
        first = islice(read_universal_lines(file), MOST_BLANK_LINES)
        fields = _fields_of(next(filter(bytes.strip, first), b""))
    if fields.event and fields.resource:
        return Source("watch", _in_time(_recorded(opened.enter_context(_text_of(path)), name), tally))
    if fields.type and fields.object:
        return Source("watch", _in_time(_watched(opened.enter_context(_text_of(path)), name), tally))
    if _has_audited_lines(path):
        lines = read_universal_lines(opened.enter_context(_text_of(path)))
        return _audited(lines, name, tally, opened)
    return None


@contextmanager
def _text_of(path: Path) -> Iterator[BinaryIO]:
    with open_archive(path, "r") as file, as_utf8_stream(file) as text:
        yield text


def _has_audited_lines(path: Path) -> bool:
    """Whether one of the first lines of a file is of an audit log. Others may stand before it."""
    with _text_of(path) as file, suppress(BadArchive):
        lines = islice(read_universal_lines(file, most=MOST_OF_OBJECT), MOST_BLANK_LINES)
        return is_audit_log(takewhile(lambda line: not line.startswith(LOGS), lines))
    return False


def _audit_log_in(saved: Saved) -> bytes | None:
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
    if any(map(without_decoding, first)):
        return None
    content = file.content[:]
    release()
    return content if is_audit_log([content]) else None


def _audited(entries: Iterable[bytes], name: str, tally: Tally, opened: ExitStack) -> Source:
    from ganger.sources.reading.audit_logs import opened_audit_log

    log = opened.enter_context(
        opened_audit_log(entries, name, (each.job_kind for each in tally.declarations))
    )
    return Source("audit", _in_requests(log, name, tally), log.lacks)


def _in_requests(log: "AuditLog", name: str, tally: Tally) -> Iterator[Moment]:
    """The observations of an audit log. Like the times in objects, theirs are whole seconds: so those of a
    second are written together, which takes half the time."""
    for at, place, seen in log.observations:
        tally.count(seen.api_group, seen.kind, f"{place.namespace}/{place.name}")
        yield Moment(at - at % SECOND, seen, name)


def _fields_of(line: bytes) -> _Fields:
    try:
        return msgspec.json.decode(line, type=_Fields)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return _Fields()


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
    for number, line in enumerate(read_universal_lines(file), 1):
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
        api_group, kind, key = _identity(body, place)
        at = max(at, _newest(_times_in(body, seen_at)))
        if tally.count(api_group, kind, key):
            yield Moment(at, Observation(change, api_group, kind, body), place)


def _listed(saved: Saved, name: str, tally: Tally, namespace: str, asked: str) -> Source:
    """Objects as they are at one moment, which is the newest time that stands in one of them."""
    found: list[tuple[Observation, str, str, int]] = []
    skipped: Counter[str] = Counter()
    times: set[str] = set()
    undeclared: list[tuple[ObjectName, ListedObject]] = []

    def take(listed: ListedObject, api_group: str, kind: str, key: str, *, is_job: bool = False) -> None:
        if tally.count(api_group, kind, key, is_job=is_job):
            seen = Observation("ADDED", api_group, kind, listed.text)
            found.append((seen, listed.place, key, _version_of(listed.heading)))
        else:
            skipped[kind] += 1

    def objects() -> Iterator[tuple[ListedObject, tuple[str, str, str]]]:
        for file in saved.files:
            with saved.if_not_needed(file, asked):
                yield from (each for each in _named_objects(file) if not tally.takes_declaration(each[0]))

    for listed, (api_group, kind, key) in releasing(objects()):
        times.update(_times_in(listed.heading))
        if key.startswith("/") and (is_needed_kind(api_group, kind) or tally.declares(api_group, kind)):
            listed = in_namespace(listed, namespace)
            _, _, key = _identity(listed.heading, listed.place)
        if undeclared_job_kind(api_group, kind) and not key.startswith("/"):
            undeclared.append((ObjectName(api_group, kind, *key.split("/", 1)), listed))
        else:
            take(listed, api_group, kind, key)
    dumps = [each for file in saved.files for each in facts_in(file)]
    asked_for = [KindListed(kind=one.kind, namespace=one.namespace) for each in dumps for one in each.listed]
    if undeclared:
        read = (seen.object for seen, *_ in releasing(found))
        for group, kind in sorted({each[:2] for each, _ in undeclared}):
            other = Kind(name=kind, group=group, versions=(), plural=f"{kind.lower()}s")
            tally.notes += filter(None, (describe_kind_mismatch(each, other) for each in tally.declarations))
        texts = {each: listed.text for each, listed in undeclared}
        jobs = {
            *(each.kind for each in asked_for),
            *(each.job_kind.qualified_name for each in tally.declarations),
        }
        parts = select_job_parts(texts, read, asked, jobs)
        for each, listed in undeclared:
            take(listed, each.group, each.kind, f"{each.namespace}/{each.name}", is_job=each in parts)
    at = _newest([*times, *(each.time for each in dumps)])
    asked_for += (one for file in saved.files for one in empty_kinds_in(file))
    asked_for += absent_kinds_among([each[0] for each in found])
    tally.notes += saved.notes
    others = ", ".join(f"{count} {kind}" for kind, count in sorted(skipped.items()))
    remarks = "; ".join(filter(None, [others and f"skipped: {others}", *saved.lacks[:1]]))
    if_empty = f"{name} has no Node, Pod or PodGroup{f' ({remarks})' if remarks else ''}: {SAVE_AGAIN}"
    return Source(
        "objects",
        (Moment(at, *each) for each in found),
        [*saved.lacks, *(lack for each in dumps for lack in each.lacks)],
        cluster=next((each.cluster for each in dumps), ""),
        listed=list(dict.fromkeys(asked_for)),
        minor=max((each.minor_version for each in dumps), default=0),
        if_empty=if_empty,
    )


def _named_objects(file: SavedFile) -> Iterator[tuple[ListedObject, tuple[str, str, str]]]:
    """The objects of `file`, each with its identity. In a folder or an archive, other data is passed over.

    Raises BadSource if a file is known to be something else, or to be cut off.
    """
    if not (file.path or file.parts or file.messages):
        raise BadSource(f"{file.name} {problem_with(b'')}")
    try:
        for listed in chain.from_iterable(map(listed_objects, file.objects())):
            try:
                identity = _identity(listed.heading, listed.place)
            except (BadRequest, BadSource):
                if not file.path or _is_needed(listed.heading):
                    raise
            else:
                yield listed, identity
    except (BadRequest, BadSource) as error:
        part = file.parts[-1]
        if not part.is_json and (problem := problem_with(file.content[part.start : part.end])):
            raise BadSource(f"{file.name} {problem}") from error
        raise


def _is_needed(body: dict[str, Any]) -> bool:
    """Whether data without a kind or a name is a damaged object that scheduling reads, or a cut list."""
    kind = body.get("kind")
    if kind is None:
        return "apiVersion" in body and "items" in body
    name = str(body.get("apiVersion") or "").rpartition("/")[0], str(kind)
    return "metadata" in body and is_needed_kind(*name) and not is_read_only_kind(*name)


def _version_of(body: dict[str, Any]) -> int:
    version = str(body["metadata"].get("resourceVersion"))
    return int(version) if version.isdecimal() and len(version) < _MOST_DIGITS else 0


def _identity(body: dict[str, Any], place: str) -> tuple[str, str, str]:
    """The API group, the kind and the key of an object."""
    kind, metadata = body.get("kind"), body.get("metadata")
    if not isinstance(kind, str) or not kind:
        raise BadRequest(f"{place}: kind: Required value: an object says of which kind it is")
    if not isinstance(metadata, dict) or not isinstance(metadata.get("name"), str):
        raise BadSource(f"{place}: metadata.name: Required value: an object has a name")
    api_group = str(body.get("apiVersion") or "").rpartition("/")[0]
    return api_group, kind, f"{metadata.get('namespace') or ''}/{metadata['name']}"


def _times_in(body: Any, *more: str | None) -> list[str]:
    """The times that an object and its conditions show."""
    metadata, status = body.get("metadata") or {}, body.get("status") or {}
    texts = [*more, metadata.get("creationTimestamp"), body.get("eventTime"), body.get("lastTimestamp")]
    conditions = status.get("conditions") if isinstance(status, dict) else None
    for condition in conditions if isinstance(conditions, list) else ():
        if isinstance(condition, dict):
            texts += [condition.get("lastTransitionTime"), condition.get("lastHeartbeatTime")]
    return [text for text in texts if isinstance(text, str)]


def _newest(times: Iterable[str]) -> int:
    """The newest of `times` in microseconds; 0 if there is none."""
    newest = 0
    for text in times:
        with suppress(ValueError):  # the observer says what is wrong with the object
            newest = max(newest, parse_rfc3339(text))
    return newest
