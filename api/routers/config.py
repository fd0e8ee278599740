"""The scheduler's configuration, now or at a past moment."""

from fastapi import APIRouter, Request
from fastapi.responses import Response

from ganger.api.bodies import MEDIA_TYPES, read_manifest
from ganger.api.concurrency_limits import PastStateRoute
from ganger.api.kubernetes import writing
from ganger.api.replies import json_reply
from ganger.api.routers.objects import DryRun
from ganger.api.schemas import Configuration, openapi_responses, schema_ref
from ganger.api.served_cluster import AnyCluster, ExistingCluster
from ganger.api.url_parameters import At, state_as_of
from ganger.interpreting.admission.configuration.write import CONFIGURATION, dump_configuration

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=PastStateRoute)

_BODY = {media_type: {"schema": schema_ref(Configuration)} for media_type in MEDIA_TYPES}


@router.get(
    "/config",
    summary="The configuration in force",
    responses=openapi_responses(Configuration, 400, 404, 410, 429),
)
def config(served: ExistingCluster, at: At = None) -> Response:
    """A KubeSchedulerConfiguration, which PUT accepts."""
    with state_as_of(served.cluster, at) as (state, _):
        in_force = dump_configuration(state.config)
    return json_reply(in_force)


@router.put(
    "/config",
    summary="Configure the scheduler",
    responses=openapi_responses(Configuration, 400, 413, 415, 422, 429),
    openapi_extra={"requestBody": {"required": True, "content": _BODY}},
)
async def configure(request: Request, served: AnyCluster, dry_run: DryRun = None) -> Response:
    """Replace the whole configuration. Fields that are not in the body get their defaults."""
    document = await read_manifest(request, CONFIGURATION, CONFIGURATION.api_version)
    return await writing.replace_configuration(served, document, dry_run=writing.is_dry_run(dry_run))
