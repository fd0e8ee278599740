"""Which objects of kinds without a declaration are read: those that are asked about, and those of a job.

Any custom resource may be a job, but most are not. One shows that it is by owning something that is read.
The name of its API group tells nothing: many operators have a group that ends in `.k8s.io`.
"""

import re
from collections.abc import Container, Iterable, Mapping
from functools import lru_cache
from typing import Final, NamedTuple

import msgspec

from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.job_kind import JOB_KIND
from ganger.domain.workloads.jobs.manifests import Section
from ganger.domain.workloads.jobs.owners import kind_word
from ganger.domain.workloads.jobs.registry import READER_OF, readers_in
from ganger.domain.workloads.kept.declaration import ReadKind
from ganger.domain.workloads.kept.kept_objects import Source
from ganger.domain.workloads.read_kinds.keeping import as_json
from ganger.domain.workloads.skipped_kinds import is_skipped

_CONFIDENTIAL: Final = ("Secret", "ConfigMap")
_KIND: Final = re.compile(r"[A-Z][A-Za-z0-9]*")
"""Not a pseudonym: redaction leaves only the name of such an object."""
_OF_PATTERNS: Final = re.compile(r"^(?:Cron|Scaled|Scheduled)|(?:Pipeline|Policy|Runtime|Task|Template)$")


class Named(NamedTuple):
    """An object that can own others."""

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


@lru_cache(maxsize=1024)
def other_kind(group: str, kind: str) -> ReadKind | None:
    """The declaration for the general reader, if objects of this kind may be jobs and have no other one."""
    if (
        "." not in group
        or not _KIND.fullmatch(kind)
        or is_confidential(kind)
        or f"{kind}.{group}" == JOB_KIND.name
    ):
        return None
    from ganger.domain.workloads.needed_kinds import is_read  # a simulated cluster loads no adapter

    return None if is_read(group, kind) else READER_OF[f"{kind}.{group}"].declared


def is_confidential(kind: str) -> bool:
    return any(word in kind for word in _CONFIDENTIAL)


def other_kind_named(qualified: str) -> ReadKind | None:
    """The same for `Sweep.example.com`."""
    kind, _, group = qualified.partition(".")
    return other_kind(group, kind)


@lru_cache(maxsize=1024)
def is_job_kind(qualified: str) -> bool:
    """Return True if the objects of this kind that a log has are jobs, or parts of jobs."""
    return qualified in READER_OF or other_kind_named(qualified) is not None


def job_kinds_in(state: State) -> list[str]:
    """The kinds with a reader of their own, and the other kinds of job that `state` has read."""
    readers, seen = readers_in(state), {*state.read_objects, *(name for name, _ in state.listed)}
    return [*readers, *sorted(name for name in seen if name not in readers and other_kind_named(name))]


def is_meant(asked: str, group: str, kind: str) -> bool:
    """Whether a user's word for a kind, such as `sweeps.example.com`, means this one."""
    return kind_word(asked) == kind_word(kind) and asked.lower().partition(".")[2] in ("", group)


def owners_of(source: Source) -> list[Named]:
    """The owners of an object. The observer says what is wrong with its metadata."""
    try:
        metadata = _decode(as_json(source)).metadata
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return []
    return [
        Named(each.api_version.rpartition("/")[0], each.kind, metadata.namespace or "", each.name)
        for each in metadata.owner_references or ()
    ]


def parts_of_jobs(
    others: Mapping[Named, Source], read: Iterable[Source], asked: str, listed: Container[str] = ()
) -> set[Named]:
    """Those of `others` that are jobs or below one, or above something that is `read`.

    Jobs are of the `asked` kind, or of one that the user had `listed`. If no kind is asked about, so are the
    objects that seem to want Pods.
    """
    owners = {name: owners_of(source) for name, source in others.items()}
    found = {
        name
        for name, source in others.items()
        if f"{name.kind}.{name.group}" in listed
        or (is_meant(asked, name.group, name.kind) if asked else _seems_to_want_pods(name.kind, source))
    }
    while below := {name for name in others.keys() - found if not found.isdisjoint(owners[name])}:
        found |= below
    above = {owner for source in read for owner in owners_of(source)} | found
    while above := above & others.keys():
        found |= above
        above = {owner for name in above for owner in owners[name]} - found
    return found


def _seems_to_want_pods(kind: str, source: Source) -> bool:
    """Whether an object describes Pods, is no pattern for other objects, and does not say that it is well."""
    if _OF_PATTERNS.search(kind):
        return False
    try:
        body = msgspec.json.decode(as_json(source))
        conditions = Section(body).at("status").each("conditions")
        is_well = any((each.text("type"), each.text("status")) == ("Ready", "True") for each in conditions)
        return not is_well and not is_skipped(body)
    except (ValueError, RecursionError):
        return True  # the observer says what is wrong with it
