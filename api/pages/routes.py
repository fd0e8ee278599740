"""The routes of the pages, under `/ui`."""

from collections.abc import Iterable, Iterator
from functools import cache, partial
from itertools import groupby, islice
from typing import Annotated, Final, NamedTuple

from fastapi import APIRouter, Query, Request
from fastapi.responses import RedirectResponse, Response
from pydantic import BaseModel, Field

from ganger.advising.logged_advice import newest_decisions
from ganger.api.access import access_of
from ganger.api.cluster_prefix import KEY
from ganger.api.clusters import AllClusters, Existing, Served
from ganger.api.concurrency_limits import has_left
from ganger.api.errors import bad_value
from ganger.api.pages import find, quota, report, static_files, would_help
from ganger.api.pages.frame import WHOLE_CLUSTER, At, PageFrame, followed_subjects, page_router
from ganger.api.pages.gantt import gantt_part
from ganger.api.pages.job_list import ORDERS, FirstPage, JobsQuery
from ganger.api.pages.key_figures import (
    figures_of_cluster,
    figures_of_end,
    figures_of_run,
    figures_of_wait,
    size_of,
)
from ganger.api.pages.links import Links
from ganger.api.pages.lists import LISTED, listing, members_of
from ganger.api.pages.node_map import map_part
from ganger.api.pages.nodes import NodesQuery, nodes_page
from ganger.api.pages.paging import check_order
from ganger.api.pages.slider import chart_part
from ganger.api.pages.story import story_part
from ganger.api.pages.templating import LATER, with_later_parts
from ganger.api.pages.would_help import help_part, help_values
from ganger.api.queries import state_for, state_in
from ganger.api.subjects import kind_in_path
from ganger.api.tenants.answers import sight_of
from ganger.domain.describing.figures import VerdictKind, title
from ganger.domain.errors import NotFound
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube import wording
from ganger.domain.kube.kinds import (
    COMPOSITE_POD_GROUP,
    NODE,
    POD_GROUP,
    WORKLOAD,
    Kind,
    known_kind,
    not_found,
)
from ganger.history.history import Entry, decision_of, entries, events_of
from ganger.history.job_progress import JobProgress, last_phases, progress_of
from ganger.history.lookup.named_jobs import JobFinder
from ganger.history.timeline import gang_in_time
from ganger.store.catalog import stream_names
from ganger.why.answer.explanation import LEVELS, Explanation
from ganger.why.case.case import SCHEDULED_KINDS
from ganger.why.kept_help import HelpQuestion, served_budget
from ganger.why.question import why, why_job
from ganger.why.story.excerpt import Excerpt
from ganger.why.story.job_in_time import job_in_time
from ganger.worker.cluster import Cluster

ROWS: Final = 200
"""Most rows of a list, entries of a history, or decisions on one page."""

MEMBERS: Final = 50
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

    def begin(self, page: PageFrame, subject: str) -> None:
        """Tell `page` what it is about, and where its lists begin."""
        page.names.own = subject
        page.begin_lists(self.model_dump(include={"holders", "overtakers", "nodes", "domains"}))


ObjectQuery = Annotated[_ObjectQuery, Query()]

router = page_router()
front_door = APIRouter(include_in_schema=False)

ROUTERS: Final = (
    front_door,
    static_files.router,
    find.router,
    quota.router,
    report.router,
    would_help.router,
    router,  # last, since `/{kind}` matches every name
)


@front_door.get("/")
def home(request: Request, clusters: AllClusters) -> Response:
    """Redirect from `/` to the first page, or to the list of clusters if only others have events."""
    names = list(filter(access_of(request).opens, stream_names(clusters.store)))
    only_others = names and KEY not in request.scope and clusters.default not in names
    return RedirectResponse(Links(request, None).to("/clusters" if only_others else ""))


@router.get("")
@router.get("/why")
def jobs(request: Request, served: Existing, query: Annotated[JobsQuery, Query()]) -> Response:
    """The first page. Alerts link to it as `/why`."""
    check_order(ORDERS, query.sort)
    with state_in(served.cluster, query.at) as (state, now):
        in_use = figures_of_cluster(state)
        page = PageFrame(request, served.cluster, query.at, state, now)
        page.follow(WHOLE_CLUSTER)
    first = FirstPage(request, served, page, query)
    return with_later_parts(
        page.html("jobs.html", title="Jobs", later=LATER),
        partial(page.later_part, "job_list.html", partial(first.job_list, in_use)),
        partial(page.later_part, "longest_waits.html", first.longest_waits),
        partial(chart_part, request, served, page),
    )


@router.get("/decisions")
def decisions(
    request: Request,
    served: Existing,
    at: At = None,
    before: Annotated[int | None, Query(ge=1)] = None,
) -> Response:
    """All attempts, newest first."""
    with state_in(served.cluster, at) as (state, now):
        page = PageFrame(request, served.cluster, at, state, now)
        page.follow(WHOLE_CLUSTER)
    last = page.position if before is None else min(before - 1, page.position)
    found = list(islice(_decisions(request, served.cluster, last), ROWS + 1))
    return page.html("decisions.html", title="Decisions", decisions=found[:ROWS], more=len(found) > ROWS)


@router.get("/{kind}")
def objects(request: Request, served: Existing, kind: str, at: At = None, after: str = "") -> Response:
    """All objects of a kind."""
    wanted = next((each for each in LISTED if each.plural == kind), None)
    if wanted is None:
        raise NotFound(
            f"there is no list of {kind}; there are lists of {', '.join(each.plural for each in LISTED)}"
        )
    if wanted is NODE:
        return nodes_page(request, served.cluster, NodesQuery.of(request))
    with state_for(request, served.cluster, at) as (state, now):
        found = listing(state, wanted, now, after=after, limit=ROWS, sees=sight_of(request))
        page = PageFrame(request, served.cluster, at, state, now)
        page.follow(WHOLE_CLUSTER)
    name = (
        "Workloads and PodGroups"
        if wanted is POD_GROUP and page.has_workloads
        else wording.plural(wanted.name)
    )
    return page.html("objects.html", title=name, listing=found)


@router.get("/namespaces/{namespace}/{kind}/{name}")
def one(
    request: Request, served: Existing, namespace: str, kind: str, name: str, query: ObjectQuery
) -> Response:
    """The explanation of a job, or that of an object with its history."""
    if known_kind(kind) is None:
        return _job(request, served, Ref(kind, namespace, name), query)
    found = kind_in_path(kind, namespaced=True)
    return _object(request, served, found, found.key_of(namespace, name), query)


@router.get("/{kind}/{name}")
def one_cluster_wide(
    request: Request, served: Existing, kind: str, name: str, query: ObjectQuery
) -> Response:
    """The same for nodes and other kinds that are in no namespace."""
    return _object(request, served, kind_in_path(kind, namespaced=False), name, query)


def _job(request: Request, served: Served, named: Ref, query: _ObjectQuery) -> Response:
    """The kind of `named` is as the path has it. A job that left only its Pods is answered by one of them."""
    cluster, sees = served.cluster, sight_of(request)
    with state_in(cluster, query.at) as (state, now):
        page = PageFrame(request, cluster, query.at, state, now)
        page.follow(WHOLE_CLUSTER)
        job = JobFinder(cluster, state, named.namespace, only=True).here(named.kind, named.name)
    if not isinstance(job, Ref):
        return _object(request, served, job[0].kind, job[0].key, query)
    query.begin(page, job.subject)
    position = None if query.at is None else page.position
    ask = partial(why_job, cluster, job, position=position, now=now, sees=sees)
    told = ask()
    has_help = not told.started and told.verdict is not VerdictKind.DELETED
    answer = page.html(
        "job.html",
        title=title(job.subject),
        later=LATER,
        has_help=has_help,
        job=job.subject,
        subject=told.object.subject,
        has_object=known_kind(told.object.kind) is not None,
        answer=told,
    )

    def search() -> dict[str, object]:
        return help_values(ask(budget=served_budget(None, partial(has_left, request))), told)

    parts = [partial(page.later_part, "help.html", search)] if has_help else []
    parts += [partial(chart_part, request, served, page, partial(job_in_time, Excerpt(cluster, job)))]
    parts += [partial(map_part, cluster, page, told, job)] if told.verdict is not VerdictKind.DELETED else []
    parts += [partial(gantt_part, cluster, page, told)] if told.object.kind in SCHEDULED_KINDS else []
    parts += [partial(story_part, request, cluster, page, job, query.story, query.rivals)]
    return with_later_parts(answer, *parts)


def _object(request: Request, served: Served, kind: Kind, key: str, query: _ObjectQuery) -> Response:
    at, level, after = query.at, query.level, query.after
    if level not in LEVELS[1:]:
        raise bad_value("level", level, f"must be one of {', '.join(map(str, LEVELS[1:]))}")
    cluster, subject = served.cluster, f"{kind.name}/{key}"
    with state_in(served.cluster, at) as (state, now):
        page = PageFrame(request, served.cluster, at, state, now)
        page.follow(followed_subjects(state, kind, key))
        members = members_of(state, kind, key, after=query.members, limit=MEMBERS)
        progress = progress_of(state, subject)
    query.begin(page, subject)
    sees, position = sight_of(request), None if at is None else page.position
    explanation = why(cluster, kind, key, position=position, now=now, level=level, sees=sees)
    stored = list(events_of(cluster.log, kind, key, after=after, until=page.position, limit=ROWS + 1))
    if not stored and after == 0:
        raise not_found(kind, key.rpartition("/")[2])
    waits, is_gang = explanation.entity is not None, kind in (POD_GROUP, COMPOSITE_POD_GROUP, WORKLOAD)
    answer = page.html(
        "object.html",
        title=page.names.title(explanation.object.subject),
        later=LATER if waits or is_gang else "",
        waits=waits,
        is_gang=is_gang,
        subject=subject,
        answer=explanation,
        level=level,
        after=after,
        members=members,
        history=_runs_of(entries(stored[:ROWS], subject, cluster.event)),
        more=stored[ROWS - 1].position if len(stored) > ROWS else None,
        **_top(cluster, explanation, progress),
    )
    question = HelpQuestion(kind, key, None if at is None else page.moment)
    parts = [partial(help_part, request, served, page, question, explanation)] if waits else []
    if is_gang:
        parts.append(partial(chart_part, request, served, page, partial(gang_in_time, cluster, kind, key)))
    if is_gang or waits:
        parts += [partial(part, cluster, page, explanation) for part in (map_part, gantt_part)]
    if is_gang:
        parts.append(partial(story_part, request, cluster, page, Ref.of(subject), query.story, query.rivals))
    return with_later_parts(answer, *parts) if parts else answer


def _runs_of(history: Iterable[Entry]) -> list[list[Entry]]:
    """The entries, with those of one type and one time together, such as the creation of all members."""
    return [list(run) for _, run in groupby(history, lambda entry: (entry.type, entry.at))]


def _top(cluster: Cluster, answer: Explanation, progress: JobProgress | None) -> dict[str, object]:
    """The values for the top of an object's page."""
    figures = figures_of_wait(answer)
    if progress is None:
        is_gone = answer.waiting_since is None
        phases = last_phases(cluster.log, answer.object.subject, answer.at.position) if is_gone else None
    else:
        phases = progress.phases
        if answer.waiting_since is None:
            figures = figures_of_run(answer, progress, progress.ended(cluster.log))
    return {
        "size": () if progress is None else size_of(progress),
        "figures": [*figures, *(figures_of_end(phases) if phases else ())],
    }


class _Decision(NamedTuple):
    entity: str
    entry: Entry


def _decisions(request: Request, cluster: Cluster, until: int) -> Iterator[_Decision]:
    """The attempts that the user sees up to position `until`, newest first."""
    event_at = cache(cluster.event)  # many refer to the findings of an earlier one
    sees, limit = sight_of(request), ROWS + 1 if access_of(request).sees_all else None
    for stored in newest_decisions(cluster, until=until, limit=limit):
        entity = decision_of(stored).entity
        if sees(entity):
            yield _Decision(entity, next(entries([stored], entity, event_at)))
