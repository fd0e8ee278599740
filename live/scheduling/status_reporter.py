"""The actuator that tells the cluster what the log has: conditions, nominated nodes and Events.

Conditions follow from the State, so a new leader writes what the last one left out. Events follow from the
events of the log. A Pod that is assumed belongs to the binder: nothing is written to it.
"""

import logging
import time
from collections.abc import Callable, Iterable, Sequence
from typing import Final, TypeAlias

from ganger.domain.explaining.kube_events import FAILED, NOTE_BYTES, PREEMPTED, RELEASED, SCHEDULED, What, cut
from ganger.domain.kube.messages import (
    HELD_ROOM_MESSAGE,
    RELEASED_MESSAGE,
    preempted_by,
    successfully_assigned,
)
from ganger.domain.kube.times import SECOND
from ganger.domain.log import events as ev
from ganger.domain.scheduling.gpu.reservations import reservations, reservations_blocking
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.queue import Entity
from ganger.domain.state.state import State
from ganger.live.scheduling.actuator import TurnContext
from ganger.live.scheduling.figures import SchedulerFigures
from ganger.live.scheduling.group_status import wanted_of_group
from ganger.live.scheduling.kube_events import EventWriter
from ganger.live.scheduling.new_reservations import NewReservations
from ganger.live.scheduling.pod_status import ignored_topology, wanted_of
from ganger.live.scheduling.short_gangs import ShortGangs
from ganger.live.scheduling.status_patches import StatusPatches
from ganger.worker.cluster import Cluster

SHORT: Final = What("GangShort", "Warning", "Binding")
IGNORED: Final = What("TopologyIgnored", "Warning", "Scheduling")
SETTLE_US: Final = 2 * SECOND
"""How long a gang is held before its Pods say so. Mostly, the missing members are just being created."""
REMIND_EVERY_US: Final = 30 * 60 * SECOND
"""A refused gang is not tried without a change, but the API server drops its Events after an hour."""
EXPLAINING_SHARE: Final = 10
"""Finding causes takes at most one part in so many of the loop's time."""

Because: TypeAlias = Callable[[Cluster, str, int], str]
"""Why a subject waits at a time in microseconds, for a reader of its namespace; empty if that is unknown."""

log = logging.getLogger("ganger.recorder")


class StatusReporter:
    """A Actuator. It never returns a fact."""

    def __init__(self, figures: SchedulerFigures, because: Because | None) -> None:
        self.figures, self._because = figures, because
        self._pods, self._groups = StatusPatches("Pods"), StatusPatches("groups")
        self._events = EventWriter()
        self._short, self._reserved = ShortGangs(), NewReservations()
        self._seen: dict[str, object] = {}
        """What each entity was like when it was last looked at."""
        self._due_us: dict[str, int] = {}
        """When the Pods of each changed entity get their status."""
        self._refused: dict[str, None] = {}
        """Entities whose Pods wait for their Event."""
        self._causes: dict[str, tuple[bytes, str]] = {}
        """The digest of the findings of each refused entity, and their cause."""
        self._explains_from_s = 0.0
        self._reminds_us = 0

    def turn(self, turn_context: TurnContext) -> Sequence[ev.Payload]:
        state, now = turn_context.cluster.state, turn_context.now
        groups = self._begin(state) if turn_context.is_first else {}
        for event in turn_context.events:
            groups.update(dict.fromkeys(self._note(state, event.payload, now)))
        self._tell_groups(state, groups, now)
        if reminds := turn_context.is_first or now >= self._reminds_us:
            self._reminds_us = now + REMIND_EVERY_US
            self._seen = dict.fromkeys(self._seen)
            self._refused |= {name: None for name, each in state.queue.entities.items() if each.last_attempt}
        if turn_context.events or reminds:
            self._find_changes(state, now)
        for name in self._short.changes(state, now):
            self._tell_short(state, name, now)
        for name in [name for name, due_us in self._due_us.items() if due_us <= now]:
            del self._due_us[name]
            self._tell_pods(state, state.queue.entities[name], now)
        self._tell_refusals(turn_context)
        for pod, what, note in self._reserved.notes(state, now):
            self._events.add(pod, what, note, now)
        for writer in (self._pods, self._groups, self._events):
            writer.advance(turn_context.requests, now)
        self.figures.short_gangs = len(self._short.sentences)
        self.figures.status_failures = self._pods.failures + self._groups.failures
        self.figures.dropped_events = self._events.dropped
        return ()

    def close(self) -> None:
        self._pods.clear()
        self._groups.clear()

    def _begin(self, state: State) -> dict[str, None]:
        """Another replica may have written meanwhile. Returns the keys of all PodGroups."""
        self.close()
        self._seen, self._due_us, self._refused, self._causes = {}, {}, {}, {}
        self._short = ShortGangs()
        return dict.fromkeys(state.groups)

    def _note(self, state: State, payload: ev.Payload, now: int) -> Iterable[str]:
        """Add the Event for `payload`. Returns the keys of the PodGroups that it concerns."""
        match payload:
            case ev.GroupAttempted(entity=name):
                if payload.outcome != "scheduled":
                    self._refused[name] = None
                return state.leaves_of(*name.split("/", 1)) if payload.groups else ()
            case ev.PodGroupAdded() | ev.PodGroupUpdated() | ev.PodGroupDeleted():
                self._groups.forget(f"PodGroup/{payload.key}")
                return (payload.key,)
            case ev.CompositePodGroupDeleted():
                self._groups.forget(f"CompositePodGroup/{payload.key}")
                return ()
            case ev.PodAdded(key=key) | ev.PodUpdated(key=key) | ev.PodDeleted(key=key):
                pod = state.pods.get(key)
                if isinstance(payload, ev.PodDeleted):
                    self._events.forget(payload.uid)
            case ev.PodAssumed() | ev.PodBound() | ev.PodPlaced() | ev.BindingFailed() | ev.PodEvicted():
                key = payload.pod
                self._pods.forget(key)
                if (pod := state.pods.get(key)) is not None and pod.uid == payload.uid:
                    self._add_event(state, pod, payload, now)
            case _:
                return ()
        if pod is None or pod.deletion is not None or state.entity_of(pod) is None:
            self._pods.forget(key)
        return () if payload.group is None else (payload.group,)

    def _add_event(self, state: State, pod: Pod, payload: ev.Payload, now: int) -> None:
        match payload:
            case ev.BindingCompleted(node=node):
                self._events.add(pod, SCHEDULED, successfully_assigned(pod.key, node), now)
                if note := ignored_topology(state, pod):
                    self._events.add(pod, IGNORED, note, now)
            case ev.BindingFailed(message=message) if pod.node is None:
                self._events.add(pod, FAILED, message, now)
            case ev.PodEvicted(released=True):
                self._events.add(pod, RELEASED, RELEASED_MESSAGE, now, by=state.schedules[0])
            case ev.PodEvicted(node=node, preemptor=subject):
                kind, _, key = subject.partition("/")
                if (by := state.pods.get(key) if kind == "Pod" else state.group_of(subject)) is not None:
                    note = preempted_by(kind.lower(), by.uid, node if kind == "Pod" else "cluster")
                    self._events.add(pod, PREEMPTED, note, now, by=state.schedules[0])
            case _:
                pass

    def _tell_groups(self, state: State, keys: Iterable[str], now: int) -> None:
        """Look at the PodGroups `keys`, and at the composites above them."""
        groups: dict[str, Group] = {}
        for key in keys:
            self._short.suspect(state, key, now)
            members = state.members_of(key)
            if members.pending or any(_is_ours(state, state.pods[pod]) for pod in members.bound):
                groups |= {group.subject: group for group in state.root_of(key).groups}
        for subject, group in groups.items():
            if (wanted := wanted_of_group(state, group)) is not None:
                self._groups.want(subject, wanted)

    def _find_changes(self, state: State, now: int) -> None:
        entities, is_any_held = state.queue.entities, bool(reservations(state, now))
        for name in (self._seen.keys() | self._refused.keys()) - entities.keys():
            for by_entity in (self._seen, self._due_us, self._refused, self._causes):
                by_entity.pop(name, None)
        for name, entity in entities.items():
            # A hold can begin or end without a new attempt, and the condition must follow it.
            is_beside_held_room = is_any_held and bool(
                reservations_blocking(state, name, entity.priority, now)
            )
            seen = entity.changed, entity.last_attempt, entity.errors, entity.hold, is_beside_held_room
            if self._seen.get(name) != seen:
                self._seen[name] = seen
                self._due_us[name] = now if entity.hold is None else self._due_us.get(name, now + SETTLE_US)

    def _tell_short(self, state: State, name: str, now: int) -> None:
        """The gang `name` has become short, or is not short any more."""
        if name in state.queue.entities:
            self._due_us[name] = now
        if sentence := self._short.sentences.get(name):
            log.warning("%s: %s", name, sentence)
            kind, _, key = name.partition("/")
            for pod in state.bound_below(kind, key):
                if _is_ours(state, pod):
                    self._events.add(pod, SHORT, sentence, now)

    def _tell_pods(self, state: State, entity: Entity, now: int) -> None:
        short = self._short.sentences.get(entity.name, "")
        held = HELD_ROOM_MESSAGE if reservations_blocking(state, entity.name, entity.priority, now) else ""
        for pod in state.pending_of(entity):
            wanted = wanted_of(state, entity, pod, short, held)
            if wanted is not None:
                self._pods.want(pod.key, wanted)
                if entity.hold is not None and wanted.condition is not None:
                    self._events.add(pod, FAILED, wanted.condition.message, now)

    def _tell_refusals(self, turn_context: TurnContext) -> None:
        state = turn_context.cluster.state
        for name in list(self._refused):
            entity = state.queue.entities[name]
            cause = "" if entity.hold is not None else self._cause_of(turn_context, entity)
            if cause is None:
                continue
            del self._refused[name]
            for pod in state.pending_of(entity) if entity.hold is None else ():
                if pod.condition is not None and pod.deletion is None and pod.arrival <= entity.snapshot:
                    self._events.add(pod, FAILED, with_cause(pod.condition.message, cause), turn_context.now)

    def _cause_of(self, turn_context: TurnContext, entity: Entity) -> str | None:
        """The cause of the last refusal of a gang; None if there is no time to find it now."""
        if self._because is None or entity.is_pod or not entity.rejected:
            return ""
        findings, cause = self._causes.get(entity.name, (None, ""))
        if findings == entity.findings:
            return cause
        if (began := time.monotonic()) < self._explains_from_s:
            return None
        try:
            cause = self._because(turn_context.cluster, entity.name, turn_context.now)
        except Exception:  # scheduling goes on, and the Event has the scheduler's message
            log.exception("cannot find the cause for %s", entity.name)
            cause = ""
        self._explains_from_s = began + min(time.monotonic() - began, 1) * EXPLAINING_SHARE
        self._causes[entity.name] = entity.findings, cause
        return cause


def with_cause(message: str, cause: str) -> str:
    """The note of an Event. If both do not fit, each gets at least half of it."""
    if not cause:
        return message
    message = message.removesuffix(".") + "."
    because = cut(f" Because: {cause}", max(NOTE_BYTES // 2, NOTE_BYTES - len(message.encode())))
    return cut(message, NOTE_BYTES - len(because.encode())) + because


def _is_ours(state: State, pod: Pod) -> bool:
    return pod.spec.scheduler in state.schedules
