"""The arguments and result fields of the MCP tools, as lines. Run it with a release's code to save them."""

import json
from collections.abc import Iterator
from typing import Any

from support.commands.agent import in_process
from support.paths import REPO

Schema = dict[str, Any]


def mcp_surface() -> set[str]:
    """Return lines such as `result why.job.wanted integer|null required`."""
    with in_process(REPO / "examples/clusters/kueue.json") as agent:
        tools = agent.tools()
    lines: set[str] = set()
    for tool in tools:
        for side, schema in (("argument", tool.input_schema), ("result", tool.output_schema)):
            lines.update(_field_lines(f"{side} {tool.name}", schema, schema.get("$defs", {})))
    return lines


def _field_lines(path: str, schema: Schema, definitions: Schema) -> Iterator[str]:
    for choice in _choices(schema, definitions):
        if "items" in choice:
            yield from _field_lines(f"{path}[]", choice["items"], definitions)
        for name, field in choice.get("properties", {}).items():
            is_required = name in choice.get("required", ())
            presence = "required" if is_required else f"default={json.dumps(field['default'])}"
            yield f"{path}.{name} {_type_name(field, definitions)} {presence}"
            yield from _field_lines(f"{path}.{name}", field, definitions)


def _type_name(schema: Schema, definitions: Schema) -> str:
    if "items" in schema:
        return f"[{_type_name(schema['items'], definitions)}]"
    return "|".join(sorted(each.get("type", "any") for each in _choices(schema, definitions)))


def _choices(schema: Schema, definitions: Schema) -> Iterator[Schema]:
    for each in schema.get("anyOf", [schema]):
        yield definitions[each["$ref"].rpartition("/")[2]] if "$ref" in each else each


if __name__ == "__main__":
    print(*sorted(mcp_surface()), sep="\n")
