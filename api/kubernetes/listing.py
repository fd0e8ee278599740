"""Lists of objects: label and field selectors, selection and pages.

Source of the field selectors: k8s.io/apimachinery, fields.ParseSelector.
"""

import base64
import binascii
import copy
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import islice
from typing import Any

import msgspec

from ganger.api.errors import bad_value_error
from ganger.domain.admission import label_selectors
from ganger.domain.admission.label_selectors import LabelSelector, SelectorRequirement, matches_labels
from ganger.domain.errors import BadRequest
from ganger.domain.kube.kinds import Kind
from ganger.domain.state.budgets import BudgetCounts
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.worker.cluster import Cluster
from ganger.worker.object_views import Visible, pdb_statuses_of, visible_records_of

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


def list_objects(
    cluster: Cluster,
    selection: Selection,
    *,
    state: State | None = None,
    now: int | None = None,
    limit: int | None = None,
    resume: ContinueToken | None = None,
) -> ListPage:
    """Return one page of the objects that match a selection, from the current or a past state."""
    if now is None:
        now = cluster.clock.now() if state is None else state.at
    after = "" if resume is None else resume.key
    records, counts, position = _snapshot_candidate_records(cluster, selection, state, now, after)
    shown = _selected_manifests(cluster, selection, records, counts)
    if limit is None:
        return ListPage(list(shown), position)
    items = list(islice(shown, limit))
    if next(shown, None) is None:
        return ListPage(items, position)
    last = items[-1]["metadata"]
    key = selection.kind.key_of(last.get("namespace"), last["name"])
    filtered = selection.labels or selection.fields
    return ListPage(
        items, position, ContinueToken(position, key, now), None if filtered else len(records) - limit
    )


def _snapshot_candidate_records(
    cluster: Cluster, selection: Selection, state: State | None, now: int, after: str
) -> tuple[list[Visible], Mapping[str, BudgetCounts], int]:
    """Return copies of the records that may match, their PDB counts, and the log position.

    They are copied so that the scheduler need not wait while their manifests are read.
    """
    if state is not None:
        return *_copy_matching_records(cluster, state, now, selection, after), state.position
    with cluster.lock:
        cluster.refresh()
        return *_copy_matching_records(cluster, None, now, selection, after), cluster.state.position


def _copy_matching_records(
    cluster: Cluster, state: State | None, now: int, selection: Selection, after: str
) -> tuple[list[Visible], Mapping[str, BudgetCounts]]:
    prefix = "" if selection.namespace is None else f"{selection.namespace}/"
    then = state or cluster.state
    records = [
        copy.copy(cluster.record_as_of(record, state, now))
        for key, record in visible_records_of(then, selection.kind.name).items()
        if key > after and key.startswith(prefix) and _may_match_fields(selection.fields, record)
    ]
    records.sort(key=lambda record: record.key)
    return records, pdb_statuses_of(then, selection.kind.name, [record.key for record in records])


def _may_match_fields(fields: FieldSelector, record: Visible) -> bool:
    """Prefilter by name, node and phase: return False if the record cannot match the field selector."""
    for requirement in fields:
        match requirement.key:
            case "metadata.name":
                value: str | None = record.key.rpartition("/")[2]
            case "spec.nodeName" if isinstance(record, Pod):
                value = record.bound_to
            case "status.phase" if isinstance(record, Pod):
                value = record.phase
            case _:
                continue
        if not requirement.test(value):
            return False
    return True


def _selected_manifests(
    cluster: Cluster, selection: Selection, records: list[Visible], counts: Mapping[str, BudgetCounts]
) -> Iterator[dict[str, Any]]:
    for shown in cluster.render_records(records, counts):
        if matches_selection(selection, shown):
            yield shown


# Validation of the parameters of a list or a watch, with Kubernetes' texts.
#
# Source: k8s.io/apimachinery 1.37, ValidateListOptions.
