"""Objects of a cluster on a server, through Kubernetes' API."""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from ganger.cli.errors import FromServer
from ganger.cli.source.client import Client, ObjectListResponse, kube_api_path
from ganger.cli.source.objects import ApiObject, RequestResult
from ganger.cli.source.remote_history import fetch_entry_page
from ganger.cli.source.remote_names import resolve_name_on_server
from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.alpha_groups import to_stored_version
from ganger.domain.kube.kinds import CLAIM_KINDS, EVENT, NODE, POD, Kind, kind_of
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.quantities import to_milli, to_whole_units
from ganger.domain.kube.resources import CPU
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.state.labelled_manifests import is_derived_from_labels
from ganger.history.history import EntryPage
from ganger.questions.history_question import HistoryQuestion
from ganger.questions.named_objects import Purpose, ResolvedName
from ganger.questions.notes import warn
from ganger.questions.settings import DEFAULT_NAMESPACE
from ganger.questions.targets import NameQuery
from ganger.tables.printer_columns import CellTable, Header
from ganger.tables.status_words import key_of
from ganger.tables.table_facts import TableFacts, pod_group_row_values, table_needs_cluster_state
lazy from ganger.interpreting.admission.admit import merge_controller_written_fields

_COMPUTED_CONDITIONS = ("PodScheduled", "PodGroupInitiallyScheduled", "CompositePodGroupInitiallyScheduled")
"""Conditions that ganger writes."""
_COMPUTED_PDB_FIELDS = ("disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods")
"""Fields that ganger computes for a PodDisruptionBudget without a status."""


class RemoteObjectReader:
    def __init__(self, url: str, cluster: str, at: str | None = None) -> None:
        self._client = Client(url, cluster)
        self._at = at
        self._has_just_created = False

    @property
    def source(self) -> Client:
        return self._client

    def get_object(self, kind: Kind, namespace: str, name: str) -> ApiObject:
        """The object of this name. Raises FromServer."""
        return self._client.read(kube_api_path(kind, namespace, name), dict, at=self._at)

    def resolve_name(self, target: NameQuery) -> ResolvedName:
        """Return the named object, or the gang or Pod of the named job. Raises FromServer."""
        return resolve_name_on_server(self._client, target, Purpose.OBJECT, self._at)

    def list_objects(self, kind: Kind, namespace: str | None) -> list[ApiObject]:
        """The objects of a kind, of one namespace or all, sorted by namespace and name."""
        listed = self._client.read(kube_api_path(kind, namespace or ""), ObjectListResponse, at=self._at)
        named = {"apiVersion": kind.api_version, "kind": kind.name}
        return sorted(({**named, **item} for item in listed.items), key=key_of)

    def list_if_any(self, kind: Kind, namespace: str) -> list[ApiObject]:
        """Do as `list_objects`, also before the cluster's first event. Only warn if the user may not list."""
        try:
            return self.list_objects(kind, namespace)
        except FromServer as refusal:
            if refusal.reason == "Forbidden":
                warn(f"you may not list {kind.plural}, so ganger ignores those that a job already has")
            elif refusal.reason != "NotFound":
                raise
            return []

    def scheduler_names(self) -> tuple[str, ...] | None:
        """The values of `schedulerName` that the cluster serves; None if the user may not read them."""
        try:
            names = tuple(each["schedulerName"] for each in self._client.config()["profiles"])
        except FromServer as refusal:
            if refusal.reason == "Forbidden":
                return None
            if refusal.reason != "NotFound":  # a cluster begins with its first event
                raise
            names = (DEFAULT_SCHEDULER,)
        return SchedulerConfigured(scheduler_names=names).with_implied_names().scheduler_names

    def objects_and_table(
        self, kind: Kind, namespace: str | None, name: str = ""
    ) -> tuple[Sequence[ApiObject], CellTable]:
        """Fetch the metadata of the named object, or of all, and their `kubectl get` table.

        Raises FromServer.
        """
        answer = self._client.read_table(kube_api_path(kind, namespace or "", name or None), at=self._at)
        rows = sorted(answer.rows, key=lambda row: key_of(row.object))
        headers = tuple(Header(column.name, bool(column.priority)) for column in answer.columns)
        return [row.object for row in rows], CellTable(headers, [row.cells for row in rows])

    def table_facts(self, kind: Kind, shown: ApiObject) -> TableFacts:
        """Fetch the computed values that tables show for an object, such as a node's usage."""
        metadata = shown["metadata"]
        place, name = metadata.get("namespace", ""), metadata["name"]
        explanation = self._client.why(
            kind, place, name, at=self._at, level=int(table_needs_cluster_state(kind))
        )
        return TableFacts(
            parse_rfc3339(explanation.at.time),
            groups={
                key_of(shown): pod_group_row_values(explanation.quorum, explanation.verdict, explanation.lane)
            },
            used={
                name: {
                    each.name: (to_milli if each.name == CPU else to_whole_units)(each.used)
                    for each in explanation.capacity
                }
            },
        )

    def newest_entries(self, ref: Ref, limit: int) -> EntryPage:
        """Fetch the end of an object's history, the newest first. Raises FromServer."""
        return fetch_entry_page(
            self._client, ref, HistoryQuestion(until=self._at, limit=limit, newest_first=True)
        )

    def events(self, kind: Kind, shown: ApiObject) -> list[ApiObject]:
        """The Kubernetes Events about an object, the newest last. Raises FromServer."""
        if not kind.namespaced:
            return []
        metadata = shown["metadata"]
        about = {"kind": kind.name, **{field: metadata[field] for field in ("namespace", "name", "uid")}}
        selector = ",".join(f"involvedObject.{field}={value}" for field, value in about.items())
        path = kube_api_path(EVENT, metadata["namespace"])
        listed = self._client.read(path, ObjectListResponse, at=self._at, fieldSelector=selector)
        return sorted(listed.items, key=lambda event: int(event["metadata"]["resourceVersion"]))

    def apply(self, manifest: Mapping[str, Any], *, namespace: str | None, dry_run: bool) -> RequestResult:
        """Create the object or replace it by the whole manifest.

        Raises FromServer, and BadRequest for a kind that ganger does not know.
        """
        kind = kind_of(manifest)
        manifest = to_stored_version(kind, manifest["apiVersion"].rpartition("/")[2], manifest)
        given = manifest.get("metadata")
        metadata = given if isinstance(given, dict) else {}
        place = str(namespace or metadata.get("namespace") or DEFAULT_NAMESPACE)
        collection_path = kube_api_path(kind, place, api_version=manifest["apiVersion"])
        name = str(metadata.get("name") or "")
        path = kube_api_path(kind, place, name, manifest["apiVersion"])
        query = {"dryRun": "All" if dry_run else None}
        # New objects come in runs, so save the read. A new PodGroup could replace one that labels declare.
        if self._has_just_created and name and kind in (NODE, POD):
            with suppress(FromServer):  # it may exist; any other refusal comes again below
                self._client.request("POST", collection_path, dict, query, manifest)
                return RequestResult(kind, name, "created", self._client.take_warnings())
        before = self._get_if_exists(path) if name else None
        self._has_just_created = before is None
        if before is not None and kind in CLAIM_KINDS:
            manifest = merge_controller_written_fields(manifest, before)
        after = self._client.request(
            "POST" if before is None else "PUT",
            collection_path if before is None else path,
            dict,
            query,
            manifest,
        )
        same = before is not None and _without_computed_fields(after) == _without_computed_fields(before)
        change = "created" if before is None else "unchanged" if same else "configured"
        return RequestResult(kind, after["metadata"]["name"], change, self._client.take_warnings())

    def delete(
        self,
        targets: Iterable[tuple[Kind, str, str]],
        *,
        grace: int | None,
        ignore_not_found: bool,
        dry_run: bool,
    ) -> list[RequestResult]:
        """Delete objects, given as kind, namespace and name, one by one. Raises FromServer."""
        changes = []
        for kind, namespace, name in targets:
            try:
                query = {
                    "gracePeriodSeconds": None if grace is None else str(grace),
                    "dryRun": "All" if dry_run else None,
                }
                answer = self._client.request("DELETE", kube_api_path(kind, namespace, name), dict, query)
            except FromServer as refusal:
                if ignore_not_found and refusal.reason == "NotFound":
                    continue
                raise
            change = "deleted" if answer.get("kind") == "Status" else "terminating"
            warnings = self._client.take_warnings()
            if warnings and is_derived_from_labels(answer):
                change = "unchanged"
            changes.append(RequestResult(kind, name, change, warnings))
        return changes

    def _get_if_exists(self, path: str) -> ApiObject | None:
        try:
            return self._client.read(path, dict)
        except FromServer as refusal:
            if refusal.reason == "NotFound":
                return None
            raise


def _without_computed_fields(shown: ApiObject) -> ApiObject:
    """Return an API object without the fields that ganger computes, since dry-run responses lack them."""
    metadata = {name: value for name, value in shown["metadata"].items() if name != "resourceVersion"}
    status = dict(shown.get("status") or {})
    status.pop("nominatedNodeName", None)
    for field in _COMPUTED_PDB_FIELDS:
        status.pop(field, None)
    found = [
        each for each in status.pop("conditions", None) or () if each["type"] not in _COMPUTED_CONDITIONS
    ]
    return {**shown, "metadata": metadata, "status": {**status, "conditions": found}}
