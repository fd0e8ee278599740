"""Go's types as field annotations, which decode JSON values and report Go's type errors.

Source: encoding/json, UnmarshalTypeError; k8s.io/apimachinery, api/resource, apis/meta/v1 and util/intstr.
"""

from collections.abc import Callable, Iterable, Sequence
from decimal import Decimal
from functools import partial
from typing import Annotated, Any

import msgspec
from msgspec.structs import replace

from ganger.domain.kube.quantities import MAX_QUANTITY_CHARS, canonical_milli_quantity
from ganger.domain.kube.times import MAX_TIME_CHARS, truncate_to_seconds
from ganger.interpreting.admission.faults import MAX_ERRORS

VERSION_PLACEHOLDER = "{version}"
"""The placeholder in a Go type's name for the API version of the object that is decoded."""

_LEAST_INT64, _MOST_UINT64 = -(2**63), 2**64 - 1


class TypeFault(msgspec.Struct, frozen=True, kw_only=True):
    """A JSON value of the wrong type, and its path in the document.

    `wanted` is the expected Go type, `struct` the innermost enclosing struct, and `fields` the path as Go
    prints it, without list indexes and map keys. `rule` describes a valid value. `text`, if set, replaces the
    whole error message, as for a malformed quantity.
    """

    value: object
    rule: str
    wanted: str = ""
    text: str | None = None
    path: tuple[int | str, ...] = ()
    fields: tuple[str, ...] = ()
    struct: str = ""

    def with_item_path_prefix(self, key: int | str) -> TypeFault:
        """Return a copy with a list index or map key prepended to its path."""
        return replace(self, path=(key, *self.path))

    def with_field_path_prefix(self, name: str, struct: str) -> TypeFault:
        """Return a copy with the enclosing struct's field name prepended to its path."""
        path, fields = (name, *self.path), (name, *self.fields)
        return replace(self, path=path, fields=fields, struct=self.struct or struct)

    def go_error_message(self, version: str) -> str:
        """Return the message of Go's JSON decoder, for an object of this API `version`."""
        if self.text is not None:
            return self.text
        given = _json_type_name(self.value, of_number=self.wanted.startswith("int"))
        return (
            f"json: cannot unmarshal {given} into Go struct field "
            f"{self.struct}.{'.'.join(self.fields)} of type "
            f"{self.wanted.replace(VERSION_PLACEHOLDER, version)}"
        )


class WrongTypes(ValueError):
    """Raised if a document has values of the wrong type. `faults` has the first, in document order."""

    def __init__(self, faults: Sequence[TypeFault]) -> None:
        super().__init__(faults)
        self.faults = faults


Reader = Callable[[Any], Any]
"""A function that decodes a JSON value. Raises WrongTypes."""


class GoType(msgspec.Struct, frozen=True):
    """A Go type: its name in error messages, and the function that decodes a JSON value into it.

    `read` raises WrongTypes. Values of the Python class `exact` need no decoding. `struct` is the Struct
    class, if the type is a struct or a list of structs.
    """

    name: str
    read: Reader
    exact: type | None = None
    struct: type | None = None


def go_slice_type(item: GoType) -> GoType:
    name = f"[]{item.name}"
    return GoType(name, partial(_read_list, name, item), struct=item.struct)


def _read_list(name: str, item: GoType, value: object) -> list[Any]:
    if not isinstance(value, list):
        raise WrongTypes([TypeFault(value=value, rule="must be a list", wanted=name)])
    return _read_items(item, enumerate(value))


def go_map_type(item: GoType, name: str | None = None) -> GoType:
    """Return the Go type `map[string]<item>`. `name` overrides its name in error messages."""
    name = name or f"map[string]{item.name}"
    return GoType(name, partial(_read_map, name, item))


def _read_map(name: str, item: GoType, value: object) -> dict[str, Any]:
    if not isinstance(value, dict):
        raise WrongTypes([TypeFault(value=value, rule="must be an object", wanted=name)])
    return dict(zip(value, _read_items(item, value.items()), strict=True))


def _read_items(item: GoType, given: Iterable[tuple[int | str, object]]) -> list[Any]:
    """Decode the values of a list or map. Stops when it has more faults than an error lists."""
    exact, read = item.exact, item.read
    values = []
    faults: list[TypeFault] = []
    for key, value in given:
        try:
            values.append(value if value.__class__ is exact else read(value))
        except WrongTypes as wrong:
            faults += [fault.with_item_path_prefix(key) for fault in wrong.faults]
            if len(faults) > MAX_ERRORS:
                break
    if faults:
        raise WrongTypes(faults)
    return values


def _read_string(value: object) -> str:
    if not isinstance(value, str):
        raise WrongTypes([TypeFault(value=value, rule="must be a string", wanted="string")])
    return value


def _read_string_null_as_empty(value: object) -> str:
    return "" if value is None else _read_string(value)


def _read_bool(value: object) -> bool:
    if not isinstance(value, bool):
        raise WrongTypes([TypeFault(value=value, rule="must be true or false", wanted="bool")])
    return value


def _read_signed_int(bits: int, value: object) -> int:
    least, most = -(1 << bits - 1), (1 << bits - 1) - 1
    if not isinstance(value, int) or isinstance(value, bool):
        rule = "must be a whole number"
    elif value < least:
        rule = f"must be greater than or equal to {least}"
    elif value > most:
        rule = f"must be less than or equal to {most}"
    else:
        return value
    raise WrongTypes([TypeFault(value=value, rule=rule, wanted=f"int{bits}")])


def _read_quantity(value: object) -> str:
    if value is None:
        return "0"
    if isinstance(value, bool) or not isinstance(value, str | int | float | Decimal):
        value = "not a quantity"
    _check_length("a quantity", str(value), MAX_QUANTITY_CHARS)
    try:
        return canonical_milli_quantity(value.strip() if isinstance(value, str) else Decimal(str(value)))
    except ValueError as error:
        raise _wrong_types_error(str(error)) from error


def _read_time(value: object) -> str:
    if not isinstance(value, str):
        raise _wrong_types_error(
            f"json: cannot unmarshal {_json_type_name(value)} into Go value of type string"
        )
    _check_length("a time", value, MAX_TIME_CHARS)
    try:
        return truncate_to_seconds(value)
    except (ValueError, OverflowError) as error:
        layout = "2006-01-02T15:04:05Z07:00"
        raise _wrong_types_error(
            f'parsing time "{value}" as "{layout}": cannot parse "{value}" as "2006"'
        ) from error


def _check_length(what: str, text: str, most: int) -> None:
    if len(text) > most:
        raise _wrong_types_error(f"{what} may not be more than {most} characters, got {len(text)}")


def _read_int_or_string(value: object) -> int | str:
    if isinstance(value, str) or (isinstance(value, int) and not isinstance(value, bool)):
        return value
    target = "int32" if isinstance(value, Decimal | float) else "string"
    given = _json_type_name(value, of_number=True)
    raise _wrong_types_error(f"json: cannot unmarshal {given} into Go value of type {target}")


def to_plain_json(value: Any) -> Any:
    """Drop the nulls from objects, and make Decimals and huge integers serializable as JSON."""
    if isinstance(value, dict):
        return {key: to_plain_json(item) for key, item in value.items() if item is not None}
    if isinstance(value, list):
        return [to_plain_json(item) for item in value]
    if isinstance(value, Decimal):
        value = int(value) if value == value.to_integral_value() else float(value)
    if isinstance(value, int) and not _LEAST_INT64 <= value <= _MOST_UINT64:
        return float(value)
    return value


def _wrong_types_error(text: str) -> WrongTypes:
    return WrongTypes([TypeFault(value=None, rule=text, text=text)])


def _json_type_name(value: object, *, of_number: bool = False) -> str:
    """Return the JSON type as Go's errors name it, such as "bool"; with `of_number`, "number 1.5"."""
    if isinstance(value, bool):
        return "bool"
    if isinstance(value, int | float | Decimal):
        return f"number {value}" if of_number else "number"
    if isinstance(value, str):
        return "string"
    return "object" if isinstance(value, dict) else "array"


BUILTIN_GO_TYPES = {
    str: GoType("string", _read_string, exact=str),
    bool: GoType("bool", _read_bool, exact=bool),
    Any: GoType("interface {}", lambda value: value),
}
"""The Go type for each plain Python annotation."""

_QUANTITY = GoType("resource.Quantity", _read_quantity)

Int32 = Annotated[int, GoType("int32", partial(_read_signed_int, 32))]
Int64 = Annotated[int, GoType("int64", partial(_read_signed_int, 64))]
Quantity = Annotated[str, _QUANTITY]
Time = Annotated[str, GoType("v1.Time", _read_time)]
IntOrString = Annotated[int | str, GoType("intstr.IntOrString", _read_int_or_string)]
Strings = Annotated[dict[str, str], go_map_type(GoType("string", _read_string_null_as_empty, exact=str))]
ResourceList = Annotated[dict[str, str], go_map_type(_QUANTITY, "v1.ResourceList")]
Opaque = Annotated[Any, GoType("interface {}", to_plain_json)]
"""A value that is stored unchecked, as plain JSON data."""
