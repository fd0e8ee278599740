"""Tracks the starts, evictions and verdicts of groups and single Pods in a fork."""

from collections.abc import Iterable, Iterator

import msgspec
from msgspec import UNSET, UnsetType

from ganger.advising.unmodelled_reasons import unmodelled_reasons_for_pods
from ganger.advising.unread_kinds import unread_kinds_needed_by
from ganger.domain.describing.advice import advice_on_entity
from ganger.domain.describing.figures import VerdictKind
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.log.events import (
    AGREES,
    Added,
    BindingFailed,
    ClaimChange,
    Deleted,
    Event,
    GroupAttempted,
    NodeAdded,
    NodeDeleted,
    NodesHeld,
    ObservedPayload,
    PodAdded,
    PodAssumed,
    PodBound,
    PodDeleted,
    PodEvicted,
    PodGroupAdded,
    PodGroupDeleted,
    PodGroupUpdated,
    PodNominated,
    PodUpdated,
    SchedulerConfigured,
    Setback,
    Updated,
    only_changes_group,
)
from ganger.domain.state.objects import POD_GROUP, Pod
from ganger.domain.state.state import State
from ganger.whatif.forking.forks import Fork
from ganger.why.explaining.explain import explain

CANNOT_TELL = "CannotTell"
"""The verdict for Pods that got nodes in a fork although their volumes or devices were not read."""


class WhatIfPart(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """Base of all parts of an answer. Times are RFC 3339 with microseconds."""


class Victim(WhatIfPart, frozen=True, kw_only=True):
    """A Pod that was evicted in a fork."""

    pod: str
    preemptor: str
    """The subject of the Pod or group for which it was evicted."""
    time: str
    released: bool | UnsetType = UNSET
    """True if the reason is that the Pod's gang stayed below its minimum, not its priority."""


class Orphan(WhatIfPart, frozen=True, kw_only=True):
    """A Pod whose node was deleted in the fork."""

    pod: str
    node: str
    ended: str | None
    """When the Pod ended for that reason, in RFC 3339. None if it has not ended yet."""


class EntityOutcome(WhatIfPart, frozen=True, kw_only=True):
    """What happened to a group or a single Pod in one fork."""

    verdict: str
    """Its verdict at the end of the fork, such as `Scheduled`."""
    pods: int
    """How many of its Pods have not ended."""
    bound: int
    """How many of these Pods are on nodes."""
    started: str | None
    """When the first of its Pods got a node in the fork, in RFC 3339."""
    waited_us: int | None
    """How long it had waited by then, in microseconds."""
    nodes: dict[str, str]
    """The node of each Pod, also of the Pods that have ended."""
    evicted: tuple[Victim, ...]
    """Its Pods that were evicted."""
    orphaned: tuple[Orphan, ...] = ()
    """Its Pods whose node was deleted."""
    unread: tuple[str, ...] = ()
    """If ganger cannot tell the verdict, the kinds that it would have to read."""


class OutcomeTracker:
    """Records what happens to groups and single Pods in a fork, from its beginning."""

    def __init__(self, fork: Fork) -> None:
        self._fork = fork
        self._began: dict[str, int] = {}
        self._started: dict[str, int] = {}
        self._nodes: dict[str, dict[str, str]] = {}
        self._evicted: dict[str, list[Victim]] = {}
        self._orphaned: dict[str, list[Orphan]] = {}
        self._former_members: set[str] = set()
        """The Pods that have left their gang to a new run. They are no jobs of their own."""
        self._left: dict[str, str] = {}
        """The nodes that were deleted, by the Pods that are still on them."""
        self._touched: set[str] = set()
        self._unexplained = dict(_unmodelled_refusal_reasons(fork.state))
        for pod in _pending_pods(fork.state):
            self._record_wait_start(_entity_name(pod.group, pod.key), pod.queued_us)
        fork.cluster.listen(self._record_events)

    def waiting_or_touched_entities(self) -> set[str]:
        """Return the groups and single Pods that wait, or that had an event in the fork."""
        return self._touched | {_entity_name(pod.group, pod.key) for pod in _pending_pods(self._fork.state)}

    def outcome_of(self, entity: str) -> EntityOutcome | None:
        """Return the outcome of `entity` so far; None if it never existed."""
        state, now = self._fork.state, self._fork.clock.now()
        kind, _, key = entity.partition("/")
        exists = key in (state.groups if kind == POD_GROUP else state.pods)
        pods = _unfinished_pods(state, kind, key)
        if not (exists or pods or entity in self._touched):
            return None
        if exists:
            verdict = explain(state, kind, key, now=now).verdict
        else:
            verdict = VerdictKind.GATED if pods else VerdictKind.DELETED
        bound = {pod.key: pod.node for pod in pods if pod.node is not None and pod.assumed is None}
        started, began = self._started.get(entity), self._began.get(entity)
        left = [Orphan(pod=key, node=self._left[key], ended=None) for key in bound if key in self._left]
        unread = self.unread_kinds_for(entity)
        return EntityOutcome(
            verdict=CANNOT_TELL if unread or self.unmodelled_reasons_for(entity) else str(verdict),
            pods=len(pods),
            bound=len(bound),
            started=None if started is None else rfc3339_micro(started),
            waited_us=None if started is None or began is None else started - began,
            nodes=dict(sorted((self._nodes.get(entity, {}) | bound).items())),
            evicted=tuple(self._evicted.get(entity, ())),
            orphaned=(*self._orphaned.get(entity, ()), *left),
            unread=unread,
        )

    def unread_kinds_for(self, entity: str) -> tuple[str, ...]:
        """Return the unread object kinds that could invalidate the fork's placement of these Pods."""
        state = self._fork.state
        if state.observed is None:
            return ()
        placed = [state.pods[key] for key in self._nodes.get(entity, ()) if key in state.pods]
        return tuple(kind.name for kind in unread_kinds_needed_by(state, placed))

    def unmodelled_reasons_for(self, entity: str) -> tuple[str, ...]:
        """Return the real scheduler's refusal reasons that ganger lacks, if the fork bound the Pods."""
        return self._unexplained.get(entity, ()) if self._nodes.get(entity) else ()

    def _record_events(self, state: State, events: Iterable[Event]) -> None:
        for event in events:
            match event.payload:
                case PodUpdated(group=None, node=str()) as moved if only_changes_group(moved):
                    self._former_members.add(moved.key)
                case PodUpdated(key=key) | PodDeleted(key=key) if key in self._former_members:
                    self._left.pop(key, None)
                case PodAdded() as added:
                    self._former_members.discard(added.key)
                    self._record_wait_start(_entity_name(added.group, added.key), event.at)
                case PodUpdated() | PodDeleted() as changed:
                    entity = self._mark_entity_touched(changed.group, changed.key)
                    if changed.key in self._left:
                        self._record_orphan_end(state.pods.get(changed.key), changed.key, entity, event.at)
                case PodGroupAdded() | PodGroupUpdated() | PodGroupDeleted() as group:
                    self._mark_entity_touched(group.key, "")
                case PodBound() as bound:
                    entity = self._mark_entity_touched(bound.group, bound.pod)
                    self._started.setdefault(entity, event.at)
                    self._nodes.setdefault(entity, {})[bound.pod] = bound.node
                case NodeDeleted() as gone:
                    for pod in state.pods.values():
                        if pod.node == gone.key and pod.deletion is None and not pod.terminal:
                            self._mark_entity_touched(pod.group, pod.key)
                            self._left[pod.key] = gone.key
                case NodeAdded() as back:
                    self._left = {pod: node for pod, node in self._left.items() if node != back.key}
                case BindingFailed() as failed:
                    self._nodes.get(self._mark_entity_touched(failed.group, failed.pod), {}).pop(
                        failed.pod, None
                    )
                case PodEvicted() as evicted:
                    entity = self._mark_entity_touched(evicted.group, evicted.pod)
                    self._nodes.get(entity, {}).pop(evicted.pod, None)
                    self._left.pop(evicted.pod, None)
                    self._evicted.setdefault(entity, []).append(
                        Victim(
                            pod=evicted.pod,
                            preemptor=evicted.preemptor,
                            time=rfc3339_micro(event.at),
                            released=evicted.released or UNSET,
                        )
                    )
                case Added() | Updated() | Deleted() | SchedulerConfigured():
                    pass
                case GroupAttempted() | PodAssumed() | PodNominated() | NodesHeld():
                    pass
                case other if isinstance(other, ClaimChange | ObservedPayload | Setback):
                    pass

    def _record_orphan_end(self, pod: Pod | None, key: str, entity: str, at: int) -> None:
        """Record the end of a Pod on a deleted node, unless it was deleted by a request."""
        if pod is None or pod.terminal:
            orphan = Orphan(pod=key, node=self._left.pop(key), ended=rfc3339_micro(at))
            self._orphaned.setdefault(entity, []).append(orphan)
        elif pod.deletion is not None:
            del self._left[key]

    def _record_wait_start(self, entity: str, at: int) -> None:
        self._touched.add(entity)
        self._began[entity] = min(at, self._began.get(entity, at))

    def _mark_entity_touched(self, group: str | None, pod: str) -> str:
        entity = _entity_name(group, pod)
        self._touched.add(entity)
        return entity


def _entity_name(group: str | None, pod: str) -> str:
    return f"Pod/{pod}" if group is None else f"{POD_GROUP}/{group}"


def _unfinished_pods(state: State, kind: str, key: str) -> list[Pod]:
    if kind != POD_GROUP:
        pod = state.pods.get(key)
        return [] if pod is None or pod.terminal else [pod]
    members = state.members_of(key)
    return [state.pods[each] for keys in (members.pending, members.bound, members.foreign) for each in keys]


def _unmodelled_refusal_reasons(state: State) -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield groups and Pods with volumes that fit for ganger, with the real scheduler's refusal reasons."""
    for entity in state.queue.entities.values() if state.observed is not None else ():
        pods = [pod for pod in state.pending_pods_of(entity) if pod.spec.volumes is not None]
        reasons = unmodelled_reasons_for_pods(
            state, pods, (pod.condition.message for pod in pods if pod.condition)
        )
        advice = advice_on_entity(state, entity, state.at) if reasons and entity.gate is None else None
        if advice is not None and advice.agreement != AGREES:
            yield from ((_entity_name(pod.group, pod.key), reasons) for pod in pods)


def _pending_pods(state: State) -> Iterator[Pod]:
    for entity in state.queue.entities.values():
        yield from state.pending_pods_of(entity)
