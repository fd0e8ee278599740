"""A cluster in memory: admission, kubelet, controllers and scheduler, without a store."""

from collections.abc import Iterator, Mapping
from datetime import timedelta
from itertools import count
from pathlib import Path
from typing import Any, Self

import msgspec
from msgspec import UNSET

from ganger.domain import events as ev
from ganger.domain.cycle import decide, decide_for, next_decision_time
from ganger.domain.events.envelope import SCHEDULER, USER
from ganger.domain.kube.kinds import kind_named
from ganger.domain.queue.queue import Entity, LastOutcome
from ganger.domain.scheduling.decision import Decision
from ganger.domain.state.gpu.minimum import lacks_members
from ganger.domain.state.gpu.timeouts import next_timeout, timeout_events
from ganger.domain.state.pre_bind import binding_outcome_events, next_bind_deadline
from ganger.domain.state.snapshots.codec import copy_state
from ganger.domain.state.state import State
from ganger.library.arguments import StrPath
from ganger.testing.arguments import Manifests, as_flat_list, to_microseconds, with_namespace
from ganger.testing.manifests import Manifest
from ganger.testing.memory_log import MemoryLog
from ganger.worker import kubelet, podgc
from ganger.worker.batch import Batch, RequestOutcome
from ganger.worker.controllers import manager, namespaces
from ganger.worker.cycle_worker import count_steps_until_livelock, earliest_time
from ganger.worker.object_views import as_admission_object, record_of
lazy from ganger.testing.log_files import export_test_log


class MemoryCluster(MemoryLog):
    """An in-memory test cluster with admission, kubelet, controllers and scheduler. Uids count from 1."""

    def __init__(self, *manifests: Manifests) -> None:
        self._uids = count(1)
        super().__init__()
        self.kubelet = kubelet.Kubelet(self.state)
        self.controllers = manager.ControllerManager(self.state)
        if manifests:
            self.apply(manifests)

    def append(self, *payloads: ev.Payload) -> Self:
        """Append `payloads` as one batch."""
        before = len(self.events)
        super().append(*payloads)
        if payloads:
            self.kubelet.plan_for_events(self.state, self.events[before:])
            self.controllers.enqueue_for_events(self.state, self.events[before:])
        return self

    def manifest_at(self, position: int) -> Manifest:
        payload = self.events[position - 1].payload
        assert isinstance(payload, ev.Added | ev.Updated | ev.PodAdded | ev.PodUpdated)
        assert payload.object is not UNSET
        manifest: Manifest = msgspec.json.decode(payload.object)
        return manifest

    def stored(self, kind: str, key: str) -> Manifest | None:
        """Return the object's manifest; None if it does not exist."""
        record = record_of(self.state, kind, with_namespace(kind, key))
        return None if record is None else as_admission_object(record, self.manifest_at(record.manifest))

    def apply(self, manifests: Manifests) -> list[RequestOutcome]:
        """Create or update objects as one batch. Raises a Refused, and changes nothing, if one is refused."""
        batch = self._new_batch()
        outcomes = [batch.apply(manifest, namespace=None) for manifest in as_flat_list(manifests)]
        self._append_as(USER, batch.payloads)
        return outcomes

    def delete(self, kind: str, key: str, *, grace: int | None = None) -> RequestOutcome:
        """Delete an object as a user does."""
        batch = self._new_batch()
        outcome = batch.delete(kind_named(kind), with_namespace(kind, key), grace=grace)
        self._append_as(USER, batch.payloads)
        return outcome

    def configure(self, document: Mapping[str, Any]) -> RequestOutcome:
        """Configure the scheduler by a KubeSchedulerConfiguration. Raises Invalid or BadRequest."""
        batch = self._new_batch()
        outcome = batch.configure(document)
        self._append_as(USER, batch.payloads)
        return outcome

    def run_kubelet_and_controllers(self) -> Self:
        steps = count_steps_until_livelock(self.state)
        namespaces.empty_due_namespaces(self.state, batch := self._new_batch())
        self._append_as(manager.ACTOR, batch.payloads)
        while (due := self.kubelet.next_due(self.state)) is not None and due <= self.now:
            next(steps)
            batch = self._new_batch()
            self.kubelet.run_due_transitions(self.state, batch, self.now)
            self._append_as(kubelet.ACTOR, batch.payloads)
        while self.controllers.has_work:
            next(steps)
            batch = self._new_batch()
            self.controllers.reconcile_next(self.state, batch)
            self._append_as(manager.ACTOR, batch.payloads)
        self._append_as(SCHEDULER, timeout_events(self.state, self.now))
        if self.state.assumed:
            self._append_as(manager.ACTOR, list(binding_outcome_events(self.state, self.now)))
        return self

    def cycle(self) -> Decision | None:
        """Make one decision and append it; None if nothing is due."""
        decision = decide(self.state, self.now)
        if decision is not None:
            self._append_as(SCHEDULER, decision.payloads, decision.cause)
        return decision

    def settle(self) -> Self:
        """Let time pass until nothing more would happen. Raises Livelock if the steps do not end."""
        steps = count_steps_until_livelock(self.state)
        while (due := self._do_due_work(steps)) is not None:
            self.now = max(self.now, due)
        return self

    def run(self, seconds: float | timedelta) -> Self:
        """Let the scheduler, the kubelet and the controllers work until `seconds` have passed."""
        until = self.now + to_microseconds(seconds)
        steps = count_steps_until_livelock(self.state)
        while True:
            progress = self._do_due_work(steps)
            report = self.state.queue.next_incomplete_report_time(self.now)
            due = earliest_time(progress, report, next_bind_deadline(self.state))
            if due is None or due > until:
                self.now = until
                return self
            if due > self.now:  # a timeout can repeat until the end, which is no livelock
                self.now, steps = due, count_steps_until_livelock(self.state)

    def export(self, path: StrPath) -> Path:
        """Write the log for `ganger.open` and the commands, and return its path. `.zst` compresses it."""
        with self._open_for_question() as cluster:
            return export_test_log(cluster.log, path)

    def _do_due_work(self, steps: Iterator[int]) -> int | None:
        """Work without letting time pass. Return when more is due, which can be now; None if nothing is."""
        pod_gc = podgc.PodGC(None)
        while True:
            next(steps)
            self.run_kubelet_and_controllers()
            pods_end_at = pod_gc.next_due(self.state)
            if pods_end_at is not None and pods_end_at <= self.now:
                batch = self._new_batch()
                cause = pod_gc.delete_pods_of_next_node(self.state, batch)
                self._append_as(podgc.ACTOR, batch.payloads, cause)
                continue
            self.decide()
            if not self.controllers.has_work:
                return earliest_time(
                    self.kubelet.next_due(self.state),
                    next_decision_time(self.state, self.now),
                    next_timeout(self.state),
                    namespaces.next_emptying_time(self.state),
                    pods_end_at,
                )

    def _new_batch(self) -> Batch:
        return Batch(
            self.state,
            self.manifest_at,
            now=self.now,
            new_uid=lambda: f"00000000-0000-4000-8000-{next(self._uids):012x}",
        )


def decide_ignoring_queue_state(state: State, entity: str, now: int) -> Decision:
    copy = copy_state(state)
    return decide_for(copy, copy.queue.entities[entity], now)


def entities_with_missed_retry(state: State, now: int) -> list[str]:
    """Return the queued Pods and groups that are not retried, though an attempt would make progress.

    Any result is a scheduler bug. Progress is a binding, a nomination or an eviction. For a single Pod, only
    evictions on its nominated node count, since kube-scheduler does not retry it for the others. Under the
    policy `gpu`, the result is empty while any decision is due. It leaves out a job whose search has reached
    its limit, since any attempt of such a job could succeed by chance.
    """
    if state.policy is not None and decide(state, now) is not None:
        return []
    return [
        entity.name
        for entity in state.queue.entities.values()
        if entity.gate is None
        and entity.verdict is not LastOutcome.UNTRIED
        and not state.queue.is_woken(entity)
        and not entity.has_stopped_search
        and any(
            _event_proves_missed_retry(state, entity, made)
            for made in decide_ignoring_queue_state(state, entity.name, now).payloads[1:]
        )
    ]


def _event_proves_missed_retry(state: State, entity: Entity, made: ev.Payload) -> bool:
    if isinstance(made, ev.PodNominated) and made.node is None and _waits_for_lost_member(state, entity):
        return False
    if not entity.is_pod or not isinstance(made, ev.PodEvicted):
        return True
    return made.node == state.pods[entity.key].nominated


def _waits_for_lost_member(state: State, entity: Entity) -> bool:
    """Whether the policy `gpu` leaves a gang its nominations until `holdForLostMember` has passed."""
    root = state.group_of(entity.name)
    return state.policy is not None and root is not None and lacks_members(state, root)
