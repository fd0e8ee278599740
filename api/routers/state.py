"""The whole state of a cluster, now or at a past moment."""

from collections.abc import Iterator, Mapping

import msgspec
from fastapi import APIRouter, Request
from fastapi.responses import Response

from ganger.api.concurrency_limits import LimitedRoute
from ganger.api.kubernetes.list_cache import Candidates
from ganger.api.kubernetes.listing import Lister, ListPage, Selection
from ganger.api.kubernetes.long_lists import count_as_held, json_reply_in_parts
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
def state(request: Request, served: ExistingCluster, at: At = None) -> Response:
    """All objects as Kubernetes shows them, by resource, and the queue."""
    cluster = served.cluster
    if at is None:
        head = cluster.log.head()
        then = Moment(head.position, max(present_time(cluster), head.at))
    else:
        then = parse_moment(cluster, at)
    folded = cluster.state_at(then.position)
    newest = cluster.log.get(folded.position)
    fields = {
        "position": folded.position,
        "time": rfc3339_micro(then.now),
        "hash": (GENESIS if newest is None else newest.hash).hex(),
        "queue": queue_listing_of(cluster, folded, then.now),
    }
    listers = {kind.resource: Lister(cluster, Selection(kind), served.lists) for kind in KINDS}
    lists = {name: (lister, lister.copy_candidates(folded, then.now)) for name, lister in listers.items()}
    return json_reply_in_parts(_encode_state(request, msgspec.json.encode(fields), lists))


def _encode_state(
    request: Request, fields: bytes, lists: Mapping[str, tuple[Lister, Candidates]]
) -> Iterator[bytes]:
    """Yield the JSON object `fields` with the further field `objects`, page by page."""
    with count_as_held(request, sum(candidates.object_count for _, candidates in lists.values())):
        yield fields.removesuffix(b"}") + b',"objects":{'
        for place, (name, (lister, candidates)) in enumerate(lists.items()):
            yield b'%b"%b":[' % (b"," if place else b"", name.encode())
            for number, items in enumerate(lister.pages(candidates, _encode_items)):
                yield b"," + items if number and items else items
            yield b"]"
    yield b"}}"


def _encode_items(page: ListPage) -> bytes:
    return msgspec.json.encode(page.items)[1:-1]
