"""Writes the source of `ganger.models.objects` from admission's structs.

The models are source code, and are not built at import, so that editors and type checkers know their fields.
"""

import ast
import inspect
import re

from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, NODE, POD, POD_GROUP, WORKLOAD
from ganger.interpreting.admission.api_types import core, meta, scheduling
from ganger.interpreting.admission.api_types.structs import fields_of
from ganger.interpreting.admission.rules_by_kind import RULES

MODELLED_KINDS = {kind.name: kind for kind in (POD_GROUP, COMPOSITE_POD_GROUP, WORKLOAD, POD, NODE)}

_MODULES = (meta, core, scheduling)
_PLAIN_BASES = ("Struct", "SchedulingStruct", "Empty", "Object")
_HEADER = '''"""The models of admission's structs in `ganger/interpreting/admission/api_types/`.

This file is generated. Edit the structs, and run `pytest tests/models --rewrite-golden`.
"""

from pydantic import StrictBool

from ganger.models.base import Condition, Int32, Int64, Model, Opaque, ResourceList, Strings, Time
from ganger.models.examples import with_example'''


def models_source():
    """Return the text of the module, with the models in the order of their structs."""
    needed = set()
    for name in MODELLED_KINDS:
        _add_with_parts(RULES[name].model, needed)
    classes = [
        _class_source(definition)
        for module in _MODULES
        for definition in ast.parse(inspect.getsource(module)).body
        if isinstance(definition, ast.ClassDef) and definition.name in needed
    ]
    return "\n\n\n".join([_HEADER, *classes]) + "\n"


def _add_with_parts(struct, names):
    if struct.__name__ in names or struct.__name__ in _PLAIN_BASES:
        return
    names.add(struct.__name__)
    parts = [field.type.struct for field in fields_of(struct).values() if field.type.struct]
    for each in (*struct.__bases__, *parts):
        _add_with_parts(each, names)


def _class_source(definition):
    base = ast.unparse(definition.bases[0])
    paragraphs, fields = [], list(_field_lines(definition))
    if docstring := ast.get_docstring(definition):
        paragraphs.append([f'"""{docstring}"""'])
    if kind := MODELLED_KINDS.get(definition.name):
        paragraphs.append([f'model_config = with_example("{kind.name}")'])
        fields = [
            f'api_version: str | None = "{kind.api_version}"',
            f'kind: str | None = "{kind.name}"',
            "metadata: ObjectMeta | None = None",
            *fields,
        ]
    if fields:
        paragraphs.append(fields)
    body = "\n\n".join("\n".join(f"    {line}" for line in each) for each in paragraphs or [["pass"]])
    return f"class {definition.name}({'Model' if base in _PLAIN_BASES else base}):\n{body}"


def _field_lines(definition):
    """Yield the fields and their docstrings. The names of Go's types have another meaning in the models."""
    has_docstring = ast.get_docstring(definition) is not None
    for statement in definition.body[has_docstring:]:
        match statement:
            case ast.AnnAssign(target=ast.Name(id="conditions")):
                yield "conditions: list[Condition] | None = None"
            case ast.AnnAssign(target=ast.Name(id=name)) if name != "PACKAGE":
                line = re.sub(r"\bbool\b", "StrictBool", ast.unparse(statement)).replace("'", '"')
                # For a list of anything, openapi-python-client writes casts that strict mypy refuses.
                yield line.replace("list[Opaque] | None", "Opaque")
            case ast.Expr(value=ast.Constant(value=str(text))):
                yield f'"""{text}"""'
