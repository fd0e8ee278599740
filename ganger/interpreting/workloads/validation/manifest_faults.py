"""Finds the errors for which an API server would refuse a job's manifest, or its Jobs and Pods.

The declaration of a kind shows where its templates are. An operator can complete a Pod template, so what such
a template lacks is no fault, but a reason to doubt. Source: Kubernetes 1.34; the defaults of JobSet 0.12.
"""

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any, Final, NamedTuple

from ganger.domain.errors import BadRequest, FieldError
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.quantities import parse_quantity
from ganger.interpreting.admission import faults
from ganger.interpreting.admission.api_types.core import Pod, PodTemplateSpec
from ganger.interpreting.admission.api_types.go_types import WrongTypes
from ganger.interpreting.admission.api_types.meta import DEFAULT_NAMESPACE, Object, meta_faults
from ganger.interpreting.admission.api_types.opaque_fields import misspelt_untyped_field_paths
from ganger.interpreting.admission.api_types.structs import Struct, unknown_field_paths
from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.workloads.jobs.manifests import format_path
from ganger.interpreting.workloads.jobs.pods_of_jobs import qualified_kind
from ganger.interpreting.workloads.jobs.reader import FieldPath, JobReader
from ganger.interpreting.workloads.jobs.readers.batch import JOB_SPEC
from ganger.interpreting.workloads.read_kinds.pod_templates import template_fields
from ganger.interpreting.workloads.trimming.declaration import FieldContent, Fields, fields
from ganger.interpreting.workloads.validation import apps, batch
from ganger.interpreting.workloads.validation.apps_rules import (
    deployment_faults,
    replica_or_daemon_set_faults,
    replica_template_faults,
    stateful_set_faults,
)
from ganger.interpreting.workloads.validation.batch_rules import (
    INDEXED,
    cron_job_faults,
    job_faults,
    job_spec_faults,
)
from ganger.interpreting.workloads.validation.placeholders import walk_leaf_values
from ganger.interpreting.workloads.validation.templates import (
    non_scheduling_field_faults,
    pod_from_template,
    template_faults,
)
from ganger.interpreting.workloads.validation.wrong_types import wrong_type_faults

_Readers = Mapping[str, JobReader]

_MAX_LISTED_FAULTS: Final = 3
_UNKNOWN: Final = "unknown field: check its spelling and its indentation"
_RESOURCE_PATH: Final = re.compile(r"\.(?:limits?|requests?|resources?(?:PerNode)?)[.\[]", re.IGNORECASE)
_GATED_FIELDS: Final = re.compile(r"(volumeMounts\[\d+\]\.bindMountOptions|spec\.defaultNetwork)$")
"""Fields behind the gates VolumeBindMountOptions and PodDefaultNetwork, which the structs do not have."""
_GROUPS_OF_KUBERNETES: Final = frozenset(
    """admissionregistration apiextensions apiregistration certificates coordination discovery events
    flowcontrol.apiserver networking node rbac.authorization resource scheduling storage""".split()
)
"""The built-in API groups that end with `.k8s.io`, without that suffix."""
_BUILT_IN: Final[Mapping[str, tuple[type[Object], Callable[[Any], Faults]]]] = {
    "CronJob.batch": (batch.CronJob, cron_job_faults),
    "DaemonSet.apps": (apps.DaemonSet, replica_or_daemon_set_faults),
    "Deployment.apps": (apps.Deployment, deployment_faults),
    "Job.batch": (batch.BatchJob, job_faults),
    "Pod": (
        Pod,
        lambda pod: non_scheduling_field_faults(pod.ensured_spec),
    ),  # the cluster that admits it checks the rest
    "ReplicaSet.apps": (apps.ReplicaSet, replica_or_daemon_set_faults),
    "StatefulSet.apps": (apps.StatefulSet, stateful_set_faults),
}
_QUANTITY: Final = re.compile(
    r"\.(?:(?:\w*[rR]esources\w*\.(?:requests|limits)|minResources)\..+"
    r"|emptyDir\.sizeLimit|resourceFieldRef\.divisor)$"
)
_OPERATOR_SET_FIELDS: Final = re.compile(
    r"\.(?:completions|containers|restartPolicy|\w*[cC]ontainers\[\d+\]\.(?:image|name|resources\.limits)"
    r"|volumeMounts\[\d+\]\.name)$"
)
"""The fields of a template that an operator or a LimitRange can set, and mounts of added volumes."""
_CLAIM_NAME: Final = re.compile(r"\.volumeClaim\w+\[.*\.metadata\.name$")


class _WrittenTemplate(NamedTuple):
    """A Pod template or a Job template as written in a manifest, with its field path there."""

    path: FieldPath
    fields: Any
    is_of_job: bool = False


def manifest_faults(manifest: Mapping[str, Any], readers: _Readers, *, is_accepted: bool = False) -> Faults:
    """Yield the validation errors of a Pod, job or job template manifest, and of objects embedded in it.

    Unknown fields are not errors if an API server has already accepted the manifest (`is_accepted`).
    """
    kind = qualified_kind(manifest)
    if kind not in _BUILT_IN and _find_declared_fields_of_kind(kind, readers) is None:
        return
    found = [fault for fault, is_certain in _faults_with_is_certain_flag(manifest, readers) if is_certain]
    unknown = [] if is_accepted else list(filter(_is_unknown_field, found))
    yield from (
        unknown or [each for each in found if not _is_unknown_field(each)] or _quantity_faults(manifest)
    )


def raise_if_invalid(manifest: Mapping[str, Any], errors: Iterable[FieldError], hint: str = "") -> None:
    """Raise BadRequest with the first few `errors`, if there are any."""
    if not (causes := list(errors)):
        return
    metadata, kind = manifest.get("metadata"), str(manifest.get("kind"))
    name = str(metadata.get("name") or "") if isinstance(metadata, dict) else ""
    named, more = causes[:_MAX_LISTED_FAULTS], len(causes) - _MAX_LISTED_FAULTS
    text = "; ".join(map(str, named)) + (f"; and {more:,} more" if more > 0 else "")
    raise BadRequest(f'{kind} "{name}" is invalid: {text}{hint}', name=name, kind=kind, causes=named)


def is_built_in_kind(manifest: Mapping[str, Any]) -> bool:
    """Return whether an API server validates the Pod template of `manifest` itself."""
    return qualified_kind(manifest) in _BUILT_IN


def without_pruned_nulls(value: Any, *, is_custom: bool = False) -> Any:
    """Return a manifest without the null fields that an API server drops from a custom resource.

    A built-in kind keeps them, also inside an AppWrapper: there, `cpu:` without a value means 0.
    Source: apiextensions-apiserver, PruneNonNullableNullsWithoutDefaults.
    """
    if isinstance(value, list):
        return [without_pruned_nulls(each, is_custom=is_custom) for each in value]
    if not isinstance(value, Mapping):
        return value
    if {"apiVersion", "kind"} <= value.keys():
        is_custom = _is_custom_resource(value)
    kept = ((name, each) for name, each in value.items() if each is not None or not is_custom)
    return {name: without_pruned_nulls(each, is_custom=is_custom) for name, each in kept}


def _is_custom_resource(manifest: Mapping[str, Any]) -> bool:
    """Return whether a CRD defines the kind. Its group has a dot, and can end with `.k8s.io`, too."""
    group = str(manifest.get("apiVersion")).rpartition("/")[0]
    return "." in group and group.removesuffix(".k8s.io") not in _GROUPS_OF_KUBERNETES


def describe_possible_mistakes(manifest: Mapping[str, Any], readers: _Readers) -> Iterator[str]:
    """Yield a warning phrase for each likely mistake in a job manifest that passed validation."""
    if is_built_in_kind(manifest):
        return
    for fault, is_certain in _faults_with_is_certain_flag(manifest, readers):
        if _is_misplaced_limit_or_request(manifest, fault):
            yield f"its unknown field {fault.field} looks like misplaced limits or requests"
        elif not (is_certain or _is_unknown_field(fault)):
            yield f"its Pods will be rejected unless its operator corrects this: {fault}"
    for path, each in embedded_objects(manifest):
        for below, name in misspelled_fields(
            each, _find_declared_fields_of_kind(qualified_kind(each), readers) or {}
        ):
            yield f"its field {format_path((*path, *below))} is not read, and may be a misspelling of {name}"


def unknown_field_warnings(manifest: Mapping[str, Any], readers: _Readers) -> Iterator[str]:
    """Yield a warning for each unknown field in a custom job manifest that passed validation."""
    if qualified_kind(manifest) in readers and not is_built_in_kind(manifest):
        unknown = (
            fault.field
            for fault, _ in _faults_with_is_certain_flag(manifest, readers)
            if _is_unknown_field(fault)
        )
        yield from (f"{field} is an {_UNKNOWN}" for field in unknown)


def pod_template_paths(manifest: Mapping[str, Any], readers: _Readers) -> Iterator[FieldPath]:
    """Yield the paths of the Pod templates in a valid job, and in the objects that it wraps."""
    for path, each in embedded_objects(manifest):
        for template in _templates_of_object(each, readers, path):
            yield (*template.path, "spec", "template") if template.is_of_job else template.path


def _faults_with_is_certain_flag(
    manifest: Mapping[str, Any], readers: _Readers
) -> Iterator[tuple[FieldError, bool]]:
    for path, each in embedded_objects(manifest):
        if (kind := qualified_kind(each)) in _BUILT_IN and not (path and kind == POD.name):
            yield from ((_prefix_fault_path(path, fault), True) for fault in _built_in_kind_faults(each))
            continue
        claimed = {str(name) for at, *_, name in walk_leaf_values(each) if _CLAIM_NAME.search(at)}
        for stray in unknown_resource_fields(each, _find_declared_fields_of_kind(kind, readers) or {}):
            yield faults.forbidden(format_path((*path, *stray)), _UNKNOWN), True
        reader = readers.get(kind)
        is_of_set = reader is not None and reader.labelled_child == "StatefulSet"
        for template in _templates_of_object(each, readers, path):
            is_final = kind == POD.name or (template.is_of_job and reader is not None)
            for fault in _pod_or_job_template_faults(template, claimed, is_of_set=is_of_set):
                is_certain = is_final or not _operator_may_supply_field(fault)
                if _is_unknown_field(fault):
                    is_certain = not (reader and reader.preserves_unknown_fields)
                elif is_of_set and fault.field.endswith(".restartPolicy"):
                    is_certain = True
                yield _prefix_fault_path(template.path, fault), is_certain


def _find_declared_fields_of_kind(kind: str, readers: _Readers) -> Fields | None:
    """Return the fields that ganger reads of a job kind or a template kind; None for any other kind."""
    declared = (one for each in readers.values() for one in (each.declared, *each.named_kinds))
    return next((each.kept for each in declared if each.name == kind), None)


def _is_unknown_field(fault: FieldError) -> bool:
    return fault.detail == _UNKNOWN


def _is_misplaced_limit_or_request(manifest: Mapping[str, Any], fault: FieldError) -> bool:
    """Return whether an unknown-field error looks like misplaced resource `limits` or `requests`."""
    paths = (f"{path}." for path, *_ in walk_leaf_values(manifest))
    below = (path for path in paths if path.startswith((f"{fault.field}.", f"{fault.field}[")))
    return _is_unknown_field(fault) and any(map(_RESOURCE_PATH.search, below))


def _operator_may_supply_field(fault: FieldError) -> bool:
    is_wrong_value = fault.reason in ("FieldValueInvalid", "FieldValueDuplicate", "FieldValueForbidden")
    return not is_wrong_value and _OPERATOR_SET_FIELDS.search(fault.field) is not None


def embedded_objects(manifest: Mapping[str, Any]) -> Iterator[tuple[FieldPath, Mapping[str, Any]]]:
    """Yield `manifest`, and the whole objects in it, such as the components of an AppWrapper."""
    yield (), manifest
    yield from _find_template_fields(manifest, (), lambda each: {"apiVersion", "kind", "spec"} <= each.keys())


def _find_template_fields(
    value: Any, path: FieldPath, is_wanted: Callable[[Mapping[str, Any]], bool]
) -> Iterator[tuple[FieldPath, Mapping[str, Any]]]:
    """Yield the path and value of each nested field called `template` that passes `is_wanted`."""
    items = (
        value.items() if isinstance(value, Mapping) else enumerate(value if isinstance(value, list) else ())
    )
    for step, inner in items:
        if step == "template" and isinstance(inner, Mapping) and is_wanted(inner):
            yield (*path, step), inner
        elif step not in ("containers", "status"):
            yield from _find_template_fields(inner, (*path, step), is_wanted)


def _templates_of_object(
    whole: Mapping[str, Any], readers: _Readers, path: FieldPath
) -> Iterator[_WrittenTemplate]:
    if (kept := _find_declared_fields_of_kind(kind := qualified_kind(whole), readers)) is not None:
        yield from _templates_at_declared_paths(whole, kept, path)
    elif kind == POD.name:
        yield _WrittenTemplate(path, {part: whole.get(part) for part in ("metadata", "spec")})
    else:
        found = _find_template_fields(whole, path, _has_containers)
        yield from (_WrittenTemplate(*each) for each in found)


def _has_containers(template: Mapping[str, Any]) -> bool:
    return isinstance(spec := template.get("spec"), Mapping) and "containers" in spec


def _templates_at_declared_paths(
    value: Any, declared: Fields | FieldContent | None, path: FieldPath, *, is_top: bool = True
) -> Iterator[_WrittenTemplate]:
    if isinstance(value, list):
        for index, item in enumerate(value):
            yield from _templates_at_declared_paths(item, declared, (*path, index), is_top=False)
    elif declared is FieldContent.POD_TEMPLATE and value:
        yield _WrittenTemplate(path, value)
    elif isinstance(declared, Mapping) and isinstance(value, Mapping):
        if declared.get("spec") == template_fields(())["spec"]:  # a role that is its own template
            yield _WrittenTemplate(path, {part: value.get(part) for part in ("metadata", "spec")})
            return
        if not is_top and declared.get("spec") == JOB_SPEC:
            yield _WrittenTemplate(path, value, is_of_job=True)
            return
        for name, inner in value.items():
            yield from _templates_at_declared_paths(
                inner, declared.get(name, declared.get("*")), (*path, name), is_top=False
            )


def _pod_or_job_template_faults(
    template: _WrittenTemplate, claimed: Collection[str], *, is_of_set: bool
) -> Faults:
    if not template.is_of_job:
        faults_in = replica_template_faults if is_of_set else template_faults
        return _parse_and_validate(
            PodTemplateSpec, template.fields, lambda made: faults_in("", pod_from_template(made), claimed)
        )
    return _parse_and_validate(
        batch.JobTemplateSpec, template.fields, lambda made: _replicated_job_faults(made, claimed)
    )


def _replicated_job_faults(template: batch.JobTemplateSpec, claimed: Collection[str]) -> Faults:
    spec = template.spec or batch.JobSpec()
    spec.completion_mode = spec.completion_mode or INDEXED
    if spec.template is not None and spec.template.spec is not None:
        spec.template.spec.restart_policy = spec.template.spec.restart_policy or "OnFailure"
    return job_spec_faults("spec", spec, pod_from_template(spec.template), claimed)


def _built_in_kind_faults(manifest: Mapping[str, Any]) -> Faults:
    struct, faults_in = _BUILT_IN[qualified_kind(manifest)]
    group, slash, version = str(manifest.get("apiVersion")).rpartition("/")
    if version != "v1":
        return [faults.not_supported("apiVersion", manifest.get("apiVersion"), [f"{group}{slash}v1"])]

    def validate_object(made: Object) -> Faults:
        made.meta.name = made.meta.name or (made.meta.generate_name and f"{made.meta.generate_name}a")
        made.meta.namespace = made.meta.namespace or DEFAULT_NAMESPACE
        return [*(() if struct is Pod else meta_faults(POD, made.meta)), *faults_in(made)]

    return _parse_and_validate(
        struct, {field: value for field, value in manifest.items() if field != "status"}, validate_object
    )


def _parse_and_validate[S: Struct](struct: type[S], value: Any, check: Callable[[S], Faults]) -> Faults:
    """Parse and validate a value; return its type errors, or else its unknown fields and other errors."""
    try:
        made = struct.read(value)
    except WrongTypes as wrong:
        return wrong_type_faults(value, wrong)
    paths = (*unknown_field_paths(made), *misspelt_untyped_field_paths(made))
    unknown = [faults.forbidden(path, _UNKNOWN) for path in sorted(paths) if not _GATED_FIELDS.search(path)]
    return [*unknown, *check(made)]


def _quantity_faults(manifest: Mapping[str, Any]) -> Faults:
    """Yield an error for each invalid resource quantity in the raw manifest, skipping Argo's `{{…}}`."""
    for path, _, field, value in walk_leaf_values(manifest, ("annotations", "managedFields", "status")):
        if value is not None and _QUANTITY.search(path) and "{{" not in (text := str(value).strip()):
            try:
                if parse_quantity(text) < 0 and field == "sizeLimit":
                    yield faults.invalid(path, text, "must not be negative")
            except ValueError as error:
                yield faults.invalid(path, text, str(error))


def _prefix_fault_path(path: FieldPath, fault: FieldError) -> FieldError:
    return replace(fault, field=".".join(filter(None, (format_path(path), fault.field.removeprefix(".")))))


# Finds the fields of a custom resource that its declaration does not read, and that look like mistakes.


_REQUIREMENTS: Final = fields(requests=FieldContent.AMOUNTS, limits=FieldContent.AMOUNTS)


def misspelled_fields(manifest: Mapping[str, Any], kept: Fields) -> Iterator[tuple[FieldPath, str]]:
    """Yield the path of each field that looks like a typo of a declared one, and the intended name."""
    for path, siblings, absent in _walk_undeclared_fields(manifest.get("spec"), kept.get("spec"), ("spec",)):
        if "*" not in siblings:
            yield from (
                (path, name) for name in absent if _is_one_typo_apart(str(path[-1]).lower(), name.lower())
            )


def unknown_resource_fields(manifest: Mapping[str, Any], kept: Fields) -> Iterator[FieldPath]:
    """Yield the paths of the unknown fields beside `requests` and `limits`, outside of Pod templates."""
    for path, siblings, _ in _walk_undeclared_fields(manifest.get("spec"), kept.get("spec"), ("spec",)):
        if siblings == _REQUIREMENTS and path[-1] != "claims":
            yield path


def _walk_undeclared_fields(
    value: Any, declared: Fields | FieldContent | None, path: FieldPath
) -> Iterator[tuple[FieldPath, Fields, list[str]]]:
    """Yield each field that the schema lacks: its path, its declared siblings, and which are unset."""
    if isinstance(value, list):
        for index, item in enumerate(value):
            yield from _walk_undeclared_fields(item, declared, (*path, index))
    elif isinstance(value, Mapping) and isinstance(declared, Mapping):
        for name, inner in value.items():
            if name not in declared:
                yield (*path, name), declared, [each for each in declared if each not in value]
            yield from _walk_undeclared_fields(inner, declared.get(name, declared.get("*")), (*path, name))


def _is_one_typo_apart(one: str, other: str) -> bool:
    """Return whether two names differ at most by one added or changed letter, or two swapped ones."""
    while one and one[0] == other[:1]:
        one, other = one[1:], other[1:]
    return one[1:] in (other, other[1:]) or one in (other[1:], other[:2][::-1] + other[2:])
