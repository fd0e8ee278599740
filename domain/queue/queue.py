"""The scheduling queue: what is pending, in which queue state, and what is tried next.

An entity is a single Pod, or the root of a group tree with all of its pending Pods. A plain gang is a tree of
one group. Its queue state, which the API calls its lane, is a function of its fields and the time
(`Queue.lane_of`). So no event is needed for a backoff to end, and the queue can be shown for any past time.

That function alone would do to find the next entity: `_next_entity_by_search` does so. But it looks at every
entity, and most of them can only be tried after some change. `Queue` has indexes, so that neither a
decision nor an event costs anything for entities that it does not concern.

The indexes must always give the entity that the search would give. So whatever changes a field of an entity
from outside must call `Queue.put` afterwards.

Unlike in a plain queue with backoff, time alone does not bring a refused entity back, except for a group
under `retry: byClock`. It must also be *woken* by a change that could help it. These words describe that:

- A *position* is the number of an event in the log, so it says which of two things happened first.
- The *snapshot* of an attempt is the position of the last event that the attempt saw.
- A *shape* is what filters and scores read of a Pod, such as its requests and its node selector.
- A *hint* says whether a change could help Pods of some shapes. The hints are in `state/queueing_hints.py`,
  and call `Queue.wake`.

For example, a gang is refused for lack of a node. It is in the lane `backoff` until its `due_us`, and in
`unschedulable` from then on, however long it waits. When a suitable node is added, `woken` gets the position
of that event. That position is later than the snapshot of the attempt, so the gang is `active` as soon as its
backoff is over.

Source: kube-scheduler 1.37, scheduling queue. A refused entity is retried only after a change that could
help it: docs/decisions/0008-a-rejected-gang-is-retried-only-after-a-relevant-change.md.
"""

import enum
import heapq
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple, Protocol

import msgspec
from msgspec.structs import replace

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import copy_records
from ganger.domain.queue.minimum_demand import MinimumDemand

INCOMPLETE_REPORT_US = 300 * SECOND
"""How long the Pods of an incomplete tree wait before their condition reports it. This is the longest time
for which kube-scheduler leaves a Pod in its queue of unschedulable Pods."""

OWN_PLUGIN = "ganger"
"""The plugin name of the gates that only ganger has."""

SortKey = tuple[int, bool, int, int, int, str, str, str]
"""The order of the queue, as `Entity.sort_key` gives it."""

type _Entry[Key] = tuple[Key, int, str]
"""An entry of a heap: what the heap is sorted by, then the version and the name of an entity."""


class Lane(enum.StrEnum):
    """The queue states. The values are those of kube-scheduler's queue metrics."""

    ACTIVE = "active"  # it may be tried now
    BACKOFF = "backoff"  # its last attempt has failed, and its backoff is not over
    UNSCHEDULABLE = "unschedulable"  # its last attempt has failed, and nothing has woken it since
    GATED = "gated"  # it may not be tried, for example because too few of its Pods exist
    INCOMPLETE = "incomplete"  # gated because it is not declared properly: say, its group is missing


class LastOutcome(enum.IntEnum):
    UNTRIED = 0
    """Not tried yet, or scheduled with members left over: due at once."""
    REJECTED = 1
    """It did not fit. Comments also say "refused", and kube-scheduler says "unschedulable"."""
    ERROR = 2
    """The attempt has failed for another reason than lack of room, or its binding has."""
    WAITING = 3
    """Rejected, but it will fit once the victims of its preemption have ended."""


class QueueGate(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The reason why an entity may not be tried yet (PreEnqueue). `text` is kube-scheduler's message."""

    lane: Lane
    plugin: str
    text: str


class ChangeKind(enum.IntEnum):
    """The kinds of change that could help a refused entity, from rare to frequent.

    An entity that waits for one kind also waits for all kinds listed before it. The queueing hints decide
    which changes of these kinds could help. A hint may cause a useless attempt, but never misses a change.
    """

    OWN = 0
    """A change of the entity's own Pods or groups."""
    FREED = 1
    """Some node has more free capacity: the node was added or changed, or a Pod left it."""
    MOVE = 2
    """Another node could be chosen, for example because a Pod was bound."""
    RULE = 3
    """Only rules about other Pods see the change, for example the start of a deletion."""
    CLAIM = 4
    """Only Pods with volumes or devices see the change, for example a new ResourceSlice."""
    ANY = 5
    """Any change can alter the result, if only by chance: a filter has failed with an error on a node or
    device that the next attempt may not reach, or a search has reached its limit."""


class RefusedRequest(NamedTuple):
    """The Pod count and the distinct Pod shapes that an entity requested in a failed attempt.

    `keys` are the topology labels of its child groups. These groups choose their domains by total usage, so
    any Pod in a domain can change the result. The queue never reads `demand`: it keeps it for those who check
    the free capacity before they try the entity again, such as a `PolicyIndex`. Nor does it read `reserved`,
    the nodes on which the attempt had to leave capacity to others.
    """

    shapes: tuple[PodShape, ...]
    pods: int
    keys: tuple[str, ...] = ()
    demand: MinimumDemand | None = None
    reserved: frozenset[str] = frozenset()

    def without_pod_labels(self) -> RefusedRequest:
        """Return a copy for hints, which read no labels. An Indexed Job then has one shape."""
        shapes = (replace(each, peer=each.peer and replace(each.peer, labels=())) for each in self.shapes)
        return self._replace(shapes=tuple(dict.fromkeys(shapes)))


class WakeCondition(NamedTuple):
    """The change that a refused entity waits for, with the shapes of its Pods. Many entities share it."""

    change_kind: ChangeKind
    shapes: tuple[PodShape, ...]
    keys: tuple[str, ...] = ()


class Entity(msgspec.Struct, kw_only=True, gc=False, array_like=True):
    """An entry of the queue. `name` is its subject: `Pod/default/a` or `PodGroup/default/g`.

    Times are in microseconds, and positions are those of events. Snapshots store the fields in this order.
    """

    name: str
    uid: str
    priority: int
    timestamp: int
    """When it was queued, or last tried. A policy can make it earlier, so that a job keeps its place."""
    arrival: int
    """The position at which its oldest pending Pod was created."""
    is_pod: bool
    attempts: int = 0
    unschedulable: int = 0
    """How many attempts it did not fit in since it was last scheduled. Its backoff grows with this."""
    errors: int = 0
    """How many errors it has had in a row. Unless it is 0, its backoff grows with this instead."""
    verdict: LastOutcome = LastOutcome.UNTRIED
    wakes_on: ChangeKind = ChangeKind.OWN
    """The kind of change that could help it since its last attempt."""
    changed: int = 0
    """The position of the last event about its own Pods and groups."""
    woken: int = 0
    """The position of the first event about other objects since the last attempt that could help it."""
    snapshot: int = 0
    """The position of the State that its last attempt saw."""
    due_us: int = 0
    """When its backoff ends."""
    last_attempt: int = 0
    """The position of its last attempt."""
    findings: bytes = b""
    """A digest of what its last attempt found."""
    findings_at: int = 0
    """The position of the attempt that logged these findings in full."""
    gate: QueueGate | None = None
    incomplete_us: int | None = None
    """Since when its Pods have had no root group; None if they have a root."""

    # The remaining fields are ganger's own. With their defaults, the order is that of kube-scheduler.
    is_short: bool = False
    """Some of its Pods are on nodes, but fewer than its minimum. Only set where ganger schedules a real
    cluster, or under the policy `gpu`."""

    # Only the policy `gpu` sets these (`state/gpu/waits`).
    gpus: int = 0
    """The GPUs that its pending Pods request, if small jobs go first."""
    admitted_us: int | None = None
    """Since when Kueue has let it be tried; None without Kueue."""
    is_first_in_namespace: bool = False
    """It is a single Pod that replaces a lost one, under the order `fair`."""

    @property
    def kind(self) -> str:
        kind, _, _ = self.name.partition("/")
        return kind

    @property
    def key(self) -> str:
        _, _, key = self.name.partition("/")
        return key

    @property
    def namespace(self) -> str:
        _, namespace, _ = self.name.split("/", 2)
        return namespace

    @property
    def incomplete_report_us(self) -> int | None:
        """The time from which its Pods report an incomplete tree; None if the tree is complete."""
        if self.incomplete_us is None or self.gate is None or self.gate.lane is not Lane.INCOMPLETE:
            return None
        return self.incomplete_us + INCOMPLETE_REPORT_US

    @property
    def rejected(self) -> bool:
        """Whether its last attempt found that it does not fit, or not yet."""
        return self.verdict in (LastOutcome.REJECTED, LastOutcome.WAITING)

    @property
    def has_stopped_search(self) -> bool:
        """Whether it was refused after a search that reached its limit, so that it may fit nonetheless."""
        return self.verdict is LastOutcome.REJECTED and self.wakes_on is ChangeKind.ANY

    def sort_key(self) -> SortKey:
        """Return the key that orders the entities in the active queue.

        kube-scheduler compares only the priority and the timestamp. What follows the timestamp breaks ties,
        so that a replay finds the same order.
        """
        _, namespace, name = self.name.split("/", 2)
        size = -1 if self.is_first_in_namespace else self.gpus  # -1 goes even before jobs without GPUs
        return (
            -self.priority,
            not self.is_short,  # the running Pods of a short gang use their nodes in vain until it is whole
            size,
            self.timestamp,
            self.arrival,
            namespace,
            name,
            self.uid,
        )


type CouldMakeRoom = Callable[[Entity, RefusedRequest], bool]
"""Tells whether a change could allow a placement of a refused entity that was not possible before."""


class PolicyIndex(Protocol):
    """A scheduling policy's own index of the entities, by which it retries the refused ones."""

    def put(self, entity: Entity, queue: Queue) -> bool:
        """Index an entity of `queue` again, and return whether the policy alone decides when it is tried."""

    def drop(self, name: str) -> None:
        """Remove an entity that has left the queue."""

    def note_change(self, queue: Queue, position: int, could_make_room: CouldMakeRoom | None = None) -> None:
        """Take note of a change in the cluster. Without `could_make_room`, it could help any entity."""

    @property
    def has_refused(self) -> bool:
        """Whether there are refused entities that the policy could try at any time."""


_NO_REQUEST = RefusedRequest((), 0)
_SPARE_ENTRIES = 32
"""Outdated entries that a heap may have, however few entities there are."""


class Queue:
    """All entities, and the indexes that find the next one to try.

    Each entity is in one index at most, and the index says what it waits for:

        _waiting_for_change ──hint──▶ _by_due_time or _backoff_pods ──time──▶ _ready ◀── _untried

    An entity that is gated, or that waits for a change of its own Pods, is in none of these indexes: such a
    change ends in `put`, which indexes the entity again. After a change of another object, the queueing hints
    are asked once for each distinct WakeCondition, not for each entity. The policy `gpu` retries most refused
    entities by a rule of its own, so these are only in `policy_index`. A first reading can skip that.

    **Versions.** A heap cannot drop an entry from its middle. So `put` gives the entity a new version and
    leaves the old entry behind; an entry counts only if it has the entity's current version. Outdated entries
    are dropped when they come to the top, or all at once when the heap has over two entries for each
    entity (`_push_to_heap`).

    **Time goes forward.** `next_entity_to_try` moves entries whose time has come to `_ready`, for good. If
    it is asked about an earlier time, at which the first of these was not ready, it searches all entities.

    `last_changes[k]` is the position of the last change of kind `k`. No hint is asked for an entity while
    it is being tried. So any change of the kind that it waits for causes another attempt, if the change came
    after the snapshot of its attempt.
    """

    def __init__(self) -> None:
        self.entities: dict[str, Entity] = {}
        self.last_changes = [0] * len(ChangeKind)
        self._versions: dict[str, int] = {}
        """The current version of each entity, by its name. The newest is last."""
        self.newest_version = 0
        self._untried: dict[str, int] = {}
        """Entities that are due at once, by name, with their versions. They are not in `_ready` yet: a group
        whose Pods are created one by one is sorted in once, when the next entity is asked for."""
        self._ready: list[_Entry[SortKey]] = []
        """A heap of the entities that are due, in the order in which they are tried."""
        self._by_due_time: list[_Entry[tuple[int, SortKey]]] = []
        """A heap of the entities that are tried when their backoff ends, by that time."""
        self._backoff_pods: list[_Entry[tuple[int, SortKey]]] = []
        """The same for refused single Pods, which are tried earlier if nothing else is due."""
        self._incomplete: list[_Entry[int]] = []
        """A heap of incomplete trees, which are gated, by the time at which their Pods report that."""
        self._asks: dict[str, RefusedRequest] = {}
        """What each entity asked for in its last attempt."""
        self._waiting_for_change: list[dict[WakeCondition, dict[int, dict[str, None]]]] = [
            {} for _ in ChangeKind
        ]
        """Names of entities by kind of change, wake condition and number of Pods."""
        self._wake_condition_of: dict[str, tuple[WakeCondition, int]] = {}
        """The wake condition and the number of Pods of each entity in `_waiting_for_change`."""
        self.by_clock = False
        """Whether a refused group is tried after each backoff even without a change, as in kube-scheduler."""
        self.policy_index: PolicyIndex | None = None
        """Set by a policy that retries entities by its own rule. kube-scheduler has none."""
        self._touched: set[str] | None = None
        """The set that `track_changes` has handed out."""

    def track_changes(self) -> set[str]:
        """Return a set to which this queue, but no copy, adds each entity that is put, woken or dropped."""
        self._touched = set()
        return self._touched

    def copy(self, policy_index: PolicyIndex | None = None) -> Queue:
        """Return an independent queue. A policy owns its index, so pass the copy that the policy has made."""
        other = Queue()
        other.policy_index = policy_index
        other.entities, other.last_changes = copy_records(self.entities), self.last_changes.copy()
        other._versions, other.newest_version = self._versions.copy(), self.newest_version
        other._untried, other._ready = self._untried.copy(), self._ready.copy()
        other._by_due_time, other._backoff_pods = self._by_due_time.copy(), self._backoff_pods.copy()
        other._incomplete, other._asks = self._incomplete.copy(), self._asks.copy()
        other._waiting_for_change = [
            {
                wake_condition: {pods: names.copy() for pods, names in by_size.items()}
                for wake_condition, by_size in of_kind.items()
            }
            for of_kind in self._waiting_for_change
        ]
        other._wake_condition_of, other.by_clock = self._wake_condition_of.copy(), self.by_clock
        return other

    def lane_of(self, entity: Entity, now: int) -> Lane:
        if entity.gate is not None:
            return entity.gate.lane
        if entity.verdict is LastOutcome.UNTRIED:
            return Lane.ACTIVE
        is_woken = self.is_woken(entity)
        # kube-scheduler puts a refused group into backoff at once, but a single Pod only once it is woken.
        if now < entity.due_us and (is_woken or not entity.is_pod):
            return Lane.BACKOFF
        return Lane.ACTIVE if is_woken else Lane.UNSCHEDULABLE

    def is_woken(self, entity: Entity) -> bool:
        """Whether the entity is to be tried again once its backoff is over."""
        # kube-scheduler has queueing hints only for refused single Pods. It retries all else by the clock.
        if self.by_clock and not (entity.is_pod and entity.rejected):
            return True
        # The attempt has not seen a change after its snapshot, even if the log has that change first.
        return self.last_wake_position(entity) > entity.snapshot

    def last_wake_position(self, entity: Entity) -> int:
        """Return the log position of the last change that could make the entity schedulable."""
        return max(entity.changed, entity.woken)

    def last_refused_request(self, entity: Entity) -> RefusedRequest:
        return self._asks[entity.name]

    def put(self, entity: Entity, asks: RefusedRequest | None = None) -> None:
        """Add an entity to the queue, or index it again. Call this whenever one of its fields changes.

        After a scheduling attempt, pass the attempt's request as `asks`.
        """
        # 1. Take it out of its old index. The new version outdates its entries in the heaps.
        name = entity.name
        self.entities[name] = entity
        version = self._new_version(name)
        if self._touched is not None:
            self._touched.add(name)
        if self._wake_condition_of:  # saves a call for each new Pod while nothing waits
            self._remove_from_waiting(name)
        if asks is not None:
            self._asks[name] = asks
        # 2. If the policy will retry it, nothing here must make it due.
        if self.policy_index is not None and self.policy_index.put(entity, self):
            return
        # 3. A gated entity is not tried. Only the time at which it reports an incomplete tree is indexed.
        if entity.gate is not None:
            if (report_us := entity.incomplete_report_us) is not None:
                self._push_to_heap(self._incomplete, (report_us, version, name))
            return
        # 4. Any other entity is due at once, or after its backoff, or it waits for a change.
        if entity.verdict is LastOutcome.UNTRIED:
            self._untried[name] = version
        elif self.is_woken(entity):
            self._push_to_backoff(entity)
        elif entity.wakes_on is not ChangeKind.OWN:
            self._add_to_waiting(entity)

    def _new_version(self, name: str) -> int:
        self.newest_version += 1
        # Inserting the name anew keeps the dict in the order of versions, for `names_changed_since`.
        self._versions.pop(name, None)
        self._versions[name] = self.newest_version
        return self.newest_version

    def version_of(self, name: str) -> int:
        """A number that grows with each `put` of the entity; 0 if there is no such entity."""
        return self._versions.get(name, 0)

    def names_changed_since(self, version: int) -> Iterator[str]:
        """The names of the entities with a later version than `version`, the newest first."""
        for name, its_version in reversed(self._versions.items()):
            if its_version <= version:
                return
            yield name

    def drop(self, name: str) -> None:
        """Remove an entity that has no pending Pod any more."""
        if self.entities.pop(name, None) is not None:
            if self._touched is not None:
                self._touched.add(name)
            del self._versions[name]
            self._untried.pop(name, None)
            self._remove_from_waiting(name)
            self._asks.pop(name, None)
            if self.policy_index is not None:
                self.policy_index.drop(name)

    def record_change(
        self, kind: ChangeKind, position: int, could_make_room: CouldMakeRoom | None = None
    ) -> None:
        """Record the log position of a cluster change of this kind. Only the policy may wake an entity."""
        self.last_changes[kind] = position
        if self.policy_index is not None:
            self.policy_index.note_change(self, position, could_make_room)

    def last_change_position(self, kind: ChangeKind) -> int:
        """Return the log position of the last change of this ChangeKind or a lower one; 0 if none."""
        # A change of the kind OWN concerns one entity, which has its position in `Entity.changed`.
        return max(self.last_changes[ChangeKind.FREED : kind + 1], default=0)

    def record_and_wake(
        self, kind: ChangeKind, position: int, could_make_room: CouldMakeRoom | None = None
    ) -> None:
        """Record a change of `kind` at `position` and wake every entity that waits for this kind."""
        self.record_change(kind, position, could_make_room)
        for wake_condition in self.wake_conditions(kind):
            self.wake(wake_condition, position)

    @property
    def any_waits_for_change(self) -> bool:
        return bool(self._wake_condition_of)

    def wake_conditions(self, kind: ChangeKind = ChangeKind.FREED) -> list[WakeCondition]:
        """The distinct conditions of entities that wait for changes of `kind`."""
        conditions: list[WakeCondition] = []
        for of_kind in self._waiting_for_change[kind:]:  # who waits for a later kind waits for this one too
            conditions += of_kind
        return conditions

    def wake(self, wake_condition: WakeCondition, position: int, *, beyond: int = -1) -> None:
        """Schedule a retry for the entities that wait on this condition and have over `beyond` Pods.

        If a node had room for 4 such Pods before the change, more room there cannot help a gang of 4 or
        fewer. The hint then passes `beyond=4`. By default, all are woken.
        """
        by_size = self._waiting_for_change[wake_condition.change_kind][wake_condition]
        woken_sizes = [pods for pods in by_size if pods > beyond]
        for pods in woken_sizes:
            for name in by_size.pop(pods):
                del self._wake_condition_of[name]
                self._mark_woken(name, position)
        if not by_size:
            del self._waiting_for_change[wake_condition.change_kind][wake_condition]

    def wake_entity(self, name: str, position: int) -> None:
        """Schedule a retry for one refused entity, if it is waiting for a change in the cluster."""
        if self._remove_from_waiting(name):
            self._mark_woken(name, position)

    def _mark_woken(self, name: str, position: int) -> None:
        entity = self.entities[name]
        entity.woken = position
        self._push_to_backoff(entity)
        if self._touched is not None:
            self._touched.add(name)

    def _add_to_waiting(self, entity: Entity) -> None:
        asks = self._asks.get(entity.name, _NO_REQUEST)
        wake_condition = WakeCondition(entity.wakes_on, asks.shapes, asks.keys)
        by_size = self._waiting_for_change[entity.wakes_on].setdefault(wake_condition, {})
        by_size.setdefault(asks.pods, {})[entity.name] = None
        self._wake_condition_of[entity.name] = wake_condition, asks.pods

    def _remove_from_waiting(self, name: str) -> bool:
        """Remove `name` from `_waiting_for_change`, and return whether it was there."""
        found = self._wake_condition_of.pop(name, None)
        if found is None:
            return False
        wake_condition, pods = found
        by_size = self._waiting_for_change[wake_condition.change_kind][wake_condition]
        del by_size[pods][name]
        if not by_size[pods]:
            del by_size[pods]
            if not by_size:
                del self._waiting_for_change[wake_condition.change_kind][wake_condition]
        return True

    def _push_to_backoff(self, entity: Entity) -> None:
        # In kube-scheduler, a group always serves its whole backoff, and so does a Pod after an error.
        heap = self._backoff_pods if entity.is_pod and entity.rejected else self._by_due_time
        key = entity.due_us, entity.sort_key()
        self._push_to_heap(heap, (key, self._versions[entity.name], entity.name))

    def _push_to_heap[Key](self, heap: list[_Entry[Key]], entry: _Entry[Key]) -> None:
        """Push an entry onto a heap, after purging its outdated entries if the heap has grown too large."""
        # At this size, over half of the entries are outdated. So the pushes that made them pay for the purge.
        if len(heap) > 2 * len(self._versions) + _SPARE_ENTRIES:
            heap[:] = filter(self._is_entry_current, heap)
            heapq.heapify(heap)  # what is left of a heap need not be a heap
        heapq.heappush(heap, entry)

    def _is_entry_current[Key](self, entry: _Entry[Key]) -> bool:
        _, version, name = entry
        return self._versions.get(name) == version

    def next_entity_to_try(self, now: int) -> Entity | None:
        """The entity to try at `now`: the head of the active lane; if that is empty, the single
        Pod that is first in backoff (kube-scheduler's SchedulerPopFromBackoffQ)."""
        self._move_untried_to_ready()
        # 1. Entities whose backoff has ended become ready.
        for heap in (self._by_due_time, self._backoff_pods):
            while (entry := self._peek_current(heap)) is not None:
                (due_us, order), version, name = entry
                if now < due_us:
                    break
                heapq.heappop(heap)
                heapq.heappush(self._ready, (order, version, name))
        # 2. The first ready entity is next.
        if (ready := self._peek_current(self._ready)) is not None:
            _, _, name = ready
            entity = self.entities[name]
            if self.lane_of(entity, now) is Lane.ACTIVE:
                return entity
            return self._next_entity_by_search(now)  # `now` is earlier than in a call before
        # 3. No entity is ready, so a single Pod that leaves its backoff early delays nobody.
        if (in_backoff := self._peek_current(self._backoff_pods)) is not None:
            _, _, name = in_backoff
            return self.entities[name]
        return None

    @property
    def has_several_due(self) -> bool:
        """Whether several entities may be ready to try, as of the last `next_entity_to_try` call.

        Outdated entries count too: the answer only says whether decisions should share a transaction.
        """
        self._move_untried_to_ready()
        if len(self._ready) + len(self._backoff_pods) > 1:
            return True
        return self.policy_index is not None and self.policy_index.has_refused

    def _move_untried_to_ready(self) -> None:
        for name, version in self._untried.items():
            self._push_to_heap(self._ready, (self.entities[name].sort_key(), version, name))
        self._untried.clear()

    def _peek_current[Key](self, heap: list[_Entry[Key]]) -> _Entry[Key] | None:
        """Pop outdated entries off the heap, and return its first current entry without removing it."""
        while heap:
            entry = heap[0]
            if self._is_entry_current(entry):
                return entry
            heapq.heappop(heap)
        return None

    def _next_entity_by_search(self, now: int) -> Entity | None:
        """Find the next entity to try by a scan of all entities, which is right for any `now`."""
        active = [entity for entity in self.entities.values() if self.lane_of(entity, now) is Lane.ACTIVE]
        if active:
            return min(active, key=Entity.sort_key)
        early = [
            entity
            for entity in self.entities.values()
            if entity.is_pod and entity.rejected and self.lane_of(entity, now) is Lane.BACKOFF
        ]
        return min(early, key=lambda entity: (entity.due_us, entity.sort_key()), default=None)

    def next_due_time(self) -> int | None:
        """The earliest time at which an entity can be tried, unless an event comes first.

        It is 0 if an entity can be tried at once, and None if all entities wait for a change.
        """
        self._move_untried_to_ready()
        # A Pod in `_backoff_pods` counts, since it leaves its backoff early if nothing is ready.
        if self._peek_current(self._ready) is not None or self._peek_current(self._backoff_pods) is not None:
            return 0
        if (entry := self._peek_current(self._by_due_time)) is None:
            return None
        (due_us, _), _, _ = entry
        return due_us

    def next_incomplete_report_time(self, now: int) -> int | None:
        """Return when Pods next get the "incomplete group tree" condition; None if none will."""
        while (entry := self._peek_current(self._incomplete)) is not None:
            report_us, _, _ = entry
            if now < report_us:
                return report_us
            heapq.heappop(self._incomplete)
        return None

    def entities_by_lane(
        self, now: int, order: Callable[[Entity], tuple[Any, ...]] = Entity.sort_key
    ) -> Iterator[tuple[Lane, Entity]]:
        """Yield (queue state, entity) for all entities, sorted by state and then by scheduling order."""
        lanes = {name: self.lane_of(entity, now) for name, entity in self.entities.items()}
        rank = {lane: number for number, lane in enumerate(Lane)}

        def sort_key(entity: Entity) -> tuple[int, int, tuple[Any, ...]]:
            lane = lanes[entity.name]
            due_us = entity.due_us if lane is Lane.BACKOFF else 0  # entities leave the backoff by that time
            return rank[lane], due_us, order(entity)

        for entity in sorted(self.entities.values(), key=sort_key):
            yield lanes[entity.name], entity
