"""Reads a cluster from files: lists of objects, recorded watches, and audit logs.

The format of a file is detected from its content. Streams are read as they are followed, and may be of
any length. Lists are one moment of a cluster, and have a limit.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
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
from ganger.domain.log.observed_events import FULL_SCOPE, ReadScope
from ganger.domain.log.upcasters import stated_scope
from ganger.domain.observing.observer import Change, Observation
from ganger.domain.workloads.jobs.job_kind import JobKind
from ganger.domain.workloads.needed_kinds import is_needed_kind, is_read_only_kind
from ganger.domain.workloads.registry import READ_KINDS
from ganger.domain.workloads.trimming.trimmed_objects import to_plain_json
from ganger.domain.workloads.undeclared_kinds import (
    ObjectName,
    matches_kind_word,
    select_job_parts,
    undeclared_job_kind,
)
from ganger.domain.workloads.user_job_kinds import (
    describe_kind_mismatch,
    is_job_kind_manifest,
    parse_job_kinds,
)
from ganger.sources.audit.entries import is_audit_log
from ganger.sources.saved.dumps import infer_no_device_class_exists, kinds_listed_as_empty, read_dump_metadata
from ganger.sources.saved.limits import MOST_OF_OBJECT
from ganger.sources.saved.mapped_text import iter_releasing_mapped_pages, release_mapped_pages
from ganger.sources.saved.messages import LOGS_MARKER, SAVE_AGAIN, diagnose_file_without_objects
from ganger.sources.saved.objects import MASK, SavedObject
from ganger.sources.saved.reader import SavedFile, SavedFiles, is_folder_or_archive, read_saved_files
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

_POD_TYPE_META: Final = {"apiVersion": "v1", "kind": "Pod"}
_CLUSTER_SCOPED_KINDS: Final = frozenset(
    kind.name for kind in (*KINDS, *(each.kind for each in READ_KINDS)) if not kind.namespaced
)


class _Times(msgspec.Struct, rename="camel"):
    last_heartbeat_time: Any = None
    last_transition_time: Any = None


class _Status(msgspec.Struct, omit_defaults=True):
    active: Any = None
    conditions: list[_Times] | None = None


class _Metadata(msgspec.Struct, rename="camel"):
    name: str
    creation_timestamp: Any = None
    generation: int | None = None
    """Some tools write each number like `1.0`. Such an object fails here, and is then decoded in full."""
    namespace: str | None = None
    resource_version: Any = None


class _Heading(msgspec.Struct, rename="camel", kw_only=True, omit_defaults=True):
    """The kind, name and timestamp fields of a Kubernetes object."""

    api_version: str | None = None
    event_time: Any = None
    kind: str | None = None
    last_timestamp: Any = None
    metadata: _Metadata
    status: _Status | None = None


_heading: Final = msgspec.json.Decoder(_Heading).decode
_fields: Final = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode


class ListedObject(msgspec.Struct, frozen=True, gc=False):
    """A saved object as JSON `text`. `heading` has at least its name and time fields, decoded."""

    heading: dict[str, Any]
    text: msgspec.Raw
    place: str


def expand_into_objects(saved: SavedObject) -> Iterator[ListedObject]:
    """Yield `saved`, or its items if it is a list or an export of kube-scheduler-simulator."""
    as_json = saved if saved.encoded is None else replace(saved, content=memoryview(saved.encoded))
    if (found := parse_name_and_times_only(as_json)) is not None:
        yield found
        return
    for value in saved.manifests():
        is_export = "kind" not in value and value.keys() & _EXPORTED.keys()
        for body, place in (
            _simulator_export_items(value, saved.source) if is_export else [(value, saved.file_location)]
        ):
            yield ListedObject(body, msgspec.Raw(msgspec.json.encode(to_plain_json(body))), place)


def parse_name_and_times_only(saved: SavedObject) -> ListedObject | None:
    """Decode only the name and times of `saved`; None unless it is JSON with a kind and a name."""
    if isinstance(saved.content, dict) or len(saved.content) > MOST_OF_OBJECT:
        return None
    try:
        heading = msgspec.to_builtins(_heading(saved.content))
    except (msgspec.DecodeError, UnicodeError, RecursionError):  # decoding all of it shows what is wrong
        return None
    text = msgspec.Raw(saved.content)
    if implied := saved.implied and {
        field: each for field, each in saved.implied.items() if field not in heading
    }:
        heading |= implied
    if implied and implied != _POD_TYPE_META:  # a Pod is read without them, so its text needs no copy
        text = msgspec.Raw(msgspec.json.encode(implied)[:-1] + b"," + bytes(text).lstrip()[1:])
    return ListedObject(heading, text, saved.file_location) if "kind" in heading else None


def with_default_namespace(listed: ListedObject, namespace: str) -> ListedObject:
    if listed.heading["metadata"].get("namespace") or listed.heading["kind"] in _CLUSTER_SCOPED_KINDS:
        return listed
    heading, fields = listed.heading, _fields(listed.text)
    body = {field: heading[field] for field in _POD_TYPE_META if field in heading} | fields
    body["metadata"] = {**_fields(fields["metadata"]), "namespace": namespace}
    heading = heading | {"metadata": heading["metadata"] | {"namespace": namespace}}
    return ListedObject(heading, msgspec.Raw(msgspec.json.encode(body)), listed.place)


def _simulator_export_items(export: dict[str, Any], source: str) -> Iterator[tuple[dict[str, Any], str]]:
    for name, items in export.items():
        kind = _EXPORTED.get(name)
        for number, item in enumerate(items if isinstance(items, list) else ()):
            place = f"{source}, {name}[{number}]"
            if not isinstance(item, dict):
                raise BadRequest(f"{place}: an object is a mapping of fields")
            of = {"kind": name} if kind is None else {"apiVersion": kind.api_version, "kind": kind.name}
            yield {**of, **item}, place


MAX_BLANK_LINES: Final = 1000
"""Lines at the beginning of a stream that may be blank."""

_BEGIN_OF_LIST: Final = re.compile(rb'\{\s*"apiVersion":\s*"v1",\s*(?:"kind":\s*"List",\s*)?"items":')
_SNIFF_BYTES: Final = 100
_MAX_VERSION_DIGITS: Final = 40
_PROGRESS_EVERY: Final = 1000


class BadSource(GangerError):
    """A file has nothing about a cluster, or cannot be read."""


@dataclass
class ReadTally:
    """Counts the distinct objects that were read or skipped, by kind.

    `notes` collects warnings about the input. `on_count` is a progress callback that gets the number of
    objects. `declarations` are the custom job kinds that the user or the files declare; these kinds are read,
    too.
    """

    read: Counter[str] = field(default_factory=Counter)
    skipped: Counter[str] = field(default_factory=Counter)
    notes: list[str] = field(default_factory=list)
    on_count: Callable[[int], None] = lambda _: None
    declarations: Sequence[JobKind] = ()
    _seen: set[tuple[str, str]] = field(default_factory=set)

    def count_and_check_needed(self, api_group: str, kind: str, name: str, *, is_job: bool = False) -> bool:
        """Count an object as read or skipped; return True if ganger needs its kind, or `is_job` is set."""
        wanted = is_job or is_needed_kind(api_group, kind, name) or self.is_kind_declared(api_group, kind)
        if (kind, name) not in self._seen:
            self._seen.add((kind, name))
            (self.read if wanted else self.skipped)[kind] += 1
            if len(self._seen) % _PROGRESS_EVERY == 0:
                self.on_count(len(self._seen))
        return wanted

    def add_if_job_kind_declaration(self, listed: ListedObject) -> bool:
        """Register the object if it declares a custom job kind; return True if so. Raises BadRequest."""
        if found := is_job_kind_manifest(listed.heading):
            in_file = parse_job_kinds([(msgspec.json.decode(listed.text), listed.place)])
            self.declarations = (*in_file, *self.declarations)  # the later one counts, which is the user's
        return found

    def is_kind_declared(self, api_group: str, kind: str) -> bool:
        return any(
            each.spec.kind == kind and each.declared_kind.group == api_group for each in self.declarations
        )


class TimedObservation(msgspec.Struct, frozen=True, gc=False):
    """An observation, its time in microseconds, and its place in its file.

    Only objects from a saved list have a `key` (namespace/name) and a `version` (resourceVersion, or 0).
    """

    at: int
    seen: Observation
    place: str
    key: str = ""
    version: int = 0


@dataclass(frozen=True)
class ObservationSource:
    """The observed objects of a file or a cluster, in order, to be read once.

    `if_empty` is the error message to show if all sources are empty.
    """

    kind: str
    moments: Iterator[TimedObservation]
    lacks: Sequence[str] = ()
    cluster: str = ""
    listed: Sequence[KindListed] = ()
    minor: int = 0
    """The minor version that an API server has named."""
    if_empty: str = "the cluster has no Node, Pod or PodGroup"
    scope: ReadScope = FULL_SCOPE
    active_pods: Mapping[str, int] = field(default_factory=dict)
    """The `status.active` of each Job, by key, in files that the user has saved."""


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
            source = _object_list_source(saved, name, tally, namespace, asked_kind)
            del saved  # its texts are freed with the last of their objects
            yield source


def _try_open_watch_or_audit_log(
    path: Path, name: str, tally: ReadTally, opened: ExitStack
) -> ObservationSource | None:
    """Open a file as a saved watch or an audit log with one entry per line; None if it is neither."""
    fields = _Fields()
    with _open_as_utf8(path) as file, suppress(BadArchive):
        if _BEGIN_OF_LIST.match(file.read(_SNIFF_BYTES)):  # it may be one line, which is slow to read as such
            return None
    with _open_as_utf8(path) as file, suppress(BadArchive):  # a first line without end is no stream
        first = islice(read_universal_lines(file), MAX_BLANK_LINES)
        fields = _sniff_stream_format_fields(next(filter(bytes.strip, first), b""))
    if fields.event and fields.resource:
        return ObservationSource(
            "watch",
            _watch_lines_to_observations(
                _read_simulator_recorder_lines(opened.enter_context(_open_as_utf8(path)), name), tally
            ),
        )
    if fields.type and fields.object:
        return ObservationSource(
            "watch",
            _watch_lines_to_observations(
                _read_watch_lines(opened.enter_context(_open_as_utf8(path)), name), tally
            ),
        )
    if _has_audit_log_lines(path):
        lines = read_universal_lines(opened.enter_context(_open_as_utf8(path)))
        return _audit_log_source(lines, name, tally, opened)
    return None


@contextmanager
def _open_as_utf8(path: Path) -> Iterator[BinaryIO]:
    with open_archive(path, "r") as file, as_utf8_stream(file) as text:
        yield text


def _has_audit_log_lines(path: Path) -> bool:
    """Whether any of the file's first 1000 lines is an audit log entry."""
    with _open_as_utf8(path) as file, suppress(BadArchive):
        lines = islice(read_universal_lines(file, most=MOST_OF_OBJECT), MAX_BLANK_LINES)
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
    from ganger.sources.reading.audit_logs import open_audit_log

    log = opened.enter_context(
        open_audit_log(entries, name, (each.declared_kind for each in tally.declarations))
    )
    return ObservationSource("audit", _audit_observations(log, name, tally), log.lacks)


def _audit_observations(log: "AuditLog", name: str, tally: ReadTally) -> Iterator[TimedObservation]:
    """Yield an audit log's observations, with times cut to whole seconds so that writes can be batched."""
    for at, place, seen in log.observations:
        tally.count_and_check_needed(seen.api_group, seen.kind, f"{place.namespace}/{place.name}")
        yield TimedObservation(at - at % SECOND, seen, name)


def _sniff_stream_format_fields(line: bytes) -> _Fields:
    try:
        return msgspec.json.decode(line, type=_Fields)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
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
    for number, line in enumerate(read_universal_lines(file), 1):
        if line.strip():
            place = f"{name}, line {number}"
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
        api_group, kind, key = _group_kind_and_key(body, place)
        times = [seen_at] if seen_at else _write_times_in(body)
        at = max(at, _newest_time(_timestamps_in(body, *times)))
        if tally.count_and_check_needed(api_group, kind, key):
            yield TimedObservation(at, Observation(change, api_group, kind, body), place)


def _object_list_source(
    saved: SavedFiles, name: str, tally: ReadTally, namespace: str, asked_kind: str
) -> ObservationSource:
    """Return saved objects as one snapshot, dated by the newest timestamp among them."""
    observations: list[tuple[Observation, str, str, int]] = []
    skipped: Counter[str] = Counter()
    active_pods: dict[str, int] = {}
    times: set[str] = set()
    undeclared: list[tuple[ObjectName, ListedObject]] = []

    def add_if_needed_kind(
        listed: ListedObject, api_group: str, kind: str, key: str, *, is_job: bool = False
    ) -> None:
        if tally.count_and_check_needed(api_group, kind, key, is_job=is_job):
            seen = Observation("ADDED", api_group, kind, listed.text)
            observations.append((seen, listed.place, key, _resource_version_number(listed.heading)))
        else:
            skipped[kind] += 1

    def objects_without_declarations() -> Iterator[tuple[ListedObject, tuple[str, str, str]]]:
        for file in saved.files:
            with saved.skip_errors_if_unneeded(file, asked_kind):
                yield from (
                    each
                    for each in _objects_with_kind_and_key(file)
                    if not tally.add_if_job_kind_declaration(each[0])
                )

    for listed, (api_group, kind, key) in iter_releasing_mapped_pages(objects_without_declarations()):
        if MASK in key and is_needed_kind(api_group, kind):
            saved.add_masked_name(kind, key, listed.place.partition(", document ")[0])
        times.update(_timestamps_in(listed.heading))
        if key.startswith("/") and (
            is_needed_kind(api_group, kind)
            or tally.is_kind_declared(api_group, kind)
            or (asked_kind and matches_kind_word(asked_kind, api_group, kind))
        ):
            listed = with_default_namespace(listed, namespace)
            _, _, key = _group_kind_and_key(listed.heading, listed.place)
        status = listed.heading.get("status") if kind == "Job" else None
        if isinstance(status, dict) and isinstance(status.get("active"), int):
            active_pods[key] = status["active"]
        if undeclared_job_kind(api_group, kind) and not key.startswith("/"):
            undeclared.append((ObjectName(api_group, kind, *key.split("/", 1)), listed))
        else:
            add_if_needed_kind(listed, api_group, kind, key)
    dumps = [each for file in saved.files for each in read_dump_metadata(file)]
    asked_for = [KindListed(kind=one.kind, namespace=one.namespace) for each in dumps for one in each.listed]
    if undeclared:
        read = (seen.object for seen, *_ in iter_releasing_mapped_pages(observations))
        for group, kind in sorted({each[:2] for each, _ in undeclared}):
            other = Kind(name=kind, group=group, versions=(), plural=f"{kind.lower()}s")
            tally.notes += filter(None, (describe_kind_mismatch(each, other) for each in tally.declarations))
        texts = {each: listed.text for each, listed in undeclared}
        jobs = {
            *(each.kind for each in asked_for),
            *(each.declared_kind.qualified_name for each in tally.declarations),
        }
        parts = select_job_parts(texts, read, asked_kind, jobs)
        for each, listed in undeclared:
            add_if_needed_kind(
                listed, each.group, each.kind, f"{each.namespace}/{each.name}", is_job=each in parts
            )
    at = _newest_time([*times, *(each.time for each in dumps)])
    asked_for += (one for file in saved.files for one in kinds_listed_as_empty(file))
    asked_for += infer_no_device_class_exists([each[0] for each in observations])
    tally.notes += saved.notes
    others = ", ".join(f"{count} {kind}" for kind, count in sorted(skipped.items()))
    remarks = "; ".join(filter(None, [others and f"skipped: {others}", *saved.lacks[:1]]))
    if_empty = f"{name} has no Node, Pod or PodGroup{f' ({remarks})' if remarks else ''}: {SAVE_AGAIN}"
    return ObservationSource(
        "objects",
        (TimedObservation(at, *each) for each in observations),
        [*saved.lacks, *(lack for each in dumps for lack in each.lacks)],
        cluster=next((each.cluster for each in dumps), ""),
        listed=list(dict.fromkeys(asked_for)),
        minor=max((each.minor_version for each in dumps), default=0),
        if_empty=if_empty,
        active_pods={} if dumps else active_pods,
        scope=saved.scope.with_limits_of(*(stated_scope(each.scope, each.lacks) for each in dumps)),
    )


def _objects_with_kind_and_key(file: SavedFile) -> Iterator[tuple[ListedObject, tuple[str, str, str]]]:
    """Yield each object of `file` with its API group, kind and `namespace/name`.

    In a folder or archive, other data is skipped. Raises BadSource if the file is truncated or of another
    format.
    """
    if not (file.path or file.parts or file.messages):
        raise BadSource(f"{file.name} {diagnose_file_without_objects(b'')}")
    try:
        for listed in chain.from_iterable(map(expand_into_objects, file.objects())):
            try:
                identity = _group_kind_and_key(listed.heading, listed.place)
            except (BadRequest, BadSource):
                if not file.path or _is_damaged_needed_object(listed.heading):
                    raise
            else:
                yield listed, identity
    except (BadRequest, BadSource) as error:
        part = file.parts[-1]
        if not part.is_json and (
            problem := diagnose_file_without_objects(file.content[part.start : part.end])
        ):
            raise BadSource(f"{file.name} {problem}") from error
        raise


def _is_damaged_needed_object(body: dict[str, Any]) -> bool:
    """Whether data without a kind or name is a truncated List, or a broken object that scheduling needs."""
    kind = body.get("kind")
    if kind is None:
        return "apiVersion" in body and "items" in body
    name = str(body.get("apiVersion") or "").rpartition("/")[0], str(kind)
    return "metadata" in body and is_needed_kind(*name) and not is_read_only_kind(*name)


def _resource_version_number(body: dict[str, Any]) -> int:
    version = str(body["metadata"].get("resourceVersion"))
    return int(version) if version.isdecimal() and len(version) < _MAX_VERSION_DIGITS else 0


def _group_kind_and_key(body: dict[str, Any], place: str) -> tuple[str, str, str]:
    kind, metadata = body.get("kind"), body.get("metadata")
    if not isinstance(kind, str) or not kind:
        raise BadRequest(f"{place}: kind: Required value: an object says of which kind it is")
    if not isinstance(metadata, dict) or not isinstance(metadata.get("name"), str):
        raise BadSource(f"{place}: metadata.name: Required value: an object has a name")
    api_group = str(body.get("apiVersion") or "").rpartition("/")[0]
    return api_group, kind, f"{metadata.get('namespace') or ''}/{metadata['name']}"


def _timestamps_in(body: Any, *more: str | None) -> list[str]:
    """Return the timestamp strings of an object and of its conditions."""
    metadata, status = body.get("metadata") or {}, body.get("status") or {}
    texts = [*more, metadata.get("creationTimestamp"), body.get("eventTime"), body.get("lastTimestamp")]
    conditions = status.get("conditions") if isinstance(status, dict) else None
    for condition in conditions if isinstance(conditions, list) else ():
        if isinstance(condition, dict):
            texts += [condition.get("lastTransitionTime"), condition.get("lastHeartbeatTime")]
    return [text for text in texts if isinstance(text, str)]


def _write_times_in(body: Any) -> list[str | None]:
    """Return the times in `managedFields`. Nothing else dates the change of a label or a quota."""
    entries = (body.get("metadata") or {}).get("managedFields")
    if not isinstance(entries, list):
        return []
    return [entry.get("time") for entry in entries if isinstance(entry, dict)]


def _newest_time(times: Iterable[str]) -> int:
    """The newest of `times` in microseconds; 0 if there is none."""
    newest = 0
    for text in times:
        with suppress(ValueError):  # the observer reports what is wrong with the object
            newest = max(newest, parse_rfc3339(text))
    return newest
