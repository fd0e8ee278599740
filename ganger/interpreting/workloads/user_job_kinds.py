"""A user's own kinds of job: which may be declared, and how their declarations get into a log."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import msgspec

from ganger.domain.answers import to_plain_dict
from ganger.domain.errors import BadRequest
from ganger.domain.events import ObjectGone, ObjectObserved
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import Kind
from ganger.domain.state.state import State
from ganger.interpreting.workloads.jobs.job_kind import JOB_KIND, JobKind, read_job_kind
from ganger.interpreting.workloads.jobs.readers.declared import JobKindReader
from ganger.interpreting.workloads.jobs.registry import READER_OF, ReadersByKind, readers_in, readers_with
from ganger.interpreting.workloads.needed_kinds import DECLARED, SCHEDULING_KINDS_BY_NAME, is_needed_kind
from ganger.interpreting.workloads.undeclared_kinds import is_secret_or_config_map


def is_job_kind_manifest(manifest: Mapping[str, Any]) -> bool:
    kind = JOB_KIND.kind
    return manifest.get("kind") == kind.name and manifest.get("apiVersion") == kind.api_version


def parse_job_kinds(documents: Iterable[tuple[Mapping[str, Any], str]]) -> tuple[JobKind, ...]:
    """Parse (document, source location) pairs into JobKinds. Raise BadRequest if one is invalid."""
    by_name: dict[str, JobKind] = {}
    for document, place in documents:
        try:
            declaration = read_job_kind(document)
            _validate_kind_is_new(declaration, by_name.values())
        except ValueError as error:
            raise BadRequest(f"{place}: {error}") from None
        by_name[declaration.metadata.name] = declaration
    return tuple(by_name.values())


def _validate_kind_is_new(declaration: JobKind, others: Iterable[JobKind]) -> None:
    """Raise ValueError if a JobKind's kind is built in or already declared, even in another API group.

    Logs and answers name a job by its kind without the API group, so no two kinds may share a name.
    """
    kind = declaration.declared_kind
    built_in = (*SCHEDULING_KINDS_BY_NAME.values(), *(each.kind for each in DECLARED.values()), JOB_KIND.kind)
    taken = [(each, "is built in") for each in built_in]
    taken += ((each.declared_kind, "is declared already") for each in others if each != declaration)
    for other, rule in taken:
        if other.resource == kind.resource:
            raise ValueError(f'metadata.name: Invalid value: "{kind.resource}": this kind {rule}')
    for other, rule in taken:
        if other.singular == kind.singular:
            raise ValueError(f'spec.kind: Invalid value: "{kind.name}": a kind with this name {rule}')
    if "." not in kind.group:
        rule = "must be the name of a CRD, whose API group has a dot"
        raise ValueError(f'metadata.name: Invalid value: "{kind.resource}": {rule}')
    if is_needed_kind(kind.group, kind.name) or is_secret_or_config_map(kind.name):
        rule = (
            "ganger never reads Secrets or ConfigMaps as jobs"
            if is_secret_or_config_map(kind.name)
            else "it is built in"
        )
        raise ValueError(f'spec.kind: Invalid value: "{kind.name}": {rule}')


def describe_kind_mismatch(declaration: JobKind, other: Kind) -> str:
    """Return a warning if a JobKind nearly matches a kind but cannot apply to it; else an empty string."""
    own, title = declaration.declared_kind, f"the JobKind {declaration.metadata.name} is not used"
    if own.qualified_name == other.qualified_name:
        return "" if other.namespaced else f"{title}: its CRD must be namespaced, and is cluster-wide"
    is_meant = own.singular == other.singular or own.resource == other.resource
    return f"{title} for {other.qualified_name}: it declares {own.qualified_name}" if is_meant else ""


def job_kinds_among(manifests: Iterable[Mapping[str, Any]]) -> tuple[JobKind, ...]:
    """Return the JobKinds among the manifests of a change. Raises BadRequest."""
    return parse_job_kinds((each, "JobKind") for each in manifests if is_job_kind_manifest(each))


def readers_after_apply(state: State, manifests: Iterable[Mapping[str, Any]]) -> ReadersByKind:
    """Return the readers that `state` would have after `manifests` are applied. Raises BadRequest."""
    return readers_with([*logged_job_kinds(state), *job_kinds_among(manifests)])


def logged_job_kinds(state: State) -> tuple[JobKind, ...]:
    own = (reader for name, reader in readers_in(state).items() if name not in READER_OF)
    return tuple(reader.declaration for reader in own if isinstance(reader, JobKindReader))


def job_kind_events(
    state: State, declarations: Sequence[JobKind], *, drops_others: bool = False
) -> list[ObjectObserved | ObjectGone]:
    """Return the log events that store new or changed JobKinds. For duplicates, the last one wins."""
    logged = state.read_objects.get(JOB_KIND.name, {})
    bodies = {each.metadata.name: canonical_json(to_plain_dict(each)) for each in declarations}
    dropped = sorted(logged.keys() - bodies.keys()) if drops_others else []
    return [
        *(ObjectGone(key=name, kind=JOB_KIND.name, uid=logged[name].uid) for name in dropped),
        *(
            ObjectObserved(key=name, kind=JOB_KIND.name, object=msgspec.Raw(body), uid=name)
            for name, body in bodies.items()
            if name not in logged or logged[name].body != body
        ),
    ]
