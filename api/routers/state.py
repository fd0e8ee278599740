"""The whole state of a cluster, now or at a past moment."""

from fastapi import APIRouter
from fastapi.responses import Response

from ganger.api.concurrency_limits import LimitedRoute
from ganger.api.kubernetes.listing import Selection, list_objects
from ganger.api.replies import json_reply
from ganger.api.schemas import State, openapi_responses
from ganger.api.served_cluster import ExistingCluster
from ganger.api.url_parameters import At, parse_moment
from ganger.domain.events.hash_chain import GENESIS
from ganger.domain.kube.kinds import KINDS
from ganger.domain.kube.times import rfc3339_micro
from ganger.history.times.moments import Moment
from ganger.history.times.present import present_time
from ganger.queue.listing import queue_listing_of

router = APIRouter(prefix="/ganger/v1", tags=["ganger"], route_class=LimitedRoute)


@router.get("/state", summary="The whole state", responses=openapi_responses(State, 400, 404, 410, 429))
def state(served: ExistingCluster, at: At = None) -> Response:
    """All objects as Kubernetes shows them, by resource, and the queue."""
    cluster = served.cluster
    if at is None:
        head = cluster.log.head()
        then = Moment(head.position, max(present_time(cluster), head.at))
    else:
        then = parse_moment(cluster, at)
    folded = cluster.state_at(then.position)
    newest = cluster.log.get(folded.position)
    return json_reply(
        {
            "position": folded.position,
            "time": rfc3339_micro(then.now),
            "hash": (GENESIS if newest is None else newest.hash).hex(),
            "objects": {
                kind.resource: list_objects(cluster, Selection(kind), state=folded, now=then.now).items
                for kind in KINDS
            },
            "queue": queue_listing_of(cluster, folded, then.now),
        }
    )
