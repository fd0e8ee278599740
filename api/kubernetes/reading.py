"""GET of one object or of a list, and the validation of the parameters of a list or a watch.

Source of the rules and their texts: k8s.io/apimachinery 1.37, ValidateListOptions.
"""

from collections.abc import Hashable
from functools import partial
from typing import Any, Final, NamedTuple

from pydantic import BaseModel, Field

from ganger.api.errors import bad_value_error
from ganger.api.kubernetes.list_cache import Candidates
from ganger.api.kubernetes.listing import (
    Lister,
    ListPage,
    Selection,
    decode_continue_token,
    encode_continue_token,
    parse_field_selector,
    parse_label_selector,
)
from ganger.api.kubernetes.resource import Resource
from ganger.api.served_cluster import ServedCluster
from ganger.api.url_parameters import AT_HELP, MAX_INT64, check_not_future, parse_moment
from ganger.domain.errors import BadRequest, FieldError
from ganger.domain.kube.kinds import Kind, not_found_error
from ganger.domain.state.state import State
from ganger.history.times.moments import Moment
from ganger.history.times.present import present_time
from ganger.interpreting.admission import faults
from ganger.store.log_reader import MAX_POSITION
from ganger.worker.cluster_view import ClusterView

_EXACT: Final = "Exact"

_NOT_OLDER_THAN: Final = "NotOlderThan"

_OPTIONS: Final = Kind(
    name="ListOptions", group="meta.k8s.io", versions=("v1",), plural="listoptions", short=()
)


class Selectors(BaseModel):
    """The selectors of a list."""

    label_selector: str = Field("", alias="labelSelector")
    field_selector: str = Field("", alias="fieldSelector")


class GetQuery(BaseModel):
    """The parameters of a GET of one object."""

    at: str | None = Field(None, description=AT_HELP)
    resource_version: str | None = Field(
        None, alias="resourceVersion", description="the answer is as of this position or a later one"
    )


class ListQuery(GetQuery, Selectors):
    """The parameters of a GET of a list."""

    resource_version_match: str | None = Field(
        None, alias="resourceVersionMatch", description="`Exact`: as of that position; else `NotOlderThan`"
    )
    limit: int = Field(0, ge=0, le=MAX_INT64, description="the maximum number of items; 0 for all")
    resume: str = Field("", alias="continue", description="the token of the previous page")
    watch: bool = Field(False, description="follow the list: a line of JSON for each change")
    allow_watch_bookmarks: bool = Field(
        False, alias="allowWatchBookmarks", description="also send bookmarks: positions without a change"
    )
    send_initial_events: bool | None = Field(
        None, alias="sendInitialEvents", description="begin a watch with all objects, then a bookmark"
    )
    timeout_seconds: int = Field(
        0, alias="timeoutSeconds", ge=0, le=MAX_INT64, description="a watch ends after this time"
    )


class StateAndTime(NamedTuple):
    """The cluster State and time (microseconds) that a request reads; both None for the present."""

    state: State | None = None
    now: int | None = None


class OpenList(NamedTuple):
    """The `page` that a request begins with, and all that is needed to read further pages."""

    lister: Lister
    candidates: Candidates
    page: ListPage
    view: StateAndTime


def resolve_state_and_time(cluster: ClusterView, query: GetQuery) -> StateAndTime:
    """Return the State and time that a GET selects. Raises BadRequest, or Expired for a future version."""
    exact = isinstance(query, ListQuery) and query.resource_version_match == "Exact"
    then = requested_moment(cluster, query.at, query.resource_version, exact=exact)
    return StateAndTime() if then is None else StateAndTime(cluster.state_at(then.position), then.now)


def get_object(
    cluster: ClusterView, resource: Resource, namespace: str | None, name: str, view: StateAndTime
) -> dict[str, Any]:
    """Return an object's manifest, from the current or a past State. Raises NotFound."""
    kind, key = resource.kind, resource.kind.key_of(namespace, name)
    if view.state is not None:
        shown = cluster.get_object(kind, key, view.state, view.now)
    else:
        with cluster.lock:
            cluster.refresh()
            shown = cluster.get_object(kind, key, now=present_time(cluster))
    if shown is None:
        raise not_found_error(kind, name)
    return resource.from_stored(shown)


def read_list_page(
    served: ServedCluster, resource: Resource, namespace: str | None, query: ListQuery, *, needs_state: bool
) -> OpenList:
    """Read one page of a list. Raises BadRequest or Expired.

    With `needs_state`, a page that is not about the present comes with its State. The objects of a paged list
    are kept until its last page, since the State of the first page would have to be folded again.
    """
    cluster, kept = served.cluster, served.lists.paged_objects
    lister = Lister(cluster, parse_selection(resource, namespace, query), served.lists)
    limit = query.limit or None
    key_at = partial(paged_list_key, cluster, resource, namespace, query)
    if query.resume:
        resume = decode_continue_token(query.resume)
        is_pruned = resume.position < cluster.log.position_before_start()
        candidates = None if is_pruned else kept.get(key_at(resume.position, resume.now))
        if candidates is None or (needs_state and candidates.state is None):
            state = cluster.state_at(resume.position)
            candidates = lister.copy_candidates(state, resume.now)._replace(
                state=state if needs_state else None
            )
        page = lister.page(candidates, after=resume.key, limit=limit)
        view = StateAndTime(candidates.state, resume.now)
    else:
        view = resolve_state_and_time(cluster, query)
        candidates = lister.copy_candidates(*view, state_if_more_than=limit if needs_state else None)
        page = lister.page(candidates, limit=limit)
    key = key_at(candidates.position, candidates.now)
    if page.resume is None or limit is None:
        kept.discard(key)
    else:
        kept.put(key, candidates)
    return OpenList(lister, candidates, page, view)


def paged_list_key(
    cluster: ClusterView, resource: Resource, namespace: str | None, query: Selectors, position: int, now: int
) -> Hashable:
    """Return what the pages of one list have in common. A token can come back with any path and selectors."""
    selectors = query.label_selector, query.field_selector
    return cluster.log, resource.kind.qualified_name, namespace, selectors, position, now


def parse_selection(resource: Resource, namespace: str | None, query: Selectors) -> Selection:
    """Parse the label and field selectors of `query`. Raises BadRequest."""
    return Selection(
        kind=resource.kind,
        namespace=namespace,
        labels=parse_label_selector(query.label_selector),
        fields=parse_field_selector(query.field_selector, resource.kind.qualified_name),
    )


def page_to_list_body(page: ListPage, resource: Resource) -> dict[str, Any]:
    return {
        "kind": f"{resource.kind.name}List",
        "apiVersion": resource.api_version,
        "metadata": _list_metadata(page),
        "items": [resource.from_stored(manifest) for manifest in page.items],
    }


def requested_moment(
    cluster: ClusterView, at: str | None, version: str | None, *, exact: bool = False
) -> Moment | None:
    """Return the past moment that `at` or an exact resourceVersion selects; None for the present.

    Raises BadRequest, or Expired if the resourceVersion is in the future.
    """
    if at is not None:
        if version not in (None, "", "0"):
            raise bad_value_error("at", at, "cannot be used together with resourceVersion")
        return parse_moment(cluster, at)
    if version in (None, "", "0"):
        return None
    assert version is not None
    position = parse_resource_version(version)
    if exact:
        return parse_moment(cluster, version)._replace(position=position)  # a watch can resume anywhere
    check_not_future(cluster, position, "resourceVersion")
    return None


def parse_resource_version(text: str) -> int:
    """Parse a resourceVersion as a log position. Raises BadRequest if it is not a number."""
    if not (text.isascii() and text.isdecimal()) or len(text) > len(str(MAX_POSITION)):
        raise bad_value_error("resourceVersion", text, "must be a position of the event log")
    return int(text)


def _list_metadata(page: ListPage) -> dict[str, Any]:
    metadata: dict[str, Any] = {"resourceVersion": str(page.position)}
    if page.resume is not None:
        metadata["continue"] = encode_continue_token(page.resume)
    if page.remaining is not None:
        metadata["remainingItemCount"] = page.remaining
    return metadata


def validate_list_options(query: ListQuery) -> None:
    """Raise Invalid or BadRequest if a list request has a forbidden combination of query parameters."""
    errors = []
    if match := query.resource_version_match:
        if not query.resource_version:
            errors.append(
                _version_match_error("resourceVersionMatch is forbidden unless resourceVersion is provided")
            )
        if query.resume:
            errors.append(_version_match_error("resourceVersionMatch is forbidden when continue is provided"))
        if match not in (_EXACT, _NOT_OLDER_THAN):
            errors.append(faults.not_supported("resourceVersionMatch", match, [_EXACT, _NOT_OLDER_THAN, ""]))
        if match == _EXACT and query.resource_version == "0":
            errors.append(
                _version_match_error('resourceVersionMatch "exact" is forbidden for resourceVersion "0"')
            )
    if query.send_initial_events is not None:
        errors.append(faults.forbidden("sendInitialEvents", "sendInitialEvents is forbidden for list"))
    _raise_if_invalid(errors)
    if query.resume and query.resource_version not in (None, "", "0"):
        raise BadRequest("specifying resource version is not allowed when using continue")


def validate_watch_options(query: ListQuery) -> None:
    """Raise Invalid for a forbidden combination of watch parameters, BadRequest for `at` or `continue`."""
    if query.at is not None:
        raise bad_value_error("at", query.at, "a watch cannot show the past: use resourceVersion")
    if query.resume:
        raise bad_value_error("continue", query.resume, "a watch has no pages: use resourceVersion")
    errors = []
    match = query.resource_version_match or ""
    if query.send_initial_events is not None and match != _NOT_OLDER_THAN:
        errors.append(
            _version_match_error(
                f"sendInitialEvents requires setting resourceVersionMatch to {_NOT_OLDER_THAN}"
            )
        )
    if match and query.send_initial_events is None:
        errors.append(
            _version_match_error(
                "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided"
            )
        )
    if match and match != _NOT_OLDER_THAN:
        errors.append(faults.not_supported("resourceVersionMatch", match, [_NOT_OLDER_THAN]))
    _raise_if_invalid(errors)


def _version_match_error(detail: str) -> FieldError:
    return faults.forbidden("resourceVersionMatch", detail)


def _raise_if_invalid(errors: list[FieldError]) -> None:
    if errors:
        raise faults.invalid_object_error(_OPTIONS, "", errors)
