"""The types that are known before an expression runs. Source: the CEL language definition, Gradual Typing."""

from msgspec import Struct

_FULL_NAMES = {
    "optional": "optional_type",
    "duration": "google.protobuf.Duration",
    "quantity": "kubernetes.Quantity",
    "semver": "kubernetes.Semver",
    "url": "kubernetes.URL",
    "ip": "net.IP",
    "cidr": "net.CIDR",
}
_SHOWN_NAMES = {"null_type": "null", "google.protobuf.Duration": "duration", "unset": "dyn"}


class CelType(Struct, frozen=True):
    """A compile-time CEL type. A one-letter name, such as `A`, stands for a generic type parameter."""

    name: str
    parameters: tuple[CelType, ...] = ()

    def __str__(self) -> str:
        name = _SHOWN_NAMES.get(self.name, self.name)
        return f"{name}({', '.join(map(str, self.parameters))})" if self.parameters else name

    @property
    def node_count(self) -> int:
        return 1 + sum(parameter.node_count for parameter in self.parameters)

    @property
    def is_type_variable(self) -> bool:
        return len(self.name) == 1

    @property
    def is_dynamic(self) -> bool:
        return self in (DYN, UNSET, FAULTY)


BOOL, INT, STRING, DYN, NULL = map(CelType, ("bool", "int", "string", "dyn", "null_type"))
UNSET = CelType("unset")
"""The item type of an empty list, which unifies with any other type."""
FAULTY = CelType("!error!")
"""The type of a part whose fault is reported already."""


def parse_type(text: str) -> CelType:
    """Parse a type in colon notation: `map:string:list:int` is a map from strings to lists of ints."""
    read: list[CelType] = []
    for name in reversed(text.split(":")):
        count = {"list": 1, "optional": 1, "type": 1, "map": 2}.get(name, 0)
        read.append(CelType(_FULL_NAMES.get(name, name), tuple(read.pop() for _ in range(count))))
    return read[0]


def common_type(a: CelType, b: CelType) -> CelType | None:
    """Return the more general of two compatible CEL types; None if they are incompatible."""
    if UNSET in (a, b):
        return b if a == UNSET else a
    if a.is_dynamic or b.is_dynamic:
        return b if b.is_dynamic else a
    if NULL in (a, b):
        other = b if a == NULL else a
        return other if "." in other.name or other.name in ("null_type", "optional_type") else None
    if a.name != b.name:
        return None
    if a.name == "type":
        return a
    parameters = tuple(filter(None, map(common_type, a.parameters, b.parameters, strict=False)))
    return CelType(a.name, parameters) if len(parameters) == len(a.parameters) else None


def unify(declared: CelType, actual: CelType, bound: dict[str, CelType]) -> bool:
    """Return True if an argument's type matches a declared type. Records type variables in `bound`."""
    if declared.is_type_variable:
        common = common_type(bound.get(declared.name, UNSET), actual)
        bound[declared.name] = common or FAULTY
        return common is not None
    if not declared.parameters:
        return common_type(declared, actual) is not None
    if actual.is_dynamic:
        return all(unify(parameter, DYN, bound) for parameter in declared.parameters)
    pairs = zip(declared.parameters, actual.parameters, strict=True)
    return declared.name == actual.name and all(unify(*pair, bound) for pair in pairs)


def substitute_variables(declared: CelType, bound: dict[str, CelType]) -> CelType:
    if declared.is_type_variable:
        return bound.get(declared.name, UNSET)
    return CelType(
        declared.name, tuple(substitute_variables(parameter, bound) for parameter in declared.parameters)
    )
