"""Puts the changes of all watches into the order in which they happened.

Each kind has a connection of its own, so a Pod can arrive before the Node that it was bound to. But the kinds
share one etcd, and with it one sequence of versions. A change is buffered until every watch has shown a
version that reaches it. A quiet watch shows none, so a change is also released after REORDER_DELAY_S, with
all older ones.

For a scheduler, a new Pod goes as soon as the watches have shown what it depends on (`dependencies.py`), and
not before, up to LATE_WATCH_S. It overtakes no change that has arrived.

The order across kinds is a help, not a promise: the fold accepts any. The order within a watch is preserved.
"""

import math
import time
from bisect import bisect_right
from collections import deque
from collections.abc import Callable
from operator import attrgetter
from threading import Condition, Lock
from typing import Final

import msgspec

from ganger.domain.kube.kinds import PERSISTENT_VOLUME_CLAIM, POD, POD_GROUP, RESOURCE_CLAIM, WORKLOAD
from ganger.domain.objects import TERMINAL_PHASES
from ganger.interpreting.workloads.needed_kinds import SCHEDULING_KINDS_BY_NAME
from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedPod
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
from ganger.record.dependencies import Reading
from ganger.sources.api_server.watches import parse_resource_version

REORDER_DELAY_S: Final = 0.2
SCHEDULER_BURST_S: Final = 0.003
"""The pause of a scheduler's readers between two bursts. A recorder's readers pause longer, to save cpu."""
EARLY_POD_DELAY_S: Final = 2 * SCHEDULER_BURST_S
"""The least delay of a Pod that goes early, in which the other watches can deliver an older change."""
LATE_WATCH_S: Final = 10.0
"""The longest wait for a watch that is known to be late. It holds up all newer changes."""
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
    waits_for_all_kinds: bool = False


class _NewPod(msgspec.Struct):
    version: int
    since_s: float
    pod: TrimmedPod
    reading: Reading | None = None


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
        self._began_after: dict[Scope, int] = {}
        """What the log had of each kind when its watch began."""
        self._new_pods: deque[_NewPod] = deque()
        """Those of `_held`, oldest first."""
        self._unread: list[_NewPod] = []
        self._pod_arrived = Condition(self._lock)
        self._bytes = 0
        self._closed = False
        self._is_woken = False

    def put(self, arrival: Arrival) -> None:
        """Add an arrival; waits while the sorter is full. After `close` it is dropped."""
        with self._lock:
            while self._is_full() and _may_block_when_full(arrival) and not self._closed:
                self._changed.wait()
            if self._closed:
                return
            self._buffer_arrival(arrival)
            if self._is_full() or self._is_awaited(arrival.scope):
                self._changed.notify_all()

    def read_for_new_pods(self, read: Callable[[list[TrimmedPod], int], Reading]) -> bool:
        """Wait for new Pods, and let `read` find what they depend on. Returns False after `close`.

        With `hurries_pods`, one thread must keep calling this.
        """
        with self._lock:
            self._pod_arrived.wait_for(lambda: self._unread or self._closed)
            if self._closed:
                return False
            new, self._unread = self._unread, []
        reading = read([each.pod for each in new], new[-1].version)
        time.sleep(max(0, new[-1].since_s + EARLY_POD_DELAY_S - self._now_s()))
        with self._lock:
            for each in new:
                each.reading = reading
            self._changed.notify_all()
        return True

    def take(self, wait_s: float = TICK_S) -> tuple[list[Arrival], dict[str, float]]:
        """Return the arrivals due after `wait_s`, in order, and each resource's oldest arrival time.

        Everything is due at once if the sorter is full or closed. A new Pod that is released early ends the
        wait.
        """
        with self._changed:
            self._changed.wait_for(self._is_wait_over, wait_s)
            self._is_woken = False
            if self._is_full() or self._closed:
                self._release_up_to_version()
            else:
                shown_by_all = min(self._shown.values(), default=0)
                self._release_up_to_version(max(shown_by_all, self._overdue_version(), self._early_version()))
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
            self._pod_arrived.notify()
            self._changed.notify_all()

    def _is_wait_over(self) -> bool:
        return self._is_full() or self._closed or self._is_woken or self._early_version() > 0

    def _is_full(self) -> bool:
        return self._bytes >= MAX_BUFFER_BYTES

    def _buffer_arrival(self, arrival: Arrival) -> None:
        scope, size = arrival.scope, _OVERHEAD_BYTES
        if isinstance(arrival, WatchBegan) and arrival.version:
            self._began_after[scope] = parse_resource_version(arrival.version)
        if isinstance(arrival, Changed):
            size += arrival.size
            self._shown[scope] = max(parse_resource_version(arrival.version), self._shown.get(scope, 0))
            waits = self._hurries_pods and _waits_for_all_kinds(arrival)
            self._held.append(_Buffered(self._shown[scope], self._now_s(), size, arrival, waits))
            if self._hurries_pods and (seen := arrival.seen) and seen.pod and seen.change == "ADDED":
                self._new_pods.append(_NewPod(self._shown[scope], self._now_s(), seen.pod))
                self._unread.append(self._new_pods[-1])
                self._pod_arrived.notify()
        elif isinstance(arrival, WatchBegan | WatchBroke):
            self._held.append(_Buffered(self._shown.setdefault(scope, 0), self._now_s(), size, arrival))
        else:
            # A list has no place among versions, and those of a restored cluster begin lower.
            size += arrival.size if isinstance(arrival, ListPart) else 0
            self._release_before_list(scope)
            self._ready.append(_Buffered(0, self._now_s(), size, arrival))
            self._shown.pop(scope, None)
            self._began_after.pop(scope, None)
            if isinstance(arrival, ListEnded) and arrival.version:
                self._shown[scope] = parse_resource_version(arrival.version)
        self._bytes += size

    def _is_awaited(self, scope: Scope) -> bool:
        """Whether the oldest new Pod depends on the watch of `scope`."""
        reading = self._new_pods[0].reading if self._new_pods else None
        return reading is not None and scope in reading.versions

    def _has_shown(self, reading: Reading) -> bool:
        return all(
            version <= max(self._shown.get(scope, 0), self._began_after.get(scope, 0))
            for scope, version in reading.versions.items()
        )

    def _first_late_version(self) -> int | None:
        """Return the version of the oldest Pod that waits for a read, or for a late watch."""
        for new in self._new_pods:
            may_be_late = new.reading is None or not self._has_shown(new.reading)
            if may_be_late and self._now_s() < new.since_s + LATE_WATCH_S:
                return new.version
        return None

    def _overdue_version(self) -> int:
        """Return the newest version that has waited long enough, and is before any Pod with a late watch."""
        old = self._now_s() - REORDER_DELAY_S
        overdue = max((each.version for each in self._held if each.since_s <= old), default=0)
        late = self._first_late_version()
        return overdue if late is None else min(overdue, late - 1)

    def _early_version(self) -> int:
        """Return the version of the newest Pod that can go early; 0 if none can."""
        current = []
        for new in self._new_pods:
            if new.reading is None or not new.reading.is_complete or not self._has_shown(new.reading):
                break
            current.append(new.version)
        if not current:
            return 0
        waiting = (each.version for each in self._held if each.waits_for_all_kinds)
        first_waiting = min(waiting, default=math.inf)
        return max((version for version in current if version < first_waiting), default=0)

    def _release_before_list(self, scope: Scope) -> None:
        """Release all changes. A Pod with a late watch stays, unless the list is one of Pods."""
        late = self._first_late_version()
        if late is None or scope.kind == POD.name:
            self._release_up_to_version()
            return
        self._release_up_to_version(late - 1)
        self._ready += [each for each in self._held if each.arrival.scope == scope]
        self._held = [each for each in self._held if each.arrival.scope != scope]

    def _release_up_to_version(self, until: int | None = None) -> None:
        self._held.sort(key=_version)
        due = len(self._held) if until is None else bisect_right(self._held, until, key=_version)
        self._ready += self._held[:due]
        del self._held[:due]
        while self._new_pods and (until is None or self._new_pods[0].version <= until):
            self._new_pods.popleft()


def _waits_for_all_kinds(change: Changed) -> bool:
    """Whether `change` keeps newer Pods from going early. It does, unless it is known to be harmless.

    For example, a Pod's end that is seen before the cordon of its node offers that node to a gang.
    """
    if (seen := change.seen) is None or not affects_scheduling(change.scope):
        return False
    if seen.change == "DELETED":
        return True
    if (pod := seen.pod) is None:
        # A job, a group or a new claim only says more about its Pods, which must not be ahead of it.
        kind = SCHEDULING_KINDS_BY_NAME.get((change.scope.api_group, change.scope.kind))
        is_new_claim = kind in (PERSISTENT_VOLUME_CLAIM, RESOURCE_CLAIM) and seen.change == "ADDED"
        return kind not in (None, POD_GROUP, WORKLOAD) and not is_new_claim
    if pod.metadata.deletion_timestamp:
        return True
    if seen.change == "ADDED":
        return False  # it has a Reading
    # A watch keeps the conditions of a bound Pod only if it is disrupted.
    return not pod.spec.node_name or pod.status.phase in TERMINAL_PHASES or bool(pod.status.conditions)


def _may_block_when_full(arrival: Arrival) -> bool:
    """Return whether `put` may block. False for a reflector's first message, which the consumer sends.

    The consumer's thread also starts the reflectors, so it would wait for itself if the sorter is full.
    """
    return not (isinstance(arrival, WatchBroke) and arrival.cause == "listing")
