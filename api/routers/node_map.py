"""`map`: how a gang or a Pod fits each node."""

from fastapi import APIRouter
from fastapi.responses import Response

from ganger.api.clusters import ExistingCluster
from ganger.api.concurrency_limits import LimitedRoute
from ganger.api.replies import json_reply
from ganger.api.schemas import openapi_responses
from ganger.api.subjects import parse_path_kind
from ganger.api.url_parameters import At, state_as_of
from ganger.why.explaining.map_of_nodes import build_node_map
from ganger.why.explaining.map_parts import NodeMap
from ganger.why.question import why

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=LimitedRoute)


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
