"""Reports the decisions of the log to the cluster, as conditions, nominated nodes and Kubernetes Events.

Conditions are computed from the State, so a new leader writes the conditions that the last leader left out.
Kubernetes Events mostly follow from new events of the log. The status of an assumed Pod is left to the
binder.
"""

import logging
import math
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from typing import Final

from ganger.domain import events as ev
from ganger.domain.kube.messages import (
    AVOIDED_NODES_MESSAGE,
    HELD_ROOM_MESSAGE,
    RELEASED_MESSAGE,
    pod_assigned_text,
    preempted_by_text,
)
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.gpu.reservation import Reservation, ReservationPurpose
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.state.gpu.services import bound_and_pending_replicas
from ganger.domain.state.state import State
from ganger.interpreting.describing.kube_events import (
    FAILED,
    NOTE_BYTES,
    PREEMPTED,
    RELEASED,
    SCHEDULED,
    EventType,
    truncate_note,
)
from ganger.interpreting.describing.setbacks import describe_rejection_or_pause
from ganger.interpreting.workloads.controllers.node_pools import read_node_pools
from ganger.interpreting.workloads.controllers.scale_up import need_hidden_from_autoscaler
from ganger.interpreting.workloads.read_kinds.node_pools import NODE_POOL
from ganger.schedule.actuator import TurnContext
from ganger.schedule.desired_status import (
    desired_group_status,
    desired_pod_status,
    futile_scale_up_message,
    ignored_topology_message,
    is_node_arriving,
)
from ganger.schedule.kube_events import EventWriter
from ganger.schedule.outdated_statuses import MAX_PER_TURN, OutdatedStatuses
from ganger.schedule.scheduler_metrics import SchedulerMetrics
from ganger.schedule.status_patches import StatusPatches
from ganger.worker.cluster_view import ClusterView

GANG_SHORT: Final = EventType("GangShort", "Warning", "Binding")
TOPOLOGY_IGNORED: Final = EventType("TopologyIgnored", "Warning", "Scheduling")
_SETBACKS: Final = {
    ev.PodStuck: EventType("PodStuck", "Warning", "Scheduling"),
    ev.NodeRefused: EventType("NodeAvoided", "Warning", "Scheduling"),
    ev.PreemptionPaused: EventType("PreemptionPaused", "Warning", "Preempting"),
    ev.HoldPaused: EventType("HoldPaused", "Normal", "Scheduling"),
}
_RECHECK_SCALE_UP_US: Final = 10 * SECOND
_AWAIT_SCALE_UP_US: Final = 30 * SECOND
"""For so long, a new leader waits for an autoscaler's Events about the requests of the last leader."""
GATED_DELAY_US: Final = 2 * SECOND
"""The delay before the Pods of a gated gang report it. Mostly, the missing members are just being created."""
REMIND_EVERY_US: Final = 30 * 60 * SECOND
"""The interval at which FailedScheduling is repeated. The API server drops Events after an hour."""
EXPLAINING_SHARE: Final = 10
"""After a search for a cause, the next search waits, so that searches get about 1/10 of the loop's time."""
EXPLAINING_S: Final = 0.02
"""For so long, further searches follow the first one of a turn."""
CAUSE_TIMEOUT_US: Final = 60 * SECOND
"""An Event that has waited so long for a search is written without its cause."""

type CauseFinder = Callable[[ClusterView, str, int], str]
"""Returns why an entity waits, by name and time in microseconds, for its namespace; empty if unknown."""

log = logging.getLogger("ganger.recorder")


class StatusReporter:
    """Writes Pod and group statuses and Kubernetes Events to the API server. Adds nothing to the log."""

    def __init__(self, figures: SchedulerMetrics, because: CauseFinder | None) -> None:
        self.figures, self._because = figures, because
        self._pods, self._groups = StatusPatches("Pods"), StatusPatches("groups")
        self._events = EventWriter()
        self._short_gangs, self._new_reservations = GangsBelowMinimum(), NewReservations()
        self._outdated = OutdatedStatuses()
        self._due_us: dict[str, int] = {}
        """When the Pods of each changed entity get their status."""
        self._refused: dict[str, None] = {}
        """The unschedulable entities whose Pods have yet to get their FailedScheduling Event."""
        self._unexplained: dict[str, int] = {}
        """More of them, which wait for a search for their cause, and since when. The oldest is first."""
        self._causes: dict[str, tuple[bytes, str]] = {}
        """By unschedulable entity: the digest of its findings, and the cause that was found for them."""
        self._victims: dict[str, tuple[Pod, EventType, str]] = {}
        """By uid: the evicted Pods that may still be spared, each with its Event."""
        self._explains_from_s = 0.0
        self._next_reminder_us = 0
        self._leads_since_us = 0

    def reconcile_once(self, turn_context: TurnContext) -> Sequence[ev.Payload]:
        state, now = turn_context.cluster.state, turn_context.now
        if turn_context.is_first:
            self._leads_since_us = now
        # 1. Turn new log events into Kubernetes Events, and update the groups that they concern.
        groups = self._reset(state) if turn_context.is_first else {}
        for event in turn_context.events:
            groups.update(dict.fromkeys(self._report_log_event(state, event.payload, now)))
        self._queue_group_statuses(state, groups, now)
        self._queue_events_for_evicted_pods(state, now)
        # 2. Find the entities whose status may have changed. A reminder treats all entities as changed.
        if turn_context.is_first or now >= self._next_reminder_us:
            self._next_reminder_us = now + REMIND_EVERY_US
            self._outdated.invalidate_all()
            self._refused |= {name: None for name, each in state.queue.entities.items() if each.last_attempt}
        self._schedule_pod_status_updates(state, now)
        for name in self._short_gangs.find_changed_gangs(state, now):
            self._report_gang_below_minimum(state, name, now)
        # 3. Queue the Pod statuses that are due, and the Events about refusals and new reservations.
        for name in [name for name, due_us in self._due_us.items() if due_us <= now]:
            del self._due_us[name]
            self._queue_pod_statuses(state, state.queue.entities[name], now)
        self._report_unschedulable(turn_context)
        for pod, what, note in self._new_reservations.events_for_new_reservations(state, now):
            self._events.queue_event(pod, what, note, now)
        # 4. Read the API server's answers, and send the next queued writes.
        for writer in (self._pods, self._groups, self._events):
            writer.advance(turn_context.requests, now)
        self.figures.short_gangs = len(self._short_gangs.sentences)
        self.figures.status_failures = self._pods.failures + self._groups.failures
        self.figures.dropped_events = self._events.dropped
        return ()

    def close(self) -> None:
        self._pods.cancel_all_writes()
        self._groups.cancel_all_writes()

    def _reset(self, state: State) -> dict[str, None]:
        """Forget what was reported, since another replica may have led. Returns the keys of all PodGroups."""
        self.close()
        self._due_us, self._refused, self._unexplained, self._causes, self._victims = {}, {}, {}, {}, {}
        self._outdated, self._short_gangs = OutdatedStatuses(), GangsBelowMinimum()
        return dict.fromkeys(state.groups)

    def _report_log_event(self, state: State, payload: ev.Payload, now: int) -> Iterable[str]:
        """Queue a log event's Kubernetes Event, cancel stale status writes, return affected PodGroups."""
        match payload:
            case ev.GroupAttempted(entity=name):
                if payload.outcome != "scheduled" and name in state.queue.entities:
                    self._refused[name] = None
                return state.leaf_group_keys(*name.split("/", 1)) if payload.groups else ()
            case ev.PodGroupAdded() | ev.PodGroupUpdated() | ev.PodGroupDeleted():
                self._groups.cancel_write(f"PodGroup/{payload.key}")
                return (payload.key,)
            case ev.ObjectObserved(kind=NODE_POOL.name) | ev.ObjectGone(kind=NODE_POOL.name):
                self._outdated.invalidate_all()
                return ()
            case ev.CompositePodGroupDeleted():
                self._groups.cancel_write(f"CompositePodGroup/{payload.key}")
                return ()
            case ev.PodAdded(key=key) | ev.PodUpdated(key=key) | ev.PodDeleted(key=key):
                pod = state.pods.get(key)
                if isinstance(payload, ev.PodDeleted):
                    self._events.drop_events_of_deleted_pod(payload.uid)
            case ev.PodAssumed() | ev.PodBound() | ev.PodPlaced() | ev.BindingFailed() | ev.PodEvicted():
                key = payload.pod
                self._pods.cancel_write(key)
                if (pod := state.pods.get(key)) is not None and pod.uid == payload.uid:
                    self._queue_pod_event(state, pod, payload, now)
            case ev.PodStuck() | ev.NodeRefused():
                if (pod := state.pods.get(payload.pod)) and pod.uid == payload.uid and state.may_evict(pod):
                    self._queue_stuck_or_paused_events([pod], "This Pod", payload, now)
                return () if payload.group is None else (payload.group,)
            case ev.PreemptionPaused() | ev.HoldPaused():
                if (entity := state.queue.entities.get(payload.entity)) is not None:
                    self._queue_stuck_or_paused_events(
                        state.pending_pods_of(entity), "This job", payload, now
                    )
                return ()
            case _:
                return ()
        if pod is None or pod.deletion is not None or state.entity_of(pod) is None:
            self._pods.cancel_write(key)
        return () if payload.group is None else (payload.group,)

    def _queue_stuck_or_paused_events(
        self, pods: Iterable[Pod], who: str, setback: ev.Setback, now: int
    ) -> None:
        for pod in pods:
            self._events.queue_event(
                pod, _SETBACKS[type(setback)], f"{who} {describe_rejection_or_pause(setback)}.", now
            )

    def _queue_pod_event(self, state: State, pod: Pod, payload: ev.Payload, now: int) -> None:
        match payload:
            case ev.BindingCompleted(node=node):
                self._events.queue_event(pod, SCHEDULED, pod_assigned_text(pod.key, node), now)
                if note := ignored_topology_message(state, pod):
                    self._events.queue_event(pod, TOPOLOGY_IGNORED, note, now)
            case ev.BindingFailed(message=message) if pod.node is None:
                self._events.queue_event(pod, FAILED, message, now)
            case ev.PodEvicted(released=True):
                self._victims[pod.uid] = pod, RELEASED, RELEASED_MESSAGE
            case ev.PodEvicted(node=node, preemptor=subject):
                kind, _, key = subject.partition("/")
                if (by := state.pods.get(key) if kind == "Pod" else state.group_of(subject)) is not None:
                    note = preempted_by_text(kind.lower(), by.uid, node if kind == "Pod" else "cluster")
                    self._victims[pod.uid] = pod, PREEMPTED, note
            case _:
                pass

    def _queue_events_for_evicted_pods(self, state: State, now: int) -> None:
        """Queue an Event for each evicted Pod once its deletion is seen; drop cancelled evictions."""
        for uid, (victim, what, note) in list(self._victims.items()):
            pod = state.pods.get(victim.key)
            if pod is None or pod.uid != uid or pod.deletion_observed:
                self._events.queue_event(victim, what, note, now, by=state.schedules[0])
            elif pod.deletion is not None:
                continue
            del self._victims[uid]

    def _queue_group_statuses(self, state: State, keys: Iterable[str], now: int) -> None:
        """Queue the status of the PodGroups `keys`, and of the CompositePodGroups above them."""
        groups: dict[str, Group] = {}
        for key in keys:
            self._short_gangs.schedule_check(state, key, now)
            members = state.members_of(key)
            if members.pending or any(_is_our_pod(state, state.pods[pod]) for pod in members.bound):
                groups |= {group.subject: group for group in state.chain_to_root(key).groups}
        for subject, group in groups.items():
            if (wanted := desired_group_status(state, group)) is not None:
                self._groups.set_desired(subject, wanted)

    def _schedule_pod_status_updates(self, state: State, now: int) -> None:
        """Schedule status updates for changed pending Pods and groups; forget those no longer queued."""
        outdated, gone = self._outdated.find_outdated_and_gone(state, now)
        for name in gone:
            for by_entity in (self._due_us, self._refused, self._unexplained, self._causes):
                by_entity.pop(name, None)
        for entity in outdated:
            name = entity.name
            self._due_us[name] = now if entity.gate is None else self._due_us.get(name, now + GATED_DELAY_US)

    def _report_gang_below_minimum(self, state: State, name: str, now: int) -> None:
        """Report that the gang `name` has fewer bound members than its minimum, or that this has ended."""
        if name in state.queue.entities:
            self._due_us[name] = now
        if sentence := self._short_gangs.sentences.get(name):
            log.warning("%s: %s", name, sentence)
            kind, _, key = name.partition("/")
            for pod in state.bound_pods_below(kind, key):
                if _is_our_pod(state, pod):
                    self._events.queue_event(pod, GANG_SHORT, sentence, now)

    def _queue_pod_statuses(self, state: State, entity: Entity, now: int) -> None:
        """Queue the status of the pending Pods of `entity`. If it is gated, they also get an Event."""
        short = self._short_gangs.sentences.get(entity.name, "")
        left_out = self._outdated.cached_node_exclusion_flags(entity.name)
        reserved = HELD_ROOM_MESSAGE if left_out.reserved else ""
        if left_out.avoided:
            reserved = f"{reserved} {AVOIDED_NODES_MESSAGE}"
        futile = futile_scale_up_message(state, entity, now)
        keeps_request = bool(futile) and self._may_nodes_be_arriving(state, entity, now)
        if keeps_request or (futile and read_node_pools(state)):
            self._due_us[entity.name] = now + _RECHECK_SCALE_UP_US  # a node that goes causes no new attempt
        for pod in state.pending_pods_of(entity):
            wanted = desired_pod_status(state, entity, pod, short, reserved, futile)
            if wanted is not None:
                self._pods.set_desired(pod.key, wanted._replace(keeps_request=keeps_request))
                if entity.gate is not None and wanted.condition is not None:
                    self._events.queue_event(pod, FAILED, wanted.condition.message, now)

    def _may_nodes_be_arriving(self, state: State, entity: Entity, now: int) -> bool:
        pods = list(state.pending_pods_of(entity))
        if now < self._leads_since_us + _AWAIT_SCALE_UP_US and need_hidden_from_autoscaler(state, pods):
            return True  # the last leader may have had other settings, or an earlier release
        return any(is_node_arriving(state, pod, now) for pod in pods)

    def _report_unschedulable(self, turn_context: TurnContext) -> None:
        """Queue FailedScheduling, with the cause, for the Pods that the last attempt could not place."""
        state, now = turn_context.cluster.state, turn_context.now
        for name in list(islice(self._refused, MAX_PER_TURN)):
            del self._refused[name]
            entity = state.queue.entities[name]
            if (cause := self._cached_unschedulable_cause(entity)) is None:
                self._unexplained.setdefault(name, now)
            else:
                self._unexplained.pop(name, None)
                self._queue_failed_scheduling_events(state, entity, cause, now)
        # After a decision, more decisions or a binding may be due. A search would delay them.
        has_decided = any(isinstance(each.payload, ev.GroupAttempted) for each in turn_context.events)
        if self._unexplained and not has_decided and time.monotonic() >= self._explains_from_s:
            self._explain_gangs_within_time_limit(turn_context.cluster, now)
        for name, since_us in list(islice(self._unexplained.items(), MAX_PER_TURN)):
            if now < since_us + CAUSE_TIMEOUT_US:
                break
            del self._unexplained[name]
            self._queue_failed_scheduling_events(state, state.queue.entities[name], "", now)

    def _explain_gangs_within_time_limit(self, cluster: ClusterView, now: int) -> None:
        """Find why gangs are unschedulable and queue their Events, until a short time budget is spent.

        The budget starts after the first gang, whose search also builds indexes.
        """
        began, until_s = time.monotonic(), math.inf
        while self._unexplained and time.monotonic() < until_s:
            entity = cluster.state.queue.entities[next(iter(self._unexplained))]
            del self._unexplained[entity.name]
            if (cause := self._cached_unschedulable_cause(entity)) is None:
                cause = self._find_unschedulable_cause(cluster, entity, now)
            self._queue_failed_scheduling_events(cluster.state, entity, cause, now)
            until_s = min(until_s, time.monotonic() + EXPLAINING_S)
        self._explains_from_s = began + min(time.monotonic() - began, 1) * EXPLAINING_SHARE

    def _cached_unschedulable_cause(self, entity: Entity) -> str | None:
        """Return the cached reason why a gang is unschedulable; None if not cached, empty if none applies."""
        if self._because is None or entity.is_pod or not entity.rejected or entity.gate is not None:
            return ""
        findings, cause = self._causes.get(entity.name, (None, ""))
        return cause if findings == entity.findings else None

    def _find_unschedulable_cause(self, cluster: ClusterView, entity: Entity, now: int) -> str:
        assert self._because is not None
        try:
            cause = self._because(cluster, entity.name, now)
        except Exception:  # scheduling goes on, and the Event has the scheduler's message
            log.exception("cannot find the cause for %s", entity.name)
            cause = ""
        self._causes[entity.name] = entity.findings, cause
        return cause

    def _queue_failed_scheduling_events(self, state: State, entity: Entity, cause: str, now: int) -> None:
        for pod in state.pending_pods_of(entity) if entity.gate is None else ():
            if pod.condition is not None and pod.deletion is None and pod.arrival <= entity.snapshot:
                self._events.queue_event(
                    pod, FAILED, event_note_with_cause(pod.condition.message, cause), now
                )


def event_note_with_cause(message: str, cause: str) -> str:
    """Append a cause to an Event's message. If too long, each gets at least half the size limit."""
    if not cause:
        return message
    message = message.removesuffix(".") + "."
    because = truncate_note(f" Because: {cause}", max(NOTE_BYTES // 2, NOTE_BYTES - len(message.encode())))
    return truncate_note(message, NOTE_BYTES - len(because.encode())) + because


def _is_our_pod(state: State, pod: Pod) -> bool:
    return pod.spec.scheduler in state.schedules


# Finds the reservations that have begun, and writes the notes of their Events NodesHeld and RoomKept.
#
# Some reservations have no event in the log. So each turn looks at all reservations, which is cheap while
# nothing changes. The notes name no node and no other job.


_HELD, _KEPT = EventType("NodesHeld", "Normal", "Scheduling"), EventType("RoomKept", "Normal", "Scheduling")


class NewReservations:
    """Detects newly started node reservations. One that only moves or resumes does not count as new."""

    def __init__(self) -> None:
        self._last: Sequence[Reservation] = ()
        self._since_us: dict[tuple[str, ReservationPurpose], int] = {}

    def events_for_new_reservations(self, state: State, now: int) -> Iterator[tuple[Pod, EventType, str]]:
        """Yield each Pod with its Event, for the reservations that have begun since the last call."""
        current = active_reservations(state, now)
        if current is self._last:
            return
        lasting, before = {(each.entity, each.purpose) for each in self._last}, self._since_us
        self._last = current
        self._since_us = {name: since for name, since in before.items() if name[0] in state.queue.entities}
        for each in current:
            name = each.entity, each.purpose
            self._since_us[name] = each.since_us
            if each.shares and name not in lasting and before.get(name) != each.since_us:
                what, note = _reservation_event_and_note(state, each)
                yield from ((pod, what, note) for pod in _pods_for_reservation_event(state, each.entity))


def _reservation_event_and_note(state: State, reservation: Reservation) -> tuple[EventType, str]:
    count = len(reservation.nodes)
    nodes = "1 node" if count == 1 else f"{count} nodes"
    if reservation.purpose is ReservationPurpose.LONG_WAIT:
        return _HELD, (
            f"Reserving {nodes} for this job, which has waited since {rfc3339(reservation.since_us)}. "
            "Other jobs of its priority or less cannot take the capacity that it needs there, "
            "unless their deadline comes before that capacity is expected to be free."
        )
    if reservation.return_end_us is not None:  # more Pods can fail, which changes the nodes and the time
        return _KEPT, "Reserving capacity for each Pod that this gang loses, while its owner replaces it."
    is_lost = reservation.purpose is ReservationPurpose.LOST_MEMBER
    whom = "the gang to replace what it has lost" if is_lost else "the Pods that follow their leader"
    if reservation.entity in state.gpu.lost_replicas:
        kind, _, name = reservation.entity.split("/")
        whom = f"the next Pod of {kind} {name}"
    until = "" if reservation.until_us is None else f", until {rfc3339(reservation.until_us)}"
    return _KEPT, f"Reserving capacity on {nodes} for {whom}{until}."


def _pods_for_reservation_event(state: State, name: str) -> list[Pod]:
    if (
        name in state.gpu.lost_replicas
    ):  # one Pod is enough: a rollout would repeat the Event for each replica
        bound, pending = bound_and_pending_replicas(state, name)
        return [state.pods[key] for key in sorted(pending or bound)[:1]]
    kind, _, key = name.partition("/")
    entity = state.queue.entities.get(name)
    pods = [
        *(() if entity is None else state.pending_pods_of(entity)),
        *(() if kind == "Pod" else state.bound_pods_below(kind, key)),
    ]
    return [pod for pod in pods if pod.deletion is None and pod.spec.scheduler in state.schedules]


# Finds the gangs that are short: some members are bound, but fewer than the minimum.
#
# If no member is pending, members that have succeeded count too. Stuck members do not. A gang is not
# evaluated while other members are being bound or deleted, or while capacity is reserved for followers.


CHECK_DELAY_US: Final = SECOND
"""Changes are collected for this long, since counting the Pods that have succeeded looks at all Pods."""


class GangsBelowMinimum:
    """Tracks the gangs with fewer bound members than their minimum, with a message for each."""

    def __init__(self) -> None:
        self.sentences: dict[str, str] = {}
        self._uids: dict[str, str] = {}
        """Of the groups in `sentences`, since a new gang can have the name and the sentence of an old one."""
        self._suspects: dict[str, None] = {}
        self._due_us = 0

    def schedule_check(self, state: State, group: str, now: int) -> None:
        if not self._suspects:
            self._due_us = now + CHECK_DELAY_US
        self._suspects[state.forest.root_entity_name(group)] = None

    def find_changed_gangs(self, state: State, now: int) -> list[str]:
        """Return the gangs that fell below their minimum, recovered, or have another count."""
        if not self._suspects or now < self._due_us:
            return []
        names, self._suspects = list(self._suspects | dict.fromkeys(self.sentences)), {}
        counts = state.member_counts()
        awaiting_followers = {
            each.entity
            for each in active_reservations(state, now)
            if each.purpose is ReservationPurpose.FOLLOWERS
        }
        changed = []
        for name in names:
            if name in awaiting_followers:  # the reservation can expire without an event, so check again
                self._suspects[name], self._due_us = None, now + CHECK_DELAY_US
                continue
            root, sentence = state.group_of(name), ""
            pods = [] if root is None or root.parent else state.bound_pods_below(root.kind, root.key)
            pods = [pod for pod in pods if pod.key not in state.gpu.setbacks.stuck]
            if any(pod.assumed is not None or pod.deletion is not None for pod in pods):
                continue
            if root is not None and any(pod.spec.scheduler in state.schedules for pod in pods):
                tree = state.forest.tree(root)
                count = tree.count_toward_minimum(counts.working)
                if count < root.min_count and name not in state.queue.entities:  # it may be finishing
                    count = tree.count_toward_minimum(counts.working_or_succeeded)
                if count < root.min_count:
                    parts = "Pods" if root.kind == POD_GROUP else "groups"
                    sentence = f"the gang is below its minimum: {count} of {root.min_count} {parts} are bound"
            uid = root.uid if root is not None and sentence else ""
            if (sentence, uid) != (self.sentences.pop(name, ""), self._uids.pop(name, "")):
                changed.append(name)
            if sentence:
                self.sentences[name], self._uids[name] = sentence, uid
        return changed
