"""Lists of objects: selection and pages."""

import base64
import binascii
import copy
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import islice
from typing import Any

import msgspec

from ganger.api.errors import bad_value
from ganger.api.kubernetes.selectors import FieldSelector, selects_fields
from ganger.domain.admission.label_selectors import LabelSelector, selects
from ganger.domain.kube.kinds import Kind
from ganger.domain.state.budgets import Counted
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.worker.cluster import Cluster
from ganger.worker.object_views import Visible, all_visible, counts_of


@dataclass(frozen=True)
class Selection:
    """Objects of a kind; `namespace` None: of all namespaces."""

    kind: Kind
    namespace: str | None = None
    labels: LabelSelector = ()
    fields: FieldSelector = ()


class Continue(msgspec.Struct, frozen=True):
    """Where the next page begins: after `key`, with the objects as of `position` at the time `now` (µs)."""

    position: int
    key: str
    now: int


@dataclass(frozen=True)
class ListPage:
    """Objects by namespace and name as of `position`; `remaining` is None if it is unknown."""

    items: list[dict[str, Any]]
    position: int
    resume: Continue | None = None
    remaining: int | None = None


def is_selected(selection: Selection, shown: Mapping[str, Any]) -> bool:
    """Whether `selection` has the object `shown`, which is of its kind."""
    metadata = shown["metadata"]
    return (
        selection.namespace in (None, metadata.get("namespace"))
        and selects(selection.labels, metadata.get("labels") or {})
        and selects_fields(selection.fields, shown)
    )


def encode_continue(resume: Continue) -> str:
    """The `continue` token for the next page."""
    return base64.urlsafe_b64encode(msgspec.json.encode(resume)).decode().rstrip("=")


def decode_continue(token: str) -> Continue:
    """The inverse of `encode_continue`. Raises BadRequest for any other text."""
    try:
        return msgspec.json.decode(base64.urlsafe_b64decode(token + "=" * (-len(token) % 4)), type=Continue)
    except (binascii.Error, ValueError, msgspec.DecodeError) as error:
        raise bad_value("continue", token, "must be the token of an earlier page") from error


def list_objects(
    cluster: Cluster,
    selection: Selection,
    *,
    state: State | None = None,
    now: int | None = None,
    limit: int | None = None,
    resume: Continue | None = None,
) -> ListPage:
    """A page of the selected objects, now or in `state` at `now`, from `resume` on."""
    if now is None:
        now = cluster.clock.now() if state is None else state.at
    after = "" if resume is None else resume.key
    records, counts, position = _candidates(cluster, selection, state, now, after)
    shown = _selected(cluster, selection, records, counts)
    if limit is None:
        return ListPage(list(shown), position)
    items = list(islice(shown, limit))
    if next(shown, None) is None:
        return ListPage(items, position)
    last = items[-1]["metadata"]
    key = selection.kind.key_of(last.get("namespace"), last["name"])
    filtered = selection.labels or selection.fields
    return ListPage(items, position, Continue(position, key, now), None if filtered else len(records) - limit)


def _candidates(
    cluster: Cluster, selection: Selection, state: State | None, now: int, after: str
) -> tuple[list[Visible], Mapping[str, Counted], int]:
    """Copies of the records that may be selected, their counts, and the position that both are as of.

    Copies, so that the worker need not wait while their manifests are read.
    """
    if state is not None:
        return *_records(cluster, state, now, selection, after), state.position
    with cluster.lock:
        cluster.refresh()
        return *_records(cluster, None, now, selection, after), cluster.state.position


def _records(
    cluster: Cluster, state: State | None, now: int, selection: Selection, after: str
) -> tuple[list[Visible], Mapping[str, Counted]]:
    prefix = "" if selection.namespace is None else f"{selection.namespace}/"
    then = state or cluster.state
    found = [
        copy.copy(cluster.seen(record, state, now))
        for key, record in all_visible(then, selection.kind.name).items()
        if key > after and key.startswith(prefix) and _may_match(selection.fields, record)
    ]
    found.sort(key=lambda record: record.key)
    return found, counts_of(then, selection.kind.name, [record.key for record in found])


def _may_match(fields: FieldSelector, record: Visible) -> bool:
    """False if a field of the record shows that the object is not selected."""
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


def _selected(
    cluster: Cluster, selection: Selection, records: list[Visible], counts: Mapping[str, Counted]
) -> Iterator[dict[str, Any]]:
    for shown in cluster.shown_records(records, counts):
        if is_selected(selection, shown):
            yield shown
