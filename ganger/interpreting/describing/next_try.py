"""The next attempt of an entity: its place in the queue, the time, the events that cause it, what is
missing."""

from bisect import bisect_left
from collections import Counter
from collections.abc import Container, Iterable, Iterator

from ganger.domain.kube.kinds import DEVICE_KINDS, VOLUME_KINDS
from ganger.domain.kube.phrase import Phrase, RefList
from ganger.domain.kube.times import SECOND, rfc3339, rfc3339_micro
from ganger.domain.kube.wording import by_count, count_noun, format_pod_names
from ganger.domain.nodes.plugins.claims.dynamic_resources import DynamicResources
from ganger.domain.objects import COMPOSITE, POD_GROUP, Group, Members, Pod
from ganger.domain.queue.queue import OWN_PLUGIN, ChangeKind, Entity, Lane, LastOutcome
from ganger.domain.scheduling.gpu.contested_nodes import gpus_on_contested_nodes
from ganger.domain.scheduling.gpu.order import namespaces_compete
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.scheduling.policy import Order
from ganger.domain.state.gpu.minimum import TASK_LABEL, is_below_task_minimum
from ganger.domain.state.state import State
from ganger.interpreting.describing.figures.rivals import EntityAhead, QueuePlace
from ganger.interpreting.describing.queue_listing import (
    describe_retry_trigger,
    is_preemptor_without_backoff,
    queue_sort_key,
)

_MAX_SHOWN_AHEAD = 5

_OWN_GROUP_EVENTS = ("PodAdded", "PodUpdated", "PodDeleted", "PodGroupUpdated")
_CHILD_EVENTS = {POD_GROUP: (), COMPOSITE: ("PodGroupAdded", "CompositePodGroupAdded")}
_OWN_POD_EVENTS = ("PodUpdated",)
_FREED_EVENTS = (
    "NodeAdded",
    "NodeUpdated",
    "PodUpdated",
    "PodDeleted",
    "BindingFailed",
    "SchedulerConfigured",
)
_MOVE_EVENTS = ("NodeDeleted", "PodAdded", "PodBound")
_RULE_EVENTS = ("PodEvicted", "NamespaceAdded", "NamespaceUpdated", "NamespaceDeleted")
_CLAIM_EVENTS = tuple(
    kind.name + change
    for kind in (*VOLUME_KINDS, *DEVICE_KINDS)
    for change in ("Added", "Updated", "Deleted")
)


def next_try_us(state: State, entity: Entity, now: int) -> int | None:
    """Return the earliest time of the next scheduling attempt; None if only a cluster change triggers one."""
    match state.queue.lane_of(entity, now):
        case Lane.ACTIVE:
            return now
        case Lane.BACKOFF if state.queue.is_woken(entity):
            return entity.due_us
        case _:
            return None


def retry_event_types(state: State, entity: Entity) -> tuple[str, ...]:
    """Return the event types that can trigger a new scheduling attempt; empty if no trigger is needed."""
    if entity.gate is not None:
        return _ungating_event_types(state, entity)
    if state.is_observe_only or entity.verdict is LastOutcome.UNTRIED or state.queue.is_woken(entity):
        return ()
    own_events = _OWN_POD_EVENTS if entity.is_pod else (*_OWN_GROUP_EVENTS, *_CHILD_EVENTS[entity.kind])
    usage = _FREED_EVENTS if entity.wakes_on >= ChangeKind.FREED else ()
    move = _MOVE_EVENTS if entity.wakes_on >= ChangeKind.MOVE else ()
    rule = _RULE_EVENTS if entity.wakes_on >= ChangeKind.RULE else ()
    claim = _CLAIM_EVENTS if entity.wakes_on >= ChangeKind.CLAIM else ()
    return tuple(dict.fromkeys((*usage, *move, *rule, *claim, *own_events)))


def _ungating_event_types(state: State, entity: Entity) -> tuple[str, ...]:
    """The types of events that can add a gated `entity` to the queue."""
    assert entity.gate is not None
    if entity.gate.lane is Lane.INCOMPLETE and entity.gate.plugin != OWN_PLUGIN:
        known = (
            state.group_of(entity.name) is not None
        )  # then its parents form a ring, or there are too many levels
        return ("CompositePodGroupDeleted",) if known else (f"{entity.kind}Added",)
    if entity.gate.plugin == "GangScheduling":
        return ("PodAdded", "PodGroupUpdated", *_CHILD_EVENTS[entity.kind])
    if entity.gate.plugin == DynamicResources.name:
        return ("ResourceClaimAdded", "ResourceClaimTemplateAdded", "PodUpdated", "PodDeleted")
    return ("PodUpdated", "PodDeleted")


def queue_position(state: State, entity: Entity, now: int) -> QueuePlace | None:
    """Return an entity's position in the active queue, and those ahead; None if it is not in that queue."""
    queue = state.queue
    if queue.lane_of(entity, now) is not Lane.ACTIVE:
        return None

    def sort_due_entities() -> tuple[Order, list[Entity]]:
        due = (each for each in queue.entities.values() if queue.lane_of(each, now) is Lane.ACTIVE)
        return (order := queue_sort_key(state, now)), sorted(due, key=order)

    order, active = state.cached(queue_position, (state.position, now), sort_due_entities)
    before = bisect_left(active, order(entity), key=order)
    with_holds = {each.entity for each in active_reservations(state, now)}
    ahead = tuple(
        EntityAhead(entity=each.name, because=_describe_why_ahead_in_queue(state, each, entity, with_holds))
        for each in active[: min(before, _MAX_SHOWN_AHEAD)]
    )
    return QueuePlace(place=before + 1, length=len(active), ahead=ahead)


def _describe_why_ahead_in_queue(state: State, first: Entity, second: Entity, holders: Container[str]) -> str:
    if first.priority != second.priority:
        return f"has priority {first.priority}, this one has {second.priority}"
    if first.name in holders:
        return "has nodes reserved for it"
    if first.is_short != second.is_short:
        return "has members on nodes, but fewer than its minimum"
    if namespaces_compete(state) and first.namespace != second.namespace:
        counted = gpus_on_contested_nodes(state)
        used, used_by_second = (counted.get(each.namespace, 0) for each in (first, second))
        where = "" if counted == state.gpu.in_use else " of the contested nodes"
        if used != used_by_second:
            return (
                f"its namespace uses {count_noun(used, 'GPU')}{where}, this namespace uses {used_by_second}"
            )
        return "its namespace uses as many GPUs, and the next job there is older"
    if first.is_first_in_namespace != second.is_first_in_namespace:
        return "replaces a lost Pod"
    if first.gpus != second.gpus and not first.is_first_in_namespace:
        return f"requests {count_noun(first.gpus, 'GPU')}, this one {second.gpus}"
    if first.timestamp != second.timestamp:
        return f"queued at {rfc3339_micro(first.timestamp)}, this one at {rfc3339_micro(second.timestamp)}"
    if first.arrival != second.arrival:
        return f"created at position {first.arrival}, this one at {second.arrival}"
    return "comes first by name"


def describe_next_attempt(state: State, entity: Entity, now: int) -> str:
    """Describe in one sentence what must happen before `entity` is tried."""
    if entity.gate is not None:
        return _describe_why_gated(state, entity)
    if state.is_observe_only:
        scheduler = next(state.pending_pods_of(entity)).spec.scheduler
        return f"{scheduler} decides when it is tried{' again' if entity.rejected else ''}"
    match state.queue.lane_of(entity, now):
        case Lane.ACTIVE:
            place = queue_position(state, entity, now)
            assert place is not None, "what is due has a place in line"
            return f"it is number {place.place} of {place.length} in the active queue"
        case Lane.BACKOFF if is_preemptor_without_backoff(state, entity):
            return f"retried {describe_retry_trigger(state, entity, now)}"
        case Lane.BACKOFF if state.queue.is_woken(entity):
            return f"it is in backoff and will be retried at {rfc3339(entity.due_us)}"
        case Lane.BACKOFF:
            return f"it is in backoff until {rfc3339(entity.due_us)}, then retried when something changes"
        case _:
            return f"retried {describe_retry_trigger(state, entity, now)}"


def describe_awaited_victims(state: State, victims: Iterable[str]) -> Phrase:
    """Describe the preempted Pods that are still terminating; empty if all have ended."""
    ending = [pod for key in victims if (pod := state.pods.get(key)) is not None and not pod.terminal]
    since = [pod.deletion.at for pod in ending if pod.deletion is not None]
    if not since:
        return ()
    more = f" and {len(ending) - 1} more" if len(ending) > 1 else ""
    how = "evicted at" if all(pod.disruption for pod in ending if pod.deletion) else "terminating since"
    evicted = f"{more} to end, {how} {rfc3339(min(since))}"
    return (
        "it is waiting for ",
        RefList.of(ending[0].subject),
        evicted,
        *_describe_termination_delay(ending),
    )


def _describe_termination_delay(ending: Iterable[Pod]) -> Phrase:
    """Describe the finalizers or the grace period that delay the end of Pods; empty without either."""
    deletions = [(pod, pod.deletion) for pod in ending if pod.deletion is not None]
    if blocked := [pod.subject for pod, deletion in deletions if pod.has_finalizers and not deletion.grace]:
        return (
            "; ",
            RefList.of(*blocked),
            f" {by_count(len(blocked), 'stays', 'stay')} until its finalizers are removed",
        )
    until = max((each.at + each.grace * SECOND for _, each in deletions if each.grace), default=None)
    return () if until is None else (f", grace period until {rfc3339(until)}",)


def _describe_why_gated(state: State, entity: Entity) -> str:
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
    gated = state.pending_record_of(entity.name).gated
    if gated:
        leaves = state.leaf_group_keys(entity.kind, entity.key)
        of_all = count_noun(sum(map(state.member_counts().created, leaves)), "member")
        verb = by_count(len(gated), "has", "have")
        text = f"{len(gated)} of {of_all} {verb} scheduling gates, so the whole group is waiting"
        return "; ".join((text, *(f"{each} does not exist" for each in _missing_group_names(state, entity))))
    if entity.gate.plugin == "GangScheduling" and root is not None:
        return _describe_unmet_quorum(state, root)
    if root is not None and root.kind == POD_GROUP and is_below_task_minimum(state, root):
        return "; ".join(describe_tasks_below_minimum(state, root))
    return f"it is gated: {entity.gate.text}"


def describe_tasks_below_minimum(state: State, root: Group) -> list[str]:
    """Return a sentence for each task of a Volcano gang that has fewer Pods than its `minTaskMember`."""
    pods = Counter(dict(state.pods[key].labels).get(TASK_LABEL) for key in state.members_of(root.key).pending)
    return [
        f"task {task} has {count_noun(pods[task], 'Pod')}, but minTaskMember requires {count}"
        for task, count in root.task_minimums
        if pods[task] < count
    ]


def _describe_unmet_quorum(state: State, root: Group) -> str:
    if root.kind == POD_GROUP:
        members = state.members_of(root.key)
        verb = "count" if members.foreign or finished_members(state, root) else "exist"
        exist = f"{members.created_count} of {root.min_count} members {verb}"
        return "; ".join((exist, *describe_uncounted_pods(state, root)))
    ready, groups = state.forest.count_ready_children(root.key), len(state.forest.children(root.key))
    verb = by_count(ready, "has", "have")
    return f"{ready} of its {groups} child groups {verb} a quorum, and it needs {root.min_count}"


def describe_what_gate_awaits(state: State, entity: Entity, group: Group) -> tuple[str, ...]:
    """List what keeps a gang out of the queue: missing Pods or groups, or scheduling gates.

    Missing members are counted for `group`. The result is empty if the entity is not gated.
    """
    gate = entity.gate
    if gate is None:
        return ()
    if gate.lane is Lane.INCOMPLETE:
        return _missing_group_names(state, entity)
    if gate.plugin == "SchedulingGates":
        gated = (pod for pod in state.pending_pods_of(entity) if pod.spec.gates)
        return (*map(_describe_pod_gates, gated), *_missing_group_names(state, entity))
    if gate.plugin == "GangScheduling":
        return describe_min_count_shortfall(state, group)
    return ()


def _missing_group_names(state: State, entity: Entity) -> tuple[str, ...]:
    """Return the kind and key of the group that the Pods refer to, if it does not exist; else ()."""
    known = entity.is_pod or state.group_of(entity.name) is not None
    return () if known else (f"{entity.kind} {entity.key}",)


def describe_min_count_shortfall(state: State, group: Group) -> tuple[str, ...]:
    """Describe how many Pods, or child groups with a quorum, `group` lacks for its minimum."""
    if group.kind == POD_GROUP:
        return describe_missing_pods(group.min_count, state.members_of(group.key))
    lacking = group.min_count - state.forest.count_ready_children(group.key)
    return () if lacking <= 0 else (f"{count_noun(lacking, 'group')} with a quorum",)


def describe_minimum_and_count(state: State, group: Group) -> str:
    """Return what follows the name of a group below its minimum: `needs 4 Pods, and only 2 exist`."""
    if group.kind != POD_GROUP:
        ready = state.forest.count_ready_children(group.key)
        has = f"only {ready} {by_count(ready, 'has', 'have')}" if ready else "none has"
        return f"needs {count_noun(group.min_count, 'group')} with enough members, and {has} enough"
    members = state.members_of(group.key)
    count = members.created_count
    ended = len(finished_members(state, group))
    verbs = (
        ("counts", "count") if members.foreign else ("remains", "remain") if ended else ("exists", "exist")
    )
    exist = f"only {count} {by_count(count, *verbs)}" if count else f"none {verbs[0]}"
    finished = f" after {ended} {by_count(ended, 'has', 'have')} finished" if ended else ""
    return f"needs {count_noun(group.min_count, 'Pod')}, and {exist}{finished}"


def finished_members(state: State, group: Group) -> list[Pod]:
    """Return the Pods of a PodGroup that have succeeded or failed."""
    by_group = state.cached(_finished_keys_by_group, state.position, lambda: _finished_keys_by_group(state))
    return [state.pods[key] for key in by_group.get(group.key, ())]


def _finished_keys_by_group(state: State) -> dict[str, list[str]]:
    by_group: dict[str, list[str]] = {}
    for pod in state.pods.values():
        if pod.group is not None and pod.terminal:
            by_group.setdefault(pod.group, []).append(pod.key)
    return by_group


def describe_missing_pods(min_count: int, members: Members) -> tuple[str, ...]:
    """Return a text such as `2 Pods` if members are missing for `min_count`; else nothing."""
    lacking = min_count - members.created_count
    return () if lacking <= 0 else (count_noun(lacking, "Pod"),)


def _describe_pod_gates(pod: Pod) -> str:
    gates = pod.spec.gates
    which = by_count(len(gates), "gate", "gates")
    return f"scheduling {which} of Pod {pod.name}: {', '.join(gates)}"


# Pods that refer to a group but do not count for its minimum, and why.


def describe_uncounted_pods(state: State, group: Group) -> Iterator[str]:
    """A sentence for each reason why Pods of a PodGroup do not count, or cannot be scheduled."""
    members = state.members_of(group.key)
    foreign = [state.pods[key] for key in members.foreign]
    if foreign:
        schedulers = sorted({pod.spec.scheduler for pod in foreign})
        verbs = by_count(len(foreign), "uses", "use"), by_count(len(foreign), "does", "do")
        scheduler = f"the scheduler {schedulers[0]}" if len(schedulers) == 1 else "other schedulers"
        yield f"{format_pod_names(foreign)} {verbs[0]} {scheduler} and {verbs[1]} not count"
    if ended := finished_members(state, group):
        verbs = by_count(len(ended), "has", "have"), by_count(len(ended), "does", "do")
        yield f"{format_pod_names(ended)} {verbs[0]} finished and {verbs[1]} not count"
    leaving = [pod for key in members.pending if (pod := state.pods[key]).deletion is not None]
    if leaving:
        verb = by_count(len(leaving), "is", "are")
        yield f"{format_pod_names(leaving)} {verb} being deleted and cannot be scheduled"
    terminating = [pod for key in members.bound if (pod := state.pods[key]).deletion is not None]
    if terminating and state.policy is not None:
        verbs = by_count(len(terminating), "is", "are"), by_count(len(terminating), "does", "do")
        yield f"{format_pod_names(terminating)} {verbs[0]} terminating and {verbs[1]} not count"
