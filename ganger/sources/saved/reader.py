"""The one reader of what follows `-f`: a file, a pipe, a folder or an archive.

It works in two steps. The first finds the files, cuts them into parts and counts their objects, so that input
beyond a limit is refused early. The second hands out the objects one by one, and retains none.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager, nullcontext
from dataclasses import dataclass, field
from io import SEEK_END, BytesIO
from pathlib import Path
from typing import IO, Any, BinaryIO, Final, cast

from ganger.domain.errors import BadRequest, GangerError
from ganger.domain.events.observed_events import FULL_SCOPE, ReadScope, UnreadableKind
from ganger.domain.kube.kinds import EVENT, KINDS
from ganger.domain.kube.wording import count_noun, first_few
from ganger.interpreting.workloads.jobs.owners import normalize_kind
from ganger.interpreting.workloads.jobs.registry import READERS
from ganger.interpreting.workloads.needed_kinds import BUILT_IN
from ganger.interpreting.workloads.read_kinds.autoscaler_status import (
    AUTOSCALER_STATUS,
    STATUS_NAME,
)
from ganger.sources.autoscaler_namespace import autoscaler_namespace
from ganger.sources.saved.containers import (
    TAR_BLOCK_BYTES,
    Member,
    is_archive,
    visit_archive_files,
    walk_folder,
)
from ganger.sources.saved.limits import ReadBudget
from ganger.sources.saved.mapped_text import Text, release_mapped_pages
from ganger.sources.saved.messages import (
    KIND_NAMES,
    find_forbidden_kinds,
    is_kubectl_error_message,
    unsupported_format_message,
)
from ganger.sources.saved.objects import SavedObject, objects_in_json
from ganger.sources.saved.parts import TextPart, split_documents_and_messages
from ganger.store.errors import BadArchive, TooLarge
from ganger.store.files.compression import MAX_FILE_BYTES, as_plain_text, open_decompressed
lazy from ganger.sources.saved.yaml_objects import objects_in_yaml


@dataclass
class SavedFile:
    """An input file in UTF-8. `path` is its path in a folder or an archive; empty for a single file."""

    name: str
    path: str
    content: Text
    parts: list[TextPart] = field(default_factory=list)
    messages: list[str] = field(default_factory=list)
    documents: list[Iterator[SavedObject]] = field(default_factory=list)

    def objects(self) -> Iterator[SavedObject]:
        """Yield the file's objects, to be read once. Raises BadRequest with the place."""
        for document in self.documents:
            yield from document

    def is_redacted(self) -> bool:
        return any(self.content.find(mask) >= 0 for mask in (b"***HIDDEN***", b"***TOKEN_"))

    def max_value_count(self) -> int:
        """Estimate an upper bound on the file's values (ignoring YAML aliases) by counting separators."""
        of_json = (b",", b"[", b"{")
        return sum(
            self.content.count(mark, part.start, part.end)
            for part in self.parts
            for mark in (of_json if part.is_json else (*of_json, b":", b"- "))
        )


@dataclass
class SavedFiles:
    """The input files, sorted by path. `lacks` warns of missing objects; `notes` has other remarks."""

    files: list[SavedFile] = field(default_factory=list)
    lacks: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    scope: ReadScope = FULL_SCOPE
    _masked_names: Counter[tuple[str, str, str]] = field(default_factory=Counter)

    def add_unreadable(self, sentence: str, kinds: Iterable[UnreadableKind]) -> None:
        self.lacks.append(sentence)
        needed = tuple(each for each in kinds if each.kind != EVENT.name)
        self.scope = self.scope.with_limits_of(ReadScope(unreadable=needed))

    def add_masked_name(self, kind: str, key: str, file_name: str) -> None:
        """Count an object with a redacted name. Of several objects with one name, only one is read."""
        self._masked_names[kind, key, file_name] += 1
        if self._masked_names[kind, key, file_name] == 2:
            namespace, _, name = key.partition("/")
            sentence = f"{file_name}: more than one {kind} has the redacted name {name}, so only one was read"
            self.add_unreadable(sentence, [UnreadableKind(kind, namespace)])

    def add_forbidden_kinds(self, forbidden: Iterable[tuple[str, str]]) -> None:
        for plural, sentence in forbidden:
            self.lacks.append(sentence)
            self.scope = self.scope.with_limits_of(ReadScope(forbidden=(plural,)))

    @contextmanager
    def skip_errors_if_unneeded(self, file: SavedFile, asked: str) -> Iterator[None]:
        """Turn an error in a bundle's file into a warning, unless the file may have needed objects.

        A file that a redactor has broken is always a warning, since saving it again would not help.
        """
        try:
            yield
        except TooLarge:
            raise
        except GangerError as error:
            if not file.path:
                raise
            kinds = kinds_in_file(file.path, file.content)
            if any(_is_essential(each.kind, asked) for each in kinds) and not file.is_redacted():
                raise
            self.add_unreadable(
                f"a file cannot be read, so objects may be missing: {error}",
                (
                    each
                    for each in kinds
                    if each.kind in KIND_NAMES.values() or _is_essential(each.kind, asked)
                ),
            )


def is_folder_or_archive(path: Path) -> bool:
    """Whether `path` is a folder, or a tar or zip archive. Raises BadArchive."""
    if path.is_dir():
        return True
    with path.open("rb") as file:
        return is_archive(open_decompressed(file).read(TAR_BLOCK_BYTES))


def read_saved_files(
    source: Path | BinaryIO,
    name: str,
    *,
    recursive: bool = True,
    only_scheduling: bool = False,
    asked_kind: str = "",
) -> SavedFiles:
    """Read a file, pipe, folder or archive, and split its files into documents.

    `name` is for messages. `only_scheduling` skips files that mention neither a kind that ganger reads nor
    `asked_kind`, the kind in the user's question. Raises BadRequest, BadArchive and TooLarge.
    """
    reading = _FileCollector(name, only_scheduling=only_scheduling, asked=asked_kind)
    if not isinstance(source, Path):
        reading.add_file(BytesIO(ReadBudget(name).read_all_within_limit(source)))
    elif source.is_dir():
        for member in walk_folder(source, reading.allowance, recursive=recursive):
            reading.add_folder_or_archive_entry(member)
    else:
        with source.open("rb") as file:
            reading.add_file(
                file if file.seekable() else BytesIO(ReadBudget(name).read_all_within_limit(file))
            )
    return reading.split_files_into_documents()


class _FileCollector:
    """Finds the input files, splits them into documents, and counts their objects."""

    def __init__(self, name: str, *, only_scheduling: bool, asked: str) -> None:
        self._asked = asked
        self.allowance = ReadBudget(name)
        self._name = name
        self._only_scheduling = only_scheduling
        self._saved = SavedFiles()
        self._archives: list[str] = []
        self._others = 0

    def add_file(self, file: BinaryIO) -> None:
        """Add a single file, or the files in an archive. `file` must be seekable."""
        with closing(open_decompressed(cast(BinaryIO, BytesIO(file.read(2 << 20))))) as first:
            beginning = first.read(TAR_BLOCK_BYTES)
        file.seek(0)
        if problem := unsupported_format_message(beginning):
            raise BadRequest(f"{self._name} {problem}")
        if is_archive(beginning):
            visit_archive_files(file, self._name, self.allowance, self.add_folder_or_archive_entry)
        else:
            self.allowance.check_dump_size(file.seek(0, SEEK_END))
            file.seek(0)
            self._saved.files.append(SavedFile(self._name, "", self._read_text(file)))

    def add_folder_or_archive_entry(self, member: Member) -> None:
        path, name = member.path, f"{self._name.rstrip('/')}/{member.path}"
        if is_named_like_an_archive(path):
            self._archives.append(path)
            return
        if not is_json_or_yaml_file_name(path):
            self._others += 1
            return
        try:
            with member.open() as file:
                content = self._read_text(file)
        except BadArchive as error:
            raise BadRequest(f"{name}, {error}") from error
        if problem := unsupported_format_message(content[:TAR_BLOCK_BYTES]):
            raise BadRequest(f"{name} {problem}")
        if is_cluster_info_file_name(path):
            self._saved.lacks.append(CLUSTER_INFO_NOTE)
        if is_troubleshoot_errors_file(path):
            self._add_collector_errors(name, path, content[: 1 << 20].decode(errors="replace"))
        elif not self._only_scheduling or mentions_needed_kind(path, content, self._asked):
            self._saved.files.append(SavedFile(name, path, content))
        else:
            self._others += 1
        release_mapped_pages()

    def split_files_into_documents(self) -> SavedFiles:
        saved = self._saved
        saved.files.sort(key=lambda file: file.path.split("/"))
        if self._archives:
            inner = (
                f"{self._name} has archives in it, which are not opened ({first_few(sorted(self._archives))})"
            )
            if not saved.files:
                raise BadRequest(f"{inner}: give one of them")
            saved.notes.append(inner)
        for file in saved.files:
            with saved.skip_errors_if_unneeded(file, self._asked) if self._only_scheduling else nullcontext():
                self._split_file_into_documents(file)
        if redacted := [file.path for file in saved.files if file.path and file.is_redacted()]:
            saved.notes.append(
                f"{self._name} has redacted values, which are read as text: {first_few(redacted)}"
            )
        if self._others and self._only_scheduling:
            saved.notes.append(f"{self._name}: skipped {count_noun(self._others, 'unrelated file')}")
        saved.lacks = list(dict.fromkeys(saved.lacks))
        return saved

    def _add_collector_errors(self, name: str, path: str, errors: str) -> None:
        forbidden = list(find_forbidden_kinds(errors))
        self._saved.add_forbidden_kinds(forbidden)
        has_failed = '"' in errors and not forbidden and "could not find the requested resource" not in errors
        if has_failed and (kinds := kinds_in_file(path.replace("-errors.json", ".json"), b"")):
            self._saved.add_unreadable(f"objects may be missing, since {name} reports an error", kinds)

    def _read_text(self, file: IO[bytes]) -> Text:
        with as_plain_text(open_decompressed(cast(BinaryIO, file), is_dump=self._only_scheduling)) as text:
            return (
                self.allowance.read_or_mmap_large_dump(text)
                if self._only_scheduling
                else self.allowance.read_all_within_limit(text)
            )

    def _split_file_into_documents(self, file: SavedFile) -> None:
        for part in split_documents_and_messages(file.content, file.name, self.allowance):
            if isinstance(part, TextPart):
                file.parts.append(part)
            elif part:
                file.messages.append(part)
        implied = type_meta_from_path(file.path)
        file.documents = [self._objects_in_document(file, part, implied) for part in file.parts]
        release_mapped_pages()
        if not file.path and is_cluster_info_output(file.content, len(file.parts)):
            self._saved.lacks.append(CLUSTER_INFO_NOTE)
        if file.path and self._only_scheduling and not file.parts and not file.messages:
            self._saved.add_unreadable(
                f"{file.name} is empty, so the command that wrote it may have failed",
                kinds_in_file(file.path, b""),
            )
        for message in dict.fromkeys(file.messages):
            if forbidden := list(find_forbidden_kinds(message)):
                self._saved.add_forbidden_kinds(forbidden)
            elif is_kubectl_error_message(message):
                kinds = (
                    [] if "have a resource type" in message else kinds_in_file(file.path or file.name, b"")
                )
                self._saved.add_unreadable(
                    f"{file.name} may lack objects, since kubectl said: {message}", kinds
                )
            else:
                self._saved.notes.append(f"{file.name}: kubectl said: {message}")

    def _objects_in_document(
        self, file: SavedFile, part: TextPart, implied: dict[str, Any]
    ) -> Iterator[SavedObject]:
        if part.is_json:
            return objects_in_json(file.content, part, file.name, self.allowance, implied)
        return objects_in_yaml(file.content, part, file.name, self.allowance, implied)


# Selects the files of a folder or a support bundle that have objects, and infers kinds from their names.
#
# Sources: kubectl, `cluster-info dump`; troubleshoot.sh, collector `clusterResources`; `oc adm inspect`.


CLUSTER_INFO_NOTE: Final = (
    "`kubectl cluster-info dump` saves no PodGroups, PriorityClasses, budgets, volumes or devices, so they"
    " were not read from it. Without -A, it has the Pods of two namespaces at most"
)

_OBJECT_FILE_NAME: Final = re.compile(
    r"(?:\.(?:jsonl?|ndjson|ya?ml)|dump[^/]*\.txt)(?:\.(?:gz|zstd?|xz|bz2|lz4))?$", re.IGNORECASE
)
_ARCHIVE: Final = re.compile(r"\.(?:zip|tgz|tar(?:\.\w+)?)$", re.IGNORECASE)
_NAMES: Final = "|".join(KIND_NAMES.values()).encode()
_KIND_IS: Final = rb"""kind["']?\s{0,9}:\s{0,9}["']?"""
_NAMES_A_KIND: Final = re.compile(rb"%b(?:%b)(?:List)?\b" % (_KIND_IS, _NAMES))
_RESOURCE: Final = re.compile(r"(?:^|/)cluster-resources/([a-z-]+)(?:/[^/]+)?(?<!-errors)\.json$")
_KIND_LINE: Final = rb'(?m)^([ \t-]{0,99})"?%b(\w+)' % _KIND_IS
_NAMESPACE_IN_PATH: Final = r"cluster-resources/(?:[^/]+/){1,2}([^/.]+)\.\w+$|(?:^|/)namespaces/([^/]+)/"
_BY_FILE: Final = {kind.plural: kind for kind in (*KINDS, EVENT, *BUILT_IN)}
_SHORT: Final = {
    "pvs": "persistentvolumes",
    "pvcs": "persistentvolumeclaims",
    "resource-quota": "resourcequotas",
}
_CLUSTER_INFO: Final = (b"\nkind: ReplicationControllerList", b'"kind": "ReplicationControllerList"')
_MAX_MESSAGE_BYTES: Final = 2000
"""A `pods.json` without Pods that is shorter may have kubectl's reason for that."""


def is_json_or_yaml_file_name(path: str) -> bool:
    """Whether a file is named like JSON or YAML, and is not a macOS `._` attribute file."""
    return _OBJECT_FILE_NAME.search(path) is not None and not path.rpartition("/")[2].startswith("._")


def is_named_like_an_archive(path: str) -> bool:
    return _ARCHIVE.search(path) is not None


def mentions_needed_kind(path: str, content: Text, asked: str = "") -> bool:
    """Whether a file's name or text mentions a kind that ganger reads, or that the user asked about."""
    is_named = path.rpartition("/")[2].partition(".")[0] in KIND_NAMES and len(content) < _MAX_MESSAGE_BYTES
    return (
        is_named
        or bool(type_meta_from_path(path))
        or len(content) > MAX_FILE_BYTES
        or bool(_NAMES_A_KIND.search(content))
        or content.find(STATUS_NAME.encode()) >= 0
        or bool(
            asked and re.search(_KIND_IS + re.escape(normalize_kind(asked).encode()), content, re.IGNORECASE)
        )
    )


def kinds_in_file(path: str, content: Text) -> list[UnreadableKind]:
    """Infer the kinds of an unreadable file from its path, or else from its outermost `kind:` fields."""
    folder, _, name = path.rpartition("/")
    words = (name.partition(".")[0], folder.rpartition("/")[2].partition(".")[0])
    kind = type_meta_from_path(path).get("kind") or next(filter(None, map(KIND_NAMES.get, words)), None)
    place = re.search(_NAMESPACE_IN_PATH, path)
    namespace = (place[1] or place[2]) if place else ""
    return [UnreadableKind(each, namespace) for each in ([kind] if kind else _outermost_kinds(content))]


def _outermost_kinds(content: Text) -> list[str]:
    """Return the kinds that a text names, without those that are indented like an owner reference."""
    lines = {(len(each[1]), each[2]) for each in re.finditer(_KIND_LINE, content) if each[2] != b"List"}
    if lines:
        deepest = max(min(indent for indent, _ in lines), len("- "))
        kinds = {kind for indent, kind in lines if indent <= deepest}
    else:
        kinds = set(re.findall(rb"%b(\w+)" % _KIND_IS, content))
    return sorted(kind.decode().removesuffix("List") for kind in kinds)


def _is_essential(kind: str, asked: str) -> bool:
    """Return True if scheduling reads `kind`, or if it is the `asked` kind of job (empty: any)."""
    jobs = [normalize_kind(asked)] if asked else [each.declared.kind.name.lower() for each in READERS]
    return kind.lower() in jobs or any(each.name == kind for each in KINDS)


def is_troubleshoot_errors_file(path: str) -> bool:
    """Whether troubleshoot.sh has saved in this file why it could not list a kind."""
    return path.endswith("-errors.json")


def type_meta_from_path(path: str) -> dict[str, Any]:
    """Infer `apiVersion` and `kind` from a path in a support bundle, whose objects may lack them."""
    found = _RESOURCE.search(path)
    kind = None if found is None else _BY_FILE.get(_SHORT.get(found[1], found[1].replace("-", "")))
    if path.endswith(f"cluster-resources/configmaps/{autoscaler_namespace()}.json"):
        kind = AUTOSCALER_STATUS.kind
    return {} if kind is None else {"apiVersion": kind.api_version, "kind": kind.name}


def is_cluster_info_file_name(path: str) -> bool:
    """Whether only `kubectl cluster-info dump --output-directory` writes a file of this name."""
    return path.rpartition("/")[2] in ("replication-controllers.json", "replication-controllers.yaml")


def is_cluster_info_output(content: Text, parts: int) -> bool:
    """Whether a text is the output of `kubectl cluster-info dump`. `parts` is its number of documents."""
    return parts > 1 and any(content.find(mark) >= 0 for mark in _CLUSTER_INFO)
