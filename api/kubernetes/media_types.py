"""The `Accept` header on Kubernetes' paths: which shape of JSON the client gets.

Source: k8s.io/apiserver, endpoints/handlers/negotiation.
"""

from collections.abc import Mapping, Sequence
from enum import StrEnum
from typing import Any, Final, NamedTuple

from fastapi import Request

from ganger.api.errors import NotAcceptable
from ganger.api.replies import JSON

META: Final = "meta.k8s.io/v1"

_MATCHING_JSON: Final = (JSON, "application/*", "*/*")
"""From the most specific to the least."""


class Shape(StrEnum):
    """What an answer is converted to. The value is the parameter `as` of its media type."""

    PLAIN = ""
    TABLE = "Table"
    METADATA = "PartialObjectMetadata"
    METADATA_LIST = "PartialObjectMetadataList"

    @property
    def media_type(self) -> str:
        return f"{JSON};as={self};g=meta.k8s.io;v=v1" if self else JSON


OBJECT_SHAPES: Final = (Shape.PLAIN, Shape.TABLE, Shape.METADATA)
"""The shapes of one object, also in a watch."""
LIST_SHAPES: Final = (Shape.PLAIN, Shape.TABLE, Shape.METADATA_LIST)


class _Accepted(NamedTuple):
    """An entry of `Accept`. `conversion` has its parameters `as`, `g` and `v`, in lower case."""

    media_type: str
    quality: float
    conversion: tuple[str, ...]

    def matches(self, shape: Shape) -> bool:
        return self.conversion == ((shape.lower(), *META.split("/")) if shape else ("", "", ""))


def preferred_shape(request: Request, offered: Sequence[Shape]) -> Shape | None:
    """Return the offered shape that the client prefers; None if it accepts none of them."""
    header = ",".join(request.headers.getlist("accept")).strip() or JSON
    entries = map(_parse_entry, header.lower().split(","))
    usable = [each for each in entries if each.media_type in _MATCHING_JSON and each.quality > 0]
    usable.sort(key=lambda each: (-each.quality, _MATCHING_JSON.index(each.media_type)))
    return next((shape for each in usable for shape in offered if each.matches(shape)), None)


def negotiate_shape(request: Request, offered: Sequence[Shape]) -> Shape:
    """Return the offered shape that the client prefers. Raises NotAcceptable."""
    shape = preferred_shape(request, offered)
    if shape is None:
        listed = ", ".join(each.media_type for each in offered)
        raise NotAcceptable(f"only the following media types are accepted: {listed}")
    return shape


async def require_plain_json(request: Request) -> None:
    """Raise NotAcceptable unless the client accepts JSON that is not converted."""
    negotiate_shape(request, [Shape.PLAIN])


def only_metadata(shown: Mapping[str, Any]) -> dict[str, Any]:
    return {"kind": Shape.METADATA.value, "apiVersion": META, "metadata": shown["metadata"]}


def _parse_entry(text: str) -> _Accepted:
    media_type, *rest = text.split(";")
    pairs = (part.partition("=") for part in rest)
    parameters = {name.strip(): value.strip(' "') for name, _, value in pairs}
    try:
        quality = float(parameters.get("q", "1"))
    except ValueError:
        quality = 0
    return _Accepted(
        media_type.strip(), quality, tuple(parameters.get(name, "") for name in ("as", "g", "v"))
    )
