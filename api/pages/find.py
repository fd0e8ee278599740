"""The search field of the pages, and the list of clusters."""

from typing import Annotated, Final

from fastapi import APIRouter, Query, Request
from fastapi.responses import RedirectResponse, Response

from ganger.api.access import user_access_of
from ganger.api.clusters import AllClusters
from ganger.api.concurrency_limits import ConcurrencyLimit, concurrency_limits_of
from ganger.api.pages.address import exact_time
from ganger.api.pages.frame import At, PageFrame, PageRoute, render_stateless_page
from ganger.api.pages.links import ROOT, Links, first_page_of_cluster
from ganger.api.served_cluster import ExistingCluster
from ganger.api.subjects import make_name_resolver
from ganger.api.tenants.answers import make_visibility_predicate
from ganger.api.url_parameters import state_as_of
from ganger.domain.errors import Forbidden, NotFound
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.state.snapshots.codec import copy_state
from ganger.domain.state.state import State
from ganger.history.lookup.partial_names import objects_with_similar_name
from ganger.history.lookup.search import search_objects, to_search_result
from ganger.history.times.moments import is_relative_time
from ganger.history.times.written_times import AGE, is_age_or_written_time
from ganger.questions.errors import WrongUse
from ganger.questions.named_objects import Purpose
from ganger.questions.targets import NameQuery
from ganger.store.catalog import stream_names, stream_summaries
from ganger.worker.cluster_view import ClusterView

MAX_RESULTS: Final = 50

_NO_NAMESPACE: Final = "-"
"""No namespace has this name, so the search prefers none."""

SearchText = Annotated[str, Query(alias="object", max_length=500)]


class _SearchRoute(PageRoute):
    """A page route with a concurrency limit, since a search may read the manifests of all Pods."""

    def concurrency_limit_for(self, request: Request) -> ConcurrencyLimit | None:
        return concurrency_limits_of(request).lists


router = APIRouter(prefix=ROOT, include_in_schema=False, route_class=_SearchRoute)


@router.get("/clusters")
def all_clusters(request: Request, clusters: AllClusters, at: At = None) -> Response:
    """The clusters of the store. None of them is opened."""
    allowed = [
        each
        for each in stream_summaries(clusters.store)
        if user_access_of(request).can_access_cluster(each.name)
    ]
    rows = [(each, rfc3339(each.newest_at_us)) for each in allowed]
    return render_stateless_page(request, "clusters.html", at, title="Clusters", rows=rows)


@router.get("/find")
def find(request: Request, served: ExistingCluster, text: SearchText = "", at: At = None) -> Response:
    """Redirect to the object, moment or cluster in the search field, or list what the text may mean."""
    cluster = served.cluster
    name, moment = _split_name_and_moment(cluster, text.split(), at)
    at = at if moment is None else moment or None
    links = Links(request, at)
    if not name:
        return RedirectResponse(links.to())
    with state_as_of(cluster, at) as (current, now):
        state = copy_state(current)  # the scheduler must not wait for a search
    sees = make_visibility_predicate(request)
    if (named := _resolve_whole_name(request, cluster, state, name)) is not None:
        results = [to_search_result(cluster, state, named)]
    else:
        results = search_objects(cluster, state, name, limit=MAX_RESULTS + 1, sees=sees)
    allowed = filter(user_access_of(request).can_access_cluster, stream_names(cluster.log.store))
    clusters = [each for each in allowed if name in each.lower()]
    if len(results) == 1 and not clusters:
        subject = results[0].subject
        if results[0].presence != "created later":
            return RedirectResponse(links.of(subject))
        if position := _find_creation_within_minute(cluster, subject, now):
            return RedirectResponse(links.of(subject, at=position))
    if len(clusters) == 1 and not results:
        own_moment = at if clusters[0] == cluster.log.stream else None
        return RedirectResponse(first_page_of_cluster(clusters[0], moment or own_moment))
    if _is_moment(name) and not (results or clusters):
        return RedirectResponse(links.to(at=name))
    if moment is not None:
        return RedirectResponse(links.to("/find", object=name))
    page = PageFrame(request, served.cluster, at, state, now)
    page.carry_parameters_into_links("object")
    page.add_unredacted_values(searched=name)
    return page.render(
        "find.html",
        title="Find",
        results=results[:MAX_RESULTS],
        more=len(results) > MAX_RESULTS,
        clusters=clusters,
        similar=[]
        if results or clusters
        else objects_with_similar_name(state, name.rpartition("/")[2], sees),
    )


def _resolve_whole_name(request: Request, cluster: ClusterView, state: State, text: str) -> Ref | None:
    """Return what the command would take for a whole name; None if the page must list what it may mean."""
    resolver = make_name_resolver(request, cluster, Purpose.HISTORY, lambda: state)
    try:
        resolved = resolver.resolve(NameQuery((text,), _NO_NAMESPACE, only=False))
    except NotFound, Forbidden, WrongUse:
        return None
    return resolved.ref if resolved.has_whole_name(text.rpartition("/")[2]) else None


def _find_creation_within_minute(cluster: ClusterView, subject: str, now: int) -> int | None:
    """Return the log position of the object's creation, if that is within a minute after `now`; else None.

    Pages show times without seconds, so a copied time can be up to a minute too early.
    """
    created = next(cluster.log.history(subject, limit=1)).at
    return cluster.log.position_at(created) if now < created < now + 60 * SECOND else None


def _is_moment(text: str) -> bool:
    return is_age_or_written_time(text) or not is_relative_time(text)


def _split_name_and_moment(cluster: ClusterView, words: list[str], at: str | None) -> tuple[str, str | None]:
    """Split search words into an object name (may be empty) and an `exact_time` (may be None).

    `job llama` becomes `job/llama`. A lone word such as `42` or `monday`, or an age without a minus such as
    `3d`, counts as part of the name.
    """
    if len(words) == 1 and words[0].isalnum():
        return words[0].lower(), None
    for name, rest in (([], words), (words[:1], words[1:]), (words[:2], words[2:]), (words[-1:], words[:-1])):
        text = " ".join(rest).removeprefix("at ")
        may_be_name = AGE.fullmatch(text) is not None and not text.startswith("-")
        if _is_moment(text) and not may_be_name:
            return "/".join(name).lower(), exact_time(cluster, "at", text, at)
    return "/".join(words).lower(), None
