"""Gives the signs of stops to the tracked Pods and jobs that they are about."""

from bisect import bisect_left
from collections.abc import Iterable
from operator import itemgetter
from typing import Final

from ganger.domain import events as ev
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import COMPOSITE, POD_GROUP
from ganger.domain.state.state import State
from ganger.history.job_subjects import NAME_PREFIX_LENGTH
from ganger.history.stops import OwnPodNames, has_one_pod, lives_of_unseen_pods
from ganger.interpreting.findings.stops import StopSign
from ganger.interpreting.workloads.jobs.job_view import view_of
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.lives.follower import PodFollower
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.interpreting.workloads.stops.signs import SubjectSign, may_have_signs, signs_in, signs_in_object
from ganger.report.job_index import JobIndex
from ganger.report.tracked_job import TrackedJob
from ganger.worker.cluster_view import ClusterView

_SUBJECT: Final = itemgetter(0)
_GROUP_CREATIONS: Final = (ev.PodGroupAdded, ev.CompositePodGroupAdded)


def may_bring_signs(event: ev.Event) -> bool:
    return may_have_signs(event) or type(event.payload) in _GROUP_CREATIONS


class TrackedSigns:
    def __init__(self, cluster: ClusterView, state: State, filing: JobIndex, follower: PodFollower) -> None:
        self._cluster = cluster
        self._follower = follower
        self._state = state
        self._filing = filing

    def read_event(self, event: ev.Event) -> list[SubjectSign]:
        """Read the signs in an event. Return those about unknown objects."""
        if not isinstance(event.payload, _GROUP_CREATIONS):
            return self.add_signs(signs_in(event))
        # A Workload belongs to a job only from the creation of its group.
        workload = self._state.read_objects.get(KUEUE_WORKLOAD.name, {}).get(event.payload.key)
        return self.add_signs(signs_in_object(KUEUE_WORKLOAD.name, workload.manifest) if workload else ())

    def read_stored_objects(self) -> None:
        """Read the signs in the objects that exist where the log begins."""
        for kind, objects in sorted(self._state.read_objects.items()):
            for key in sorted(objects):
                self.add_signs(signs_in_object(kind, objects[key].manifest))

    def add_unseen_pods(self, jobs: Iterable[TrackedJob], strays: Iterable[SubjectSign]) -> None:
        """Give jobs the Pods that were gone before the log saw them, by the names in the signs."""
        strays = sorted(strays, key=_SUBJECT)
        for job in jobs if strays else ():
            ref = Ref.parse(job.subject)
            prefix = f"{POD.name}/{ref.namespace}/{ref.name[:NAME_PREFIX_LENGTH]}"
            first = bisect_left(strays, prefix, key=_SUBJECT)
            named = strays[first : bisect_left(strays, f"{prefix}~", key=_SUBJECT)]
            if not named or ref.kind in (POD.name, POD_GROUP, COMPOSITE):
                continue
            created = (job.top or job.life).created
            view = view_of(
                self._state, self._cluster.manifests_at, ref, OwnerLookup.for_cluster(self._cluster)
            )
            lives = lives_of_unseen_pods(named, OwnPodNames(self._cluster, self._state, view), created)
            job.unseen_pods = job.unseen_pods | {life.uid or life.key: life for life in lives}
            job.has_one_pod = has_one_pod(view)

    def add_signs(self, signs: Iterable[SubjectSign]) -> list[SubjectSign]:
        """Give signs to their Pods and jobs. Return the *strays*, which are about unknown objects."""
        strays = []
        for subject, uid, sign in signs:
            kind, _, key = subject.partition("/")
            if kind == POD.name:
                is_known = self._follower.add_sign(key, uid, sign) is not None
            else:
                is_known = self._add_job_sign(self._job_of_object(kind, key, uid), sign)
            if not is_known:
                strays.append((subject, uid, sign))
        return strays

    def _add_job_sign(self, job: TrackedJob | None, sign: StopSign) -> bool:
        if job is not None and sign not in job.signs:
            job.signs += (sign,)
        return job is not None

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
