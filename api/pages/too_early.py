"""The answer to the page of an object at a time before the log has that object."""

from typing import NamedTuple

from fastapi import Request

from ganger.api.pages.formatting import format_url_time
from ganger.api.url_parameters import state_as_of
from ganger.domain.errors import NotFound
from ganger.domain.kube.kinds import find_kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.history.excerpt import Excerpt
from ganger.history.group_origins import GroupOrigins
from ganger.history.lookup.named_jobs import JobFinder
from ganger.history.lookup.recorded_kinds import find_recorded_kind
from ganger.history.timeline import resolve_logged_kind_and_key
from ganger.worker.cluster_view import ClusterView

_USUAL_DELAY_US = 60 * SECOND
"""An object that the log has within this time is there from its creation."""


class FirstMoment(NamedTuple):
    """When an object was created, and from when the log has it, which `is_late` if that is much later."""

    title: str
    created: str
    logged: str
    is_late: bool


class TooEarly(NotFound):
    def __init__(self, first: FirstMoment) -> None:
        super().__init__(f"the log has {first.title} only from {first.logged}")
        self.first = first


def find_too_early(request: Request, cluster: ClusterView, at: str) -> TooEarly | None:
    """Return the error if the exact moment `at` precedes the object of the request's path. It can block."""
    try:
        ref = _object_of_path(cluster, **request.path_params)
    except NotFound:  # it never existed, as the page's own error says
        return None
    lives = Excerpt(cluster, ref).object_lifetimes
    life = next((each for each in lives if each.events), None)
    if life is None:
        return None
    event, cut = life.events[0], cluster.log.head_before_start()
    position, logged = max(event.position, cut.position), max(event.at, cut.at)
    is_early = int(at) < position if at.isdecimal() else parse_rfc3339(at) < logged
    if not is_early:
        return None
    created = life.created or event.at
    title = f"{GroupOrigins(cluster).kind_of(ref.subject)} {ref.key}"
    is_late = logged - created > _USUAL_DELAY_US
    return TooEarly(FirstMoment(title, rfc3339(created), format_url_time(logged), is_late))


def _object_of_path(cluster: ClusterView, kind: str, name: str, namespace: str = "") -> Ref:
    """Return the object or job that a path means at the end of the log. Raises NotFound."""
    if known := find_recorded_kind(kind) or find_kind(kind):
        logged, key = resolve_logged_kind_and_key(cluster, known, known.key_of(namespace, name))
        return Ref.parse(f"{logged.name}/{key}")
    with state_as_of(cluster, None) as (state, _):
        job = JobFinder(cluster, state, namespace, only=True).find_in_namespace(kind, name)
    return job if isinstance(job, Ref) else Ref.parse(job[0].subject)
