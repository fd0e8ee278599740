"""Follows the Pods and the parts of one job, group or Pod through its history."""

from collections.abc import Iterable, Sequence
from functools import cached_property
from itertools import takewhile
from typing import Final

from ganger.domain.events import Event, PodAdded, PodUpdated
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.history.excerpt import Excerpt
from ganger.history.followed_pods import (
    decode_in_order,
    follow_pods_and_their_nodes,
    pod_subjects_in,
    read_events_of,
)
from ganger.history.lives import ObjectLife, log_subject_of_job
from ganger.history.read_object_changes import DeclaredKinds
from ganger.history.recent_versions import is_dump
from ganger.interpreting.findings.stops import Stop
from ganger.interpreting.workloads.lives.logged_job import LoggedJob
from ganger.interpreting.workloads.lives.runs import JobLife, are_first_pods

_SEEN_LATE_US: Final = 5 * SECOND
"""An object that is so much older than its first event was created while the log did not follow it."""


class FollowedJob:
    """The `pods` of one object of an excerpt, and the `stages` that they had after each of its events."""

    def __init__(self, excerpt: Excerpt, history: ObjectLife) -> None:
        self._excerpt = excerpt
        self._history = history
        self._events = of_pods = decode_in_order(history.events)
        until = excerpt.last_position
        is_group = excerpt.ref.kind in (POD_GROUP.name, COMPOSITE_POD_GROUP.name)
        if is_group or _has_adopted_pods(self._events):  # its history lacks some events of its Pods
            of_pods = read_events_of(excerpt.cluster.log, pod_subjects_in(self._events), until)
        followed = follow_pods_and_their_nodes(excerpt.cluster, of_pods, until)
        positions = (event.position for event in self._events)
        self.stages = {each: followed.stages[each] for each in positions if each in followed.stages}
        self.pods = list({life.uid: life for life, _ in self.stages.values()}.values())

    @cached_property
    def job(self) -> LoggedJob:
        history = self._history
        if history.declared_by is None:
            return self._follow_parts(self._excerpt.ref, self._events)
        of_job = {each.position for each in history.events_of_job}
        own = [each for each in self._events if each.position not in of_job]
        earlier = takewhile(lambda each: each.position in of_job, self._events)
        gang = self._follow_parts(self._excerpt.ref, own)
        gang.begin_with(self._follow_parts(history.declared_by, earlier), history.events[0].at)
        return gang

    def _follow_parts(self, ref: Ref, events: Iterable[Event]) -> LoggedJob:
        cluster = self._excerpt.cluster
        subject = log_subject_of_job(ref)
        return LoggedJob(subject, events, cluster.state.observed, DeclaredKinds(cluster).reader_at)

    def life(self, stops: Sequence[Stop] = ()) -> JobLife:
        life = self.job.life(self.pods, stops)
        return life._replace(known_since=self.known_since or 0) if self._spans_cut else life

    @property
    def _spans_cut(self) -> bool:
        return self._history.events[0].position <= self._excerpt.cluster.log.position_before_start()

    @property
    def known_since(self) -> int | None:
        """Return since when the log has all events of the job; None if its Pods show the time before."""
        cluster = self._excerpt.cluster
        first = self._history.events[0]
        seen = max(first.at, cluster.log.head_before_start().at)
        created = self._history.created or first.at
        if seen - created < _SEEN_LATE_US:
            return None
        older = [pod for pod in self.pods if pod.created <= seen]
        was_stopped = any(sign.at <= seen for pod in older for sign in pod.signs)
        has_lost_end = self._spans_cut and any(pod.ended == seen and pod.left is None for pod in older)
        if was_stopped or has_lost_end or is_dump(cluster, cluster.state):
            return seen
        wanted = max((each.wanted or each.needs for each in self.job.account.demands[:1]), default=0)
        return None if are_first_pods(older, created, wanted or 1) else seen


def _has_adopted_pods(events: Sequence[Event]) -> bool:
    added = {event.payload.key for event in events if isinstance(event.payload, PodAdded)}
    return any(isinstance(event.payload, PodUpdated) and event.payload.key not in added for event in events)
