"""Schemas of structs, in which each field has the docstring below its definition as its description.

Python drops these docstrings when it compiles a module, so they cost nothing at import. They are read from
the source when the OpenAPI document is built.
"""

import ast
import enum
import inspect
import re
import sys
from collections.abc import Iterator, Sequence
from functools import cache
from itertools import pairwise
from typing import Any, Final

import msgspec
from msgspec.inspect import EnumType, Field, StructType, Type, multi_type_info
from pydantic.alias_generators import to_camel

REFERENCE: Final = "#/components/schemas/{name}"

Schema = dict[str, Any]


def described_schemas(roots: Sequence[type]) -> dict[str, Schema]:
    """The schemas of the structs `roots` and of all their parts, by name."""
    _, schemas = msgspec.json.schema_components(roots, ref_template=REFERENCE)
    for schema in schemas.values():
        schema["description"] = _in_json(schema.get("description", ""))
    for part in _parts(multi_type_info(roots), set()):
        schema, texts = schemas[part.cls.__name__], _docstrings_of(part.cls)
        if isinstance(part, EnumType):
            schema["description"] += _meanings_of_values(part.cls, texts)
            continue
        for field in part.fields:
            if field.name in texts:
                schema["properties"][field.encode_name]["description"] = texts[field.name]
    return schemas


def _parts(value: object, seen: set[type]) -> Iterator[StructType | EnumType]:
    """Each struct and enum in `value`, which is msgspec's information about types."""
    if isinstance(value, StructType | EnumType):
        if value.cls in seen:
            return
        seen.add(value.cls)
        yield value
    if isinstance(value, Type | Field):
        value = msgspec.structs.astuple(value)
    if isinstance(value, tuple):
        for inner in value:
            yield from _parts(inner, seen)


def _meanings_of_values(values: type[enum.Enum], texts: dict[str, str]) -> str:
    """A list in Markdown, to follow a paragraph. It is empty if no value has a docstring."""
    lines = [f"\n- `{each.value}`: {texts[each.name]}" for each in values if each.name in texts]
    return "".join(["\n", *lines]) if lines else ""


def _docstrings_of(cls: type) -> dict[str, str]:
    """The docstrings of the attributes of `cls` by name, including the inherited attributes."""
    texts: dict[str, str] = {}
    for base in reversed(cls.__mro__):
        if base.__module__.startswith("ganger."):
            texts |= _docstrings_in(base.__module__).get(base.__name__, {})
    return texts


@cache
def _docstrings_in(module: str) -> dict[str, dict[str, str]]:
    """The docstrings of attributes in `module`, by class and attribute."""
    statements = ast.parse(inspect.getsource(sys.modules[module])).body
    return {each.name: dict(_documented(each)) for each in statements if isinstance(each, ast.ClassDef)}


def _documented(definition: ast.ClassDef) -> Iterator[tuple[str, str]]:
    for pair in pairwise(definition.body):
        match pair:
            case (
                ast.AnnAssign(target=ast.Name(id=name)) | ast.Assign(targets=[ast.Name(id=name)]),
                ast.Expr(value=ast.Constant(value=str(text))),
            ):
                yield name, _in_json(" ".join(text.split()))
            case _:
                continue


def _in_json(text: str) -> str:
    """A docstring with the names and values that JSON has."""
    named = re.sub(r"`[a-z]+(_[a-z]+)+`", lambda found: f"`{to_camel(found[0][1:-1])}`", text)
    return re.sub(r"\bNone\b", "null", named)
