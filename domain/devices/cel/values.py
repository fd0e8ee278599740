"""The values of CEL, their equality, and the variables and the cost of one run of an expression.

Null, bool, int, double, string, bytes, list and map are Python's own. A bool is an int in Python but not in
CEL, so this package compares classes exactly. No value is changed after it is made.
"""

from collections.abc import Callable, Hashable
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Interface, IPv6Address, IPv6Interface
from typing import Any

from msgspec import Struct

from ganger.domain.caches import cache_short_texts
from ganger.domain.devices.cel.errors import SelectorRuntimeError
from ganger.domain.devices.cel.semver import Semver
from ganger.domain.errors import GangerError
from ganger.domain.kube.quantities import parse_quantity

Value = Any
"""An instance of a class in TYPE_NAMES."""

NANO = 10**9
INT_RANGE = range(-(2**63), 2**63)

MAX_STEPS = 50_000
CHARACTERS_PER_STEP = 8
_MAX_VALUE_DEPTH = 32


class UInt(int):
    """CEL's unsigned integer, as a class of its own."""


@dataclass(frozen=True, order=True, slots=True)
class CelQuantity:
    """A Kubernetes quantity in CEL, counted in billionths.

    `text` is its source text, empty for a computed value. `integral` is True if Kubernetes stores it as an
    integer.
    """

    nanos: int
    integral: bool = field(compare=False)
    text: str = field(default="", compare=False)


class CelDuration(Struct, frozen=True, order=True):
    nanos: int


class CelOptional(Struct, frozen=True):
    present: bool
    value: Value = None


class CelUrl(Struct, frozen=True):
    scheme: str
    user: str
    host: str
    path: str
    query: str
    fragment: str


class TypeValue(Struct, frozen=True):
    """The result of `type(x)`."""

    name: str


class ValuesByDomain(dict[str, dict[str, Value]]):
    """A device's attributes or capacities by domain. Looking up a missing domain gives an empty map."""

    def __missing__(self, domain: str) -> dict[str, Value]:
        return {}


ABSENT = CelOptional(False)
NUMBERS = (int, UInt, float)
KEY_CLASSES = (str, bool, *NUMBERS)
TYPE_NAMES: dict[type, str] = {
    type(None): "null_type",
    bool: "bool",
    int: "int",
    UInt: "uint",
    float: "double",
    str: "string",
    bytes: "bytes",
    list: "list",
    dict: "map",
    ValuesByDomain: "map",
    TypeValue: "type",
    CelOptional: "optional_type",
    CelDuration: "google.protobuf.Duration",
    CelQuantity: "kubernetes.Quantity",
    Semver: "kubernetes.Semver",
    CelUrl: "kubernetes.URL",
    IPv4Address: "net.IP",
    IPv6Address: "net.IP",
    IPv4Interface: "net.CIDR",
    IPv6Interface: "net.CIDR",
}


def type_name(value: Value) -> str:
    return TYPE_NAMES[type(value)]


def optional_of(value: Value) -> CelOptional:
    return CelOptional(True, value)


def checked_int64(number: int) -> int:
    if number not in INT_RANGE:
        raise SelectorRuntimeError("integer overflow")
    return number


def checked_uint64(number: float) -> UInt:
    if not 0 <= number < 2**64:
        raise SelectorRuntimeError("unsigned integer overflow")
    return UInt(number)


@cache_short_texts
def parse_cel_quantity(text: str) -> CelQuantity:
    try:
        return CelQuantity(int(parse_quantity(text) * NANO), _is_int64_notation(text), text)
    except ValueError as error:
        raise SelectorRuntimeError(str(error)) from None


def _is_int64_notation(text: str) -> bool:
    """Return True if Go's Quantity.AsInt64 would succeed for a quantity written this way.

    It does for `1.5G`, but not for `1000m` or `1.5Gi`. Go keeps an int64 only if the number is surely whole
    and surely fits: at most 18 digits, or 15 together with those of a binary unit.
    """
    suffix = text.lstrip("+-.0123456789")
    whole, _, fraction = text.removesuffix(suffix).lstrip("+-0").partition(".")
    digits, unit = max(len(whole), 1) + len(fraction), parse_quantity(f"1{suffix}")
    if suffix.endswith("i"):
        return not fraction and digits + len(str(unit)) <= 15
    return digits <= 18 and bool(unit >= 10 ** len(fraction))


def equal(a: Value, b: Value) -> bool:
    """Compare two values. Numbers are equal across their types; other values of different types are not."""
    if isinstance(a, dict) and isinstance(b, dict):
        return a.keys() == b.keys() and all(equal(a[key], b[key]) for key in a)
    if type(a) is not type(b):
        return type(a) in NUMBERS and type(b) in NUMBERS and bool(a == b)
    if type(a) is list:
        return len(a) == len(b) and all(map(equal, a, b, strict=True))
    if type(a) is CelOptional:
        return a.present is b.present and equal(a.value, b.value)
    return bool(a == b)


def map_key(value: Value) -> Hashable:
    """Convert a CEL value to a Python dict key; None if its type cannot be a key.

    A bool is wrapped in a tuple, so that it does not collide with 0 or 1.
    """
    if type(value) is bool:
        return (value,)
    return value if type(value) in KEY_CLASSES else None


def checked_map_key(value: Value) -> Hashable:
    """Return `value` as a dict key. Raises SelectorRuntimeError if its type cannot be a key."""
    if (key := map_key(value)) is None:
        raise SelectorRuntimeError(f"unsupported key type: {type_name(value)}")
    return key


def sorted_entries(mapping: dict[Any, Value]) -> list[tuple[Value, Value]]:
    """Return a CEL map's (key, value) pairs sorted by key, so that results do not depend on map order."""
    pairs = [(key[0] if type(key) is tuple else key, value) for key, value in mapping.items()]
    return sorted(pairs, key=lambda pair: (type_name(pair[0]), pair[0]))


# One run of an expression: its variables and its cost.
#
# Without loops, an expression runs each of its nodes at most once. So only three things cost steps: a turn of
# a loop, the size of the values that a function takes or a literal contains, and the work of a function that
# is more than linear. No cache changes the count, so a replay has the same result.


class CostExceeded(GangerError):
    """The error that ends a run at the cost limit. Unlike other errors, `||` and `&&` do not ignore it."""


class CelRun:
    """The state of one CEL evaluation: the remaining cost budget and the variables' values.

    `variables` is indexed by scope depth, with `device` at 0.
    """

    __slots__ = ("steps_left", "variables")

    def __init__(self, device: Value) -> None:
        self.variables = {0: device}
        self.steps_left = MAX_STEPS

    def spend_steps(self, steps: int) -> None:
        self.steps_left -= steps
        if self.steps_left < 0:
            raise CostExceeded

    def spend_steps_for_size(self, value: Value, depth: int = 0) -> Value:
        """Charge the cost budget for the size of a value, nested items included, and return the value."""
        kind = type(value)
        self.steps_left -= 1 + len(value) // CHARACTERS_PER_STEP if kind is str or kind is bytes else 1
        if self.steps_left < 0 or depth > _MAX_VALUE_DEPTH:
            raise CostExceeded
        if kind in _PARTS:
            for part in _PARTS[kind](value):
                self.spend_steps_for_size(part, depth + 1)
        return value


type Closure = Callable[[CelRun], Value]

_PARTS: dict[type, Callable[[Value], list[Value]]] = {
    list: lambda items: items,
    dict: lambda mapping: [*mapping, *mapping.values()],
    ValuesByDomain: lambda mapping: [*mapping, *mapping.values()],
    CelOptional: lambda optional: [optional.value],
    CelUrl: lambda url: [url.host, url.path, url.query],
    Semver: lambda version: version.prerelease,
}
