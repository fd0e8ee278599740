"""Reads which rejections wait together. This needs no State, and no life of a job.

A group is pending until a member gets a node, or the group is deleted. That also holds for its spare Pods in
a run. The equal Pods of a job without a group are pending together, until none of the rejected Pods is left.
"""

from bisect import bisect
from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from operator import attrgetter
from typing import Final, NamedTuple

import msgspec

from ganger.audit.periods.at_rejections import RejectedWait
from ganger.audit.periods.turns import WaitTurns, pod_likeness
from ganger.audit.rejection_causes.examination import deletes_gang, ends_wait
from ganger.domain import events as ev
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.stored_manifests import SpecCache, read_pod
from ganger.history.change_ranges import ChangeRanges
from ganger.history.followed_pods import decode_in_order
from ganger.history.lives import descendant_group_events
from ganger.history.logged_rejections import LoggedRejection, RejectionReader
from ganger.interpreting.findings.finding import Stage
from ganger.interpreting.workloads.jobs.owners import OwnerMetadata
from ganger.store.chain import StoredEvent
from ganger.worker.cluster_view import ClusterView

_LONGEST_PREFIX: Final = 52
"""A Pod's name keeps so much of a long job name, besides an index and a random suffix."""


class _PendingTime:
    """The rejections of a group, or of the equal Pods of a job, while they lack nodes."""

    def __init__(self) -> None:
        self.rejections: list[LoggedRejection] = []
        self.placements: list[StoredEvent] = []
        self.pending: set[str] = set()


class _Version(NamedTuple):
    """From `position` on, a gang waits together with the gangs that have the same `owner` and `likeness`."""

    position: int
    owner: Ref
    likeness: Hashable = None


class PendingTimes:
    """Reads the pending times of jobs, up to the position `last`. Each job is read once."""

    def __init__(self, cluster: ClusterView, last: int) -> None:
        self._cluster = cluster
        self._log = cluster.log
        self._last = last
        self._reader = RejectionReader(cluster)
        self._changes = ChangeRanges(cluster, last)
        self._pod_specs = SpecCache()
        self._by_position: dict[int, RejectedWait] = {}

    def wait_around(self, rejection: LoggedRejection) -> RejectedWait | None:
        """Return the pending time of a rejection; None if the log was pruned meanwhile."""
        if rejection.stage is not Stage.SCHEDULING:  # it includes its repeats, and has one cause
            return RejectedWait.of_job([rejection], (), WaitTurns(rejection.namespace, (), self._changes))
        if rejection.position not in self._by_position:
            gang = rejection.gang
            histories = {gang: list(self._log.history(gang, until=self._last))}
            owner = _version_at(list(self._versions_of(gang, histories[gang])), rejection).owner
            if owner.subject != gang:
                pods = self._log.subjects_with_prefix(_prefix_of_pods(owner))
                others = sorted({owner.subject, *pods} - {gang})
                for subject, event in self._log.events_with_their_subject(others, until=self._last):
                    histories.setdefault(subject, []).append(event)
            self._follow(owner, histories)
        return self._by_position.get(rejection.position)

    def _versions_of(self, gang: str, history: Iterable[StoredEvent]) -> Iterator[_Version]:
        ref = Ref.parse(gang)
        yield _Version(0, ref)
        if ref.kind != POD.name:
            return
        for event in decode_in_order(history):
            match event.payload:
                case ev.PodAdded(object=manifest) | ev.PodUpdated(object=msgspec.Raw() as manifest):
                    likeness = pod_likeness(self._pod_specs.read(read_pod(manifest)))
                    yield _Version(event.position, _owner_of(ref, manifest), likeness)
                case _:
                    pass

    def _follow(self, owner: Ref, histories: Mapping[str, Sequence[StoredEvent]]) -> None:
        """Give each rejection of the owner's gangs its pending time."""
        versions = {gang: list(self._versions_of(gang, history)) for gang, history in histories.items()}
        own = {
            gang: history
            for gang, history in histories.items()
            if any(each.owner == owner for each in versions[gang])
        }
        events = [event for history in own.values() for event in history]
        times: dict[_PendingTime, None] = {}
        by_likeness: defaultdict[Hashable, _PendingTime] = defaultdict(_PendingTime)
        likeness_by_gang: dict[str, Hashable] = {}
        for gang, step in sorted(self._steps_of(own, events), key=lambda each: each[1].position):
            version = _version_at(versions[gang], step)
            is_rejected = isinstance(step, LoggedRejection) and version.owner == owner
            if gang in likeness_by_gang and not (is_rejected and likeness_by_gang[gang] == version.likeness):
                left = likeness_by_gang.pop(gang)
                by_likeness[left].pending.remove(gang)
                if not by_likeness[left].pending:
                    del by_likeness[left]
            time = by_likeness[version.likeness]
            if isinstance(step, StoredEvent):
                if not deletes_gang(gang, step):
                    time.placements.append(step)
            elif is_rejected:
                time.rejections.append(step)
                time.pending.add(gang)
                likeness_by_gang[gang] = version.likeness
                times[time] = None
        if owner.kind == COMPOSITE_POD_GROUP.name:
            events = sorted({*events, *descendant_group_events(self._cluster, owner.subject, self._last)})
        changes = WaitTurns(owner.namespace, events, self._changes)
        for time in times:
            wait = RejectedWait.of_job(time.rejections, time.placements, changes)
            self._by_position.update((each.position, wait) for each in time.rejections)

    def _steps_of(
        self, histories: Mapping[str, Sequence[StoredEvent]], events: Sequence[StoredEvent]
    ) -> Iterator[tuple[str, LoggedRejection | StoredEvent]]:
        """Yield the rejections of some gangs and the events that end their waits, each with its gang."""
        for gang, history in histories.items():
            yield from ((gang, event) for event in history if ends_wait(gang, event))
        rejections = self._reader.read_containing(events, 0, self._last, newest_first=False)
        yield from ((each.gang, each) for each in rejections if each.gang in histories)


def _version_at(versions: Sequence[_Version], step: LoggedRejection | StoredEvent) -> _Version:
    return versions[bisect(versions, step.position, key=attrgetter("position")) - 1]


def _owner_of(pod: Ref, manifest: msgspec.Raw) -> Ref:
    """Return the job after which a Pod is named, or else the Pod. The log has no index by owner."""
    metadata = OwnerMetadata.from_metadata(msgspec.json.decode(manifest)["metadata"])
    if not metadata.owners:
        return pod
    controller = metadata.owners[0]
    owners = filter(None, (metadata.parent_by_labels(controller), controller))
    jobs = (Ref(each.kind, pod.namespace, each.name) for each in owners)
    return next((job for job in jobs if pod.subject.startswith(_prefix_of_pods(job))), pod)


def _prefix_of_pods(job: Ref) -> str:
    return f"{POD.name}/{job.namespace}/" + f"{job.name}-"[:_LONGEST_PREFIX]
