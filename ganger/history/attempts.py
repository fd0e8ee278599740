"""The scheduling attempts of a job, a gang or a Pod. A failed attempt is what `ganger rejections` lists."""

from collections.abc import Iterable, Iterator
from operator import attrgetter
from typing import Final

import msgspec

from ganger.domain.events import PodAdded, PodPlaced
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import parse_rfc3339, rfc3339_micro
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.history.excerpt import Excerpt
from ganger.history.history import MAX_PAUSE_US, decode_attempt
from ganger.history.logged_rejections import LoggedRejection, RejectionReader
from ganger.history.namesakes import NameSpan
from ganger.history.selection import can_be_scheduled, object_events
from ganger.history.times.moments import Moment
from ganger.interpreting.workloads.jobs.job_view import JobView, root_group_of
from ganger.store.chain import StoredEvent
from ganger.store.log_reader import ATTEMPT
from ganger.worker.cluster_view import ClusterView

SCHEDULED: Final = "scheduled"


class AttemptInTime(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A scheduling attempt. In a recorded cluster, it is what its scheduler was seen to do."""

    position: int
    time: str
    outcome: str
    """`scheduled`, `unschedulable`, `error` or `waitingOnPreemption`."""


def attempts_of(
    cluster: ClusterView, ref: Ref, *, after: int = 0, until: int | None = None
) -> list[AttemptInTime]:
    """Return the rejections and the successes of an object in a range of positions, the oldest first.

    Raises NotFound if the log never had the object.
    """
    if not can_be_scheduled(ref):
        return []
    last = cluster.log.head().position if until is None else until
    events = set(object_events(cluster, ref, after=after))
    rejections = RejectionReader(cluster).read_containing(events, after, last, newest_first=False)
    if ref.kind == POD_GROUP.name:  # it is rejected with its tree, but can start alone
        events = set(Excerpt(cluster, ref).events(after=after))
    steps: list[LoggedRejection | StoredEvent] = [*rejections]
    steps += (each for each in events if each.position <= last)
    return list(_attempts_among(sorted(steps, key=attrgetter("position"))))


def _attempts_among(steps: Iterable[LoggedRejection | StoredEvent]) -> Iterator[AttemptInTime]:
    """Yield the attempts. Another scheduler's success is its first binding after a rejection or new Pods."""
    scheduled_at = None
    for step in steps:
        outcome = None
        if isinstance(step, LoggedRejection):
            outcome = step.outcome
        elif step.type == ATTEMPT:
            outcome = SCHEDULED if decode_attempt(step).outcome == SCHEDULED else None
        elif scheduled_at is None:
            outcome = SCHEDULED if step.type == PodPlaced.__name__ else None
        elif step.type == PodAdded.__name__ and step.at - scheduled_at > MAX_PAUSE_US:
            scheduled_at = None
        if outcome is not None:
            scheduled_at = step.at if outcome == SCHEDULED else None
            yield AttemptInTime(position=step.position, time=rfc3339_micro(step.at), outcome=outcome)


def first_scheduled_moment_in(cluster: ClusterView, ref: Ref, span: NameSpan) -> Moment | None:
    """Return the moment at which an object was first scheduled in a span; None if it was not."""
    for attempt in attempts_of(cluster, ref, after=span.after, until=span.until):
        if attempt.outcome == SCHEDULED:
            return Moment(attempt.position, parse_rfc3339(attempt.time))
    return None


def count_failed_attempts(cluster: ClusterView, state: State, job: JobView, since: int) -> int:
    """Count the rejections of a job's gangs and single Pods, from the time `since` until `state`."""
    subjects = {pod.subject for pod in job.pods if pod.group is None}
    records: list[Pod | Group] = [*job.groups, *{pod.group: pod for pod in job.pods}.values()]
    for record in records:
        if (root := root_group_of(state, record)) is not None:
            subjects.add(root.subject)
            subjects.update(f"{POD_GROUP.name}/{key}" for key in state.leaf_group_keys(root.kind, root.key))
    log = cluster.log
    after = log.position_at(since - 1)
    histories = log.events_with_their_subject(sorted(subjects), after=after, until=state.position)
    events = (event for _, event in histories)
    rejections = RejectionReader(cluster).read_containing(events, after, state.position, newest_first=False)
    return sum(1 for _ in rejections)
