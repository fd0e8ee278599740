"""Objects and lists in the shape that the client asks for: whole, as a table, or only their metadata."""

from collections.abc import Mapping, Sequence
from typing import Any

from fastapi import Request

from ganger.api.kubernetes.media_types import (
    LIST_SHAPES,
    META,
    OBJECT_SHAPES,
    Shape,
    negotiate_shape,
    only_metadata,
)
from ganger.api.kubernetes.reading import StateAndTime
from ganger.api.kubernetes.resource import Resource
from ganger.api.kubernetes.tables import TableFormat
from ganger.worker.cluster_view import ClusterView


class AnswerFormat:
    """Converts what one request reads. A watch has objects, not lists. Raises NotAcceptable, BadRequest."""

    def __init__(self, request: Request, cluster: ClusterView, resource: Resource, *, is_list: bool) -> None:
        self.shape = negotiate_shape(request, LIST_SHAPES if is_list else OBJECT_SHAPES)
        self._tables = TableFormat(request, cluster, resource) if self.shape is Shape.TABLE else None

    def objects(
        self, objects: Sequence[Mapping[str, Any]], view: StateAndTime
    ) -> Sequence[Mapping[str, Any]]:
        if self._tables is not None:
            return self._tables.one_row_tables(objects, view)
        return list(map(only_metadata, objects)) if self.shape is Shape.METADATA else objects

    def list_body(self, listed: dict[str, Any], view: StateAndTime) -> dict[str, Any]:
        if self._tables is not None:
            return self._tables.table(listed["items"], view) | {"metadata": listed["metadata"]}
        if self.shape is Shape.METADATA_LIST:
            items = list(map(only_metadata, listed["items"]))
            return listed | {"kind": self.shape.value, "apiVersion": META, "items": items}
        return listed
