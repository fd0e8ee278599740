"""`why`: the explanation of an object. Without a name: all jobs that have not started."""

from collections.abc import Callable
from functools import partial
from typing import Annotated, Any

from fastapi import APIRouter, Query, Request
from fastapi.responses import Response
from fastapi.routing import APIRoute
from msgspec.structs import replace
from starlette.concurrency import run_in_threadpool

from ganger.api.access import user_access_of
from ganger.api.clusters import AllClusters
from ganger.api.concurrency_limits import LimitedRoute, has_disconnected, run_in_question_slot
from ganger.api.errors import bad_value_error
from ganger.api.replies import json_reply
from ganger.api.schemas import openapi_responses
from ganger.api.served_cluster import ExistingCluster, ServedCluster
from ganger.api.shared_results import Computed, SharedQuestion
from ganger.api.subjects import find_job_for_path, find_job_in_path, parse_path_kind, with_location_of_job
from ganger.api.tenants.answers import make_visibility_predicate
from ganger.api.url_parameters import At, parse_moment, state_as_of
from ganger.domain.kube.kinds import Kind, find_kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.state.state import State
from ganger.explaining.map_of_nodes import build_node_map
from ganger.explaining.map_parts import NodeMap
from ganger.history.gaps import asking_about_moment
from ganger.history.times.moments import Moment
from ganger.questions.named_objects import Purpose
from ganger.whatif.remedy_simulation import RemedySimulator, TriedHelp
from ganger.why.answer.explanation import LEVELS, Brief, Explanation, explanation_at_level
from ganger.why.case.case import Case
from ganger.why.help_cache import HelpCache, HelpQuestion, server_search_budget
from ganger.why.question import why, why_job
from ganger.why.waiting.overview import unstarted_jobs_overview
from ganger.why.waiting.overview_items import UnstartedJobs
from ganger.worker.cluster_view import ClusterView

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=LimitedRoute)

Level = Annotated[
    int,
    Query(
        description="0: `verdict` and `summary`; 1: also members, causes and the tree; 2: also nodes, "
        "topology domains and preemption; 3: also every node with its scores"
    ),
]
Deadline = Annotated[
    float | None,
    Query(
        ge=0,
        le=50,
        description="seconds to search for remedies; 0: no search; if left out: a fixed number of "
        "simulations, which gives a repeatable result",
    ),
]
ChangeName = Annotated[
    str, Query(description="the `kind` of a remedy in `wouldHelp`; `delete.2` for the second one of a kind")
]

_WHY: dict[str, Any] = {
    "summary": "Explanation of an object",
    "responses": openapi_responses(Explanation | Brief, 400, 404, 410, 429),
}

NamespaceFilter = Annotated[
    str | None, Query(min_length=1, description="only this namespace; all if left out")
]


@router.get("/namespaces/{namespace}/{kind}/{name}/why", **_WHY)
def why_it_is(
    request: Request,
    served: ExistingCluster,
    namespace: str,
    kind: str,
    name: str,
    at: At = None,
    level: Level = 1,
    deadline: Deadline = None,
) -> Response:
    """Why a job has not started, or why an object is scheduled, waits or is deleted, now or in the past."""
    if find_kind(kind) is None:
        asked = None if at is None else parse_moment(served.cluster, at)
        return _job_explanation_response(request, served, Ref(kind, namespace, name), asked, level, deadline)
    found = parse_path_kind(kind, namespaced=True)
    question = _build_remedy_question(served, found, found.key_of(namespace, name), at)
    named = Ref(found.name, namespace, name)
    job = find_job_for_path(request, served.cluster, named, Purpose.WHY, question.at, ["why"])
    if job is None:
        return _object_explanation_response(request, served, question, level, deadline)
    response = _job_explanation_response(request, served, job.ref, question.at, level, deadline)
    return with_location_of_job(request, response, job.ref)


@router.get("/{kind}/{name}/why", **_WHY)
def why_it_is_cluster_wide(
    request: Request,
    served: ExistingCluster,
    kind: str,
    name: str,
    at: At = None,
    level: Level = 1,
    deadline: Deadline = None,
) -> Response:
    """The explanation of a node or another cluster-scoped object."""
    question = _build_remedy_question(served, parse_path_kind(kind, namespaced=False), name, at)
    return _object_explanation_response(request, served, question, level, deadline)


@router.get(
    "/namespaces/{namespace}/{kind}/{name}/whatif",
    summary="Effects of a remedy",
    responses=openapi_responses(TriedHelp, 400, 404, 410, 429),
)
def what_if_helped(
    request: Request,
    served: ExistingCluster,
    namespace: str,
    kind: str,
    name: str,
    change: ChangeName,
    at: At = None,
) -> Response:
    """When the object starts with and without a remedy from `wouldHelp`, and which jobs gain and lose."""
    found = parse_path_kind(kind, namespaced=True)
    question = _build_remedy_question(served, found, found.key_of(namespace, name), at)
    return json_reply(
        served.tool_cache(RemedySimulator).simulate_remedy(
            question, change, partial(has_disconnected, request), make_visibility_predicate(request)
        )
    )


def _build_remedy_question(served: ServedCluster, kind: Kind, key: str, at: str | None) -> HelpQuestion:
    return HelpQuestion(kind, key, None if at is None else parse_moment(served.cluster, at))


def _validate_level(level: int) -> None:
    if level not in LEVELS:
        raise bad_value_error("level", level, f"must be one of {', '.join(map(str, LEVELS))}")


def _job_explanation_response(
    request: Request, served: ServedCluster, named: Ref, at: Moment | None, level: int, deadline: float | None
) -> Response:
    """Respond with the explanation of a job, or of one of its Pods if only those are left.

    The kind in `named` is spelled as in the URL.
    """
    _validate_level(level)
    cluster, (position, now) = served.cluster, at or (None, None)
    if position is None:
        cluster.refresh()  # a recorder in another process may have logged the job since the last request
    state = cluster.state if position is None else cluster.state_at(position)
    job = find_job_in_path(cluster, state, named)
    if not isinstance(job, Ref):
        return _object_explanation_response(
            request, served, HelpQuestion(job[0].kind, job[0].key, at), level, deadline
        )
    unwanted = partial(has_disconnected, request)
    budget = server_search_budget(deadline, unwanted)
    sees = make_visibility_predicate(request.scope)
    told = why_job(cluster, job, position=position, now=now, level=level, budget=budget, sees=sees)
    return json_reply(explanation_at_level(told, level))


def _object_explanation_response(
    request: Request, served: ServedCluster, question: HelpQuestion, level: int, deadline: float | None
) -> Response:
    _validate_level(level)
    cluster, unwanted, sees = (
        served.cluster,
        partial(has_disconnected, request),
        make_visibility_predicate(request),
    )
    if deadline is None and question.at is not None:
        help_cache = served.tool_cache(HelpCache)
        explanation = help_cache.explain_with_remedies(question, unwanted, level, sees).explanation
    else:
        kind, key, at = question
        position, now = at or (None, None)
        budget = server_search_budget(deadline, unwanted)
        explanation = why(
            cluster, kind, key, position=position, now=now, level=level, budget=budget, sees=sees
        )
    return json_reply(explanation_at_level(explanation, level))


async def unstarted(
    request: Request,
    clusters: AllClusters,
    served: ExistingCluster,
    namespace: NamespaceFilter = None,
    at: At = None,
) -> Response:
    """Every job that has not started, with its findings, grouped by cause. It searches for no remedies."""
    cluster, results = served.cluster, clusters.results
    moment = await run_in_threadpool(_moment_of_question, cluster, at)
    past = None if at is None else moment
    question = SharedQuestion(cluster.log, ("why", namespace, past), user_access_of(request), moment)

    def diagnose() -> Computed[UnstartedJobs]:
        jobs = visible_unstarted_jobs(request, cluster, past, namespace)
        return Computed(jobs, Moment(jobs.at.position, parse_rfc3339(jobs.at.time)), len(jobs.items))

    def answer() -> Response:
        # A script asks right after a write, and `ganger why -A` prints no time.
        found = results.find(question, may_be_behind=False)
        if found is None:
            with asking_about_moment(cluster):
                found = results.compute(question, diagnose)
        return json_reply(found.value)

    async with results.turn(request, question.key):
        return await run_in_question_slot(request, answer)


router.add_api_route(
    "/why",
    unstarted,
    methods=["GET"],
    summary="Jobs that have not started",
    responses=openapi_responses(UnstartedJobs, 400, 404, 410, 429),
    route_class_override=APIRoute,  # it takes a slot only when its turn has come
)


def _moment_of_question(cluster: ClusterView, at: str | None) -> Moment:
    if at is not None:
        return parse_moment(cluster, at)
    with state_as_of(cluster, None) as (state, now):
        return Moment(state.position, now)


def visible_unstarted_jobs(
    request: Request,
    cluster: ClusterView,
    at: Moment | None,
    namespace: str | None,
    on_started: Callable[[Case], None] = lambda _: None,
    within_s: float | None = None,
    state: State | None = None,
) -> UnstartedJobs:
    """Diagnose the unstarted jobs that the user may see, stopping after `within_s` seconds if given."""
    jobs = unstarted_jobs_overview(
        cluster,
        at,
        namespace,
        make_visibility_predicate(request.scope),
        on_started,
        within_s=within_s,
        state=state,
    )
    if namespace is None and not user_access_of(request).sees_all:
        jobs = replace(
            jobs, lacks=(*jobs.lacks, "the answer covers only the namespaces in which you may list Pods")
        )
    return jobs


# `map`: how a gang or a Pod fits each node.


@router.get(
    "/namespaces/{namespace}/{kind}/{name}/map",
    summary="What a gang finds on each node",
    responses=openapi_responses(NodeMap, 400, 404, 410, 429),
)
def map_of_nodes(served: ExistingCluster, namespace: str, kind: str, name: str, at: At = None) -> Response:
    """Every node by rack: how many Pods of a group it takes, or why it takes none."""
    cluster, found = served.cluster, parse_path_kind(kind, namespaced=True)
    with state_as_of(cluster, at) as (state, now):
        position = state.position
    explanation = why(cluster, found, found.key_of(namespace, name), position=position, now=now, level=0)
    return json_reply(build_node_map(cluster.state_at(position), explanation))
