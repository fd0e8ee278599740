"""Checks of single fields of a custom resource: types, ranges, names, and fields that exclude each other."""

from collections.abc import Mapping
from typing import Any, Final

from ganger.domain.errors import BadRequest, FieldError
from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.claims.checks import Faults, enum_faults
from ganger.interpreting.admission.documents import check_yaml_object
from ganger.interpreting.workloads.jobs.manifests import TYPE_NAMES, ManifestSection, format_path
from ganger.interpreting.workloads.jobs.reader import FieldPath

type Schema = type | range | tuple[str, ...] | list[Schema] | Mapping[str, Schema]
"""The valid values of a field: a type, a range, an enum, a list of one schema, or an object's fields.

In an object, `*` stands for any field. Fields that it does not name are not checked.
"""

INTEGER: Final = range(-(2**31), 2**31)
NOT_NEGATIVE: Final = range(2**31)
POSITIVE: Final = range(1, 2**31)
STRINGS: Final[Schema] = {"*": str}
_ELIDED: Final[dict[type, str]] = {dict: "{...}", list: "[...]"}


def schema_faults(value: Any, schema: Schema, path: FieldPath = ()) -> Faults:
    """Yield an error for each value that `schema` does not allow. `value` is plain JSON without nulls."""
    expected = _json_type_of(schema)
    if type(value) is not expected and (expected, type(value)) != (float, int):
        shown = _ELIDED.get(type(value), value)
        yield faults.invalid(format_path(path), shown, f"must be {TYPE_NAMES[expected]}")
    elif isinstance(schema, range) and value < schema.start:
        yield faults.below_minimum(format_path(path), value, schema.start)
    elif isinstance(schema, range) and value >= schema.stop:
        yield faults.out_of_range(format_path(path), value, schema.start, schema[-1])
    elif isinstance(schema, tuple) and value not in schema:
        yield faults.not_supported(format_path(path), value, schema)
    elif isinstance(schema, list):
        for index, item in enumerate(value):
            yield from schema_faults(item, schema[0], (*path, index))
    elif isinstance(schema, Mapping):
        for name, inner in value.items():
            if (of_field := schema.get(name, schema.get("*"))) is not None:
                yield from schema_faults(inner, of_field, (*path, name))


def _json_type_of(schema: Schema) -> type:
    if isinstance(schema, type):
        return schema
    return {range: int, tuple: str}.get(type(schema), type(schema))


def path_of(section: ManifestSection, *steps: str) -> str:
    return format_path((*section.path, *steps))


def refuse_value(section: ManifestSection, name: str, rule: str) -> FieldError:
    return faults.invalid(path_of(section, name), section.fields.get(name), rule)


def forbid_fields(section: ManifestSection, *fields: str, rule: str) -> Faults:
    """Return an error for each of `fields` that is set. It omits the value, which can be a password."""
    present = (name for name in fields if section.fields.get(name) not in (None, "", False, []))
    return [faults.forbidden(path_of(section, name), rule) for name in present]


def require_fields(section: ManifestSection, *fields: str) -> Faults:
    return [faults.required(path_of(section, name)) for name in fields if section.fields.get(name, "") == ""]


def require_one_of(section: ManifestSection, name: str, *supported: str) -> Faults:
    """Return an error if the field is set to another value. For the enums that a CRD does not have."""
    return enum_faults(path_of(section, name), section.text(name) or None, supported)


def job_name_faults(job: ManifestSection, longest: int) -> Faults:
    """Yield an error unless the job's name is a DNS-1035 label of at most `longest` characters."""
    metadata = job.at("metadata")
    name = metadata.text("name")
    if len(name) > longest:
        yield refuse_value(metadata, "name", f"must have at most {longest} characters, and has {len(name)}")
    elif name and (names.dns_label_errors(name) or name[0].isdigit()):
        rule = "must have only lower case letters, digits and '-', begin with a letter, and not end with '-'"
        yield refuse_value(metadata, "name", rule)


def yaml_text_faults(section: ManifestSection, name: str) -> Faults:
    """Yield an error unless the text in the field is empty, or a YAML object."""
    try:
        check_yaml_object(section.text(name), "its YAML")
    except BadRequest as error:
        yield faults.invalid(path_of(section, name), "...", str(error))
