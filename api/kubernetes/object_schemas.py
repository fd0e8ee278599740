"""The schemas of Kubernetes objects in `/openapi.json`, which are those of `ganger.models`.

They only describe. No request is decoded by a model, so admission is the only judge and has its own texts.
"""

from typing import Any, Final

from pydantic.json_schema import GenerateJsonSchema, JsonSchemaValue, models_json_schema
from pydantic_core.core_schema import WithDefaultSchema

from ganger.api.bodies import MEDIA_TYPES
from ganger.api.kubernetes.patches import JSON_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH
from ganger.api.kubernetes.resource import Resource
from ganger.api.schemas import REFERENCE, Object, ObjectList, Schema, schema_ref
from ganger.models.alpha import PodGroupV1alpha2, WorkloadV1alpha1, WorkloadV1alpha2
from ganger.models.base import Model
from ganger.models.examples import EXAMPLES
from ganger.models.objects import CompositePodGroup, Node, Pod, PodGroup, Workload

_MODELS: Final[dict[str, type[Model]]] = {
    model.__name__: model
    for model in (
        PodGroup,
        CompositePodGroup,
        Workload,
        Pod,
        Node,
        PodGroupV1alpha2,
        WorkloadV1alpha1,
        WorkloadV1alpha2,
    )
}


UNTYPED_BODY: Final = {"content": {each: {"schema": {"type": "object"}} for each in MEDIA_TYPES}}

# A generated client tells the media type of a patch by its class, so each type has a schema with a name.
# JSON patches have none: with a list among the bodies, openapi-python-client writes code that cannot run.
_PATCH_SCHEMAS: Final[dict[str, Schema]] = {
    "MergePatch": {"type": "object", "description": "The fields to change, as in RFC 7386."},
    "StrategicMergePatch": {
        "type": "object",
        "description": "A merge patch that merges lists by key.",
    },
}
PATCH_BODY: Final = {
    "description": f"The server also takes a list of operations (RFC 6902), as `{JSON_PATCH}`.",
    "content": {
        MERGE_PATCH: {"schema": schema_ref("MergePatch")},
        STRATEGIC_MERGE_PATCH: {"schema": schema_ref("StrategicMergePatch")},
    },
}


class ListMeta(Model):
    """The metadata of a list."""

    resource_version: str | None = None
    """The position of the event log that the list shows."""
    continue_: str | None = None
    """The parameter `continue` of the next page. The last page has none."""
    remaining_item_count: int | None = None
    """How many objects the later pages have, if that is known."""


class _ForGeneratedClients(GenerateJsonSchema):
    """Leaves out the defaults of fields, and their titles, from which generators would name classes."""

    def default_schema(self, schema: WithDefaultSchema) -> JsonSchemaValue:
        # The only default other than null is the type of an object, and each route adds its own.
        return self.generate_inner(schema["schema"])

    def field_title_should_be_set(self, schema: object) -> bool:
        return False


def object_schemas() -> dict[str, Schema]:
    """Return the schemas of the models, of their parts and lists, and of patches, by name."""
    roots: list[type[Model]] = [*_MODELS.values(), ListMeta]
    _, whole = models_json_schema(
        [(model, "validation") for model in roots],
        ref_template=REFERENCE.format(name="{model}"),
        schema_generator=_ForGeneratedClients,
    )
    parts: dict[str, Schema] = whole["$defs"]
    # openapi-python-client names a class by its title, and confuses it with a field of the same name.
    parts["ContainerPort"]["title"] = "PortOfContainer"
    return parts | _PATCH_SCHEMAS | {f"{name}List": _list_schema(name) for name in _MODELS}


def _list_schema(name: str) -> Schema:
    fields = {
        "kind": {"type": "string"},
        "apiVersion": {"type": "string"},
        "metadata": schema_ref(ListMeta),
        "items": {"type": "array", "items": schema_ref(name)},
    }
    return {"title": f"{name}List", "type": "object", "properties": fields, "required": list(fields)}


def object_schema_name(resource: Resource) -> str:
    """Return the name of the schema of an object. A kind without a model has only the common fields."""
    return _model_name(resource) or Object.__name__


def list_schema_name(resource: Resource) -> str:
    name = _model_name(resource)
    return ObjectList.__name__ if name is None else f"{name}List"


def object_request_body(resource: Resource) -> dict[str, Any]:
    """Describe the body that creates or replaces an object."""
    name = _model_name(resource)
    if name is None:
        return UNTYPED_BODY
    example = resource.with_type_meta(EXAMPLES[name])
    content = {each: {"schema": schema_ref(name), "example": example} for each in MEDIA_TYPES}
    return {"required": True, "content": content}


def _model_name(resource: Resource) -> str | None:
    suffix = resource.version.capitalize() if resource.is_converted else ""
    name = resource.kind.name + suffix
    return name if name in _MODELS else None
