"""Finds the rejections by queues and by the API server that stood in a period.

A rejection that begins in the period has an event there. An older one may have none, so its gang is found in
the State at the period's start. Each gang is then read whole, so a rejection is the same in each period.
"""

from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from itertools import chain
from typing import Final, NamedTuple

from ganger.audit.refusals import by_api_server, by_queues
from ganger.domain.events import ObjectObserved, VerdictObserved
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.state import State
from ganger.history.history import pod_pending_periods
from ganger.history.lives import ObjectLife, split_history_by_uid
from ganger.history.logged_rejections import LoggedRejection
from ganger.interpreting.findings.finding import Stage
from ganger.interpreting.workloads.jobs.owners import OwnerMetadata
from ganger.store.chain import StoredEvent
from ganger.worker.cluster_view import ClusterView


class _Refuser(NamedTuple):
    """How to find the gangs that may be refused at a stage, and how to read the rejections of one gang."""

    stage: Stage
    event_type: str
    gangs_in_events: Callable[[Iterable[StoredEvent]], Iterable[str]]
    gangs_in_state: Callable[[State], Iterable[str]]
    read_rejections: Callable[[ClusterView, str], list[LoggedRejection]]


_QUEUES: Final = _Refuser(
    Stage.QUEUE,
    VerdictObserved.__name__,
    by_queues.gangs_in_events,
    by_queues.gangs_in_state,
    by_queues.read_rejections,
)
_API_SERVER: Final = _Refuser(
    Stage.CREATION,
    ObjectObserved.__name__,
    by_api_server.jobs_in_events,
    by_api_server.jobs_in_state,
    by_api_server.read_rejections,
)


class RefusalReader:
    """Reads the rejections of some `stages` for one question. Only a real cluster's log has any."""

    def __init__(self, cluster: ClusterView, stages: Container[str]) -> None:
        self._cluster = cluster
        is_real = cluster.state.observed is not None
        self._refusers = [each for each in (_QUEUES, _API_SERVER) if is_real and each.stage in stages]
        self._rejections: dict[tuple[_Refuser, str], list[LoggedRejection]] = {}

    def read_beginning_in(self, after: int, last: int) -> Iterator[LoggedRejection]:
        """Yield the rejections whose positions are after `after` and up to `last`, in no order."""
        for refuser in self._refusers:
            events = self._cluster.log.events_of_type(refuser.event_type, after=after, until=last)
            rejections = self._rejections_of(refuser, refuser.gangs_in_events(events))
            yield from (each for each in rejections if after < each.position <= last)

    def read_standing_at(self, position: int) -> Iterator[LoggedRejection]:
        """Yield the rejections that had begun at `position` and had not ended, in no order."""
        if not self._refusers:
            return
        state = self._cluster.last_readable_state(position)
        for refuser in self._refusers:
            since = self._cluster.log.events_of_type(refuser.event_type, after=state.position, until=position)
            gangs = chain(refuser.gangs_in_state(state), refuser.gangs_in_events(since))
            rejections = self._rejections_of(refuser, gangs)
            yield from (each for each in rejections if each.stood_in(position, position))

    def read_containing(self, events: Sequence[StoredEvent]) -> Iterator[LoggedRejection]:
        """Yield the rejections to which one of `events` belongs, in no order."""
        positions = {event.position for event in events}
        for refuser in self._refusers:
            rejections = self._rejections_of(refuser, refuser.gangs_in_events(events))
            yield from (each for each in rejections if not positions.isdisjoint(each.events))

    def read_of_related(self, ref: Ref, events: Sequence[StoredEvent]) -> Iterator[LoggedRejection]:
        """Yield the rejections that kept a Pod or a group from starting, but are not among its `events`.

        A queue refuses the gang of a pending Pod, and the API server refuses the job that owns a group.
        """
        log = self._cluster.log
        head = log.head().position
        if ref.kind == POD.name and _QUEUES in self._refusers:
            for pending in pod_pending_periods(events):
                rejections = self._rejections_of(_QUEUES, [f"{POD_GROUP.name}/{pending.group}"])
                yield from (each for each in rejections if each.stood_in(pending.start, pending.end or head))
        if ref.kind in (POD_GROUP.name, COMPOSITE_POD_GROUP.name) and _API_SERVER in self._refusers:
            for life in split_history_by_uid(events, ref.subject):
                first = life.events[0].position
                last = life.deletion.position if life.deletion else head
                of_owners = chain.from_iterable(map(log.history, self._owners_in(life, ref.namespace)))
                rejections = self._rejections_of(_API_SERVER, _API_SERVER.gangs_in_events(of_owners))
                yield from (each for each in rejections if each.stood_in(first, last))

    def _owners_in(self, group: ObjectLife, namespace: str) -> Iterator[str]:
        for stored in group.events:
            if stored.type.endswith("GroupAdded"):
                metadata = OwnerMetadata.from_metadata(self._cluster.manifest_at(stored.position)["metadata"])
                yield from (Ref(each.kind, namespace, each.name).subject for each in metadata.owners[:1])

    def _rejections_of(self, refuser: _Refuser, gangs: Iterable[str]) -> Iterator[LoggedRejection]:
        for gang in dict.fromkeys(gangs):
            if (refuser, gang) not in self._rejections:
                self._rejections[refuser, gang] = refuser.read_rejections(self._cluster, gang)
            yield from self._rejections[refuser, gang]
