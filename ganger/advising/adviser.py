"""Advice for the log of a recorded cluster: once for each entity and finding.

A refusal is evaluated on the State at its first verdict, and a binding on the State before it. A refusal that
only a list shows is evaluated once all kinds are listed, and an incomplete group on the current State.

Advice is decided after the commit, so a slow or failing decision cannot delay the record. A killed recorder
can lose advice; the next one gives it for the Pods that still wait.
"""

import hashlib
from collections import deque
from collections.abc import Iterator, Sequence
from typing import Final

from ganger.advising.logged_advice import last_advice
from ganger.advising.shadow_scheduler import ShadowScheduler
from ganger.domain.events import Advised, Event
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.times import SECOND
from ganger.domain.state.snapshots.codec import copy_state
from ganger.domain.state.state import State
from ganger.interpreting.describing.advice import advice_on_entity
from ganger.worker.cluster_view import ClusterView

INCOMPLETE_AFTER_US: Final = 5 * SECOND
"""Each gang is incomplete while its Pods are created. It gets advice once it has not changed for so long."""

TIME_SLICE_US: Final = SECOND // 10
"""No decision begins after a call has taken so long. The next call goes on, so recording does not wait."""

MAX_BACKLOG: Final = 20_000
"""If it is more events behind, the adviser skips them and begins again as after a list."""


class Adviser:
    """Computes what ganger would have decided for new events of a recorded cluster. For one thread."""

    def __init__(self, cluster: ClusterView) -> None:
        self._cluster = cluster
        self._log = cluster.log
        self._scheduler: ShadowScheduler | None = None
        self._unseen: deque[Event] = deque()
        self._listed: deque[str] = deque()
        self._findings: dict[str, bytes] = {}
        """The digest of the last advice, by entity."""
        self._began = 0
        """The position up to which the log may have advice that `_findings` has not."""
        self._looked = (0, 0)
        """Position and time of the last look for incomplete groups."""
        cluster.listen(self._queue_new_events)

    def compute_new_advice(self) -> list[Advised]:
        """Return ganger's new decisions on the recorded cluster, for the caller to append to the log.

        Call it after each batch of events, and periodically. Before the first call, and the first after
        `pause`, all kinds of objects must have been listed.
        """
        if len(self._unseen) > MAX_BACKLOG:
            self.pause()
        scheduler = self._scheduler or self._start_shadow_scheduler()
        end = self._cluster.clock.now() + TIME_SLICE_US
        try:
            found = [
                *self._advise_on_new_events(scheduler, end),
                *self._advise_on_initial_refusals(scheduler, end),
                *self._advise_on_incomplete_groups(scheduler.state),
            ]
            return [advice for advice in found if self._remember_and_check_changed(advice, scheduler.state)]
        except BaseException:
            self.pause()  # its State may have stopped within the batch
            raise

    def pause(self) -> None:
        """Stop advising until the next `compute_new_advice`, while a kind is being listed or is unwatched."""
        self._scheduler = None
        self._unseen.clear()
        self._findings.clear()

    def _queue_new_events(self, _: State, events: Sequence[Event]) -> None:
        if self._log is not self._cluster.log:  # the store went back, and another Adviser has taken over
            self.pause()
        if self._scheduler is not None:
            self._unseen.extend(events)

    def _start_shadow_scheduler(self) -> ShadowScheduler:
        with self._cluster.lock:
            scheduler = self._scheduler = ShadowScheduler(self._cluster, copy_state(self._cluster.state))
        self._listed = deque(scheduler.refused_entity_names())
        self._began = scheduler.state.position
        self._looked = self._began, self._cluster.clock.now()
        return scheduler

    def _advise_on_new_events(self, scheduler: ShadowScheduler, end: int) -> Iterator[Advised]:
        for advice in scheduler.advise_on_events(self._unseen.popleft() for _ in range(len(self._unseen))):
            if advice is not None:
                yield advice
            if self._cluster.clock.now() >= end:
                return

    def _advise_on_initial_refusals(self, scheduler: ShadowScheduler, end: int) -> Iterator[Advised]:
        """Yield advice for entities that were refused before the adviser started and have no advice yet."""
        while self._listed and self._cluster.clock.now() < end:
            entity = scheduler.state.queue.entities.get(self._listed.popleft())
            if entity is None or entity.snapshot > self._began:
                continue
            if last_advice(self._cluster, entity.name, after=entity.snapshot):
                continue
            if (advice := scheduler.advise_on_listed_refusal(entity.name)) is not None:
                yield advice

    def _advise_on_incomplete_groups(self, state: State) -> Iterator[Advised]:
        """Yield advice for groups that lack Pods or child groups, and are unchanged since the last check."""
        (position, at), now = self._looked, self._cluster.clock.now()
        if self._unseen or now < at + INCOMPLETE_AFTER_US:
            return
        self._looked = state.position, now
        entities = state.queue.entities
        self._findings = {name: digest for name, digest in self._findings.items() if name in entities}
        for entity in entities.values():
            settled = entity.gate is not None and entity.changed <= position
            if settled and (advice := advice_on_entity(state, entity, now)) is not None:
                yield advice

    def _remember_and_check_changed(self, advice: Advised, state: State) -> bool:
        """Remember `advice`, and return whether it differs from the last advice for its entity."""
        before, entity = self._findings.get(advice.entity), state.queue.entities.get(advice.entity)
        is_old = entity is None or entity.arrival <= self._began
        if before is None and is_old and (last := last_advice(self._cluster, advice.entity)) is not None:
            before = advice_digest(last)
        self._findings[advice.entity] = advice_digest(advice)
        return self._findings[advice.entity] != before


def advice_digest(advice: Advised) -> bytes:
    """Hash `advice` to detect changes, ignoring free amounts and nodes, which change all the time."""
    texts = [
        advice.message,
        *(each.message for each in advice.groups),
        *(each.message for each in advice.shapes),
    ]
    found = advice.entity, advice.uid, advice.outcome, advice.agreement, advice.not_judged, texts
    return hashlib.sha256(canonical_json(found)).digest()
