"""The next attempt of an entity: its place in the queue, the time, the events that cause it, what is
missing."""

from bisect import bisect_left
from collections import Counter
from collections.abc import Container, Iterable, Iterator

from ganger.domain.describing.figures import EntityAhead, QueuePlace
from ganger.domain.describing.queue_listing import order_at, waits_without_backoff, what_helps
from ganger.domain.findings.phrase import Listed, Phrase
from ganger.domain.kube.kinds import DEVICE_KINDS, VOLUME_KINDS
from ganger.domain.kube.times import SECOND, rfc3339, rfc3339_micro
from ganger.domain.kube.wording import number_of, pods_named, so_many
from ganger.domain.nodes.plugins.claims.dynamic_resources import DynamicResources
from ganger.domain.scheduling.gpu.contested_nodes import gpus_on_contested_nodes
from ganger.domain.scheduling.gpu.order import namespaces_compete
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.scheduling.policy import Order
from ganger.domain.state.gpu.minimum import TASK_LABEL, is_below_task_minimum
from ganger.domain.state.objects import COMPOSITE, POD_GROUP, Group, Members, Pod
from ganger.domain.state.queue import OWN_PLUGIN, ChangeKind, Entity, Lane, LastOutcome
from ganger.domain.state.state import State

_SHOWN_AHEAD = 5

_OWN_OF_GROUP = ("PodAdded", "PodUpdated", "PodDeleted", "PodGroupUpdated")
_CHILDREN_OF = {POD_GROUP: (), COMPOSITE: ("PodGroupAdded", "CompositePodGroupAdded")}
_OWN_OF_POD = ("PodUpdated",)
_FREED = ("NodeAdded", "NodeUpdated", "PodUpdated", "PodDeleted", "BindingFailed", "SchedulerConfigured")
_MOVE = ("NodeDeleted", "PodAdded", "PodBound")
_RULE = ("PodEvicted", "NamespaceAdded", "NamespaceUpdated", "NamespaceDeleted")
_CLAIM = tuple(
    kind.name + change
    for kind in (*VOLUME_KINDS, *DEVICE_KINDS)
    for change in ("Added", "Updated", "Deleted")
)


def next_try_us(state: State, entity: Entity, now: int) -> int | None:
    """The earliest time of the next attempt of `entity`; None if it needs an event."""
    match state.queue.lane_of(entity, now):
        case Lane.ACTIVE:
            return now
        case Lane.BACKOFF:
            return entity.due_us
        case _:
            return None


def woken_by(state: State, entity: Entity) -> tuple[str, ...]:
    """The types of events that can cause the next attempt; none if it is due anyway."""
    if entity.gate is not None:
        return _freed_by(state, entity)
    if state.others_decide or entity.verdict is LastOutcome.UNTRIED or state.queue.is_woken(entity):
        return ()
    own = _OWN_OF_POD if entity.is_pod else (*_OWN_OF_GROUP, *_CHILDREN_OF[entity.kind])
    usage = _FREED if entity.wakes_on >= ChangeKind.FREED else ()
    move = _MOVE if entity.wakes_on >= ChangeKind.MOVE else ()
    rule = _RULE if entity.wakes_on >= ChangeKind.RULE else ()
    claim = _CLAIM if entity.wakes_on >= ChangeKind.CLAIM else ()
    return tuple(dict.fromkeys((*usage, *move, *rule, *claim, *own)))


def _freed_by(state: State, entity: Entity) -> tuple[str, ...]:
    """The types of events that can add a gated `entity` to the queue."""
    assert entity.gate is not None
    if entity.gate.lane is Lane.INCOMPLETE and entity.gate.plugin != OWN_PLUGIN:
        known = (
            state.group_of(entity.name) is not None
        )  # then its parents form a ring, or there are too many levels
        return ("CompositePodGroupDeleted",) if known else (f"{entity.kind}Added",)
    if entity.gate.plugin == "GangScheduling":
        return ("PodAdded", "PodGroupUpdated", *_CHILDREN_OF[entity.kind])
    if entity.gate.plugin == DynamicResources.name:
        return ("ResourceClaimAdded", "ResourceClaimTemplateAdded", "PodUpdated", "PodDeleted")
    return ("PodUpdated", "PodDeleted")


def line_of(state: State, entity: Entity, now: int) -> QueuePlace | None:
    """The place of `entity` among those that are due; None if it is not due."""
    queue = state.queue
    if queue.lane_of(entity, now) is not Lane.ACTIVE:
        return None

    def due_in_order() -> tuple[Order, list[Entity]]:
        due = (each for each in queue.entities.values() if queue.lane_of(each, now) is Lane.ACTIVE)
        return (order := order_at(state, now)), sorted(due, key=order)

    order, active = state.cached(line_of, (state.position, now), due_in_order)
    before = bisect_left(active, order(entity), key=order)
    holders = {each.entity for each in active_reservations(state, now)}
    ahead = tuple(
        EntityAhead(entity=each.name, because=_because(state, each, entity, holders))
        for each in active[: min(before, _SHOWN_AHEAD)]
    )
    return QueuePlace(place=before + 1, length=len(active), ahead=ahead)


def _because(state: State, first: Entity, second: Entity, holders: Container[str]) -> str:
    """The comparison that decides that `first` is tried before `second`."""
    if first.priority != second.priority:
        return f"has priority {first.priority}, this one has {second.priority}"
    if first.name in holders:
        return "has nodes reserved for it"
    if first.is_short != second.is_short:
        return "has members on nodes, but fewer than its minimum"
    if namespaces_compete(state) and first.namespace != second.namespace:
        counted = gpus_on_contested_nodes(state)
        used, own = (counted.get(each.namespace, 0) for each in (first, second))
        where = "" if counted == state.gpu.in_use else " of the contested nodes"
        if used != own:
            return f"its namespace uses {so_many(used, 'GPU')}{where}, this namespace uses {own}"
        return "its namespace uses as many GPUs, and the next job there is older"
    if first.is_first_in_namespace != second.is_first_in_namespace:
        return "replaces a lost Pod"
    if first.gpus != second.gpus and not first.is_first_in_namespace:
        return f"requests {so_many(first.gpus, 'GPU')}, this one {second.gpus}"
    if first.timestamp != second.timestamp:
        return f"queued at {rfc3339_micro(first.timestamp)}, this one at {rfc3339_micro(second.timestamp)}"
    if first.arrival != second.arrival:
        return f"created at position {first.arrival}, this one at {second.arrival}"
    return "comes first by name"


def next_step_of(state: State, entity: Entity, now: int) -> str:
    """What must happen before `entity` is tried, in one sentence."""
    if entity.gate is not None:
        return _held(state, entity)
    if state.others_decide:
        scheduler = next(state.pending_of(entity)).spec.scheduler
        return f"{scheduler} decides when it is tried{' again' if entity.rejected else ''}"
    match state.queue.lane_of(entity, now):
        case Lane.ACTIVE:
            line = line_of(state, entity, now)
            assert line is not None, "what is due has a place in line"
            return f"it is number {line.place} of {line.length} in the active queue"
        case Lane.BACKOFF if waits_without_backoff(state, entity):
            return f"retried {what_helps(state, entity, now)}"
        case Lane.BACKOFF if state.queue.is_woken(entity):
            return f"it is in backoff and will be retried at {rfc3339(entity.due_us)}"
        case Lane.BACKOFF:
            return f"it is in backoff until {rfc3339(entity.due_us)}, then retried when something changes"
        case _:
            return f"retried {what_helps(state, entity, now)}"


def awaited_victims(state: State, victims: Iterable[str]) -> Phrase:
    """Which of `victims`, keys of Pods, must end before `entity` fits; empty if all have ended."""
    ending = [pod for key in victims if (pod := state.pods.get(key)) is not None and not pod.terminal]
    since = [pod.deletion.at for pod in ending if pod.deletion is not None]
    if not since:
        return ()
    more = f" and {len(ending) - 1} more" if len(ending) > 1 else ""
    evicted = f"{more} to end, evicted at {rfc3339(min(since))}"
    return ("it waits for ", Listed.of(ending[0].subject), evicted, *_grace_of(ending))


def _grace_of(ending: Iterable[Pod]) -> Phrase:
    """How long Pods that are being deleted may take; empty if there is no limit."""
    asked = [(pod, pod.deletion) for pod in ending if pod.deletion is not None]
    if kept := [pod.subject for pod, deletion in asked if pod.has_finalizers and not deletion.grace]:
        return (
            "; ",
            Listed.of(*kept),
            f" {number_of(len(kept), 'stays', 'stay')} until its finalizers are removed",
        )
    until = max((each.at + each.grace * SECOND for _, each in asked if each.grace), default=None)
    return () if until is None else (f", grace period until {rfc3339(until)}",)


def _held(state: State, entity: Entity) -> str:
    assert entity.gate is not None
    if entity.is_pod:
        return f"it is gated: {entity.gate.text}"
    root = state.group_of(entity.name)
    if entity.gate.lane is Lane.INCOMPLETE:
        if entity.gate.plugin == OWN_PLUGIN:
            return entity.gate.text
        if root is not None:
            return f"its tree has no root: {entity.gate.text}"
        return f"{entity.kind} {entity.key} does not exist"
    gated = state.waiting_pods(entity.name).gated
    if gated:
        of_all = so_many(_members_below(state, entity), "member")
        verb = number_of(len(gated), "has", "have")
        text = f"{len(gated)} of {of_all} {verb} scheduling gates, so the whole group waits"
        return "; ".join((text, *(f"{each} does not exist" for each in _absent(state, entity))))
    if entity.gate.plugin == "GangScheduling" and root is not None:
        return _quorum_of(state, root)
    if root is not None and root.kind == POD_GROUP and is_below_task_minimum(state, root):
        return _short_tasks(state, root)
    return f"it is gated: {entity.gate.text}"


def _short_tasks(state: State, root: Group) -> str:
    """The tasks that have fewer Pods than their minimums."""
    pods = Counter(dict(state.pods[key].labels).get(TASK_LABEL) for key in state.members_of(root.key).pending)
    short = ((task, count) for task, count in root.task_minimums if pods[task] < count)
    return "; ".join(
        f"task {task} has {so_many(pods[task], 'Pod')}, minTaskMember asks for {count}"
        for task, count in short
    )


def _members_below(state: State, entity: Entity) -> int:
    """How many members all groups of the tree of `entity` have."""
    leaves = state.leaves_of(entity.kind, entity.key)
    return sum(state.members_of(leaf).created_count for leaf in leaves)


def _quorum_of(state: State, root: Group) -> str:
    if root.kind == POD_GROUP:
        exist = f"{state.members_of(root.key).created_count} of {root.min_count} members exist"
        return "; ".join((exist, *uncounted(state, root)))
    ready, groups = state.forest.count_ready_children(root.key), len(state.forest.children(root.key))
    verb = number_of(ready, "has", "have")
    return f"{ready} of its {groups} child groups {verb} a quorum, it needs {root.min_count}"


def missing(state: State, entity: Entity, group: Group) -> tuple[str, ...]:
    """What a gated entity lacks in or above `group`, by name or count; empty if it is not gated."""
    gate = entity.gate
    if gate is None:
        return ()
    if gate.lane is Lane.INCOMPLETE:
        return _absent(state, entity)
    if gate.plugin == "SchedulingGates":
        gated = (pod for pod in state.pending_of(entity) if pod.spec.gates)
        return (*map(_gates, gated), *_absent(state, entity))
    if gate.plugin == "GangScheduling":
        return missing_below(state, group)
    return ()


def _absent(state: State, entity: Entity) -> tuple[str, ...]:
    """The group that the Pods of `entity` refer to, if it does not exist."""
    known = entity.is_pod or state.group_of(entity.name) is not None
    return () if known else (f"{entity.kind} {entity.key}",)


def missing_below(state: State, group: Group) -> tuple[str, ...]:
    """The Pods, or groups with a quorum, that `group` lacks itself, by count."""
    if group.kind == POD_GROUP:
        return missing_members(group.min_count, state.members_of(group.key))
    lacking = group.min_count - state.forest.count_ready_children(group.key)
    return () if lacking <= 0 else (f"{so_many(lacking, 'group')} with a quorum",)


def missing_members(min_count: int, members: Members) -> tuple[str, ...]:
    """The missing members, by count."""
    lacking = min_count - members.created_count
    return () if lacking <= 0 else (so_many(lacking, "Pod"),)


def _gates(pod: Pod) -> str:
    gates = pod.spec.gates
    which = number_of(len(gates), "gate", "gates")
    return f"scheduling {which} of Pod {pod.name}: {', '.join(gates)}"


# Pods that refer to a group but do not count for its minimum, and why.


def uncounted(state: State, group: Group) -> Iterator[str]:
    """A sentence for each reason why Pods of a PodGroup do not count, or cannot be scheduled."""
    members = state.members_of(group.key)
    foreign = [state.pods[key] for key in members.foreign]
    if foreign:
        schedulers = sorted({pod.spec.scheduler for pod in foreign})
        verbs = number_of(len(foreign), "uses", "use"), number_of(len(foreign), "does", "do")
        scheduler = f"the scheduler {schedulers[0]}" if len(schedulers) == 1 else "other schedulers"
        yield f"{pods_named(foreign)} {verbs[0]} {scheduler} and {verbs[1]} not count"
    ended = [pod for pod in state.pods.values() if pod.group == group.key and pod.terminal]
    if ended:
        verbs = number_of(len(ended), "has", "have"), number_of(len(ended), "does", "do")
        yield f"{pods_named(ended)} {verbs[0]} ended and {verbs[1]} not count"
    leaving = [pod for key in members.pending if (pod := state.pods[key]).deletion is not None]
    if leaving:
        verb = number_of(len(leaving), "is", "are")
        yield f"{pods_named(leaving)} {verb} being deleted and cannot be scheduled"
