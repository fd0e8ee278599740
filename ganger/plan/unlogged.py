"""A cluster without a log, for the worker: events are folded, passed to the listeners, and forgotten."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any

import msgspec

from ganger.domain.log.events import Event, Payload
from ganger.domain.scheduling.decision import Decision
from ganger.domain.state.reducer import fold
from ganger.domain.state.state import State
from ganger.store.fair_lock import FairLock
from ganger.worker.batch import Batch
from ganger.worker.clocks import Clock
from ganger.worker.cluster import random_uid
from ganger.worker.cycle_worker import Listener


class UnloggedCluster:
    """A `Schedulable` in memory. `manifests` has those that its owner keeps, by their positions.

    `before_fold` gets each batch before the State does.
    """

    is_observed = False

    def __init__(self, clock: Clock, new_uid: Callable[[], str] = random_uid) -> None:
        self.state, self.clock, self.lock, self.jumps = State(), clock, FairLock(), 0
        self.manifests: dict[int, msgspec.Raw] = {}
        self.before_fold: Callable[[Sequence[Payload]], None] | None = None
        self._listeners: list[Listener] = []
        self._new_uid = new_uid

    def listen(self, listener: Listener) -> None:
        self._listeners.append(listener)

    def unlisten(self, listener: Listener) -> None:
        self._listeners.remove(listener)

    def new_batch(self) -> Batch:
        return Batch(self.state, self.manifest_at, now=self.clock.now(), new_uid=self._new_uid)

    def refresh(self) -> list[Event]:
        return []

    def manifest_at(self, position: int) -> dict[str, Any]:
        manifest: dict[str, Any] = msgspec.json.decode(self.manifests[position])
        return manifest

    def append(self, payloads: Sequence[Payload], **_: object) -> list[Event]:
        at, state = self.clock.now(), self.state
        if self.before_fold is not None:
            self.before_fold(payloads)
        events = [Event(position, at, each) for position, each in enumerate(payloads, state.position + 1)]
        fold(state, events)
        for listener in self._listeners:
            listener(state, events)
        return events

    def commit(self, decision: Decision, **_: object) -> list[Event]:
        return self.append(decision.payloads)

    def commit_run(self, decisions: Iterable[Decision], **_: object) -> list[Event]:
        return [event for decision in decisions for event in self.append(decision.payloads)]
