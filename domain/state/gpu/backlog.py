"""The waiting entities, indexed as the policy `gpu` reads them.

No queueing hint wakes an entity that waits for capacity, since each freed GPU would wake all of them.
Instead, the cycle checks once for each distinct demand whether the free capacity could meet it
(`scheduling/gpu/retry`). So a thousand entities with the same demand cost as much as one.

Hints are asked only about the few groups that pass this check and are still refused.
"""

from typing import NamedTuple

from ganger.domain.queue.queue import CouldMakeRoom, Entity, LastOutcome, Queue, RefusedRequest
from ganger.domain.state.gpu.demand_classes import DemandClasses
from ganger.domain.state.gpu.entity_lines import NAMESPACE, NamespaceQueues, RefusedEntities


class Proof(NamedTuple):
    """An attempt has shown that there is no placement for `request` under the policy's `restrictions`."""

    request: RefusedRequest
    restrictions: object


class Backlog:
    """The `PolicyIndex` of the policy `gpu`. The queue fills it, so snapshots need not store it."""

    def __init__(self) -> None:
        self.ungated = NamespaceQueues()
        """All entities that may be tried. Each of them is also in one of the next two indexes."""
        self.classes = DemandClasses()
        """Those that only wait for capacity for their demand."""
        self.without_demand = NamespaceQueues()
        """The others, such as new entities."""
        self.refused = RefusedEntities()
        """The ungated entities whose last attempt found that they do not fit, or not yet."""
        self.stopped: dict[str, RefusedRequest] = {}
        """The entities whose search has reached its limit, and which no change has woken since."""
        self.proofs: dict[str, Proof] = {}
        """A cache that the cycle fills, by entity. A proof is dropped as soon as it may not hold."""

    def copy(self) -> Backlog:
        other = Backlog()
        other.ungated, other.classes = self.ungated.copy(), self.classes.copy()
        other.without_demand, other.refused = self.without_demand.copy(), self.refused.copy()
        other.stopped = self.stopped.copy()
        return other

    @property
    def has_refused(self) -> bool:
        return bool(self.refused.lines)

    def put(self, entity: Entity, queue: Queue) -> bool:
        """Index `entity` again, and return whether it only waits for capacity."""
        name = entity.name
        self.drop(name)
        if entity.gate is not None:
            return False
        # A change of the entity may have changed its demand, so the queue has it tried again. The queue also
        # retries a preemptor that waits for its victims, and an entity whose attempt ended in an error.
        waits_for_capacity = entity.verdict is LastOutcome.REJECTED and not queue.is_woken(entity)
        demand = queue.last_refused_request(entity).demand if waits_for_capacity else None
        order = entity.sort_key()
        self.ungated.add(name, order, order[NAMESPACE])
        if demand is None:
            self.without_demand.add(name, order, order[NAMESPACE])
        else:
            self.classes.add(name, order, demand)
        if entity.rejected:
            self.refused.add(name, order, demand)
        if waits_for_capacity and entity.has_stopped_search:
            self.stopped[name] = queue.last_refused_request(entity).without_pod_labels()
        return waits_for_capacity

    def drop(self, name: str) -> None:
        for index in (self.ungated, self.classes, self.without_demand, self.refused):
            index.discard(name)
        self.stopped.pop(name, None)
        self.proofs.pop(name, None)

    def note_change(self, queue: Queue, position: int, could_make_room: CouldMakeRoom | None = None) -> None:
        """Drop the proofs, and wake the stopped searches, of the entities that a change could help."""
        if not (self.proofs or self.stopped):
            return
        for name, proof in list(self.proofs.items()):
            if could_make_room is None or could_make_room(queue.entities[name], proof.request):
                del self.proofs[name]
        self.wake_stopped(queue, position, could_make_room)

    def wake_stopped(self, queue: Queue, position: int, could_make_room: CouldMakeRoom | None = None) -> None:
        """Have the queue retry the entities in `stopped` that a change could help, after their backoff."""
        for name, request in list(self.stopped.items()):
            entity = queue.entities[name]
            if could_make_room is None or could_make_room(entity, request):
                entity.woken = position
                queue.put(entity)
