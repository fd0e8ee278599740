"""What the audit log of an API server says of a cluster's past."""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import chain
from typing import Final

from ganger.domain.errors import BadRequest
from ganger.domain.kube.wording import named
from ganger.domain.observing.observer import Observation
from ganger.sources.audit.entries import AuditedRequest, requests_in
from ganger.sources.audit.followed_objects import OF_SCHEDULING, RESOURCES, FollowedObjects, Place
from ganger.sources.audit.omissions import Omissions
from ganger.sources.audit.order import RequestsByTime

_WRITES: Final = frozenset({"create", "delete", "deletecollection", "patch", "update"})


@dataclass(frozen=True)
class AuditLog:
    """Observations with their times in microseconds, in order, to be read once; and what the log lacks."""

    observations: Iterator[tuple[int, Place, Observation]]
    lacks: Sequence[str]


@contextmanager
def opened_audit_log(entries: Iterable[bytes], name: str) -> Iterator[AuditLog]:
    """The audit log in `entries`, which messages call `name`. It is read to its end first.

    Raises BadRequest if it is of several clusters, or has nothing about scheduling.
    """
    omissions = Omissions()
    clusters: set[str] = set()
    with RequestsByTime() as requests:
        for request in chain.from_iterable(map(requests_in, entries)):
            if request is None:
                omissions.cut_off()
            elif _is_told(request):
                requests.add(request)
                if (request.api_group, request.resource) in OF_SCHEDULING:
                    omissions.count(request)
                    clusters.add(request.cluster)
        if not clusters:
            raise BadRequest(f"{name}: no change of a Node, Pod or PodGroup is in this audit log")
        if len(clusters) > 1:
            raise BadRequest(
                f"{name} is of {len(clusters)} clusters: {named(sorted(clusters))}. Export one alone"
            )
        objects = FollowedObjects()
        observed = (
            (request.at, place, seen) for request in requests for place, seen in objects.observe(request)
        )
        yield AuditLog(observed, tuple(omissions.sentences()))


def _is_told(request: AuditedRequest) -> bool:
    """Whether a request has changed something that is read. A token or a scale is another object."""
    about = (request.api_group, request.resource)
    if about not in OF_SCHEDULING and request.subresource not in ("", "status"):
        return False
    return request.carried_out and request.verb in _WRITES and about in RESOURCES
