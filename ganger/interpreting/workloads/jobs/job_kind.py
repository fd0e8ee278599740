"""The document JobKind, which declares a kind of job without Python. See docs/reference/job-kind.md.

A log cannot forget, and it stores what the paths of a declaration lead to. So no path may name a field that
can have secrets, and text is stored only of Pod templates and of fields whose names say what they are.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Annotated, Any, Final, Literal

import msgspec

from ganger.domain.kube.kinds import Kind
from ganger.interpreting.workloads.read_kinds.pod_templates import template_fields
from ganger.interpreting.workloads.trimming.declaration import (
    FieldContent,
    Fields,
    ReadKind,
    fields,
    merged_fields,
)

JOB_KIND: Final = ReadKind(
    Kind(name="JobKind", group="ganger.dev", versions=("v1",), plural="jobkinds", namespaced=False),
    fields("spec"),
)
"""The declarations of users, as a log has them."""

EACH_VALUE: Final = "*"
EACH_ITEM: Final = "[*]"
ROOT: Final = "$"
ITSELF: Final = "."
"""The path of the template of a role that has `metadata` and `spec` itself."""

Steps = tuple[str, ...]
"""A path: names of fields, EACH_VALUE and EACH_ITEM. With ROOT first, it starts at the job, not at a role."""

_PATH: Final = re.compile(r"\$?(?:\.(?:[A-Za-z_][\w-]*|\*)|\[\*\]){1,16}", re.ASCII)
_STEP: Final = re.compile(r"\$|\[\*\]|[\w*-]+")
_PRIVATE: Final = re.compile(
    r"(?i:^(?:annotations|arg(?:ument)?s|commands?|data|entrypoint|envs?|environment)$"
    r"|secret|password|credential)|^env[A-Z]|Args$|Env$|[tT]oken$"
)
_NEVER_ROLES: Final = ("args", "command", "data", "env", "envs", "environment", "secret", "secrets")
_TEXT_FIELDS: Final = {
    "name": ("name", "role", "type"),
    "phase": ("phase", "state", "status"),
    "managedBy": ("managedby",),
}
"""For each path that leads to text, how the name of its last field may end."""
_NO_TEXT: Final[Fields] = {}
"""Retains a number or a boolean, and empties any text."""
_DNS_LABEL: Final = r"[a-z0-9](?:[-a-z0-9]{0,61}[a-z0-9])?"
_CRD_NAME: Final = re.compile(rf"{_DNS_LABEL}(?:\.{_DNS_LABEL}){{1,8}}")

_Word = Annotated[str, msgspec.Meta(pattern=rf"^{_DNS_LABEL}\Z")]
_LabelKey = Annotated[str, msgspec.Meta(pattern=r"^(?:[-a-z0-9.]{1,253}/)?[-\w.]{1,63}\Z")]


class _StrictStruct(
    msgspec.Struct, frozen=True, kw_only=True, rename="camel", forbid_unknown_fields=True, omit_defaults=True
):
    pass


class RoleDeclaration(_StrictStruct, frozen=True, kw_only=True):
    path: str
    template: str
    replicas: str = ""
    default_replicas: Annotated[int, msgspec.Meta(ge=0)] | None = None
    min_replicas: str = ""
    name: str = ""
    label: _LabelKey | None = None
    created_later: bool = False
    if_missing: Literal["CannotTell", "Invalid", "Skip"] = "CannotTell"


class EndDeclaration(_StrictStruct, frozen=True, kw_only=True):
    conditions: tuple[str, ...] = ()
    phases: tuple[str, ...] = ()


class JobKindSpec(_StrictStruct, frozen=True, kw_only=True):
    kind: Annotated[str, msgspec.Meta(pattern=r"^[A-Z][A-Za-z0-9]{0,62}\Z")]
    versions: Annotated[tuple[_Word, ...], msgspec.Meta(min_length=1)]
    roles: Annotated[tuple[RoleDeclaration, ...], msgspec.Meta(min_length=1, max_length=32)]
    short_names: tuple[_Word, ...] = ()
    operator: _Word | None = None
    name_label: _LabelKey | None = None
    minimum: str = ""
    suspend: str = ""
    phase: str = ""
    succeeded: EndDeclaration | None = None
    failed: EndDeclaration | None = None
    active_deadline_seconds: str = ""
    managed_by: str = ""
    managers: tuple[str, ...] = ()
    resizable: bool = True
    retries_on_change: bool = False
    harmless_events: tuple[str, ...] = ()
    unchecked: tuple[str, ...] = ()

    @property
    def declares_end_states(self) -> bool:
        return self.succeeded is not None or self.failed is not None


class _Metadata(msgspec.Struct, frozen=True):
    name: str


class JobKind(_StrictStruct, frozen=True, kw_only=True):
    api_version: Literal["ganger.dev/v1"]
    kind: Literal["JobKind"]
    metadata: _Metadata
    spec: JobKindSpec

    @property
    def declared_kind(self) -> Kind:
        plural, _, group = self.metadata.name.partition(".")
        spec = self.spec
        return Kind(
            name=spec.kind, group=group, versions=spec.versions, plural=plural, short=spec.short_names
        )


def read_job_kind(document: Mapping[str, Any]) -> JobKind:
    """Parse and validate a JobKind document. Raise ValueError that names the invalid field and the rule."""
    try:
        declaration = msgspec.convert(document, JobKind)
    except msgspec.ValidationError as error:
        raise ValueError(_reword_as_field_error(str(error))) from None
    if not _CRD_NAME.fullmatch(name := declaration.metadata.name):
        rule = "must be the name of the CRD, such as elasticjobs.example.com"
        raise ValueError(f'metadata.name: Invalid value: "{name:.80}": {rule}')
    spec = declaration.spec
    for field, end in (("succeeded", spec.succeeded), ("failed", spec.failed)):
        if end is not None and end.phases and not spec.phase:
            raise ValueError(f"spec.phase: Required value: spec.{field}.phases needs the path of the phase")
    if spec.phase and not spec.declares_end_states:
        raise ValueError("spec.succeeded: Required value: must say which values of spec.phase end the job")
    for index, path in enumerate(spec.unchecked):
        if not (_PATH.fullmatch(path) and path.startswith(".spec.")) or path.endswith(("*", EACH_ITEM)):
            rule = "must be the path of a field, such as .spec.sidecars or .spec.tasks[*].volumes"
            raise ValueError(f'spec.unchecked[{index}]: Invalid value: "{path:.80}": {rule}')
    retained_fields_of(spec)
    return declaration


def _reword_as_field_error(message: str) -> str:
    """Reword a validation error of msgspec as a Kubernetes field error: `spec.kind: Required value`."""
    problem, _, place = message.partition(" - at `$.")
    place = place.removesuffix("`")
    if found := re.fullmatch(r"Object (contains unknown|missing required) field `(.*)`", problem, re.DOTALL):
        is_unknown = found[1] == "contains unknown"
        rule = "Forbidden: unknown field: check its spelling and its indentation" if is_unknown else None
        return f"{place}.{found[2]!s:.80}: {rule or 'Required value'}".removeprefix(".")
    field = place.rpartition(".")[2].partition("[")[0]
    if "matching regex" in problem:
        problem = _FORMS.get(field, "must be a lowercase name such as v1 or my-operator")
    elif "enum value" in problem and place in _CHOICES.keys() | {f"{place.rpartition('.')[0]}.ifMissing"}:
        problem = f"{problem.rpartition(' ')[2]}: must be {_CHOICES[field]}"
    return f"{place}: Invalid value: {problem[0].lower()}{problem[1:]}"


_LABEL_FORM: Final = "must be the key of a label"
_FORMS: Final = {"kind": "must be a kind such as ElasticJob", "label": _LABEL_FORM, "nameLabel": _LABEL_FORM}
_CHOICES: Final = {
    "apiVersion": "ganger.dev/v1",
    "kind": "JobKind",
    "ifMissing": "CannotTell, Invalid or Skip",
}


def split_path(path: str) -> Steps:
    """Split a valid path, such as `.spec.tasks[*]`."""
    return tuple(_STEP.findall(path))


def retained_fields_of(spec: JobKindSpec) -> Fields:
    """Return the fields of a job to store, as its JobKind declares. Raise ValueError for a bad path."""
    retained: dict[str, Any] = {"status": {}}
    if spec.active_deadline_seconds:
        retained["status"]["startTime"] = FieldContent.WORD
    if spec.phase:
        retained["status"]["message"] = FieldContent.TEXT
    for field, path, start, value in _declared_paths(spec):
        try:
            own = _parse_path(path, field.rpartition(".")[2])
            steps = own[1:] if own[0] == ROOT else (*start, *own)
            if steps[0] not in ("spec", "status"):
                raise ValueError("must begin with .spec or .status")
            if field.endswith(".name") and EACH_VALUE in steps:
                raise ValueError("must be left out after .*, which could lead to text with secrets")
            _add_retained_field(retained, [step for step in steps if step != EACH_ITEM], value)
        except ValueError as error:
            raise ValueError(f'{field}: Invalid value: "{path:.80}": {error}') from None
    shared: Fields = _merge_wildcard_fields(retained)
    return shared


def _declared_paths(spec: JobKindSpec) -> Iterator[tuple[str, str, Steps, Fields | FieldContent | None]]:
    """Yield (field name, path, start of the path, content to store) for each path in a JobKind."""
    for index, role in enumerate(spec.roles):
        place, start = f"spec.roles[{index}]", split_path(role.path.removeprefix(ROOT))
        yield f"{place}.path", role.path, (), None
        if role.template == ITSELF:
            parts = template_fields(()).items()
            yield from ((f"{place}.template", f".{name}", start, inner) for name, inner in parts)
        else:
            yield f"{place}.template", role.template, start, FieldContent.POD_TEMPLATE
        of_role = (
            ("replicas", role.replicas, _NO_TEXT),
            ("minReplicas", role.min_replicas, _NO_TEXT),
            ("name", role.name, FieldContent.NAME),
        )
        yield from ((f"{place}.{field}", path, start, value) for field, path, value in of_role if path)
    of_job = (
        ("minimum", spec.minimum, _NO_TEXT),
        ("suspend", spec.suspend, _NO_TEXT),
        ("activeDeadlineSeconds", spec.active_deadline_seconds, _NO_TEXT),
        ("managedBy", spec.managed_by, FieldContent.NAME),
        ("phase", spec.phase, FieldContent.WORD),
    )
    yield from ((f"spec.{field}", path, (), value) for field, path, value in of_job if path)


def _parse_path(path: str, field: str) -> Steps:
    if not _PATH.fullmatch(path):
        raise ValueError("must be a path such as .spec.template, .spec.replicaSpecs.* or .spec.tasks[*]")
    steps = split_path(path)
    if field != "path" and (EACH_VALUE in steps or EACH_ITEM in steps):
        raise ValueError("must lead to one field: only the path of a role may have .* or [*]")
    if re.search(r"(?:^|[$\]*])\.\*|(?:^|[$\]])\[", path):
        raise ValueError(".* and [*] must follow the name of a field")
    if private := next(filter(_PRIVATE.search, steps), None):
        raise ValueError(f"must not lead through {private}, which can have secrets")
    if (endings := _TEXT_FIELDS.get(field)) and not steps[-1].lower().endswith(endings):
        rule = f"its text is logged, so its last field must end in {' or '.join(endings)}"
        raise ValueError(f"{rule}; if your kind has no such field, leave {field} out")
    if field == "phase" and not path.removeprefix(ROOT).startswith(".status."):
        raise ValueError("must begin with .status")
    return steps


def _add_retained_field(kept: dict[str, Any], steps: list[str], value: Fields | FieldContent | None) -> None:
    """Add the path `steps` to the tree of fields to store. Raise ValueError if two paths conflict.

    A `value` of None adds an empty object, whose fields other paths add.
    """
    *above, last = steps
    for step in steps if value is None else above:
        inner = kept.setdefault(step, {})
        if isinstance(inner, FieldContent) or any(
            inner is end for end in (_NO_TEXT, *template_fields(()).values())
        ):
            raise ValueError(f"must not lead into {step}, at which another path ends")
        kept = inner
    if value is not None and kept.setdefault(last, value) is not value:
        raise ValueError(f"another path reads {last} in another way")


def _merge_wildcard_fields(kept: Any) -> Any:
    """Merge the fields stored under the wildcard `*` into each of its explicitly named siblings.

    Trimming prefers a named entry to `*`. So an empty entry for each of `_NEVER_ROLES` hides it from `*`.
    """
    if isinstance(kept, FieldContent) or not (shared := kept.get(EACH_VALUE, {})):
        return (
            kept
            if isinstance(kept, FieldContent)
            else {name: _merge_wildcard_fields(kept[name]) for name in kept}
        )
    found = {name: _merge_wildcard_fields(merged_fields(shared, each)) for name, each in kept.items()}
    return found | dict.fromkeys(_NEVER_ROLES, _NO_TEXT)
