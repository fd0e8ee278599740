"""The wait of a gang or a Pod: since when, which Pods use what it lacks, which came later and started first.

The State has most of it, also about Pods that have ended. The log is asked only about Pods that were
deleted since. There an index leads to what was started during the wait: the rest of the log is not read.
"""

from collections.abc import Sequence
from itertools import islice
from typing import Final, NamedTuple

from ganger.domain.events import PodAdded, PodAssumed, PodBound, PodPlaced
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.readable_amounts import format_amount
from ganger.domain.kube.resources import effective_requests, to_quantity
from ganger.domain.kube.times import parse_rfc3339, rfc3339_micro
from ganger.domain.kube.wording import by_count, count_noun
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.state.state import State
from ganger.history.arrivals import LaterArrivals
from ganger.history.followed_pods import lives_of_pods
from ganger.history.history import decode_attempt, newest_event_of
from ganger.history.lookup.jobs import top_level_job_of
from ganger.history.preemptors import preemptors_in
from ganger.history.stops import stops_of_job
from ganger.interpreting.describing.contention import (
    Contention,
    Occupants,
    entity_wait_start_time,
    find_contested_resource,
    users_of_contested_resource,
    wait_start_time,
    younger_jobs_started_first,
)
from ganger.interpreting.describing.figures.rivals import Holder, Overtaker
from ganger.interpreting.workloads.jobs.owners import owning_job_of
from ganger.interpreting.workloads.lives.pod_life import PodLife
from ganger.store.log_reader import ATTEMPT, PLACEMENT, LogReader
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import manifest_in
lazy from ganger.history.declared_waits import declared_wait_start

MAX_LISTED_JOBS: Final = 100
"""The limit of an answer's lists of capacity users and of overtakers."""

MAX_STARTS: Final = 1_000
"""The most attempts and bindings that are read from the log, newest first."""

_MAX_DELETED: Final = 100
"""Gangs and single Pods that were deleted since, of which the creation is looked up."""

_MAX_MANIFESTS: Final = 1_000
"""Manifests that are read to find out which workloads own the Pods."""


_SCHEDULED_MARKER: Final = b'"outcome":"scheduled"'
"""The bytes that mark a successful attempt in a log line, so that others need no decoding."""


class WaitInState(NamedTuple):
    """A job's wait: its start (µs), the Pods that use the resource it lacks, and who overtook it.

    `until` is the State's log position, and `manifest` the log position of a waiting Pod's manifest. `seen`
    names the gangs and single Pods that have nodes in the State.
    """

    since: int
    until: int
    manifest: int | None = None
    contention: Contention | None = None
    holders: Sequence[Occupants] = ()
    overtakers: Sequence[Occupants] = ()
    seen: frozenset[str] = frozenset()

    def has_bound_pods_of(self, subject: str) -> bool:
        return subject.removeprefix("Pod/") in self.seen


def current_wait_and_competitors(state: State, record: Pod | Group) -> WaitInState | None:
    """Return since when a Pod or group waits and who is in its way, from `state` alone; else None."""
    since = wait_start_time(state, record)
    if since is None:
        return None
    entity = _entity_of(state, record)
    contention = None if entity is None else find_contested_resource(state, entity)
    if entity is None or contention is None:
        return WaitInState(since, state.position)
    return WaitInState(
        since,
        state.position,
        next(state.pending_pods_of(entity)).manifest,
        contention,
        users_of_contested_resource(state, contention),
        younger_jobs_started_first(state, contention),
        _bound_pod_and_gang_keys(state),
    )


def _entity_of(state: State, record: Pod | Group) -> Entity | None:
    if isinstance(record, Pod):
        return state.entity_of(record)
    return state.entity_of_group(record.kind, record.key)


def _bound_pod_and_gang_keys(state: State) -> frozenset[str]:
    """Return the identifiers of the single Pods, gangs and root groups that have a bound Pod."""
    pods = {pod.key for pod in state.pods.values() if pod.node is not None and pod.group is None}
    groups = {pod.group for pod in state.pods.values() if pod.node is not None and pod.group is not None}
    return frozenset(
        (*pods, *(f"{POD_GROUP}/{each}" for each in groups), *map(state.forest.root_entity_name, groups))
    )


class WaitSummary(NamedTuple):
    """A job's wait, summarized for output. `siblings` describes what its other Pods use."""

    since: str | None = None
    holders: tuple[Holder, ...] = ()
    more_holders: int = 0
    overtaken_by: tuple[Overtaker, ...] = ()
    more_overtakers: int = 0
    overtakers_cut_off: bool = False
    siblings: str = ""
    failed_attempts: int | None = None


def summarize_wait(
    cluster: ClusterView, state: State, record: Pod | Group, *, has_nodes: bool = False
) -> WaitSummary:
    """Return since when a Pod or group waits, who uses the resource it lacks, and who overtook it.

    Deleted jobs count as overtakers too. With `has_nodes` (its nodes are chosen), only the start is returned.
    """
    if (wait := current_wait_and_competitors(state, record)) is None:
        return WaitSummary()
    since = rfc3339_micro(with_wait_of_declaring_job(cluster, state, record, wait.since))
    if wait.contention is None or has_nodes:
        return WaitSummary(since)
    gone, cut_off = deleted_overtakers(cluster, wait, wait.contention)
    workload = (
        None if wait.manifest is None else owning_job_of(cluster.manifest_at(wait.manifest)["metadata"])
    )
    resource = wait.contention.resource
    owned, siblings = [], ""
    for each in _group_by_workload(cluster, wait.holders):
        if workload is None or each.workload != workload:
            owned.append(each)
        else:
            siblings = _describe_sibling_usage(each, resource)
    overtakers = overtakers_among(cluster, state, record, [*wait.overtakers, *gone])
    first = _group_by_workload(cluster, sorted(overtakers, key=_newest_start_sort_key))
    return WaitSummary(
        since=since,
        siblings=siblings,
        holders=tuple(
            build_capacity_user(each.workload, each.pods, resource) for each in owned[:MAX_LISTED_JOBS]
        ),
        more_holders=max(len(owned) - MAX_LISTED_JOBS, 0),
        overtaken_by=tuple(map(_to_overtaker, first[:MAX_LISTED_JOBS])),
        more_overtakers=max(len(first) - MAX_LISTED_JOBS, 0),
        overtakers_cut_off=cut_off,
    )


def with_wait_of_declaring_job(cluster: ClusterView, state: State, record: Pod | Group, since: int) -> int:
    """Return `since`, or an earlier time if this is a gang's first wait, and its job has waited before."""
    if state.observed is None or not isinstance(record, Group) or since > record.created_us:
        return since
    return min(since, declared_wait_start(cluster, state, record))


def overtakers_among(
    cluster: ClusterView, state: State, waiting: Pod | Group, later: Sequence[Occupants]
) -> Sequence[Occupants]:
    """Return those of `later` whose job arrived later, started in the present wait, and is no preemptor."""
    entity = _entity_of(state, waiting)
    if not later or entity is None:
        return ()
    pending = list(state.pending_pods_of(entity))
    own_job = owning_job_of(cluster.manifest_at(pending[0].manifest)["metadata"])
    later = LaterArrivals(cluster, state, entity_wait_start_time(state, entity), own_job).among(later)
    stops = stops_of_job(cluster, state, top_level_job_of(cluster, state, waiting)).stops
    if stops:
        pending_since = min(pod.created_us for pod in pending)
        later = [each for each in later if each.started >= min(stops[-1].at, pending_since)]
    preemptors = preemptors_in(stops)
    if not preemptors:
        return later
    manifests = cluster.manifests_at({each.manifest for each in later})
    return [
        each
        for each in later
        if preemptors.isdisjoint((each.subject, owning_job_of(manifests[each.manifest]["metadata"])))
    ]


# By workload


class _WorkloadPods(NamedTuple):
    """The Pods of one workload, or a gang or a single Pod that has no owner."""

    workload: str | None
    pods: Occupants


def _newest_start_sort_key(each: Occupants) -> tuple[int, str]:
    return -each.started, each.subject


def _group_by_workload(cluster: ClusterView, occupants: Sequence[Occupants]) -> list[_WorkloadPods]:
    """Merge the gangs and Pods that belong to the same workload, preserving their order."""
    manifests = cluster.manifests_at({each.manifest for each in occupants[:_MAX_MANIFESTS]})
    together: dict[str, _WorkloadPods] = {}
    for each in occupants:
        manifest = manifests.get(each.manifest)
        workload = None if manifest is None else owning_job_of(manifest["metadata"])
        name = workload or each.subject
        known = together.get(name)
        together[name] = _WorkloadPods(
            workload, each if known is None else sum_capacity_usage(known.pods, each)
        )
    return list(together.values())


def sum_capacity_usage(one: Occupants, other: Occupants) -> Occupants:
    """Add up the Pods, nodes and amounts of two users of capacity, under the name of `one`."""
    return one._replace(
        priority=max(one.priority, other.priority),
        pods=one.pods + other.pods,
        nodes=one.nodes | other.nodes,
        amount=one.amount + other.amount,
        created=min(one.created, other.created),
        started=min(one.started, other.started),
        members=one.members | other.members,
    )


def build_capacity_user(workload: str | None, pods: Occupants, resource: str) -> Holder:
    """Build the output entry that shows how much of `resource` a job's Pods use."""
    return Holder(
        object=pods.subject,
        workload=workload,
        priority=pods.priority,
        pods=pods.pods,
        nodes=len(pods.nodes),
        resource=resource,
        amount=to_quantity(resource, pods.amount),
        since=rfc3339_micro(pods.started),
    )


def _describe_sibling_usage(siblings: _WorkloadPods, resource: str) -> str:
    kind, _, name = (siblings.workload or "").split("/")
    pods = siblings.pods
    others = f"{count_noun(pods.pods, 'other Pod')} of {kind} {name} {by_count(pods.pods, 'runs', 'run')}"
    return (
        f"{others} and {by_count(pods.pods, 'uses', 'use')} {format_amount(resource, pods.amount)} {resource}"
    )


def _to_overtaker(owned: _WorkloadPods) -> Overtaker:
    pods = owned.pods
    return Overtaker(
        object=pods.subject,
        workload=owned.workload,
        priority=pods.priority,
        pods=pods.pods,
        created=rfc3339_micro(pods.created),
        started=rfc3339_micro(pods.started),
    )


# Deleted since


class _Candidate(NamedTuple):
    """A Pod that a scheduler's decision names. `subject` is its gang, or else the Pod itself."""

    subject: str
    decision: PodBound | PodAssumed | PodPlaced


def deleted_overtakers(
    cluster: ClusterView, wait: WaitInState, contention: Contention
) -> tuple[list[Occupants], bool]:
    """Return the deleted jobs that came later but started first, and whether there may be more."""
    read = _bindings_by_other_scheduler if cluster.state.is_observe_only else _bindings_by_ganger
    candidates, cut_off = read(cluster.log, wait, cluster.log.position_at(wait.since))
    by_subject: dict[str, dict[str, str]] = {}
    for subject, decision in candidates:
        if decision.node in contention.nodes and subject != contention.entity:
            by_subject.setdefault(subject, {})[decision.uid] = decision.pod
    newest = dict(islice(by_subject.items(), _MAX_DELETED))
    lives = lives_of_pods(
        cluster, (key for members in newest.values() for key in members.values()), wait.until
    )
    overtakers = (
        _deleted_overtaker_usage(
            cluster.log, contention, subject, [lives[uid] for uid in members if uid in lives]
        )
        for subject, members in newest.items()
    )
    return list(filter(None, overtakers)), cut_off or len(by_subject) > _MAX_DELETED


def _bindings_by_ganger(log: LogReader, wait: WaitInState, after: int) -> tuple[list[_Candidate], bool]:
    """Return ganger's own Pod bindings after log position `after`, and whether the list is truncated.

    In the log, the bindings directly follow the event of their scheduling attempt.
    """
    attempts = log.events_of_type(ATTEMPT, after=after, until=wait.until, limit=MAX_STARTS, newest_first=True)
    entities: dict[int, str] = {}
    read = 0
    for stored in attempts:
        read += 1
        if _SCHEDULED_MARKER not in stored.line:
            continue
        attempt = decode_attempt(stored)
        if not wait.has_bound_pods_of(attempt.entity):
            members = sum(each.placed for each in attempt.groups if each.group.startswith(POD_GROUP))
            first = stored.position + 1
            entities.update(dict.fromkeys(range(first, first + max(members, 1)), attempt.entity))
            if len(entities) >= MAX_STARTS:
                break
    starts = []
    for stored in log.search_positions(list(entities)):
        bound = EVENT_READER.decode_event(stored.type, stored.line).payload
        if isinstance(bound, PodBound | PodAssumed):
            starts.append(_Candidate(entities[stored.position], bound))
    return starts[::-1], read == MAX_STARTS or len(entities) >= MAX_STARTS


def _bindings_by_other_scheduler(
    log: LogReader, wait: WaitInState, after: int
) -> tuple[list[_Candidate], bool]:
    """Return another scheduler's bindings after position `after`, and whether the list is truncated."""
    starts = []
    read = 0
    for stored in log.events_of_type(
        PLACEMENT, after=after, until=wait.until, limit=MAX_STARTS, newest_first=True
    ):
        read += 1
        placed = EVENT_READER.decode_event(stored.type, stored.line).payload
        assert isinstance(placed, PodPlaced)
        subject = f"Pod/{placed.pod}" if placed.group is None else f"{POD_GROUP}/{placed.group}"
        if not wait.has_bound_pods_of(subject):
            starts.append(_Candidate(subject, placed))
    return starts, read == MAX_STARTS


def _deleted_overtaker_usage(
    log: LogReader, contention: Contention, subject: str, lives: Sequence[PodLife]
) -> Occupants | None:
    """Sum a deleted job's use of the contested resource; None if zero, or if it did not overtake."""
    starts = sorted((life.bound, life.position, life.key) for life in lives if life.bound is not None)
    if not starts:
        return None
    started, added, key = starts[0]
    created = newest_event_of(log, PodAdded.__name__, f"Pod/{key}", until=added)
    if created is None:
        return None
    manifest = manifest_in(EVENT_READER.decode_event(created.type, created.line))
    born = parse_rfc3339(manifest["metadata"]["creationTimestamp"])
    amount = effective_requests(manifest["spec"]).get(contention.resource, 0)
    priority = manifest["spec"].get("priority") or 0
    if not (amount and contention.is_overtaken_by(born, priority)):
        return None
    return Occupants(
        subject=subject,
        manifest=created.position,
        priority=priority,
        pods=len(starts),
        nodes=frozenset(life.node for life in lives if life.bound is not None),
        amount=amount * len(starts),
        created=born,
        started=started,
        members={life.uid: life.key for life in lives},
    )
