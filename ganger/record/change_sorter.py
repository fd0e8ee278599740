"""Puts the changes of all watches into the order in which they happened.

Each kind has a connection of its own, so a Pod can arrive before the Node that it was bound to. But the kinds
share one etcd, and with it one sequence of versions. A change is buffered until every watch has shown a
version that reaches it. A quiet watch shows none, so a change is also released after REORDER_DELAY_S, with
all older ones.

For a scheduler, a new Pod goes early if it and all older changes have what they depend on
(`kinds_change_depends_on`). It overtakes no change that has arrived.

The order across kinds is a help, not a promise: the fold accepts any. The order within a watch is preserved.
"""

import enum
import math
import time
from bisect import bisect_right
from collections.abc import Callable
from operator import attrgetter
from threading import Condition, Lock
from typing import Final

import msgspec

from ganger.domain.objects import TERMINAL_PHASES
from ganger.interpreting.observing.gangs.memberships import gang_refs_of
from ganger.interpreting.observing.observer import PARSE_ERRORS, Observation
from ganger.interpreting.workloads.gang_systems.labelled import PodLabelGangAdapter
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader
from ganger.interpreting.workloads.needed_kinds import BUILT_IN, SCHEDULING_KINDS_BY_NAME
from ganger.interpreting.workloads.trimming.observed_manifests import decode_as
from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedObject, TrimmedPod
from ganger.record.advising import affects_scheduling
from ganger.record.arrivals import (
    Arrival,
    Changed,
    ListEnded,
    ListPart,
    Scope,
    WatchBegan,
    WatchBroke,
)
from ganger.sources.api_server.watches import parse_resource_version
from ganger.sources.http_client.bursts import PAUSE_S

_JOB: Final = BatchJobReader.declared.kind
JOBS: Final = Scope(_JOB.resource, _JOB.name)
_BUILT_IN: Final = frozenset((*SCHEDULING_KINDS_BY_NAME, *((kind.group, kind.name) for kind in BUILT_IN)))


# On which other kinds the meaning of a change depends, so that a scheduler need not wait for all of them.
#
# A Pod that is seen before its PodGroup, its Job or its Workload can be bound alone, or with too low a
# minimum. A Pod that is seen before its claim gets a false Event. A Pod's end that is seen before the cordon
# of its node offers that node to a gang. So a change depends on all kinds, unless it is known not to.
#
# Each new Pod also depends on the Nodes. But a Node can just as well change after the Pod was created, so no
# wait makes that safe. The binder checks the node once more.


class DependsOn(enum.Enum):
    NOTHING = enum.auto()
    JOB_KINDS = enum.auto()
    """The kinds for which `is_job_kind` is true."""
    ALL = enum.auto()


def is_job_kind(scope: Scope) -> bool:
    """Return whether `scope` watches Jobs, or custom job or gang kinds, which can define a gang."""
    return scope == JOBS or ((scope.api_group, scope.kind) not in _BUILT_IN and affects_scheduling(scope))


def is_new_pod(change: Changed) -> bool:
    return change.seen is not None and change.seen.pod is not None and change.seen.change == "ADDED"


def kinds_change_depends_on(change: Changed) -> DependsOn:
    if (seen := change.seen) is None or not affects_scheduling(change.scope):
        return DependsOn.NOTHING
    if change.scope == JOBS:
        return DependsOn.JOB_KINDS if _has_no_owner(seen) else DependsOn.ALL
    if seen.pod is None or seen.change == "DELETED" or seen.pod.metadata.deletion_timestamp:
        return DependsOn.ALL
    if seen.change == "ADDED":
        return _kinds_new_pod_depends_on(seen.pod)
    return DependsOn.NOTHING if _is_bound_and_undisrupted(seen.pod) else DependsOn.ALL


def _has_no_owner(job: Observation) -> bool:
    try:
        return not decode_as(job.object, TrimmedObject).metadata.owner_references
    except PARSE_ERRORS:
        return False  # the observer reports it


def _is_bound_and_undisrupted(pod: TrimmedPod) -> bool:
    """Return whether a Pod is bound, not finished, and has no conditions, which would mean disruption."""
    return bool(pod.spec.node_name) and pod.status.phase not in TERMINAL_PHASES and not pod.status.conditions


def _kinds_new_pod_depends_on(pod: TrimmedPod) -> DependsOn:
    if pod.spec.node_name or _references_other_objects(pod):
        return DependsOn.ALL
    owners = [(each.api_version, each.kind) for each in pod.metadata.owner_references or ()]
    others = [each for each in gang_refs_of(pod) if each.system != PodLabelGangAdapter.system]
    if not owners and not others:
        return DependsOn.NOTHING
    is_of_job = owners == [(f"{_JOB.group}/{_JOB.version}", _JOB.name)]
    return DependsOn.JOB_KINDS if is_of_job and all(each.owner for each in others) else DependsOn.ALL


def _references_other_objects(pod: TrimmedPod) -> bool:
    """Whether the Pod may need a group, a topology, a claim, or the labels of Namespaces."""
    spec = pod.spec
    if pod.metadata.annotations or spec.scheduling_group or spec.volumes or spec.resource_claims:
        return True
    affinity = msgspec.json.encode(spec.affinity)  # a watch leaves it undecoded
    return b'"podAffinity"' in affinity or b'"podAntiAffinity"' in affinity


REORDER_DELAY_S: Final = 0.2
EARLY_POD_DELAY_S: Final = 0.01
"""The least delay of a Pod that goes early, in which the other watches can deliver an older change.

A reader pauses after each arrival, while an older change may lie in its socket. The delay follows that pause.
"""
TICK_S: Final = 0.05
"""The interval in which `take` collects arrivals, so that many share one commit."""
MAX_BUFFER_BYTES: Final = 8 << 20
"""With so much in the sorter, the readers wait, and by TCP so does the API server."""

_OVERHEAD_BYTES: Final = 500
_version: Final = attrgetter("version")


class _Buffered(msgspec.Struct, frozen=True, gc=False):
    version: int
    since_s: float
    size: int
    arrival: Arrival
    depends_on: DependsOn = DependsOn.NOTHING
    early_s: float | None = None
    """For a new Pod: from when it may go early."""


class ChangeSorter:
    """A bounded queue that orders all watches' changes by resourceVersion. `now_s` must be monotonic."""

    def __init__(self, now_s: Callable[[], float] = time.monotonic, *, hurries_pods: bool = False) -> None:
        self._now_s = now_s
        self._hurries_pods = hurries_pods
        self._lock = Lock()
        self._changed = Condition(self._lock)
        self._held: list[_Buffered] = []
        self._ready: list[_Buffered] = []
        self._shown: dict[Scope, int] = {}
        self._last_arrival_s: dict[Scope, float] = {}
        self._hurried_count = 0
        self._bytes = 0
        self._closed = False
        self._is_woken = False

    def put(self, arrival: Arrival) -> None:
        """Add an arrival; waits while the sorter is full. After `close` it is dropped."""
        depends, is_hurried = DependsOn.NOTHING, False
        if self._hurries_pods and isinstance(arrival, Changed):
            depends, is_hurried = kinds_change_depends_on(arrival), is_new_pod(arrival)
        with self._lock:
            while self._is_full() and _may_block_when_full(arrival) and not self._closed:
                self._changed.wait()
            if self._closed:
                return
            self._buffer_arrival(arrival, depends, is_hurried=is_hurried)
            if self._is_full() or is_hurried:
                self._changed.notify_all()

    def take(self, wait_s: float = TICK_S) -> tuple[list[Arrival], dict[str, float]]:
        """Return the arrivals due after `wait_s`, in order, and each resource's oldest arrival time.

        Everything is due at once if the sorter is full or closed. A new Pod that is released early ends the
        wait.
        """
        with self._changed:
            self._wait_for_arrivals(wait_s)
            if self._is_full() or self._closed:
                self._release_up_to_version()
            else:
                old = self._now_s() - REORDER_DELAY_S
                overdue = [each.version for each in self._held if each.since_s <= old]
                self._release_up_to_version(max([min(self._shown.values(), default=0), *overdue]))
                if due := [version for at, version in self._early_releases() if at <= self._now_s()]:
                    self._release_up_to_version(due[-1])
            taken, self._ready = self._ready, []
            self._bytes -= sum(each.size for each in taken)
            self._changed.notify_all()
        oldest = {each.arrival.scope.resource: each.since_s for each in reversed(taken)}
        return [each.arrival for each in taken], oldest

    def wake(self) -> None:
        """Make the current or next call of `take` return at once. Thread-safe."""
        with self._changed:
            self._is_woken = True
            self._changed.notify_all()

    def close(self) -> None:
        with self._changed:
            self._closed = True
            self._changed.notify_all()

    def _wait_for_arrivals(self, wait_s: float) -> None:
        """Wait so long, unless a new Pod is due earlier, also one that arrives meanwhile."""

        def is_over() -> bool:
            return self._is_full() or self._closed or self._is_woken

        until, count = self._now_s() + wait_s, self._hurried_count
        if not self._early_releases():  # only the first new Pod is looked at: that takes a pass over all
            self._changed.wait_for(lambda: is_over() or self._hurried_count != count, wait_s)
        if (early := self._early_releases()) or self._hurried_count != count:
            self._changed.wait_for(is_over, min([until, *(at for at, _ in early)]) - self._now_s())
        self._is_woken = False

    def _is_full(self) -> bool:
        return self._bytes >= MAX_BUFFER_BYTES

    def _buffer_arrival(self, arrival: Arrival, depends: DependsOn, *, is_hurried: bool) -> None:
        scope, size, early_s = arrival.scope, _OVERHEAD_BYTES, None
        if is_hurried:
            pauses = (at + PAUSE_S for other, at in self._last_arrival_s.items() if other != scope)
            early_s = max([self._now_s(), *pauses]) + EARLY_POD_DELAY_S
            self._hurried_count += 1
        self._last_arrival_s[scope] = self._now_s()
        if isinstance(arrival, Changed):
            size += arrival.size
            self._shown[scope] = version = max(
                parse_resource_version(arrival.version), self._shown.get(scope, 0)
            )
            self._held.append(_Buffered(version, self._now_s(), size, arrival, depends, early_s))
        elif isinstance(arrival, WatchBegan | WatchBroke):
            self._held.append(_Buffered(self._shown.setdefault(scope, 0), self._now_s(), size, arrival))
        else:
            # A list has no place among versions, and those of a restored cluster begin lower.
            size += arrival.size if isinstance(arrival, ListPart) else 0
            self._release_up_to_version()
            self._ready.append(_Buffered(0, self._now_s(), size, arrival))
            self._shown.pop(scope, None)
            if isinstance(arrival, ListEnded) and arrival.version:
                self._shown[scope] = parse_resource_version(arrival.version)
        self._bytes += size

    def _early_releases(self) -> list[tuple[float, int]]:
        """Return the time and the version of each new Pod that need not wait for other watches, in order."""
        new = [(each.early_s, each.version) for each in self._held if each.early_s is not None]
        if not new:
            return []
        of_jobs = (version for scope, version in self._shown.items() if is_job_kind(scope))
        jobs_reach = min(of_jobs) if JOBS in self._shown else 0
        waiting = (
            each.version
            for each in self._held
            if each.depends_on is DependsOn.ALL
            or (each.depends_on is DependsOn.JOB_KINDS and each.version > jobs_reach)
        )
        first_waiting = min(waiting, default=math.inf)
        return [(at, version) for at, version in new if version < first_waiting]

    def _release_up_to_version(self, until: int | None = None) -> None:
        self._held.sort(key=_version)
        due = len(self._held) if until is None else bisect_right(self._held, until, key=_version)
        self._ready += self._held[:due]
        del self._held[:due]


def _may_block_when_full(arrival: Arrival) -> bool:
    """Return whether `put` may block. False for a reflector's first message, which the consumer sends.

    The consumer's thread also starts the reflectors, so it would wait for itself if the sorter is full.
    """
    return not (isinstance(arrival, WatchBroke) and arrival.cause == "listing")
