"""Tracks the starts, evictions and verdicts of groups and single Pods in a fork."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence

import msgspec
from msgspec import UNSET, UnsetType

from ganger.advising.unmodelled_reasons import unmodelled_reasons_for_pods
from ganger.advising.unread_kinds import unread_kinds_needed_by
from ganger.domain.answers import JsonFields
from ganger.domain.events import (
    AGREES,
    Event,
    NodeAdded,
    NodeDeleted,
    PodAdded,
    PodDeleted,
    PodEvicted,
    PodGroupAdded,
    PodGroupDeleted,
    PodGroupUpdated,
)
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.objects import POD_GROUP, Pod
from ganger.domain.state.state import State
from ganger.explaining.explain import explain
from ganger.history.recent_versions import is_dump
from ganger.interpreting.describing.advice import advice_on_entity
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.workloads.lives.pod_life import LifeStage, PodLife
from ganger.whatif.forking.fork_lives import ForkLives
from ganger.whatif.forking.forks import Fork
from ganger.whatif.forking.scheduler_rules import find_broken_rules

CANNOT_TELL = "CannotTell"
"""The verdict for Pods that got nodes in a fork although their own scheduler may refuse them."""


class WhatIfPart(JsonFields, msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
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
        self._lives = ForkLives(fork.state)
        self._waits_from = fork.state.at if is_dump(fork.cluster, fork.state) else 0
        self._waiting = defaultdict[str, dict[str, PodLife]](dict)
        """By entity and uid, the Pods that have waited for a node in the fork."""
        self._entity_of: dict[str, str] = {}
        """The entities of these Pods, by uid."""
        self._on_removed_nodes = defaultdict[str, dict[str, PodLife]](dict)
        self._evicted = defaultdict[str, list[Victim]](list)
        self._touched: set[str] = set()
        self._deleted: dict[str, int] = {}
        self.superseded: dict[tuple[str, str], EntityOutcome] = {}
        """The outcomes of entities whose name another has taken, by that name and the time when it did."""
        self.replays_requests = False
        """Until then, an object that the change creates again is compared with the one that it replaces."""
        self._unexplained = dict(_unmodelled_refusal_reasons(fork.state))
        self._broken_rules: dict[str, str] = {}
        assumed = (pod for pod in fork.state.pods.values() if pod.assumed is not None)
        for life in self._lives_of([*_pending_pods(fork.state), *assumed]):
            self._file_under_entity(life)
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
        return self._outcome(entity, verdict, pods)

    def _outcome(self, entity: str, verdict: VerdictKind, pods: Sequence[Pod]) -> EntityOutcome:
        bound = {pod.key: pod.node for pod in pods if pod.node is not None and pod.assumed is None}
        lives = self._waiting[entity].values()
        started = min((life.bound for life in lives if life.bound is not None), default=None)
        began = max(min((life.created for life in lives), default=0), self._waits_from)
        unread = self.unread_kinds_for(entity)
        is_in_doubt = unread or self.unmodelled_reasons_for(entity) or self.broken_rule_for(entity)
        return EntityOutcome(
            verdict=CANNOT_TELL if is_in_doubt else str(verdict),
            pods=len(pods),
            bound=len(bound),
            started=None if started is None else rfc3339_micro(started),
            waited_us=None if started is None else started - began,
            nodes=dict(sorted((self._new_nodes_of(entity) | bound).items())),
            evicted=tuple(self._evicted.get(entity, ())),
            orphaned=tuple(map(_orphan_of, self._on_removed_nodes[entity].values())),
            unread=unread,
        )

    def unread_kinds_for(self, entity: str) -> tuple[str, ...]:
        """Return the unread object kinds that could invalidate the fork's placement of these Pods."""
        state = self._fork.state
        if state.observed is None:
            return ()
        placed = [state.pods[key] for key in self._new_nodes_of(entity) if key in state.pods]
        return tuple(kind.name for kind in unread_kinds_needed_by(state, placed))

    def unmodelled_reasons_for(self, entity: str) -> tuple[str, ...]:
        """Return the real scheduler's refusal reasons that ganger lacks, if the fork bound the Pods."""
        return self._unexplained.get(entity, ()) if self._new_nodes_of(entity) else ()

    def broken_rule_for(self, entity: str) -> str:
        """Return the rule of their own scheduler against which the fork has placed these Pods, or ""."""
        return self._broken_rules.get(entity, "")

    def _new_nodes_of(self, entity: str) -> dict[str, str]:
        """Return the node of each Pod that the fork has bound and not evicted."""
        lives = self._waiting[entity].values()
        return {life.key: life.node for life in lives if life.bound is not None and not life.is_victim}

    def _record_events(self, state: State, events: Sequence[Event]) -> None:
        self._broken_rules |= find_broken_rules(self._fork, state, (event.payload for event in events))
        for event in events:
            if (life := self._lives.apply(event)) is not None:
                if isinstance(event.payload, PodAdded) and not _is_replacement(state, life, self._deleted):
                    self._begin_entity(_entity_name(life.group, life.key), event.at)
                self._file_under_entity(life)
            match event.payload:
                case PodGroupAdded(key=key):
                    if state.observed is not None and (group := state.groups.get(key)) and group.foreign:
                        self._deleted.pop(_entity_name(key, ""), None)  # it comes and goes with its Pods
                    self._begin_entity(_entity_name(key, ""), event.at)
                case PodGroupUpdated(key=key):
                    self._touched.add(_entity_name(key, ""))
                case PodGroupDeleted(key=key):
                    self._touched.add(_entity_name(key, ""))
                    self._deleted[_entity_name(key, "")] = event.at
                case PodDeleted(key=key):
                    self._deleted[_entity_name(None, key)] = event.at
                case NodeDeleted(key=node):
                    self._note_removed_node(state, node)
                case NodeAdded(key=node):
                    self._note_added_node(node)
                case PodEvicted() as evicted:
                    victim = Victim(
                        pod=evicted.pod,
                        preemptor=evicted.preemptor,
                        time=rfc3339_micro(event.at),
                        released=evicted.released or UNSET,
                    )
                    self._evicted[_entity_name(evicted.group, evicted.pod)].append(victim)
                case _:
                    pass

    def _begin_entity(self, entity: str, at: int) -> None:
        """If a deleted entity has had the name, put its outcome aside."""
        self._touched.add(entity)
        if self._deleted.pop(entity, None) is None or not self.replays_requests:
            return
        self.superseded[entity, rfc3339_micro(at)] = self._outcome(entity, VerdictKind.DELETED, ())
        for uid in self._waiting.pop(entity):
            del self._entity_of[uid]
        for by_entity in (self._evicted, self._on_removed_nodes, self._unexplained, self._broken_rules):
            by_entity.pop(entity, None)

    def _file_under_entity(self, life: PodLife) -> None:
        """Note that a Pod waits or has changed. It can join its group after its creation."""
        entity = _entity_name(life.group, life.key)
        self._touched.add(entity)
        if life.stage is LifeStage.LEAVING:  # a request or a scheduler ends it, not its node
            self._on_removed_nodes[entity].pop(life.uid, None)
        before = self._entity_of.get(life.uid)
        if before is not None:
            del self._waiting[before][life.uid]
        if before is not None or life.stage < LifeStage.ON_NODE:
            self._entity_of[life.uid] = entity
            self._waiting[entity][life.uid] = life

    def _note_removed_node(self, state: State, node: str) -> None:
        for life in self._lives_of(pod for pod in state.pods.values() if pod.node == node):
            if life.stage is LifeStage.ON_NODE:
                self._file_under_entity(life)
                self._on_removed_nodes[_entity_name(life.group, life.key)][life.uid] = life

    def _note_added_node(self, node: str) -> None:
        for lives in self._on_removed_nodes.values():
            for life in [each for each in lives.values() if each.node == node and each.ended is None]:
                del lives[life.uid]

    def _lives_of(self, pods: Iterable[Pod]) -> Iterator[PodLife]:
        return filter(None, (self._lives.life_of(pod.key) for pod in pods))


def _is_replacement(state: State, life: PodLife, deleted: Mapping[str, int]) -> bool:
    """Whether a new Pod continues a job. Without controllers, only a drain replaces a Pod, at once."""
    at_once = deleted.get(_entity_name(life.group, life.key)) == life.created
    return bool(life.owner) and (state.observed is not None or at_once)


def _orphan_of(life: PodLife) -> Orphan:
    return Orphan(
        pod=life.key, node=life.node, ended=None if life.ended is None else rfc3339_micro(life.ended)
    )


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
