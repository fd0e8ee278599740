"""The choice of objects to read among undeclared kinds: those asked about, and the parts of a job.

Any custom resource may be a job, but most are not. One shows that it is by owning something that is read.
The name of its API group shows nothing: many operators have a group that ends in `.k8s.io`.
"""

import re
from collections.abc import Container, Iterable, Mapping
from typing import Final, NamedTuple

import msgspec

from ganger.domain.caches import bounded_cache
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.job_kind import JOB_KIND
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.owners import normalize_kind
from ganger.interpreting.workloads.jobs.registry import READER_OF, readers_in
from ganger.interpreting.workloads.read_kinds.field_selection import as_json
from ganger.interpreting.workloads.skipped_kinds import is_skipped_kind
from ganger.interpreting.workloads.trimming.declaration import ReadKind
from ganger.interpreting.workloads.trimming.trimmed_objects import Source
lazy from ganger.interpreting.workloads.needed_kinds import is_needed_kind

_CONFIDENTIAL: Final = ("Secret", "ConfigMap")
_KIND: Final = re.compile(r"[A-Z][A-Za-z0-9]*")
"""Not a pseudonym: redaction leaves only the name of such an object."""
_OF_PATTERNS: Final = re.compile(r"^(?:Cron|Scaled|Scheduled)|(?:Pipeline|Policy|Runtime|Task|Template)$")


class ObjectName(NamedTuple):
    """The API group, kind, namespace and name of an object that can own others."""

    group: str
    kind: str
    namespace: str
    name: str


class _Reference(msgspec.Struct, rename="camel"):
    kind: str
    name: str
    api_version: str = ""


class _Metadata(msgspec.Struct, rename="camel"):
    namespace: str | None = None
    owner_references: list[_Reference] | None = None


class _Owned(msgspec.Struct):
    metadata: _Metadata


_decode: Final = msgspec.json.Decoder(_Owned).decode


@bounded_cache(1024, key_bytes=256)
def undeclared_job_kind(group: str, kind: str) -> ReadKind | None:
    """Return a generic declaration for an unknown custom kind that may be a job; None for other kinds."""
    if (
        "." not in group
        or not _KIND.fullmatch(kind)
        or is_secret_or_config_map(kind)
        or f"{kind}.{group}" == JOB_KIND.name
    ):
        return None
    return None if is_needed_kind(group, kind) else READER_OF[f"{kind}.{group}"].declared


def is_secret_or_config_map(kind: str) -> bool:
    return any(word in kind for word in _CONFIDENTIAL)


def undeclared_job_kind_named(qualified: str) -> ReadKind | None:
    """Return `undeclared_job_kind` for a qualified name such as `Sweep.example.com`."""
    kind, _, group = qualified.partition(".")
    return undeclared_job_kind(group, kind)


@bounded_cache(1024, key_bytes=256)
def is_job_kind(qualified: str) -> bool:
    """Whether ganger treats a kind as a job or a part of one: it has a reader, or is an unknown CRD."""
    return qualified in READER_OF or undeclared_job_kind_named(qualified) is not None


def job_kinds_in(state: State) -> list[str]:
    """Return all job kinds that have a reader, plus the unknown job kinds that the State has read."""
    readers, seen = readers_in(state), {*state.read_objects, *(name for name, _ in state.listed)}
    return [
        *readers,
        *sorted(name for name in seen if name not in readers and undeclared_job_kind_named(name)),
    ]


def matches_kind_word(asked: str, group: str, kind: str) -> bool:
    """Whether a kind as a user typed it, such as `sweeps.example.com`, matches this group and kind."""
    return normalize_kind(asked) == normalize_kind(kind) and asked.lower().partition(".")[2] in ("", group)


def owners_of(source: Source) -> list[ObjectName]:
    """Return the owners of an object; none if its metadata is invalid, which the observer reports."""
    try:
        metadata = _decode(as_json(source)).metadata
    except msgspec.DecodeError, UnicodeError, RecursionError:
        return []
    return [
        ObjectName(each.api_version.rpartition("/")[0], each.kind, metadata.namespace or "", each.name)
        for each in metadata.owner_references or ()
    ]


def select_job_parts(
    others: Mapping[ObjectName, Source], read: Iterable[Source], kind_word: str, listed: Container[str] = ()
) -> set[ObjectName]:
    """Select the objects of unknown kinds that are jobs, belong to a job, or own an object that was read.

    An object is a job if its kind matches `kind_word` or is in `listed`. Without `kind_word`, an object that
    seems to need Pods is a job too.
    """
    owners = {name: owners_of(source) for name, source in others.items()}
    selected = {
        name
        for name, source in others.items()
        if f"{name.kind}.{name.group}" in listed
        or (
            matches_kind_word(kind_word, name.group, name.kind)
            if kind_word
            else _seems_to_want_pods(name.kind, source)
        )
    }
    while below := {name for name in others.keys() - selected if not selected.isdisjoint(owners[name])}:
        selected |= below
    above = {owner for source in read for owner in owners_of(source)} | selected
    while above := above & others.keys():
        selected |= above
        above = {owner for name in above for owner in owners[name]} - selected
    return selected


def _seems_to_want_pods(kind: str, source: Source) -> bool:
    """Whether an object describes Pods, is not a template or schedule for others, and is not Ready."""
    if _OF_PATTERNS.search(kind):
        return False
    try:
        body = msgspec.json.decode(as_json(source))
        conditions = ManifestSection(body).at("status").items_of("conditions")
        is_well = any((each.text("type"), each.text("status")) == ("Ready", "True") for each in conditions)
        return not is_well and not is_skipped_kind(body)
    except ValueError, RecursionError:
        return True  # the observer reports what is wrong with it
