"""Reading from lists, maps and optionals."""

from ganger.domain.devices.cel.errors import NO_OVERLOAD, SelectorRuntimeError
from ganger.domain.devices.cel.library.conversions import to_string
from ganger.domain.devices.cel.library.overloads import Signatures
from ganger.domain.devices.cel.values import (
    ABSENT,
    KEY_CLASSES,
    NUMBERS,
    CelDuration,
    CelOptional,
    CelRun,
    Value,
    ValuesByDomain,
    equal,
    map_key,
    optional_of,
    type_name,
)


def index_or_raise(target: Value, key: Value) -> Value:
    """Evaluate `target[key]` or `target.key`. If `target` is an optional, so is the result."""
    found = index_as_optional(target, key)
    if isinstance(target, CelOptional):
        return found
    if found.present:
        return found.value
    problem = "index out of bounds" if isinstance(target, list) else "no such key"
    raise SelectorRuntimeError(f"{problem}: {to_string(key)}")


def index_as_optional(target: Value, key: Value) -> CelOptional:
    if type(key) not in KEY_CLASSES:
        raise SelectorRuntimeError(f"invalid qualifier type: {type_name(key)}")
    if isinstance(target, CelOptional):
        return index_as_optional(target.value, key)
    if isinstance(target, dict):
        stored: Value = map_key(key)
        return optional_of(target[stored]) if stored in target or type(target) is ValuesByDomain else ABSENT
    if not isinstance(target, list):
        return ABSENT
    if type(key) not in NUMBERS or not float(key).is_integer():
        raise SelectorRuntimeError(f"unsupported index type '{type_name(key)}' in list")
    return optional_of(target[int(key)]) if 0 <= key < len(target) else ABSENT


def has_field(target: Value, name: str) -> bool:
    return name in target if type(target) is dict else index_as_optional(target, name).present


def is_in_container(run: CelRun, item: Value, container: Value) -> bool:
    if isinstance(container, dict):
        return map_key(item) in container
    if not isinstance(container, list):
        raise SelectorRuntimeError(NO_OVERLOAD)
    return any(equal(item, run.spend_steps_for_size(each)) for each in container)


def _unwrap_or_raise(optional: CelOptional) -> Value:
    if not optional.present:
        raise SelectorRuntimeError("optional.none() dereference")
    return optional.value


def _unwrap_optionals(items: list[Value]) -> list[Value]:
    if not all(isinstance(item, CelOptional) for item in items):
        raise SelectorRuntimeError(NO_OVERLOAD)
    return [item.value for item in items if item.present]


SIGNATURES: Signatures = {
    "_[_] list:A int -> A": None,
    "_[_] map:K:A K -> A": None,
    "_[_]|_[?_] optional:list:A int -> optional:A": None,
    "_[_]|_[?_] optional:map:K:A K -> optional:A": None,
    "_[?_] list:A int -> optional:A": None,
    "_[?_] map:K:A K -> optional:A": None,
    "@in A list:A|map:A:B -> bool": None,
    ".or optional:A optional:A -> optional:A": None,
    ".orValue optional:A A -> A": None,
    ".hasValue optional:A -> bool": lambda optional: optional.present,
    ".value optional:A -> A": _unwrap_or_raise,
    "optional.of A -> optional:A": optional_of,
    "optional.ofNonZeroValue A -> optional:A": lambda x: (
        optional_of(x) if x and x != CelDuration(0) else ABSENT
    ),
    "optional.none -> optional:A": lambda: ABSENT,
    "optional.unwrap|.unwrapOpt list:optional:A -> list:A": _unwrap_optionals,
    ".first list:A -> optional:A": lambda items: optional_of(items[0]) if items else ABSENT,
    ".last list:A -> optional:A": lambda items: optional_of(items[-1]) if items else ABSENT,
    "size|.size string|bytes|list:A|map:A:B -> int": len,
}
