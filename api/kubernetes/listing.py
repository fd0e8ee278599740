"""Lists of objects: label and field selectors, selection and pages.

Source of the field selectors: k8s.io/apimachinery, fields.ParseSelector.
"""

import base64
import binascii
import copy
import re
from bisect import bisect_right
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass
from functools import partial
from itertools import islice
from operator import attrgetter, itemgetter
from typing import Any

import msgspec

from ganger.api.errors import bad_value_error
from ganger.api.kubernetes.list_cache import Candidates, ListCache, Values
from ganger.domain.errors import BadRequest
from ganger.domain.kube.kinds import Kind
from ganger.domain.objects import NodeRecord, Pod
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import MANIFESTS_AT_A_TIME
from ganger.history.times.present import present_time
from ganger.interpreting.admission import label_selectors
from ganger.interpreting.admission.label_selectors import LabelSelector, SelectorRequirement, matches_labels
from ganger.store.log_reader import PAGE
from ganger.store.page_size import split_into_pages, take_page
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import (
    BuiltInObject,
    Visible,
    pdb_statuses_of,
    shown_nominated_node,
    visible_records_of,
)

FieldSelector = tuple[SelectorRequirement, ...]

_FIELD = re.compile(r"(?P<key>[^\s!=]+?)(?P<operator>==|!=|=)(?P<value>.*)")

_COMMON_FIELDS = ("metadata.name", "metadata.namespace")
_REFERENCE = ("kind", "namespace", "name", "uid", "apiVersion", "resourceVersion", "fieldPath")
_FIELDS = {
    "Pod": (
        *_COMMON_FIELDS,
        "spec.nodeName",
        "spec.schedulerName",
        "spec.restartPolicy",
        "status.phase",
        "status.nominatedNodeName",
    ),
    "Node": ("metadata.name", "spec.unschedulable"),
    "ResourceSlice.resource.k8s.io": ("metadata.name", "spec.driver", "spec.nodeName", "spec.pool.name"),
    "Event": (
        *_COMMON_FIELDS,
        *(f"involvedObject.{field}" for field in _REFERENCE),
        "reason",
        "reportingComponent",
        "source",
        "type",
    ),
    "Event.events.k8s.io": (
        *_COMMON_FIELDS,
        *(f"regarding.{field}" for field in _REFERENCE),
        "reason",
        "reportingController",
        "type",
    ),
}

OWNER_UIDS = "metadata.ownerReferences.uid"
"""A field for the server's own selections: the uids of all owners, with spaces between them."""

_LABELS = "metadata.labels"
_KEY = attrgetter("key")

_DEFAULTS = {"spec.unschedulable": "false"}
_FIELD_ALIASES = {"source": "reportingComponent"}
"""Fields whose value is that of another one: an Event of the newer API has no source."""


def parse_label_selector(text: str) -> LabelSelector:
    """The label selector in `text`; an empty one selects everything. Raises BadRequest."""
    try:
        return label_selectors.parse_label_selector(text)
    except ValueError as error:
        raise bad_value_error("labelSelector", text, str(error)) from error


def parse_field_selector(text: str, kind: str) -> FieldSelector:
    """The field selector in `text` for objects of `kind` (`Pod`, `Event.events.k8s.io`).

    Raises BadRequest, also for unknown fields.
    """
    return tuple(_parse_field_requirement(part, text, kind) for part in text.split(",") if part)


def matches_field_selector(selector: FieldSelector, manifest: Mapping[str, Any]) -> bool:
    """Whether the fields of `manifest` meet every requirement; a missing field counts as empty."""
    return all(requirement.test(_field_value_as_text(manifest, requirement.key)) for requirement in selector)


def required_field_value(selector: FieldSelector, key: str) -> str | None:
    """Return the one value that a field selector requires for a field; None if it requires none."""
    return next((each.only for each in selector if each.key == key and each.only is not None), None)


def _parse_field_requirement(part: str, text: str, kind: str) -> SelectorRequirement:
    match = _FIELD.fullmatch(part.strip())
    if match is None:
        raise bad_value_error("fieldSelector", text, f"invalid selector: {part!r}; can't understand {part!r}")
    key, value, wanted = match["key"], match["value"], match["operator"] != "!="
    known = _FIELDS.get(kind, _COMMON_FIELDS)
    if key not in known:
        raise BadRequest(f"field label not supported: {key} (it is one of {', '.join(known)})")
    return SelectorRequirement(
        key, lambda found: ((found or "") == value) == wanted, value if wanted else None
    )


def _field_value_as_text(manifest: Mapping[str, Any], path: str) -> str:
    if path == OWNER_UIDS:
        return " ".join(str(each.get("uid")) for each in manifest["metadata"].get("ownerReferences") or ())
    value: Any = manifest
    for name in _FIELD_ALIASES.get(path, path).split("."):
        value = value.get(name) if isinstance(value, Mapping) else None
    if value is None:
        return _DEFAULTS.get(path, "")
    return str(value).lower() if isinstance(value, bool) else str(value)


@dataclass(frozen=True)
class Selection:
    """The objects that a list request selects: kind, namespace (None: all), labels and fields."""

    kind: Kind
    namespace: str | None = None
    labels: LabelSelector = ()
    fields: FieldSelector = ()


class ContinueToken(msgspec.Struct, frozen=True):
    """A list's pagination cursor: the last key sent, and the first page's log position and time (µs)."""

    position: int
    key: str
    now: int


@dataclass(frozen=True)
class ListPage:
    """One page of a list at a log position, sorted by key. `remaining` counts later items, if known."""

    items: list[dict[str, Any]]
    position: int
    resume: ContinueToken | None = None
    remaining: int | None = None


def matches_selection(selection: Selection, shown: Mapping[str, Any]) -> bool:
    """Return whether the manifest `shown` matches the namespace and both selectors."""
    metadata = shown["metadata"]
    return (
        selection.namespace in (None, metadata.get("namespace"))
        and matches_labels(selection.labels, metadata.get("labels") or {})
        and matches_field_selector(selection.fields, shown)
    )


def encode_continue_token(resume: ContinueToken) -> str:
    return base64.urlsafe_b64encode(msgspec.json.encode(resume)).decode().rstrip("=")


def decode_continue_token(token: str) -> ContinueToken:
    """Decode a list's `continue` token. Raises BadRequest if it is malformed."""
    try:
        return msgspec.json.decode(
            base64.urlsafe_b64decode(token + "=" * (-len(token) % 4)), type=ContinueToken
        )
    except (binascii.Error, ValueError, msgspec.DecodeError) as error:
        raise bad_value_error("continue", token, "must be the token of an earlier page") from error


class Lister:
    """Lists the objects of one selection in two steps.

    First it copies the records that may match, so that the scheduler need not wait while manifests are read.
    Then it renders the records of a page, and tests the whole selection. To render is slow. So the first step
    tests each value that the State has, and each value that an earlier list has read from the same manifest.
    """

    def __init__(self, cluster: ClusterView, selection: Selection, cache: ListCache) -> None:
        self._cluster = cluster
        self._selection = selection
        self._remembered = cache.selected_values

    def copy_candidates(
        self, state: State | None, now: int | None, *, state_if_more_than: int | None = None
    ) -> Candidates:
        """Copy the records that may match, from a past `state` or else from the current State.

        If there are more than `state_if_more_than`, the result also has a State that does not change.
        """
        cluster, kind = self._cluster, self._selection.kind
        if now is None:
            now = present_time(cluster) if state is None else state.at
        with cluster.lock if state is None else nullcontext():
            if state is None:
                cluster.refresh()
            then = state or cluster.state
            records = [copy.copy(cluster.record_as_of(each, then, now)) for each in self._preselect(then)]
            counts = pdb_statuses_of(then, kind.name, [record.key for record in records])
            kept = None
            if state_if_more_than is not None and len(records) > state_if_more_than:
                kept = state or then.fork(share_pods=False)
            position = then.position
        records.sort(key=_KEY)
        return Candidates(records, counts, position, now, kept)

    def page(self, candidates: Candidates, *, after: str = "", limit: int | None = None) -> ListPage:
        """Return the first `limit` matching objects whose keys follow `after`; fewer if they fill a page."""
        selection, position = self._selection, candidates.position
        start = bisect_right(candidates.records, after, key=_KEY)
        shown = self._matching_objects(candidates, start, limit)
        items = [manifest for manifest, _ in take_page(islice(shown, limit), itemgetter(1))]
        if not items:
            return ListPage(items, position)
        last = items[-1]["metadata"]
        key = selection.kind.key_of(last.get("namespace"), last["name"])
        is_filtered = bool(selection.labels or selection.fields)
        remaining = None if is_filtered else len(candidates.records) - start - len(items)
        if remaining == 0 or (remaining is None and next(shown, None) is None):
            return ListPage(items, position)
        return ListPage(items, position, ContinueToken(position, key, candidates.now), remaining)

    def pages[T](
        self, candidates: Candidates, convert: Callable[[ListPage], T], after: str = ""
    ) -> Iterator[T]:
        """Yield all pages after a key, converted. Between two pages, it holds no manifest."""
        while True:
            page = self.page(candidates, after=after)
            resume, converted = page.resume, convert(page)
            del page
            yield converted
            if resume is None:
                return
            after = resume.key

    def _preselect(self, state: State) -> list[Visible]:
        selection = self._selection
        prefix = "" if selection.namespace is None else f"{selection.namespace}/"
        every = visible_records_of(state, selection.kind.name)
        records = [record for key, record in every.items() if key.startswith(prefix)]
        for requirement in selection.fields:
            records = [each for each in records if self._may_match_field(each, requirement)]
        if selection.labels:
            records = [each for each in records if self._may_match_labels(state, each)]
        return records

    def _may_match_field(self, record: Visible, requirement: SelectorRequirement) -> bool:
        value = _field_in_record(record, requirement.key)
        if value is not None:
            return requirement.test(value)
        values = self._remembered.get(self._version_of(record, requirement.key))
        return values is None or requirement.test(values[requirement.key])

    def _may_match_labels(self, state: State, record: Visible) -> bool:
        labels: Values | None
        if isinstance(record, Pod):
            labels = dict(record.labels)
        elif isinstance(record, NodeRecord):
            labels = state.nodes.facts(record.key).labels
        else:
            labels = self._remembered.get(self._version_of(record, _LABELS))
        return labels is None or matches_labels(self._selection.labels, labels)

    def _matching_objects(
        self, candidates: Candidates, start: int, limit: int | None
    ) -> Iterator[tuple[dict[str, Any], int]]:
        """Render the records from `start` on, and yield each matching object with its size in the log."""
        for run, sizes in self._runs_of_records(candidates.records, start, limit):
            for page in split_into_pages(run, partial(_size_in, sizes)):
                rendered = self._cluster.render_records(page, candidates.counts)
                for record, shown in zip(page, rendered, strict=True):
                    self._remember_selected_values(record, shown)
                    if matches_selection(self._selection, shown):
                        yield shown, _size_in(sizes, record)

    def _runs_of_records(
        self, records: Sequence[Visible], start: int, limit: int | None
    ) -> Iterator[tuple[Sequence[Visible], Mapping[int, int]]]:
        """Yield records with their manifests' sizes. One more than `limit` mostly shows if a page follows."""
        length = MANIFESTS_AT_A_TIME if limit is None else min(limit + 1, PAGE)
        while run := records[start : start + length]:
            stored = (each.manifest for each in run if not isinstance(each, BuiltInObject))
            yield run, self._cluster.log.line_sizes(stored)
            start, length = start + length, MANIFESTS_AT_A_TIME

    def _remember_selected_values(self, record: Visible, shown: Mapping[str, Any]) -> None:
        if self._selection.labels and not isinstance(record, Pod | NodeRecord):
            self._remembered.put(self._version_of(record, _LABELS), shown["metadata"].get("labels") or {})
        for requirement in self._selection.fields:
            field = requirement.key
            if _field_in_record(record, field) is None:
                self._remembered.put(
                    self._version_of(record, field), {field: _field_value_as_text(shown, field)}
                )

    def _version_of(self, record: Visible, field: str) -> Hashable:
        """Return the key under which the value of a field is remembered until the object changes."""
        manifest = record.key if isinstance(record, BuiltInObject) else record.manifest
        return self._cluster.log, manifest, record.revision, field


def _size_in(sizes: Mapping[int, int], record: Visible) -> int:
    return 0 if isinstance(record, BuiltInObject) else sizes[record.manifest]


def _field_in_record(record: Visible, field: str) -> str | None:
    """Return the value of a field as the rendered object has it; None if only its manifest can tell."""
    match field:
        case "metadata.name":
            return record.key.rpartition("/")[2]
        case "metadata.namespace" if "/" in record.key:
            return record.key.partition("/")[0]
        case "spec.nodeName" if isinstance(record, Pod):
            return record.bound_to or ""
        case "status.phase" if isinstance(record, Pod):
            return record.phase
        case "status.nominatedNodeName" if isinstance(record, Pod):
            return shown_nominated_node(record) or ""
        case _:
            return None
