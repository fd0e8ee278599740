"""Errors in a manifest, as Kubernetes writes them: `<path>: <kind of error>: <details>`.

Source: k8s.io/apimachinery, util/validation/field.
"""

import json
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any, Final

from ganger.domain.errors import FieldError, Forbidden, Invalid
from ganger.domain.kube.kinds import Kind

MAX_ERRORS: Final = 1000
"""The most field errors that one Invalid error lists."""

MAX_REFUSAL_BYTES: Final = 1 << 20
"""The greatest size of a refusal as JSON. Many errors can repeat one long value."""

MAX_TEXT_CHARS: Final = 4096
"""The greatest length of a name, path or message in a list of errors."""

_MAX_LIST_BYTES: Final = MAX_REFUSAL_BYTES - 32 * MAX_TEXT_CHARS
"""Leaves room for the object's name and the last note, each twice, with six bytes for a character."""

_BYTES_AROUND_ERROR: Final = 80

MUST_BE_IMMUTABLE = "field is immutable"
CANNOT_BE_SET = "field cannot be set once created"
CANNOT_BE_CLEARED = "field cannot be cleared once set"

REQUIRED = "FieldValueRequired"
"""The reason of a Cause for a missing field."""


def required(path: str, detail: str = "") -> FieldError:
    return FieldError(REQUIRED, _append_optional_detail("Required value", detail), path)


def invalid(path: str, value: Any, detail: str) -> FieldError:
    return FieldError("FieldValueInvalid", f"Invalid value: {_format_value(value)}: {detail}", path, detail)


def immutable(path: str) -> FieldError:
    """Return a "field is immutable" error that omits the value, as declarative validation does."""
    return invalid(path, None, MUST_BE_IMMUTABLE)


def forbidden(path: str, detail: str) -> FieldError:
    return FieldError("FieldValueForbidden", f"Forbidden: {detail}", path, detail)


def duplicate(path: str, value: Any) -> FieldError:
    return FieldError("FieldValueDuplicate", f"Duplicate value: {_format_value(value)}", path)


def not_found(path: str, value: str, detail: str) -> FieldError:
    return FieldError("FieldValueNotFound", f"Not found: {_format_value(value)}: {detail}", path)


def too_many(path: str, count: int, limit: int) -> FieldError:
    items = "item" if limit == 1 else "items"
    return FieldError("FieldValueTooMany", f"Too many: {count}: must have at most {limit} {items}", path)


def too_long(path: str, limit: int) -> FieldError:
    return FieldError("FieldValueTooLong", f"Too long: may not be more than {limit} bytes", path)


def not_supported(path: str, value: Any, supported: Iterable[str]) -> FieldError:
    values = ", ".join(f'"{name}"' for name in supported)
    return FieldError(
        "FieldValueNotSupported",
        f"Unsupported value: {_format_value(value)}: supported values: {values}",
        path,
    )


def out_of_range(path: str, value: int, low: int, high: int) -> FieldError:
    return invalid(path, value, f"must be between {low} and {high}, inclusive")


def below_minimum(path: str, value: Any, least: int) -> FieldError:
    return invalid(path, value, f"must be greater than or equal to {least}")


def exactly_one_faults(path: str, set_members: Sequence[str], members: Sequence[str]) -> list[FieldError]:
    """Return an error unless exactly one of the fields `members` is set."""
    names = ", ".join(f"`{member}`" for member in members)
    if not set_members:
        return [invalid(path, "", f"must specify one of: {names}")]
    if len(set_members) > 1:
        return [invalid(path, f"{{{', '.join(set_members)}}}", f"must specify exactly one of: {names}")]
    return []


def faults_to_report(faults: Iterable[FieldError]) -> list[FieldError]:
    """Return the first errors, within `MAX_ERRORS` and `MAX_REFUSAL_BYTES`, and a note if there are more.

    The others are not taken from `faults`. So a validator that walks a list of the manifest is a generator.
    """
    reported: list[FieldError] = []
    size = 0
    for fault in map(_shorten_fault, faults):
        # A Status has each error in its message, and again as a cause.
        size += 2 * len(_escape_json(str(fault)).encode(errors="replace")) + _BYTES_AROUND_ERROR
        if len(reported) == MAX_ERRORS or size > _MAX_LIST_BYTES:
            reported.append(
                FieldError(fault.reason, "this and any further errors are not listed", fault.field)
            )
            break
        reported.append(fault)
    return reported


def _shorten_fault(fault: FieldError) -> FieldError:
    return replace(fault, message=shorten(fault.message), field=shorten(fault.field))


def shorten(text: str, most: int = MAX_TEXT_CHARS) -> str:
    """Leave out the middle of a text that is longer than `most`. The end of an error often has the rule."""
    if len(text) <= most:
        return text
    kept = most // 2 - 32
    return f"{text[:kept]}...({len(text) - 2 * kept:,} more characters)...{text[-kept:]}"


def invalid_object_error(kind: Kind, name: str, faults: Sequence[FieldError]) -> Invalid:
    """Return the Invalid error that lists `faults`, which has at least one."""
    name = shorten(name)
    text = f'{kind.qualified_name} "{name}" is invalid: {format_error_list(faults)}'
    return Invalid(text, name=name, group=kind.group, kind=kind.name, causes=faults)


def format_error_list(faults: Sequence[FieldError]) -> str:
    """The texts of `faults`, in brackets if there are several."""
    texts = [str(fault) for fault in faults]
    return texts[0] if len(texts) == 1 else f"[{', '.join(texts)}]"


def forbidden_error(kind: Kind, name: str, why: str) -> Forbidden:
    text = f'{kind.resource} "{name}" is forbidden: {why}'
    return Forbidden(text, name=name, group=kind.group, kind=kind.plural)


def _format_value(value: Any) -> str:
    if isinstance(value, str):
        return f'"{_escape_json(value)}"'
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def _escape_json(text: str) -> str:
    return json.dumps(text, ensure_ascii=False)[1:-1]


def _append_optional_detail(head: str, detail: str) -> str:
    return f"{head}: {detail}" if detail else head
