"""Manifests from files, folders, archives and standard input."""

import shlex
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from decimal import Decimal
from io import BytesIO
from pathlib import Path
from typing import Any, BinaryIO, NamedTuple, overload

from ganger.domain.errors import Refused
from ganger.domain.kube.wording import count_noun
from ganger.interpreting.admission.configuration.write import CONFIGURATION
from ganger.interpreting.admission.documents import MAX_JSON_VALUES, Document
from ganger.interpreting.workloads.skipped_kinds import POD_CHANGING_KINDS, is_skipped_kind
from ganger.questions.errors import CannotDo
from ganger.questions.notes import format_kind_counts, print_note, warn
from ganger.sources.saved.reader import read_saved_files
from ganger.store.errors import BadArchive
from ganger.store.files.compression import reject_log_or_backup
lazy from ganger.domain.state.labelled_manifests import groups_implied_by_pods
lazy from ganger.interpreting.workloads.jobs.job_kind import JobKind
lazy from ganger.interpreting.workloads.jobs.pods_of_jobs import is_of_known_job_kind, owners_of_given_pods
lazy from ganger.interpreting.workloads.user_job_kinds import parse_job_kinds

STANDARD_INPUT = "-"


class PastedText(NamedTuple):
    """Manifests given as a string instead of a file. Error messages call them `name`."""

    name: str
    text: str

    def __str__(self) -> str:
        return self.name


class Manifests(Sequence[dict[str, Any]]):
    """A sequence of manifests that remembers which one was read last, for error messages."""

    def __init__(self, documents: Sequence[Document], skipped: Sequence[dict[str, Any]] = ()) -> None:
        self.documents, self.skipped = documents, skipped
        self._reached: Document | None = None

    def __len__(self) -> int:
        return len(self.documents)

    @overload
    def __getitem__(self, index: int) -> dict[str, Any]: ...
    @overload
    def __getitem__(self, index: slice) -> list[dict[str, Any]]: ...
    def __getitem__(self, index: int | slice) -> dict[str, Any] | list[dict[str, Any]]:
        if isinstance(index, slice):
            return [document.value for document in self.documents[index]]
        self._reached = self.documents[index]
        return self._reached.value

    def __iter__(self) -> Iterator[dict[str, Any]]:
        return (self[index] for index in range(len(self)))

    @property
    def last_read_location(self) -> str:
        """File, document and line of the manifest that was read last; empty before the first."""
        return "" if self._reached is None else self._reached.location

    def refused_manifest_location(self, refusal: Refused) -> str:
        """Return the file and line of the rejected manifest; if unclear, of the last one read."""
        named = [each for each in self.documents if _is_named_in_refusal(each.value, refusal)]
        return named[0].location if len(named) == 1 else self.last_read_location


def _is_named_in_refusal(manifest: dict[str, Any], refusal: Refused) -> bool:
    metadata = manifest.get("metadata")
    if manifest.get("kind") != refusal.kind or not isinstance(metadata, dict):
        return False
    if not metadata.get("name") and isinstance(prefix := metadata.get("generateName"), str):
        return refusal.name.startswith(prefix)
    return metadata.get("name") == refusal.name


def read_manifests(
    paths: Sequence[str | PastedText],
    *,
    recursive: bool = False,
    also: Callable[[dict[str, Any]], object] | None = None,
    if_saved_cluster: str = "",
    through: Callable[[Document], Document] = lambda document: document,
) -> Manifests:
    """Read manifests from files, folders (in name order) or `-`.

    Kinds that do not affect scheduling are skipped and counted in a note. The callback `through` transforms
    every document first; the predicate `also` selects manifests that are never skipped. If `if_saved_cluster`
    is set, a path that looks like a cluster dump gets a warning with that hint.

    Raises CannotDo for a missing path or no manifests, and BadRequest with the location for bad syntax.
    """
    documents: list[Document] = []
    left_out: list[dict[str, Any]] = []
    for path in paths:
        found = list(_documents_in(path, recursive=recursive))
        if if_saved_cluster and _looks_like_saved_cluster([each.value for each in found]):
            warn(f"{path} looks like a saved cluster, {if_saved_cluster} {shlex.quote(str(path))}")
        owners = owners_of_given_pods([each.value for each in found])
        for index, document in enumerate(map(through, found)):
            if also is not None and also(document.value):
                documents.append(document)
            elif index in owners or (
                is_skipped_kind(document.value) and not is_of_known_job_kind(document.value)
            ):
                left_out.append(document.value)
            else:
                documents.append(document)
    if implied := groups_implied_by_pods([each.value for each in documents]):
        print_note(f"skipped: {count_noun(len(implied), 'PodGroup')} that the labels of the Pods declare")
        documents = [each for index, each in enumerate(documents) if index not in implied]
    skipped = Counter(each["kind"] for each in left_out)
    if CONFIGURATION.name in skipped:
        warn(f"-f skips a {CONFIGURATION.name}; to test it, use `ganger whatif --config FILE`")
    if not documents:
        others = f" that matter for scheduling (skipped: {format_kind_counts(skipped)})" if skipped else ""
        raise CannotDo(f"no objects found in {', '.join(map(str, paths))}{others}")
    if skipped:
        print_note(f"skipped: {format_kind_counts(skipped)}")
    for kind in sorted(POD_CHANGING_KINDS & skipped.keys()):
        warn(f"a {kind} can change or reject Pods, which ganger does not take into account")
    return Manifests(documents, left_out)


def _looks_like_saved_cluster(objects: Sequence[Any]) -> bool:
    """Whether the objects look like a cluster dump: Nodes with bound Pods, or several objects with UIDs."""

    def has_field(manifest: Any, part: str, field: str) -> bool:
        return isinstance(manifest.get(part), dict) and field in manifest[part]

    others = [each for each in objects if each.get("kind") != "Node"]
    written = sum(has_field(each, "metadata", "uid") for each in others)
    has_nodes = len(others) < len(objects)
    return written + has_nodes > 1 or (
        has_nodes and any(has_field(each, "spec", "nodeName") for each in others)
    )


def read_job_kinds(paths: Sequence[str | PastedText]) -> tuple[JobKind, ...]:
    """Read the JobKind declarations in `paths`. Raises CannotDo for a missing file, and BadRequest."""
    documents = (each for path in paths for each in _documents_in(path, recursive=False))
    return parse_job_kinds((each.value, each.location) for each in documents)


def read_configuration(path: str | PastedText) -> Manifests:
    """Read a configuration file or standard input. Raises CannotDo unless it has exactly one document."""
    documents = list(_documents_in(path, recursive=False))
    if not documents:
        raise CannotDo(f"no objects found in {path}")
    if len(documents) != 1:
        raise CannotDo(f"{path}: a configuration must be one document, not {len(documents)}")
    return Manifests(documents)


@contextmanager
def add_location_to_errors(manifests: Manifests) -> Iterator[None]:
    try:
        yield
    except Refused as refusal:
        if not manifests.last_read_location:
            raise
        raise CannotDo(f"{manifests.refused_manifest_location(refusal)}: {refusal}") from refusal


def _resolve_manifest_source(path: str | PastedText) -> tuple[Path | BinaryIO, str]:
    if isinstance(path, PastedText):
        return BytesIO(path.text.encode()), path.name
    if path == STANDARD_INPUT:
        return sys.stdin.buffer, "standard input"
    if not Path(path).exists():
        raise CannotDo(f"{path} does not exist")
    reject_log_or_backup(Path(path), "a manifest")
    return Path(path), path


def _documents_in(path: str | PastedText, *, recursive: bool) -> Iterator[Document]:
    source, name = _resolve_manifest_source(path)
    try:
        saved = read_saved_files(source, name, recursive=recursive)
    except BadArchive as error:
        raise CannotDo(f"{name}, {error}") from error
    # All stay in memory as plain data.
    if sum(file.max_value_count() for file in saved.files) > MAX_JSON_VALUES:
        raise CannotDo(f"{name} has more than {MAX_JSON_VALUES:,} values: split it")
    for sentence in (*saved.notes, *saved.lacks):
        print_note(sentence)
    for file in saved.files:
        for saved_object in file.objects():
            for value in saved_object.manifests():
                yield Document(
                    value=_with_whole_numbers(value),
                    source=file.name,
                    index=saved_object.part.index,
                    line=saved_object.part.line,
                )


def _with_whole_numbers(value: Any) -> Any:
    """Return `value` with 2 in place of 2.0, as kubectl sends it. An API server would refuse 2.0."""
    if isinstance(value, dict):
        return {key: _with_whole_numbers(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_with_whole_numbers(item) for item in value]
    return int(value) if isinstance(value, Decimal) and value == int(value) else value
