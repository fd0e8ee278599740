"""The rules of scheduling, checked on a log by its manifests and events alone (`logged_objects.py`).

A decision is judged twice. Whether it was the entity's turn is judged at the decision's snapshot. What it
binds and evicts is judged where it was committed, which can be after newer events.
"""

import shlex
from collections.abc import Callable, Sequence
from itertools import takewhile, zip_longest
from typing import Final

from ganger.domain import events as ev
from ganger.domain.kube.times import rfc3339
from ganger.testing.blocked_gangs import BlockedGangs
from ganger.testing.differences import BrokenRule, Difference, Unequal
from ganger.testing.logged_objects import LoggedObjects, LoggedPod, may_preempt, priority_in

_SIDES: Final = ("in the log", "the rule needs")
_BINDINGS: Final = (ev.PodBound, ev.PodAssumed)
"""The exact types of the events that follow an attempt. BindingCompleted is a PodBound that does not."""


class RuleCheck:
    """Checks a simulated cluster's log against the scheduling rules, event by event from the start."""

    def __init__(self) -> None:
        self.events: list[ev.Event] = []
        self._objects = LoggedObjects()
        self.blocked_gangs = BlockedGangs(self._objects)
        self._attempt: ev.GroupAttempted | None = None
        self._bound: list[str] = []
        """The keys of the Pods that the last attempt has bound so far."""

    def check_events(self, events: Sequence[ev.Event]) -> Difference | None:
        """Check the next events, which must be whole batches; return the first violation, or None."""
        if events and isinstance(events[0].payload, ev.ClusterObserved):
            return None  # the objects of a real cluster are recorded in part, and late
        for event, following in zip_longest(events, events[1:]):
            try:
                self._check_event(event.payload)
                self.blocked_gangs.note_change(event)
                self._objects.read(event)
                self.events.append(event)
                if (
                    type(event.payload) in _BINDINGS
                    and type(following and following.payload) not in _BINDINGS
                ):
                    _check_min_count_and_topology(self._objects, self._bound)
            except BrokenRule as broken:
                return Difference(f"{broken}.", event.position, broken.unequal, _SIDES, "rules")
        return None

    def find_overdue_attempt(self, now: int) -> Difference | None:
        """Report a queued Pod or group that is due at `now` but untried. Call when the worker is idle."""
        for name, entity in self._objects.entities.items():
            if self._objects.is_due_for_attempt(name, now):
                why = "it is not gated" if entity.backoff_us is None else "a change could help it"
                what = f"{name} is not tried at {rfc3339(now)}, although {why} and it is not in backoff."
                unequal = Unequal("its next attempt", "none is due", "at once")
                command = f"ganger why {shlex.quote(name)} -f {{log}}"
                return Difference(what, len(self.events), unequal, _SIDES, "rules", command=command)
        return None

    def _check_event(self, payload: ev.Payload) -> None:
        match payload:
            case ev.GroupAttempted():
                self._attempt, self._bound = payload, []
                self._check_unchanged_since_snapshot(
                    payload.entity, "Scheduler", *(each.group for each in payload.groups)
                )
                is_late = payload.snapshot < len(self.events)
                then = LoggedObjects(self.events[: payload.snapshot]) if is_late else self._objects
                _check_gate_and_backoff(then, payload)
                _check_queue_order(then, payload)
                _check_unscheduled_does_not_fit(then, payload)
            case ev.PodBound() | ev.PodAssumed() if type(payload) in _BINDINGS:
                self._check_unchanged_since_snapshot(f"Pod/{payload.pod}", f"Node/{payload.node}")
                _check_binding(self._objects, payload.pod, payload.node)
                self._bound.append(payload.pod)
            case ev.PodEvicted():
                self._check_unchanged_since_snapshot(f"Pod/{payload.pod}")
                _check_preemption_victim(self._objects, payload)
                _check_preemptor_is_whole(self._objects, payload.preemptor)
            case _:
                pass

    def _check_unchanged_since_snapshot(self, *subjects: str) -> None:
        """Raise BrokenRule if one of the named objects changed between a decision and its commit."""
        if (attempt := self._attempt) is None:
            return
        for event in takewhile(lambda each: each.payload is not attempt, self.events[attempt.snapshot :]):
            if (changed := _object_changed_by_event(event.payload)) in subjects:
                what = f"The decision for {attempt.entity} is committed, although {changed} has changed since"
                raise BrokenRule(what, "snapshot", attempt.snapshot, f"at least {event.position}")


def _object_changed_by_event(payload: ev.Payload) -> str | None:
    match payload:
        case ev.SchedulerConfigured():
            return "Scheduler"
        case ev.GroupAttempted():
            return payload.entity
        case ev.Updated() | ev.Deleted() | ev.PodUpdated() | ev.PodDeleted():
            return f"{ev.kind_of(payload)}/{payload.key}"
        case _:
            return None


def _check_gate_and_backoff(objects: LoggedObjects, attempt: ev.GroupAttempted) -> None:
    name = attempt.entity
    if gate := objects.gate_reason(name):
        raise BrokenRule(f"{name} is tried, although it is gated", "its gate", gate, None)
    backoff = objects.entities[name].backoff_us
    may_be_early = objects.config.gpu or name.startswith("Pod/")
    if backoff and attempt.at < backoff[0] and not may_be_early:
        what = f"{name} is tried during its backoff"
        raise BrokenRule(what, "at", rfc3339(attempt.at), f"at least {rfc3339(backoff[0])}")


def _check_queue_order(objects: LoggedObjects, attempt: ev.GroupAttempted) -> None:
    """Raise BrokenRule if the attempt skipped a due Pod or group that is ahead of it in the queue.

    Ahead means a higher priority, or the same priority and queued earlier. Under the policy `gpu`, only
    successful attempts are checked, and only by priority.
    """
    if objects.config.gpu and attempt.outcome != "scheduled":
        return
    own, priority = objects.entities[attempt.entity], priority_in(objects.spec_of(attempt.entity))
    for name, other in objects.entities.items():
        lead = priority_in(objects.spec_of(name)) - priority
        is_older = (
            own.queued_us is not None
            and other.queued_us is not None
            and (other.queued_us, other.pods[0].arrival) < (own.queued_us, own.pods[0].arrival)
        )
        if (lead > 0 or (lead == 0 and is_older)) and objects.is_due_for_attempt(name, attempt.at):
            why = "has a higher priority" if lead else "has the same priority and was queued earlier"
            what = f"{attempt.entity} is tried before {name}, which {why}"
            raise BrokenRule(what, "entity", attempt.entity, name)


def _check_unscheduled_does_not_fit(objects: LoggedObjects, attempt: ev.GroupAttempted) -> None:
    name, outcome = attempt.entity, attempt.outcome
    if outcome != "scheduled" and objects.certainly_fits(name):
        raise BrokenRule(f"{name} is rejected, although it fits", "outcome", outcome, "scheduled")
    if outcome == "unschedulable" and objects.certainly_fits(name, by_preemption=True):
        what = f"{name} is rejected, although it fits if it preempts"
        raise BrokenRule(what, "outcome", outcome, "waitingOnPreemption")


def _check_binding(objects: LoggedObjects, key: str, node: str) -> None:
    pod = objects.pods.get(key)
    if pod is None or pod.is_deleting or not objects.is_pending(pod) or pod.spec.get("schedulingGates"):
        raise BrokenRule(f"Pod {key} is bound, although it does not wait for a node", "node", node, None)
    if obstacle := objects.node_rejection_reason(pod, node):
        raise BrokenRule(f"Pod {key} is bound to {node}, although {obstacle}", "node", node, "another node")
    others = (each for each in objects.pods.values() if each.node == node)
    for resource, request, free in objects.request_and_free_by_resource(pod, node, others):
        if request > free:
            what = f"Pod {key} overbooks the node {node}"
            raise BrokenRule(what, f"the free {resource}", f"{float(free):g}", f"at least {float(request):g}")


def _check_min_count_and_topology(objects: LoggedObjects, bound: Sequence[str]) -> None:
    """Raise BrokenRule if a group of the `bound` Pods is below its minimum, or spans topology domains."""
    nodes_by_group: dict[str, list[str]] = {}
    for pod in map(objects.pods.__getitem__, bound):
        for group in objects.group_and_ancestors(pod.group):
            nodes_by_group.setdefault(group, []).append(str(pod.node))
    for group, nodes in sorted(
        nodes_by_group.items(), key=lambda each: -len(objects.group_and_ancestors(each[0]))
    ):
        _check_minimum(objects, group, "is bound", "on nodes", lambda pod: pod.node)
        for constraint in objects.spec_of(group).get("schedulingConstraints", {}).get("topology", ()):
            key = constraint["key"]
            domains = [objects.nodes[each]["metadata"].get("labels", {}).get(key) for each in nodes]
            if None in domains or len(set(domains)) > 1:
                raise BrokenRule(f"{group} is not bound in one topology domain", key, domains, "one value")


def _check_minimum(
    objects: LoggedObjects, group: str, action: str, where: str, counts: Callable[[LoggedPod], object]
) -> None:
    count, minimum = objects.count_towards_minimum(group, counts), objects.min_member_count(group)
    if count < minimum:
        field, members = (
            ("minCount", "Pods") if group.startswith("PodGroup/") else ("minGroupCount", "groups")
        )
        counted = f"its {members} {where}{', without terminating or lost Pods' if objects.config.gpu else ''}"
        raise BrokenRule(f"{group} {action} below its {field}", counted, count, f"at least {minimum}")


def _check_preemptor_is_whole(objects: LoggedObjects, preemptor: str) -> None:
    """Under the policy `gpu`, raise BrokenRule if a group evicts for fewer Pods than its minimum needs."""
    if objects.config.gpu and preemptor in objects.groups:
        where = "on nodes or nominated"
        _check_minimum(objects, preemptor, "evicts to start", where, lambda pod: pod.node or pod.nominated)


def _check_preemption_victim(objects: LoggedObjects, evicted: ev.PodEvicted) -> None:
    """Raise BrokenRule unless the victim is on the node, and its preemptor may preempt and outranks it.

    For Pods that the policy `gpu` releases, `policy.py` checks the priorities instead.
    """
    victim, preemptor = objects.pods.get(evicted.pod), objects.spec_of(evicted.preemptor)
    what = f"Pod {evicted.pod} is evicted for {evicted.preemptor}"
    if victim is None or victim.node != evicted.node:
        raise BrokenRule(f"{what}, although it does not run there", "node", evicted.node, None)
    if evicted.released:
        return
    if not may_preempt(preemptor):
        raise BrokenRule(f"{what}, which never preempts", "preemptionPolicy", "Never", "PreemptLowerPriority")
    root = objects.root_entity_of(victim)
    priority = priority_in(objects.spec_of(root) if root in objects.groups else victim.spec)
    if root is not None and priority >= priority_in(preemptor):
        most = f"at most {priority_in(preemptor) - 1}"
        raise BrokenRule(f"{what}, which has no higher priority", "the victim's priority", priority, most)
