"""What-if: the effects of a change on a copy of the cluster."""

from typing import Any

from fastapi import APIRouter, Request
from fastapi.responses import Response
from pydantic import Field
from starlette.concurrency import run_in_threadpool

from ganger.api.access import PathRight, access_policy_of, user_access_of
from ganger.api.bodies import MEDIA_TYPES, parse_object, read_body
from ganger.api.concurrency_limits import concurrency_limits_of, has_disconnected
from ganger.api.errors import bad_value_error
from ganger.api.replies import json_reply
from ganger.api.schemas import openapi_responses, request_body_schema
from ganger.api.served_cluster import ExistingCluster
from ganger.api.strict_body import StrictBody
from ganger.api.url_parameters import AT_HELP, parse_moment
from ganger.domain.errors import BadRequest
from ganger.history.times.moments import parse_duration_us
from ganger.whatif.answer import WhatIf
from ganger.whatif.apply_manifests import apply_to_fork
from ganger.whatif.deleted_jobs import delete_from_fork, parse_kind_to_delete
from ganger.whatif.node_changes import NodeChanges, NodeCopies
from ganger.whatif.submissions import count_missing_pods
from ganger.whatif.unknown_kinds import results_for_unknown_job_kinds
from ganger.whatif.whatif import DEADLINE_S, strip_version_fields, whatif
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import Cluster
from ganger.worker.cluster_view import ClusterView

router = APIRouter(prefix="/ganger/v1", tags=["ganger"])

MAX_PODS = 1_000_000
"""The most new Pods of the jobs of one request. About half as many can be checked before the deadline."""


class ObjectToDelete(StrictBody):
    """An object or a job to delete."""

    kind: str
    namespace: str = "default"
    name: str


class NodesToAdd(StrictBody):
    """`count` new nodes, which are copies of the node with the name `like`."""

    count: int
    like: str


class WhatIfRequest(StrictBody):
    """The changes to try, in the order `configuration`, `delete`, `apply`, `addNodes`, `cordon`, `drain`."""

    at: str | None = Field(None, description=AT_HELP)
    apply: list[dict[str, Any]] = Field([], description="manifests, also of jobs and quotas", fail_fast=True)
    crds: list[dict[str, Any]] = Field(
        [], description="CustomResourceDefinitions that come with the jobs", fail_fast=True
    )
    delete: list[ObjectToDelete] = Field([], fail_fast=True)
    configuration: dict[str, Any] | None = Field(None, description="a KubeSchedulerConfiguration")
    add_nodes: list[NodesToAdd] = Field([], fail_fast=True)
    cordon: list[str] = Field([], description="names of nodes", fail_fast=True)
    drain: list[str] = Field([], description="names of nodes", fail_fast=True)
    all_waiting: bool = Field(False, description="look up the cause for all jobs that still wait")
    span: str | None = Field(
        None, alias="for", description="simulate this long (15m); default: until nothing more happens"
    )
    save: str | None = Field(None, description="keep the changed copy as a cluster of this name")
    deadline_seconds: float = Field(
        DEADLINE_S, ge=0, le=DEADLINE_S, description="stop the simulation after this time"
    )


_BODY = {media_type: {"schema": request_body_schema(WhatIfRequest)} for media_type in MEDIA_TYPES}


@router.post(
    "/whatif",
    summary="Effects of a change",
    responses=openapi_responses(WhatIf, 400, 404, 409, 410, 413, 415, 422, 429),
    openapi_extra={"requestBody": {"required": True, "content": _BODY}},
)
async def what_if(request: Request, served: ExistingCluster) -> Response:
    """The groups and single Pods that the change affects. The change is only simulated."""
    body = await read_body(request)
    # The slot is its turn: a simulation would keep the turn of a body from writes for too long.
    async with concurrency_limits_of(request).questions.acquire(request):
        question = WhatIfRequest.parse(await parse_object(request, body))
        return json_reply(await run_in_threadpool(_run_whatif, served.cluster, question, request))


def _require_right_to_save_fork(request: Request, name: str) -> None:
    """Raise Forbidden unless the user may create the cluster `name`."""
    access_policy_of(request).check_writable()
    user_access_of(request).require_cluster_access(name)
    user_access_of(request).require_rights(PathRight("post", f"/clusters/{name}"))


def _run_whatif(cluster: ClusterView, question: WhatIfRequest, request: Request) -> Any:
    if question.save is not None:
        _require_right_to_save_fork(request, question.save)

    def apply_changes(fork: Cluster) -> list[RequestOutcome]:
        outcomes: list[RequestOutcome] = []
        if question.configuration is not None:
            outcomes.append(fork.configure(question.configuration))
        kinds = [(parse_kind_to_delete(each.kind), each) for each in question.delete]
        outcomes += delete_from_fork(
            fork, [(kind, kind.key_of(each.namespace, each.name)) for kind, each in kinds]
        )
        applied = apply_to_fork(fork, strip_version_fields(question.apply))
        if (pods := count_missing_pods(fork, applied)) > MAX_PODS:
            raise BadRequest(
                f"apply: Invalid value: jobs with {pods:,} new Pods: must be at most {MAX_PODS:,} Pods;"
                " submit fewer jobs at a time"
            )
        return outcomes + applied

    return whatif(
        cluster,
        apply_changes,
        at=None if question.at is None else parse_moment(cluster, question.at),
        configures=question.configuration is not None,
        span_us=_parse_simulated_duration_us(question.span),
        deadline_s=question.deadline_seconds,
        save=question.save,
        unwanted=lambda: question.save is None and has_disconnected(request),
        nodes=NodeChanges(
            [NodeCopies(each.count, each.like) for each in question.add_nodes],
            question.cordon,
            question.drain,
        ),
        all_waiting=question.all_waiting,
        unknown=results_for_unknown_job_kinds(question.apply, cluster.state),
        skipped=question.crds,
    )


def _parse_simulated_duration_us(text: str | None) -> int | None:
    if text is None:
        return None
    try:
        return parse_duration_us(text)
    except ValueError as error:
        raise bad_value_error("for", text, str(error)) from error
