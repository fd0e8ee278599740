"""Python classes that mirror Kubernetes' Go structs, and the decoding of JSON data into them.

A class is named after its Go struct and knows every field of it, so that what it does not know
is an unknown field: preserved, since the log stores what a user wrote, and warned about. JSON null is
as absent, and no field is required here: that is validation's part.
Source: k8s.io/apimachinery, runtime/serializer/json.

People search for the exact words of Kubernetes' errors, which name a Go struct, a path and a Go type. msgspec
does not give that location, and drops unknown fields. pydantic took a quarter of the CPU time of `why`, just
to be imported and to build its models.
"""

from collections.abc import Mapping, Sequence
from types import NoneType, UnionType
from typing import (
    Annotated,
    Any,
    ClassVar,
    NamedTuple,
    Self,
    Union,
    dataclass_transform,
    get_args,
    get_origin,
    get_type_hints,
)

from ganger.domain.errors import BadRequest
from ganger.domain.kube.kinds import Kind
from ganger.interpreting.admission.api_types.go_types import (
    BUILTIN_GO_TYPES,
    VERSION_PLACEHOLDER,
    GoType,
    Reader,
    TypeFault,
    WrongTypes,
    go_map_type,
    go_slice_type,
    to_plain_json,
)

_INITIALISMS = {
    "api": "API",
    "cidr": "CIDR",
    "cidrs": "CIDRs",
    "fqdn": "FQDN",
    "id": "ID",
    "io": "IO",
    "ip": "IP",
    "ipc": "IPC",
    "ips": "IPs",
    "pid": "PID",
}
"""Words that Go writes in capitals where they do not begin a name."""


class StructField(NamedTuple):
    """A field of a struct: its names in Python and in JSON, and its type."""

    name: str
    alias: str
    type: GoType


@dataclass_transform(eq_default=False, kw_only_default=True)
class Struct:
    """The base of the classes that mirror Kubernetes' Go structs.

    Unset fields are None, and JSON names are the field names in camel case. `PACKAGE` is the Go package shown
    in errors; None means the API version of the object being decoded.
    """

    PACKAGE: ClassVar[str | None] = "v1"

    __slots__ = ("__dict__", "_unknown")  # `__dict__` has the fields that are set, and nothing else

    _unknown: Mapping[str, Any]
    """The values of the fields that Kubernetes does not know."""

    def __init__(self, **fields: Any) -> None:
        self.__dict__.update(fields)
        self._unknown = {}

    @classmethod
    def read(cls, value: object) -> Self:
        """Decode plain JSON data into this struct. Raises WrongTypes."""
        if not isinstance(value, dict):
            wanted = f"{cls.PACKAGE or VERSION_PLACEHOLDER}.{cls.__name__}"
            raise WrongTypes([TypeFault(value=value, rule="must be an object", wanted=wanted)])
        struct = cls()
        values, readers = struct.__dict__, _FIELDS[cls].readers
        unknown: dict[str, Any] = {}
        faults: list[TypeFault] = []
        for alias, item in value.items():
            if alias not in readers:
                unknown[alias] = to_plain_json(item)
                continue
            name, exact, read = readers[alias]
            try:
                values[name] = item if item is None or item.__class__ is exact else read(item)
            except WrongTypes as wrong:
                faults += [fault.with_field_path_prefix(alias, cls.__name__) for fault in wrong.faults]
        if faults:
            raise WrongTypes(faults)
        struct._unknown = unknown
        return struct

    def dump(self, *, unknown: bool = True) -> dict[str, Any]:
        """Return the set fields as JSON data, by default including those unknown to Kubernetes."""
        aliases = _FIELDS[type(self)].aliases
        complete = {
            aliases[name]: value if value.__class__ is str else _dump_value(value, unknown)
            for name, value in self.__dict__.items()
            if value is not None
        }
        if unknown:
            complete.update((alias, value) for alias, value in self._unknown.items() if value is not None)
        return complete

    def __eq__(self, other: object) -> bool:
        return type(self) is type(other) and _fields_for_equality(self) == _fields_for_equality(other)

    __hash__ = None  # type: ignore[assignment]  # its fields change


class Empty(Struct):
    """A struct without fields. Only its presence has a meaning."""

    def __eq__(self, other: object) -> bool:
        return isinstance(other, type(self))

    __hash__ = None  # as above


class _Fields(NamedTuple):
    """Lookup tables for the fields of one struct class, precomputed for fast decoding and dumping.

    `nested` lists the fields that contain structs. `aliases` maps Python names to JSON names. `readers` maps
    each JSON name to the Python name, the class that needs no decoding, and the decoder.
    """

    by_name: Mapping[str, StructField]
    nested: Sequence[StructField]
    aliases: Mapping[str, str]
    readers: Mapping[str, tuple[str, type | None, Reader]]


class _FieldsCache(dict[type[Struct], _Fields]):
    """Caches each struct class's field tables, computed on first use since a command needs few."""

    def __missing__(self, struct: type[Struct]) -> _Fields:
        by_name = {
            name: StructField(name, json_field_name(name), _go_type_of(annotation))
            for name, annotation in get_type_hints(struct, include_extras=True).items()
            if get_origin(annotation) is not ClassVar and not name.startswith("_")
        }
        found = self[struct] = _Fields(
            by_name=by_name,
            nested=[field for field in by_name.values() if field.type.struct is not None],
            aliases={name: field.alias for name, field in by_name.items()},
            readers={alias: (name, type_.exact, type_.read) for name, alias, type_ in by_name.values()},
        )
        return found


_FIELDS = _FieldsCache()


def fields_of(struct: type[Struct]) -> Mapping[str, StructField]:
    """The fields of `struct` by their names in Python, in order."""
    return _FIELDS[struct].by_name


def json_field_name(name: str) -> str:
    """Convert the name of a field from Python's snake case to JSON's camel case."""
    first, *words = name.split("_")
    return first + "".join(_INITIALISMS.get(word) or word.capitalize() for word in words)


def unknown_field_paths(struct: Struct) -> list[str]:
    """The paths of the fields in `struct` that Kubernetes does not know, in no certain order."""
    paths = list(struct._unknown)
    values = struct.__dict__
    for name, alias, _ in _FIELDS[type(struct)].nested:
        value = values.get(name)
        if value is None:
            continue
        if isinstance(value, list):
            for index, item in enumerate(value):
                paths += [f"{alias}[{index}].{inner}" for inner in unknown_field_paths(item)]
        else:
            paths += [f"{alias}.{inner}" for inner in unknown_field_paths(value)]
    return paths


def plain_value_for_error(value: Any) -> Any:
    """Convert `value` to plain data for an error message, without unknown fields and empty lists."""
    if isinstance(value, Struct):
        given = ((field.alias, getattr(value, field.name)) for field in fields_of(type(value)).values())
        return {alias: plain_value_for_error(item) for alias, item in given if item not in (None, [])}
    if isinstance(value, dict):
        return {key: plain_value_for_error(item) for key, item in sorted(value.items())}
    return [plain_value_for_error(item) for item in value] if isinstance(value, list) else value


def decode[M: Struct](struct: type[M], kind: Kind, version: str, manifest: Mapping[str, Any]) -> M:
    """Decode `manifest` into `struct`. Raises BadRequest, with Kubernetes' text, for a wrong type."""
    try:
        return struct.read(manifest)
    except WrongTypes as wrong:
        first, *_ = wrong.faults  # Go's decoder reports the first that it meets
        raise BadRequest(
            f'{kind.name} in version "{version}" cannot be handled as a {kind.name}: '
            f"{first.go_error_message(version)}"
        ) from wrong


def _fields_for_equality(struct: Struct) -> tuple[dict[str, Any], Mapping[str, Any]]:
    return {name: value for name, value in struct.__dict__.items() if value is not None}, struct._unknown


def _dump_value(value: Any, unknown: bool) -> Any:
    if isinstance(value, Struct):
        return value.dump(unknown=unknown)
    if isinstance(value, list):
        return [_dump_value(item, unknown) for item in value]
    if isinstance(value, dict) and isinstance(next(iter(value.values()), None), Struct):
        return {key: item.dump(unknown=unknown) for key, item in value.items()}
    return value


def _go_type_of(annotation: Any) -> GoType:
    origin, arguments = get_origin(annotation), get_args(annotation)
    if origin is Annotated:
        marked: GoType = arguments[1]
        return marked
    if origin in (Union, UnionType):
        (present,) = (each for each in arguments if each is not NoneType)
        return _go_type_of(present)
    if origin is list:
        return go_slice_type(_go_type_of(arguments[0]))
    if origin is dict:
        return go_map_type(_go_type_of(arguments[1]))
    if annotation in BUILTIN_GO_TYPES:
        return BUILTIN_GO_TYPES[annotation]
    assert issubclass(annotation, Struct), f"{annotation} is no type of a field"
    return GoType(
        f"{annotation.PACKAGE or VERSION_PLACEHOLDER}.{annotation.__name__}",
        annotation.read,
        struct=annotation,
    )
