"""The routes of the pages, under `/ui`."""

from collections.abc import Iterable
from functools import partial
from itertools import groupby
from typing import Annotated, Any, Final

import msgspec
from fastapi import APIRouter, Query, Request
from fastapi.responses import RedirectResponse, Response
from pydantic import BaseModel, Field

from ganger.api.access import CLUSTER_KEY, user_access_of
from ganger.api.clusters import AllClusters
from ganger.api.concurrency_limits import has_disconnected
from ganger.api.errors import bad_value_error
from ganger.api.pages import (
    decisions,
    event,
    find,
    log,
    operations,
    quota,
    report,
    report_csv,
    static_files,
    would_help,
)
from ganger.api.pages.frame import At, PageFrame, page_router
from ganger.api.pages.gantt import render_gantt_part
from ganger.api.pages.job_list import ORDERS, JobListPage, JobsQuery
from ganger.api.pages.key_figures import (
    KeyFigure,
    describe_job_size,
    ended_pod_figures,
    life_figures,
)
from ganger.api.pages.links import Links
from ganger.api.pages.lists import LISTED_KINDS, list_gangs, list_pods, paginate_members
from ganger.api.pages.manifest import find_manifest
from ganger.api.pages.node_map import render_map_part
from ganger.api.pages.nodes import NodesQuery, nodes_page
from ganger.api.pages.paging import validate_sort
from ganger.api.pages.slider import render_timeline_part
from ganger.api.pages.story import render_story_part
from ganger.api.pages.templating import LATER_MARKER, stream_page_parts
from ganger.api.pages.would_help import remedies_template_values, render_remedies_part, template_of_search
from ganger.api.served_cluster import ExistingCluster, ServedCluster
from ganger.api.subjects import find_job_for_path, parse_history_kind, parse_path_kind
from ganger.api.suggestions import cluster_prefix_of
from ganger.api.tenants.answers import make_visibility_predicate
from ganger.api.url_parameters import copy_of_state_as_of, parse_moment, state_as_of, state_for_user
from ganger.audit.story.job_in_time import gang_timeline_of
from ganger.audit.story.past_job import PastJob
from ganger.domain.errors import NotFound
from ganger.domain.kube import wording
from ganger.domain.kube.kinds import (
    COMPOSITE_POD_GROUP,
    NODE,
    POD,
    POD_GROUP,
    WORKLOAD,
    Kind,
    find_kind,
    not_found_error,
)
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.kube.wording import nearest_name
from ganger.history.excerpt import Excerpt, ExcerptBound
from ganger.history.history import HistoryEntry
from ganger.history.job_progress import PodSetProgress, count_pods_by_last_phase, pod_set_progress_of
from ganger.history.lookup.find import with_date_of_cut
from ganger.history.lookup.named_jobs import JobFinder
from ganger.history.lookup.recorded_kinds import find_recorded_kind
from ganger.interpreting.describing.figures.references import format_subject
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.questions.history_question import HistoryQuestion, read_entry_page
from ganger.questions.named_objects import Purpose
from ganger.store.catalog import stream_names
from ganger.store.log_reader import ATTEMPT
from ganger.why.answer.explanation import LEVELS, Explanation
from ganger.why.answer.headline import needs_remedies
from ganger.why.case.case import SCHEDULED_KINDS
from ganger.why.help_cache import HelpQuestion, server_search_budget
from ganger.why.question import why, why_job
from ganger.worker.cluster_view import ClusterView

ROWS_PER_PAGE: Final = 200
"""Most rows of a list, or entries of a history, on one page."""

MEMBERS_PER_PAGE: Final = 50
"""Most members of a group, or Pods on a node, that a page names."""


class _ObjectQuery(BaseModel):
    """The parameters of an object's page; its history has the events after the position `after`.

    Its story has the items after the position `story`. The other lists leave out so many of their items.
    """

    at: At = None
    level: int = 1
    after: int = Field(0, ge=0)
    story: int = Field(0, ge=0)
    members: int = Field(0, ge=0)
    rivals: int = Field(0, ge=0)
    holders: int = Field(0, ge=0)
    overtakers: int = Field(0, ge=0)
    nodes: int = Field(0, ge=0)
    domains: int = Field(0, ge=0)

    def configure_page(self, page: PageFrame, subject: str) -> None:
        """Set the subject of `page`, and the offsets of its lists."""
        page.names.own = subject
        page.set_list_offsets(self.model_dump(include={"holders", "overtakers", "nodes", "domains"}))


ObjectQuery = Annotated[_ObjectQuery, Query()]

router = page_router()
root_router = APIRouter(include_in_schema=False)

ROUTERS: Final = (
    root_router,
    static_files.router,
    decisions.router,
    event.router,
    find.router,
    log.router,
    operations.router,
    quota.router,
    report.router,
    report_csv.router,
    would_help.router,
    router,  # last, since `/{kind}` matches every name
)


@root_router.get("/")
def home(request: Request, clusters: AllClusters) -> Response:
    """Redirect from `/` to the first page, or to the list of clusters if only others have events."""
    names = list(filter(user_access_of(request).can_access_cluster, stream_names(clusters.store)))
    only_others = names and CLUSTER_KEY not in request.scope and clusters.default not in names
    return RedirectResponse(Links(request, None).to("/clusters" if only_others else ""))


@router.get("")
@router.get("/why")
def jobs(
    request: Request, clusters: AllClusters, served: ExistingCluster, query: Annotated[JobsQuery, Query()]
) -> Response:
    """The first page. Alerts link to it as `/why`."""
    validate_sort(ORDERS, query.sort)
    state, now = copy_of_state_as_of(served.cluster, query.at)
    page = PageFrame(request, served.cluster, query.at, state, now)
    page.enable_live_updates()
    first = JobListPage(request, served, clusters.results, page, query, state)
    return stream_page_parts(
        page.render("jobs.html", title="Jobs", later=LATER_MARKER),
        first.render_job_list,
        partial(page.render_slow_part, "longest_waits.html", first.longest_waits_values),
        partial(render_timeline_part, request, served, page),
    )


@router.get("/{kind}")
def objects(
    request: Request,
    served: ExistingCluster,
    kind: str,
    at: At = None,
    after: str = "",
    only: Annotated[str, Query(alias="state")] = "",
) -> Response:
    """All objects of a kind."""
    wanted = next((each for each in LISTED_KINDS if each.plural == kind), None)
    if wanted is None:
        nearest = (
            "decisions"
            if kind == "rejections"
            else nearest_name(kind, ("changes", "decisions", "log", "quota", "report"))
        )
        if nearest:
            meant = f"{cluster_prefix_of(request)}{router.prefix}/{nearest}"
            raise NotFound(f"there is no page {kind}; did you mean {meant}?")
        raise NotFound(
            f"there is no list of {kind}; "
            f"there are lists of {', '.join(each.plural for each in LISTED_KINDS)}"
        )
    if wanted is NODE:
        return nodes_page(request, served.cluster, NodesQuery.from_request(request))
    with state_for_user(request, served.cluster, at) as (state, now):
        page = PageFrame(request, served.cluster, at, state, now)
        sees = make_visibility_predicate(request)
        page.enable_live_updates()
        unlocked = state.fork(share_pods=False)  # the list of gangs may read the log
    if wanted is POD:
        listing = list_pods(unlocked, now, after=after, limit=ROWS_PER_PAGE, sees=sees)
    else:
        listing = list_gangs(
            served.cluster, unlocked, wanted, now, only=only, after=after, limit=ROWS_PER_PAGE, sees=sees
        )
        page.carry_parameters_into_links("state")
    name = (
        "Workloads and PodGroups"
        if wanted is POD_GROUP and page.has_workloads
        else wording.plural(wanted.name)
    )
    return page.render("objects.html", title=name, listing=listing)


@router.get("/namespaces/{namespace}/{kind}/{name}")
def one(
    request: Request, served: ExistingCluster, namespace: str, kind: str, name: str, query: ObjectQuery
) -> Response:
    """The explanation of a job, or that of an object with its history."""
    if find_recorded_kind(kind) is not None:
        recorded = parse_history_kind(kind, namespaced=True)
        return _render_history_page(request, served, recorded, f"{namespace}/{name}", query)
    if find_kind(kind) is None:
        return _render_job_page(request, served, Ref(kind, namespace, name), query)
    found = parse_path_kind(kind, namespaced=True)
    at = None if query.at is None else parse_moment(served.cluster, query.at)
    named = Ref(found.name, namespace, name)
    if job := find_job_for_path(request, served.cluster, named, Purpose.WHY, at, ["why", "history", "map"]):
        return _render_job_page(request, served, job.ref, query, gang=name)
    return _render_object_page(request, served, found, found.key_of(namespace, name), query)


@router.get("/{kind}/{name}")
def one_cluster_wide(
    request: Request, served: ExistingCluster, kind: str, name: str, query: ObjectQuery
) -> Response:
    """The same for nodes and other kinds that are in no namespace."""
    if find_recorded_kind(kind) is not None:
        return _render_history_page(request, served, parse_history_kind(kind, namespaced=False), name, query)
    return _render_object_page(request, served, parse_path_kind(kind, namespaced=False), name, query)


def _render_job_page(
    request: Request, served: ServedCluster, named: Ref, query: _ObjectQuery, gang: str = ""
) -> Response:
    """Render a job's page, or the page of one of its Pods if only those are left.

    The kind in `named` is spelled as in the URL. `gang` is the gang without Pods that was asked for.
    """
    cluster, sees = served.cluster, make_visibility_predicate(request)
    with state_as_of(cluster, query.at) as (state, now):
        page = PageFrame(request, cluster, query.at, state, now)
        page.enable_live_updates()
        job = JobFinder(cluster, state, named.namespace, only=True).find_in_namespace(named.kind, named.name)
        manifest = find_manifest(cluster, state, now, job) if isinstance(job, Ref) else None
    if not isinstance(job, Ref):
        return _render_object_page(request, served, job[0].kind, job[0].key, query)
    query.configure_page(page, job.subject)
    position = None if query.at is None else page.position
    ask = partial(why_job, cluster, job, position=position, now=now, sees=sees)
    explanation = ask()
    search = template_of_search(explanation)
    answer = page.render(
        "job.html",
        title=format_subject(job.subject),
        later=LATER_MARKER,
        has_help=needs_remedies(explanation),
        has_search=bool(search),
        job=job.subject,
        gang=gang,
        subject=explanation.object.subject,
        has_object=find_kind(explanation.object.kind) is not None,
        answer=explanation,
        manifest=manifest,
    )

    def search_remedies() -> dict[str, object]:
        return remedies_template_values(
            page, ask(budget=server_search_budget(None, partial(has_disconnected, request))), explanation
        )

    parts = [partial(page.render_slow_part, search, search_remedies)] if search else []
    parts += [
        partial(
            render_timeline_part,
            request,
            served,
            page,
            partial(gang_timeline_of, cluster, job, page.position),
        )
    ]
    parts += (
        [partial(render_map_part, cluster, page, explanation, job)]
        if explanation.verdict is not VerdictKind.DELETED
        else []
    )
    parts += (
        [partial(render_gantt_part, cluster, page, explanation)]
        if explanation.object.kind in SCHEDULED_KINDS
        else []
    )
    parts += [partial(render_story_part, request, cluster, page, job, query.story, query.rivals)]
    return stream_page_parts(answer, *parts)


def _render_object_page(
    request: Request, served: ServedCluster, kind: Kind, key: str, query: _ObjectQuery
) -> Response:
    at, level, after = query.at, query.level, query.after
    if level not in LEVELS[1:]:
        raise bad_value_error("level", level, f"must be one of {', '.join(map(str, LEVELS[1:]))}")
    cluster, subject = served.cluster, f"{kind.name}/{key}"
    with state_as_of(served.cluster, at) as (state, now):
        page = PageFrame(request, served.cluster, at, state, now)
        page.enable_live_updates()
        members = paginate_members(state, kind, key, after=query.members, limit=MEMBERS_PER_PAGE)
        progress = pod_set_progress_of(state, subject)
        is_node = kind is NODE and key in state.node_records
        labels = sorted(state.nodes.facts(key).labels.items()) if is_node else []
        manifest = find_manifest(cluster, state, now, Ref.parse(subject))
    query.configure_page(page, subject)
    sees, position = make_visibility_predicate(request), None if at is None else page.position
    explanation = why(cluster, kind, key, position=position, now=now, level=level, sees=sees)
    history = _history_values(request, cluster, kind, key, after=after, until=page.position)
    waits, is_gang = explanation.entity is not None, kind in (POD_GROUP, COMPOSITE_POD_GROUP, WORKLOAD)
    search = template_of_search(explanation)
    answer = page.render(
        "object.html",
        title=page.names.title(explanation.object.subject),
        later=LATER_MARKER if search or is_gang or waits else "",
        has_help=needs_remedies(explanation),
        has_search=bool(search),
        is_gang=is_gang,
        subject=subject,
        answer=explanation,
        level=level,
        members=members,
        labels=labels,
        **history,
        manifest=manifest,
        **_job_size_and_headline_figures(cluster, explanation, progress, page.position),
    )
    question = HelpQuestion(kind, key, None if at is None else page.moment)
    parts = [partial(render_remedies_part, request, served, page, question, explanation)] if search else []
    if is_gang:
        parts.append(
            partial(
                render_timeline_part,
                request,
                served,
                page,
                partial(gang_timeline_of, cluster, Ref.parse(subject), page.position),
            )
        )
    if is_gang or waits:
        parts += [partial(part, cluster, page, explanation) for part in (render_map_part, render_gantt_part)]
    if is_gang:
        parts.append(
            partial(render_story_part, request, cluster, page, Ref.parse(subject), query.story, query.rivals)
        )
    return stream_page_parts(answer, *parts) if parts else answer


def _render_history_page(
    request: Request, served: ServedCluster, kind: Kind, key: str, query: _ObjectQuery
) -> Response:
    """Render the page of an object that has only a history, such as a quota."""
    subject = f"{kind.name}/{key}"
    with state_as_of(served.cluster, query.at) as (state, now):
        page = PageFrame(request, served.cluster, query.at, state, now)
        page.enable_live_updates()
        manifest = find_manifest(served.cluster, state, now, Ref.parse(subject))
    query.configure_page(page, subject)
    history = _history_values(request, served.cluster, kind, key, after=query.after, until=page.position)
    return page.render(
        "recorded_object.html",
        title=format_subject(subject),
        subject=subject,
        level=None,
        **history,
        manifest=manifest,
    )


def _history_values(
    request: Request, cluster: ClusterView, kind: Kind, key: str, *, after: int, until: int
) -> dict[str, Any]:
    """Return the values of `history.html`. Raises NotFound if the log never had the object."""
    ref = Ref.parse(f"{kind.name}/{key}")
    question = HistoryQuestion(until=str(until), after=after, limit=ROWS_PER_PAGE)
    page = read_entry_page(cluster, ref, question, sees=make_visibility_predicate(request))
    if not page.items and after == 0:  # it was created later
        raise with_date_of_cut(cluster.log, not_found_error(kind, ref.name))
    attempts = {
        each.position: msgspec.json.decode(each.payload) for each in page.items if each.type == ATTEMPT
    }
    return {
        "after": after,
        "history": _group_by_type_and_time(page.items),
        "repeats": {position: each["sameAs"] for position, each in attempts.items() if each.get("sameAs")},
        "more": page.next,
    }


def _group_by_type_and_time(history: Iterable[HistoryEntry]) -> list[list[HistoryEntry]]:
    """Group neighbouring entries of one type and one time, such as the creation of all members."""
    return [list(run) for _, run in groupby(history, lambda entry: (entry.type, entry.at))]


def _job_size_and_headline_figures(
    cluster: ClusterView, answer: Explanation, progress: PodSetProgress | None, position: int
) -> dict[str, object]:
    phases = None if progress is None else progress.phases
    if progress is None and answer.waiting_for_nodes_since is None:
        phases = count_pods_by_last_phase(cluster, answer.object.subject, answer.at.position)
    figures: list[KeyFigure] = []
    if progress is not None or answer.waiting_for_nodes_since is not None:
        until = ExcerptBound(parse_rfc3339(answer.at.time), position)
        excerpt = Excerpt(cluster, Ref.parse(answer.object.subject), until=until)
        if lives := excerpt.object_lifetimes:
            life = PastJob(excerpt).job_life(lives[-1])
            figures += life_figures(answer, life, nodes=0 if progress is None else progress.nodes)
    return {
        "size": () if progress is None else describe_job_size(progress),
        "figures": [*figures, *(ended_pod_figures(phases) if phases else ())],
    }
