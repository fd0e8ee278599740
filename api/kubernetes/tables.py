"""Tables: lists and objects as rows of cells, which kubectl prints.

Source: KEP-594, server-side printing; metav1.Table.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from fastapi import Request

from ganger.api.errors import bad_value_error
from ganger.api.kubernetes.media_types import META, only_metadata
from ganger.api.kubernetes.reading import StateAndTime
from ganger.api.kubernetes.resource import Resource
from ganger.domain.kube.alpha_groups import to_stored_version
from ganger.domain.kube.kinds import NODE, Kind
from ganger.domain.state.state import State
from ganger.history.group_endings import needs_life_to_tell
from ganger.history.times.present import present_time
from ganger.tables.printer_columns import Header, build_table
from ganger.tables.status_words import Shown, key_of
from ganger.tables.table_facts import TableFacts, collect_computed_column_values, table_needs_cluster_state
from ganger.worker.cluster_view import ClusterView

_INCLUDED: Final = ("Metadata", "Object", "None")


class TableFormat:
    """Makes the tables of one request, honouring `includeObject`. Raises BadRequest for an unknown value."""

    def __init__(self, request: Request, cluster: ClusterView, resource: Resource) -> None:
        self._cluster = cluster
        self._resource = resource
        self._include = request.query_params.get("includeObject") or "Metadata"
        if self._include not in _INCLUDED:
            raise bad_value_error("includeObject", self._include, f"must be one of {', '.join(_INCLUDED)}")

    def one_row_tables(self, objects: Sequence[Shown], view: StateAndTime) -> list[dict[str, Any]]:
        """Return a one-row Table for each object, with that object's resourceVersion."""
        table = self.table(objects, view)
        versions = [shown["metadata"].get("resourceVersion", "") for shown in objects]
        return [
            table | {"metadata": {"resourceVersion": version}, "rows": [row]}
            for version, row in zip(versions, table["rows"], strict=True)
        ]

    def table(self, objects: Sequence[Shown], view: StateAndTime) -> dict[str, Any]:
        resource = self._resource
        stored = [to_stored_version(resource.kind, resource.version, each) for each in objects]
        facts = _state_values_for_columns(self._cluster, resource.kind, stored, view)
        table = build_table(resource.kind.name, stored, facts)
        return {
            "kind": "Table",
            "apiVersion": META,
            "metadata": {},
            "columnDefinitions": list(map(_column_definition, table.headers)),
            "rows": [
                {"cells": cells, **self._row_object_field(shown)}
                for shown, cells in zip(objects, table.rows, strict=True)
            ],
        }

    def _row_object_field(self, shown: Shown) -> dict[str, Any]:
        match self._include:
            case "None":
                return {}
            case "Object":
                return {"object": shown}
            case _:
                return {"object": only_metadata(shown)}


def _state_values_for_columns(
    cluster: ClusterView, kind: Kind, objects: Sequence[Shown], view: StateAndTime
) -> TableFacts:
    now = present_time(cluster) if view.now is None else view.now
    if not table_needs_cluster_state(kind):
        return TableFacts(now)
    keys = list(map(key_of, objects))
    if view.state is not None:
        return collect_computed_column_values(cluster, view.state, kind, keys, now)
    with cluster.lock:
        if not _needs_log(cluster.state, kind, keys):
            return collect_computed_column_values(cluster, cluster.state, kind, keys, now)
        unlocked = cluster.state.fork(share_pods=False)
    return collect_computed_column_values(cluster, unlocked, kind, keys, now)


def _needs_log(state: State, kind: Kind, keys: Sequence[str]) -> bool:
    groups = {} if kind is NODE else state.groups_of_kind(kind.name)
    return any(needs_life_to_tell(state, groups[key]) for key in keys if key in groups)


def _column_definition(header: Header) -> Mapping[str, Any]:
    return {
        "name": header.name,
        "type": "string",
        "format": "name" if header.name == "Name" else "",
        "description": "",
        "priority": int(header.wide),
    }
