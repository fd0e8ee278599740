"""Lets a tool's result choose fields of the struct that the REST API and `-o json` send.

The MCP SDK takes its schemas from pydantic models. A model names its struct, and marks the chosen fields:

    @view_of(HelpfulChange)
    class ToolRemedy(ToolData):
        change: Shared
        level: Shared = Field(1, description="2 marks a change that is seldom a good choice.")

The struct gives the type, the JSON name and the value. The model gives the description, and the default,
with which a field is left out of an answer. A nested struct becomes its view, which must be declared first.
"""

from collections.abc import Callable
from functools import reduce
from operator import or_
from types import GenericAlias, UnionType
from typing import Annotated, Any, Final, Union, get_args, get_origin

from msgspec import UNSET, Struct, UnsetType, structs
from pydantic import BaseModel, ConfigDict, Field, create_model, model_validator
from pydantic.alias_generators import to_camel

_SHARED_MARK: Final = "shared"

Shared = Annotated[Any, _SHARED_MARK]
Fields = dict[str, Any]


class ToolData(BaseModel):
    """A result, or a part of a result. A view also accepts its struct in place of its fields."""

    model_config = ConfigDict(alias_generator=to_camel, populate_by_name=True)

    @classmethod
    def shared_names(cls) -> list[str]:
        return [name for name, field in cls.model_fields.items() if _SHARED_MARK in field.metadata]

    @classmethod
    def fields_of(cls, struct: Struct, /, **own: object) -> Fields:
        """Return the shared fields that `struct` has set, `quoted` if the model has that mark, and `own`."""
        values = {name: getattr(struct, name) for name in cls.shared_names()}
        fields = {name: value for name, value in values.items() if value is not UNSET}
        if "quoted" in cls.model_fields:
            fields["quoted"] = True
        return fields | own

    @model_validator(mode="before")
    @classmethod
    def _accept_struct(cls, value: object) -> object:
        return cls.fields_of(value) if isinstance(value, Struct) else value


_VIEWS: Final[dict[type[Struct], type[ToolData]]] = {}


def view_of[Model: ToolData](struct: type[Struct]) -> Callable[[type[Model]], type[Model]]:
    """Make a model the view of `struct`. Raises TypeError if the struct lacks a `Shared` field."""

    def complete(model: type[Model]) -> type[Model]:
        shared: Fields = {name: _define_field(model, struct, name) for name in model.shared_names()}
        view = create_model(
            model.__name__, __base__=model, __doc__=model.__doc__, __module__=model.__module__, **shared
        )
        _VIEWS[struct] = view
        return view

    return complete


def _define_field(model: type[ToolData], struct: type[Struct], name: str) -> tuple[object, object]:
    """Return the annotation and the settings of a shared field, for `create_model`."""
    offered = {field.name: field for field in structs.fields(struct)}
    if name not in offered:
        raise TypeError(f"{model.__name__} shares the field {name}, which {struct.__name__} lacks")
    declared = model.model_fields[name]
    settings = Field(declared.default, alias=offered[name].encode_name, description=declared.description)
    return Annotated[_type_in_view(offered[name].type), _SHARED_MARK], settings


def _type_in_view(annotation: Any) -> Any:
    """Return the type of a struct's field with views for structs, lists for tuples, and without UNSET."""
    origin = get_origin(annotation)
    arguments = get_args(annotation)
    if origin in (Union, UnionType):
        return reduce(or_, (_type_in_view(each) for each in arguments if each is not UnsetType))
    if origin is tuple and arguments[-1] is Ellipsis:
        return GenericAlias(list, _type_in_view(arguments[0]))
    return _VIEWS.get(annotation, annotation)
