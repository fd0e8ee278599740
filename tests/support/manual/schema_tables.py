"""Writes JSON schemas as Markdown tables."""

import json
import re

from support.manual.markdown import table


def names_in(schema):
    """Return the names of the schemas that `schema` refers to."""
    return re.findall(r"#/components/schemas/(\w+)", str(schema))


def with_parts(names, schemas, seen):
    """Yield each name that is not in `seen`, followed by the names of its parts. Adds them to `seen`."""
    for name in names:
        if name not in seen:
            seen.add(name)
            yield name
            yield from with_parts(names_in(schemas[name]), schemas, seen)


def link(name, page=""):
    return "[event](log-format.md#an-event)" if name == "Envelope" else f"[{name}]({page}#{name.lower()})"


def type_of(schema):
    match schema:
        case {"$ref": reference}:
            return link(*names_in(reference))
        case {"anyOf": choices}:
            return " or ".join(sorted(map(type_of, choices), key="null".__eq__))
        case {"enum": values}:
            return ", ".join(f"`{value}`" for value in values)
        case {"prefixItems": items}:
            return f"({', '.join(map(type_of, items))})"
        case {"items": item}:
            return f"list of {type_of(item)}"
        case {"additionalProperties": dict(value)}:
            return f"map of {type_of(value)}"
    return schema.get("type", "object")


def field_table(schema, without=()):
    rows = []
    for name, field in schema["properties"].items():
        kind = type_of(field)
        if name not in schema.get("required", ()):
            kind += f", default `{json.dumps(field['default'])}`" if field.get("default") else ", optional"
        if name not in without:
            rows.append([f"`{name}`", kind, field.get("description", "")])
    return table(["field", "type", "meaning"], rows)


def description(schema):
    return re.sub(r"\n +", "\n", schema["description"]).strip()
