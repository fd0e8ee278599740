"""Creates and ends the Pods of a record in a fork, which has a scheduler of its own.

A record mixes what users asked for with what followed from the decisions of its scheduler. So its events
cannot be repeated as they are. Each Pod follows its PodLife instead:

- If it finished, it runs as long as it did, from its start in the fork. It is not removed before.
- If it was deleted before it finished, it is deleted at the same time.
- If it was preempted, it is spared unless the fork preempts it, too. A spared Pod stands in for the
  replacement that its controller made, and ends as that did, but not before the replacement's creation.
  Without a replacement, it ends when its group is deleted, in the same way as the last other member. If the
  fork does preempt it, the shutdown takes the recorded time, and the replacement is created.

A deleted group stays until its Pods have ended. If its last member was deleted unfinished, so are its Pods.
"""

import heapq
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from itertools import count
from typing import NamedTuple

from ganger.domain.kube.kinds import POD
from ganger.domain.log import events as ev
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import read_pod
from ganger.store.log import EventLog
from ganger.whatif.forking.pod_lives import PodLife, life_of
from ganger.worker.batch import Batch
from ganger.worker.cluster import Cluster
from ganger.worker.kubelet import status_of
from ganger.worker.loop import earliest


@dataclass(eq=False, slots=True)
class RecordedPod:
    """A Pod of the record, with the position of a `manifest` there. `started` is its start in the fork."""

    key: str
    uid: str
    manifest: int
    life: PodLife
    ends_like: PodLife
    """`life`, that of its replacement, or that of the last member of its deleted group."""
    started: int | None = None
    creation: ev.PodAdded | None = None
    """Set until the fork has it: it waits while its name is taken, or while it has a `stand_in`."""
    stand_in: "RecordedPod | None" = None
    replacement: "RecordedPod | None" = None

    def in_fork(self, state: State) -> Pod | None:
        pod = state.pods.get(self.key)
        return pod if pod is not None and pod.uid == self.uid else None

    def goes_on(self, state: State) -> bool:
        """Whether it waits or runs in the fork, and is not being deleted."""
        pod = self.in_fork(state)
        return self.creation is not None or (pod is not None and not pod.terminal and pod.deletion is None)

    def due(self, state: State) -> int | None:
        """When the fork creates, finishes or removes it; None if something else must happen first."""
        if self.creation is not None:
            return 0 if self.stand_in is None and self.key not in state.pods else None
        pod, life = self.in_fork(state), self.ends_like
        if pod is None:
            return None
        if pod.terminal:
            return life.gone if pod.deletion is None else self.life.gone
        if pod.deletion_observed:
            return self.life.ended
        evicted = None if pod.deletion is None else self.life.end_after(pod.deletion.at)
        if not life.was_deleted:
            return earliest(evicted, life.finish_after(self.started))
        shuts_down = life is self.life and pod.bound_to is not None
        return earliest(evicted, life.ended if shuts_down else life.stopped)


class _AtFork(NamedTuple):
    uid: str
    manifest: int
    placed: int | None


class RecordedPods:
    """The Pods in `log`, up to position `until`, for `fork`, which has just begun.

    The life of a Pod is read when the first event concerns it, so the cost follows the simulated time.
    """

    def __init__(self, log: EventLog, fork: Cluster, until: int) -> None:
        self._log, self._fork, self._after, self._until = log, fork, fork.position, until
        self._unread = {
            key: _AtFork(pod.uid, pod.manifest, pod.condition.since if pod.node and pod.condition else None)
            for key, pod in fork.state.pods.items()
        }
        self._named: defaultdict[str, list[RecordedPod]] = defaultdict(list)
        self._plans: list[tuple[int, int, RecordedPod]] = []
        self._order = count()
        fork.listen(self._observe)

    def named(self, key: str) -> list[RecordedPod]:
        """The Pods with this key that still matter. The last is the newest in the record."""
        if (old := self._unread.pop(key, None)) is not None:
            life = life_of(self._log, key, after=self._after, until=self._until, placed=old.placed)
            self._named[key].append(RecordedPod(key, old.uid, old.manifest, life, life, old.placed))
        return self._named[key]

    def add(self, added: ev.PodAdded, position: int, victim: RecordedPod | None) -> None:
        """Take the Pod that the record has from `position` on, as the replacement of `victim` if given."""
        life = life_of(self._log, added.key, after=position - 1, until=self._until)
        uid = read_pod(added.object).metadata.uid
        new = RecordedPod(added.key, uid, position, life, life, creation=added)
        state = self._fork.state
        older = (each for each in self.named(new.key) if each.creation or each.in_fork(state))
        self._named[new.key] = [*older, new]
        if victim is not None and (spared := victim.stand_in or victim).goes_on(state):
            new.stand_in, spared.replacement, spared.ends_like = spared, new, life
            self.plan(spared)
        self.plan(new)

    def plan(self, recorded: RecordedPod) -> None:
        """Note when `recorded` is due. Plans that are out of date are dropped when they come first."""
        if (due := recorded.due(self._fork.state)) is not None:
            heapq.heappush(self._plans, (due, next(self._order), recorded))

    def next_due(self) -> int | None:
        """When `act` has something to do, in microseconds; None if nothing is planned."""
        while self._plans:
            due, _, recorded = self._plans[0]
            if due == recorded.due(self._fork.state):
                return due
            heapq.heappop(self._plans)
        return None

    def act(self, batch: Batch) -> None:
        """Put into `batch` the step whose time `next_due` has just returned."""
        *_, recorded = heapq.heappop(self._plans)
        if recorded.creation is not None:
            batch.payloads.append(recorded.creation)
            recorded.creation = None
            return
        recorded.replacement = None  # it was not needed
        pod, phase = self._fork.state.pods[recorded.key], recorded.ends_like.phase
        if phase is not None and recorded.goes_on(self._fork.state):
            batch.observe_pod(pod.key, status_of(pod, phase, batch.now))
        else:
            batch.remove(POD, pod.key)

    def without_end(self) -> list[str]:
        """The keys of the spared Pods which run in the fork, and for which the record has no end."""
        return [
            each.key
            for named in self._named.values()
            for each in named
            if each.ends_like.preempted
            and (each.ends_like.stopped or 0) <= self._fork.clock.now()
            and each.started is not None
            and each.goes_on(self._fork.state)
        ]

    def _observe(self, state: State, events: Iterable[ev.Event]) -> None:
        for event in events:
            if isinstance(event.payload, ev.PodAdded | ev.PodUpdated | ev.PodDeleted):
                self._follow(state, event.payload.key, event.at)
            elif isinstance(event.payload, ev.PodBound | ev.PodPlaced | ev.PodEvicted):
                self._follow(state, event.payload.pod, event.at)

    def _follow(self, state: State, key: str, at: int) -> None:
        named = self.named(key)
        if named and key in state.pods and not any(each.in_fork(state) for each in named):
            # The change has created the Pod again, for example with another priority. Its work is the same.
            named[0].uid, named[0].started = state.pods[key].uid, None
        for recorded in named:
            pod = recorded.in_fork(state)
            if recorded.started is None and pod is not None and pod.bound_to is not None:
                recorded.started = at
            if (needed := recorded.replacement) is not None and not recorded.goes_on(state):
                needed.stand_in = recorded.replacement = None
                self.plan(needed)
            self.plan(recorded)
