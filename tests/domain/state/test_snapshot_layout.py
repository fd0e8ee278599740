"""A change of what a snapshot holds needs a new FORMAT. Otherwise old snapshots would decide differently."""

import base64
import enum
import hashlib
import json
from typing import Any

import msgspec
import pytest
from msgspec import inspect

from ganger.domain.state.snapshots.codec import (
    FORMAT,
    LAYOUT_DIGEST,
    _EncodedState,
    decode_state,
    encode_state,
    encodes_to,
)
from support.paths import DATA


def _layout(part: Any, within: tuple[type, ...] = ()) -> Any:
    """Describe a type by its fields, in their order, without the names of classes and modules."""
    match part:
        case inspect.EnumType(cls=cls):
            return sorted([each.name, each.value] for each in cls)
        case inspect.UnionType(types=types):  # Python does not keep the order of the members
            return {"union": sorted((_layout(each, within) for each in types), key=json.dumps)}
        case inspect.LiteralType(values=values):
            return {"literal": sorted(values, key=repr)}
        case inspect.Metadata(type=annotated):
            return _layout(annotated, within)
        case object(cls=cls) if cls in within:
            return {"recursive": within.index(cls)}
        case object(cls=cls, fields=fields):
            is_array = getattr(part, "array_like", isinstance(part, inspect.NamedTupleType))
            typed = [[each.encode_name, _layout(each.type, (*within, cls))] for each in fields]
            return {"array": is_array, "tag": getattr(part, "tag", None), "fields": typed}
        case inspect.TupleType(item_types=items):
            return {"tuple": [_layout(each, within) for each in items]}
        case inspect.DictType(key_type=key, value_type=value):
            return {"dict": [_layout(key, within), _layout(value, within)]}
        case inspect.CollectionType(item_type=item):
            return {type(part).__name__: _layout(item, within)}
        case _:
            assert not isinstance(part, inspect.CustomType | inspect.AnyType), f"{part} hides its fields"
            return type(part).__name__


def _digest(struct: type) -> str:
    return hashlib.sha256(json.dumps(_layout(inspect.type_info(struct))).encode()).hexdigest()[:16]


def test_snapshot_struct_layout_matches_digest_pinned_for_its_format() -> None:
    digest = _digest(_EncodedState)
    assert digest == LAYOUT_DIGEST, (
        f"A struct in the snapshots has changed. In codec.py, raise FORMAT to {FORMAT + 1}, and set "
        f"LAYOUT_DIGEST to {digest!r}. If a field of an array_like struct was only renamed, FORMAT can stay."
    )


def _state_of_window(version: int) -> bytes:
    lines = (DATA / "snapshots" / f"window-of-format-{version}.jsonl").read_text().splitlines()
    return base64.b64decode(json.loads(lines[1])["start"]["state"])


def test_a_state_of_the_last_release_is_encoded_to_the_same_bytes() -> None:
    body = _state_of_window(22)
    assert encode_state(decode_state(body)) == body


@pytest.mark.parametrize("version", [21, 22])
def test_a_state_that_has_a_node_twice_does_not_encode_to_its_bytes(version: int) -> None:
    body = _state_of_window(version)
    elements = msgspec.msgpack.decode(body)
    elements[_EncodedState.__struct_fields__.index("nodes")] *= 2
    forged = msgspec.msgpack.encode(elements)
    assert encodes_to(decode_state(body), body, version)
    assert not encodes_to(decode_state(forged), forged, version)


def _nested(name: str, *fields: tuple[str, Any]) -> type:
    inner: Any = msgspec.defstruct(name, fields, array_like=True, module=name)
    return msgspec.defstruct("Outer", [("parts", dict[str, list[inner] | None])])


@pytest.mark.parametrize(
    ("fields", "is_same"),
    [
        pytest.param([("a", int), ("b", int)], True, id="in another class and module"),
        pytest.param([("a", int), ("b", int), ("c", int)], False, id="added"),
        pytest.param([("a", int)], False, id="removed"),
        pytest.param([("b", int), ("a", int)], False, id="reordered"),
        pytest.param([("a", int), ("b", int | None)], False, id="retyped"),
        pytest.param([("a", int), ("b", enum.IntEnum("B", "X"))], False, id="an enum"),
    ],
)
def test_layout_digest_changes_with_nested_fields_but_not_class_names(
    fields: list[Any], is_same: bool
) -> None:
    assert (
        _digest(_nested("Before", ("a", int), ("b", int))) == _digest(_nested("After", *fields))
    ) is is_same
