"""The starts, evictions and verdicts of groups and single Pods in a fork."""

from collections.abc import Iterator, Sequence

import msgspec
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from ganger.advising.unmodelled_reasons import unmodelled_reasons_for_pods
from ganger.advising.unread_kinds import unread_kinds_needed_by
from ganger.domain.answers import JsonFields
from ganger.domain.events import AGREES, Event, PodEvicted
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.objects import POD_GROUP, Pod
from ganger.domain.state.state import State
from ganger.explaining.explain import explain
from ganger.history.recent_versions import is_dump
from ganger.interpreting.describing.advice import advice_on_entity
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.workloads.lives.pod_life import PodLife
from ganger.whatif.forking.fork_jobs import ForkJobs, RunKey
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
    preemptor_job: str | UnsetType = UNSET
    """The job of the preemptor. Left out if the preemptor is a job itself."""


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


class UnjudgedStart(WhatIfPart, frozen=True, kw_only=True):
    """A group or single Pod that fits with the change, but may still be refused."""

    entity: str
    job: str = ""
    """Its job."""
    unread: tuple[str, ...]
    """The kinds that were not read, and whose objects may refuse it."""
    said: tuple[str, ...] = ()
    """The reasons of its scheduler that ganger does not find even without the change."""
    rule: str | UnsetType = UNSET
    """The rule of its scheduler that the simulation has not kept, in words. Left out if there is none."""


class ForkOutcomes:
    """Tells what has happened to groups and single Pods in a fork, once its `jobs` are folded."""

    def __init__(self, fork: Fork) -> None:
        self._fork = fork
        self.jobs = ForkJobs(fork)
        self._waits_from = fork.state.at if is_dump(fork.cluster, fork.state) else 0
        self._unexplained = dict(_unmodelled_refusal_reasons(fork.state))
        self._broken_rules: dict[str, str] = {}
        fork.cluster.listen(self._note_broken_rules)

    def outcome_of(self, entity: RunKey) -> EntityOutcome | None:
        """Return the outcome of `entity`; None if it never existed."""
        state, now = self._fork.state, self._fork.clock.now()
        kind, _, key = entity.subject.partition("/")
        pods = [] if entity.superseded else _unfinished_pods(state, kind, key)
        if not entity.superseded and key in (state.groups if kind == POD_GROUP else state.pods):
            verdict = explain(state, kind, key, now=now).verdict
        elif pods or entity in self.jobs.jobs:
            verdict = VerdictKind.GATED if pods else VerdictKind.DELETED
        else:
            return None
        bound = {pod.key: pod.node for pod in pods if pod.node is not None and pod.assumed is None}
        members = self.jobs.members[entity]
        lives = [each.life for each in members if each.has_waited]
        started = min((life.bound for life in lives if life.bound is not None), default=None)
        began = max(min((life.created for life in lives), default=0), self._waits_from)
        evictions = sorted((one for each in members for one in each.evictions), key=lambda one: one.at)
        doubt = self.doubt_about(entity)
        return EntityOutcome(
            verdict=CANNOT_TELL if doubt else str(verdict),
            pods=len(pods),
            bound=len(bound),
            started=None if started is None else rfc3339_micro(started),
            waited_us=None if started is None else started - began,
            nodes=dict(sorted(({life.key: life.node for life in self._placed(entity)} | bound).items())),
            evicted=tuple(map(self._victim_of, evictions)),
            orphaned=tuple(_orphan_of(each.life) for each in members if each.is_orphan),
            unread=doubt.unread if doubt else (),
        )

    def doubt_about(self, entity: RunKey) -> UnjudgedStart | None:
        """Return why a real scheduler may refuse what the fork has placed; None if no reason is known."""
        state, subject, placed = self._fork.state, entity.subject, list(self._placed(entity))
        if state.observed is None or entity.superseded:
            return None
        start = UnjudgedStart(entity=subject, job=self.jobs.names.get(subject, subject), unread=())
        pods = [state.pods[life.key] for life in placed if life.key in state.pods]
        if unread := tuple(kind.name for kind in unread_kinds_needed_by(state, pods)):
            return replace(start, unread=unread)
        if said := next(filter(None, (self._unexplained.get(life.uid) for life in placed)), ()):
            return replace(start, said=said)
        return replace(start, rule=self._broken_rules[subject]) if subject in self._broken_rules else None

    def _placed(self, entity: RunKey) -> Iterator[PodLife]:
        """Yield the Pods that the fork has bound and not evicted."""
        lives = (each.life for each in self.jobs.members[entity] if each.has_waited)
        return (life for life in lives if life.bound is not None and not life.is_victim)

    def _victim_of(self, evicted: PodEvicted) -> Victim:
        job = self.jobs.names.get(evicted.preemptor, evicted.preemptor)
        return Victim(
            pod=evicted.pod,
            preemptor=evicted.preemptor,
            time=rfc3339_micro(evicted.at),
            released=evicted.released or UNSET,
            preemptor_job=UNSET if job == evicted.preemptor else job,
        )

    def _note_broken_rules(self, state: State, events: Sequence[Event]) -> None:
        self._broken_rules |= find_broken_rules(self._fork, state, (event.payload for event in events))


def _orphan_of(life: PodLife) -> Orphan:
    return Orphan(
        pod=life.key, node=life.node, ended=None if life.ended is None else rfc3339_micro(life.ended)
    )


def _unfinished_pods(state: State, kind: str, key: str) -> list[Pod]:
    if kind != POD_GROUP:
        pod = state.pods.get(key)
        return [] if pod is None or pod.terminal else [pod]
    members = state.members_of(key)
    return [state.pods[each] for keys in (members.pending, members.bound, members.foreign) for each in keys]


def _unmodelled_refusal_reasons(state: State) -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield the uids of Pods with volumes that fit for ganger, with the real scheduler's refusal reasons."""
    for entity in state.queue.entities.values() if state.observed is not None else ():
        pods = [pod for pod in state.pending_pods_of(entity) if pod.spec.volumes is not None]
        reasons = unmodelled_reasons_for_pods(
            state, pods, (pod.condition.message for pod in pods if pod.condition)
        )
        advice = advice_on_entity(state, entity, state.at) if reasons and entity.gate is None else None
        if advice is not None and advice.agreement != AGREES:
            yield from ((pod.uid, reasons) for pod in pods)
