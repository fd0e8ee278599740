"""What the generated models are made of: their base classes, and the counterparts of Go's types."""

from typing import Annotated, Any

from pydantic import BaseModel, ConfigDict, Field, StrictFloat, StrictInt

from ganger.interpreting.admission.api_types.structs import json_field_name

Int32 = Annotated[StrictInt, Field(json_schema_extra={"format": "int32"})]
Int64 = Annotated[StrictInt, Field(json_schema_extra={"format": "int64"})]
Time = str
Strings = dict[str, str]
ResourceList = dict[str, str | StrictInt | StrictFloat]
Opaque = Any


class Model(BaseModel):
    """The base of all models. Names are in snake case in Python, and in camel case in JSON.

    As in admission, no field is required, None means absent, and an unknown field is kept.
    """

    model_config = ConfigDict(
        alias_generator=json_field_name,
        validate_by_name=True,
        serialize_by_alias=True,
        extra="allow",
        use_attribute_docstrings=True,
        defer_build=True,
    )

    def to_manifest(self) -> dict[str, Any]:
        """Return the fields that have a value as JSON data, with the names of Kubernetes."""
        return self.model_dump(mode="json", exclude_none=True)


# Admission stores conditions unchecked, so it has no struct from which this model could be generated.
class Condition(Model):
    """One fact in the status of an object."""

    type: str | None = None
    """What the condition is about, such as `PodScheduled`."""
    status: str | None = None
    """`True`, `False` or `Unknown`."""
    reason: str | None = None
    """Why it has this status, for programs."""
    message: str | None = None
    """Why it has this status, for people."""
    last_transition_time: Time | None = None
    """Since when it has this status, in RFC 3339."""
    observed_generation: Int64 | None = None
    """The `metadata.generation` of the object that it is about."""
