"""Gives the signs of stops to the tracked Pods and jobs that they are about."""

from collections.abc import Iterable
from typing import Final

from ganger.domain.kube.kinds import POD
from ganger.domain.log import events as ev
from ganger.domain.state.objects import COMPOSITE, POD_GROUP
from ganger.domain.state.state import State
from ganger.domain.workloads.lives.follower import PodFollower
from ganger.domain.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.domain.workloads.stops.signs import SubjectSign, signs_in, signs_in_object
from ganger.report.job_index import JobIndex
from ganger.report.tracked_job import TrackedJob

_GROUP_CREATIONS: Final = (ev.PodGroupAdded, ev.CompositePodGroupAdded)
TYPES_WITH_SIGNS: Final = frozenset(
    {ev.PodUpdated, ev.PodDeleted, ev.PodEvicted, ev.VerdictObserved, ev.ObjectObserved, *_GROUP_CREATIONS}
)


class TrackedSigns:
    def __init__(self, state: State, filing: JobIndex, follower: PodFollower) -> None:
        self._follower = follower
        self._state = state
        self._filing = filing

    def read_event(self, event: ev.Event) -> None:
        if not isinstance(event.payload, _GROUP_CREATIONS):
            self._add_signs(signs_in(event))
        elif workload := self._state.read_objects.get(KUEUE_WORKLOAD.name, {}).get(event.payload.key):
            # A Workload belongs to a job only from the creation of its group.
            self._add_signs(signs_in_object(KUEUE_WORKLOAD.name, workload.manifest))

    def read_stored_objects(self) -> None:
        """Read the signs in the objects that exist where the log begins."""
        for kind, objects in sorted(self._state.read_objects.items()):
            for key in sorted(objects):
                self._add_signs(signs_in_object(kind, objects[key].manifest))

    def _add_signs(self, signs: Iterable[SubjectSign]) -> None:
        for subject, uid, sign in signs:
            kind, _, key = subject.partition("/")
            if kind == POD.name:
                self._follower.add_sign(key, uid, sign)
            elif (job := self._job_of_object(kind, key, uid)) and sign not in job.signs:
                job.signs += (sign,)

    def _job_of_object(self, kind: str, key: str, uid: str) -> TrackedJob | None:
        """Return the job of an object whose `kind` lacks its API group; None for another uid."""
        job_of = self._filing.job_of
        for full_kind, objects in self._state.read_objects.items():
            stored = objects.get(key) if full_kind.partition(".")[0] == kind else None
            if stored is not None and uid in ("", stored.uid):
                members = (POD_GROUP, COMPOSITE) if kind in ("Workload", POD_GROUP) else (full_kind,)
                return next(filter(None, (job_of.get(f"{each}/{key}") for each in members)), None)
        group = self._state.groups.get(key) if kind == POD_GROUP else None
        return job_of.get(group.subject) if group is not None and uid in ("", group.uid) else None
