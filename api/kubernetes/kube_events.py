"""GET of one Kubernetes Event or of a list."""

from collections.abc import Callable
from typing import Any

from ganger.api.errors import MethodNotAllowed
from ganger.api.kubernetes.list_options import check_list
from ganger.api.kubernetes.listing import Continue, ListPage, decode_continue
from ganger.api.kubernetes.reading import GetQuery, ListQuery, body_of, selected_moment
from ganger.api.kubernetes.resource import GROUP_EVENTS, Resource
from ganger.api.kubernetes.selectors import (
    FieldSelector,
    only_value,
    parse_fields,
    parse_labels,
    selects_fields,
)
from ganger.api.queries import check_reached
from ganger.domain.admission.label_selectors import selects
from ganger.domain.describing.kube_events import KubeEvent
from ganger.domain.kube.kinds import not_found
from ganger.history.kube_events import as_core, as_events_k8s_io, events_about, recent_events
from ganger.history.times.moments import Moment
from ganger.worker.cluster import Cluster


def check_events_list(query: ListQuery) -> None:
    """Raise MethodNotAllowed for a watch, Invalid as for other lists."""
    if query.watch:
        raise MethodNotAllowed(
            "Events cannot be watched, since they are computed from the log: list them again"
        )
    check_list(query)


def moment_of(cluster: Cluster, query: GetQuery) -> Moment:
    """The moment up to which `query` selects Events. Raises Expired for the future, BadRequest."""
    if isinstance(query, ListQuery) and query.resume:
        resume = decode_continue(query.resume)
        check_reached(cluster, resume.position, "continue")
        return Moment(resume.position, resume.now)
    exact = isinstance(query, ListQuery) and query.resource_version_match == "Exact"
    selected = selected_moment(cluster, query.at, query.resource_version, exact=exact)
    return selected or Moment(cluster.log.head().position, cluster.clock.now())


def get_event(
    cluster: Cluster, resource: Resource, namespace: str, name: str, then: Moment
) -> dict[str, Any]:
    """The Event as it was at `then`, however old it is. Raises NotFound."""
    for event in events_about(cluster, f"{namespace}/{name.rpartition('.')[0]}", until=then.position):
        if event.name == name:
            return _form(resource)(event)
    raise not_found(resource.kind, name)


def list_events(
    cluster: Cluster, resource: Resource, namespace: str | None, query: ListQuery, then: Moment
) -> dict[str, Any]:
    """An `EventList` as of `then`, by namespace and name: of the last hour, or all of a Pod that the fields
    name. Raises BadRequest."""
    labels = parse_labels(query.label_selector)
    fields = parse_fields(query.field_selector, resource.kind.qualified)
    resume = decode_continue(query.resume) if query.resume else None
    form = _form(resource)
    shown = [
        manifest
        for event in sorted(_candidates(cluster, resource, namespace, fields, then), key=_key)
        if (resume is None or _key(event) > resume.key)
        and namespace in (None, event.namespace)
        and selects(labels, {})
        and selects_fields(fields, manifest := form(event))
    ]
    return body_of(_page(shown, then, query.limit, counted=not (labels or fields)), resource)


def _candidates(
    cluster: Cluster, resource: Resource, namespace: str | None, fields: FieldSelector, then: Moment
) -> list[KubeEvent]:
    """The Events that the fields may select."""
    about = "regarding" if resource is GROUP_EVENTS else "involvedObject"
    name = only_value(fields, f"{about}.name")
    place = namespace or only_value(fields, f"{about}.namespace")
    if name and place:
        return events_about(cluster, f"{place}/{name}", until=then.position)
    return recent_events(cluster, now=then.now, until=then.position)


def _page(shown: list[dict[str, Any]], then: Moment, limit: int, *, counted: bool) -> ListPage:
    if not limit or len(shown) <= limit:
        return ListPage(shown, then.position)
    last = shown[limit - 1]["metadata"]
    resume = Continue(then.position, f"{last['namespace']}/{last['name']}", then.now)
    return ListPage(shown[:limit], then.position, resume, len(shown) - limit if counted else None)


def _form(resource: Resource) -> Callable[[KubeEvent], dict[str, Any]]:
    return as_events_k8s_io if resource is GROUP_EVENTS else as_core


def _key(event: KubeEvent) -> str:
    return f"{event.namespace}/{event.name}"
