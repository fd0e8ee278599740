"""A Trial: a State in memory, on which things are assumed, edited, decided and run.

It costs a tenth of a fork of `whatif.forking`. Its positions go on from those of the log, which may have
other events there. So the events of its records must be read from the Trial, or from its `cluster`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from copy import copy
from typing import Any, Final

from ganger.counterfactuals.goal import StartGoal
from ganger.counterfactuals.search_budget import DECISIONS_FOR_STOPPED_SEARCH, SearchBudget
from ganger.counterfactuals.would_help import waiting_entity
from ganger.domain.cycle import decide_for
from ganger.domain.events import Event, Payload, PodAdded, PodAssumed, PodBound, PodEvicted, PodUpdated
from ganger.domain.interruption import CHECKS
from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.objects import Pod, starting_or_ending_pod_keys
from ganger.domain.queue.queue import Entity
from ganger.domain.reducer import fold
from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.gpu.reservations import next_policy_deadline
from ganger.domain.state.gpu.idle_nominations import expired_nomination_events, next_nomination_expiry
from ganger.domain.state.gpu.stuck_pods import new_stuck_events
from ganger.domain.state.state import State
from ganger.interpreting.findings.edits import (
    ChangeObject,
    DeleteObject,
    Edit,
    PutObject,
    RecreateObjects,
    SubmitAgain,
)
from ganger.interpreting.workloads.jobs.daemon_pods import daemon_wait_events
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.read_kinds.published_policy import published_policy_events
from ganger.trial.lasting_nominations import pods_with_lasting_nomination
from ganger.trial.setbacks import extend_node_skips_and_pauses, is_termination_overdue
from ganger.worker.cluster_copy import ClusterCopy, SubjectIndex, folding_simulated_events
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import manifest_in
lazy from ganger.interpreting.workloads.jobs.registry import readers_in
lazy from ganger.trial.edited_jobs import EditedJob
lazy from ganger.trial.editing import (
    apply_edit,
    events_for_read_only_edit,
    job_before_edit,
    key_of_edited_object,
    read_only_kind_of_edit,
)
lazy from ganger.trial.job_removal import collect_garbage, pod_deleted_event
lazy from ganger.worker.batch import Batch
lazy from ganger.worker.controllers.claim_release import ClaimRelease
lazy from ganger.worker.controllers.claims_from_templates import ClaimsFromTemplates
lazy from ganger.worker.controllers.controller import Controller
lazy from ganger.worker.controllers.detacher import Detacher
lazy from ganger.worker.controllers.ephemeral_volumes import EphemeralVolumeController
lazy from ganger.worker.controllers.manager import ControllerManager
lazy from ganger.worker.cycle_worker import earliest_time
lazy from ganger.worker.kubelet import Kubelet

MAX_TRIAL_US = 3_600 * SECOND
"""Longer than any backoff."""
_BUDGET: Final[ContextVar[SearchBudget | None]] = ContextVar("budget", default=None)


class Trial:
    """An in-memory copy of a cluster at `now` (microseconds), on which changes are tried.

    The given State, which must be a State of `cluster`, is forked before the first change.
    """

    def __init__(self, cluster: ClusterView, state: State, now: int) -> None:
        self.state = state
        self.now = max(now, state.at)
        self._source = cluster
        self._cluster: ClusterView | None = cluster
        self._first = state.position + 1
        self._events: list[Event] = []
        self._logged: dict[int, Mapping[str, Any]] = {}
        self._index = SubjectIndex()
        self._owns_state = False
        self._uids = 0

    @property
    def cluster(self) -> ClusterView:
        """The cluster to which `state` belongs now: its log has the Trial's events."""
        if self._cluster is None:
            self._cluster = ClusterCopy(self._source, self._events, self.state, self._index)
        return self._cluster

    @property
    def payloads(self) -> list[Payload]:
        """All events that were applied so far."""
        return [event.payload for event in self._events]

    def fork(self) -> Trial:
        """Return an independent copy of this Trial in its current state."""
        self._owns_state = False
        other = copy(self)
        other._events = list(self._events)
        return other

    def manifests_at(self, positions: Iterable[int]) -> dict[int, Mapping[str, Any]]:
        """Return the manifests stored at these event positions. Callers must not modify them."""
        wanted = set(positions)
        own = {each: manifest_in(self._events[each - self._first]) for each in wanted if each >= self._first}
        logged = wanted.difference(own)
        if unread := logged.difference(self._logged):
            self._logged.update(self._source.manifests_at(unread))
        return {each: self._logged[each] for each in logged} | own

    def manifest_at(self, position: int) -> Mapping[str, Any]:
        return self.manifests_at((position,))[position]

    def apply_events(self, payloads: Iterable[Payload]) -> Trial:
        """Apply events directly, skipping admission. Returns this Trial."""
        self._append_events(payloads)
        return self

    def edit(self, edits: Iterable[Edit], *, at_once: bool = False) -> list[Edit]:
        """Apply edits like one API request of a user. Raises Refused if admission rejects one.

        Returns equivalent edits without rewrite callbacks. A job that is deleted, suspended or submitted
        again loses its Pods at once. With `at_once`, all other deletions are immediate too. Claims go and
        come with their owners.
        """
        edits = list(edits)
        first = len(self.payloads)
        jobs = self._jobs_before(edits)
        plain = self._write_objects(edits, at_once=at_once)
        for (kind, key), job in jobs.items():
            if key not in self.state.read_objects[kind]:
                continue
            if SubmitAgain(kind, key) in edits or job.needs_new_submission(self.state):
                self._append_events(job.events_of_resubmission(self.state))
            else:
                self._append_events(job.events_of_update(self.state))
        applied = self.payloads[first:]
        self._collect_garbage(applied)
        if any(isinstance(each, RecreateObjects) for each in edits):
            self._create_claims(applied)
        return plain

    def _jobs_before(self, edits: Sequence[Edit]) -> dict[tuple[str, str], EditedJob]:
        """Return the jobs that `edits` will change, by kind and key."""
        jobs = {}
        readers = readers_in(self.state)
        for edit in edits:
            if isinstance(edit, DeleteObject) or (kind := read_only_kind_of_edit(edit, readers)) is None:
                continue
            key = key_of_edited_object(kind, edit)
            if (kind.name, key) not in jobs:
                jobs[kind.name, key] = job_before_edit(self.state, self.manifests_at, kind, key)
        return {name: job for name, job in jobs.items() if job is not None}

    def _write_objects(self, edits: Sequence[Edit], *, at_once: bool) -> list[Edit]:
        plain: list[Edit] = []
        batch, gone = self.new_batch(), dict[Payload, None]()
        for edit in edits:
            kind = read_only_kind_of_edit(edit, readers_in(self.state))
            if gone and not (kind and isinstance(edit, DeleteObject)):
                self._append_events(gone)
                batch, gone = self.new_batch(), {}
            if kind is None:
                plain += apply_edit(batch, edit, at_once=at_once)
                continue
            self._append_events(batch.payloads)
            payloads = events_for_read_only_edit(self.state, self.manifests_at, kind, edit, self.new_uid())
            if isinstance(edit, DeleteObject):  # jobs go together, so that their owners are indexed only once
                gone |= dict.fromkeys(payloads)
            else:
                self._append_events(payloads)
            changed = isinstance(edit, ChangeObject) and self.state.read_objects[kind.name][edit.key]
            plain.append(PutObject(changed.manifest) if changed else edit)
            batch = self.new_batch()
        self._append_events([*batch.payloads, *gone])
        return plain

    def remove_pods(self, pods: Iterable[Pod]) -> Trial:
        """Delete Pods at once, with their claims. Returns this Trial."""
        deletions = list(map(pod_deleted_event, pods))
        self._append_events(deletions)
        self._collect_garbage(deletions)
        return self

    def _collect_garbage(self, applied: Sequence[Payload]) -> None:
        batch = self.new_batch()
        collect_garbage(self.state, batch, applied)
        self._append_events(batch.payloads)

    def _create_claims(self, applied: Sequence[Payload]) -> None:
        """Give the Pods and PodGroups that `applied` has added the claims of their templates."""
        self._run_controllers(ClaimsFromTemplates)
        added = [each for each in applied if isinstance(each, PodAdded) and each.key in self.state.pods]
        if any(self.state.pods[each.key].spec.volumes for each in added):
            self._run_controllers(EphemeralVolumeController, about=added)

    def release_claims_and_reservations(self) -> None:
        """Free the devices and volumes of ended Pods, and the nodes that are reserved only for a time."""
        state = self._writable_state()
        lasting = {pod.key for pod in pods_with_lasting_nomination(state)}
        for key in [key for key in state.nominated if key not in lasting]:
            state.nominate(state.writable_pod(key), None)
        state.gpu.holds, state.gpu.vacancies, state.gpu.lost_replicas = {}, {}, {}
        if state.devices.claims or state.volumes.claims:
            self._run_controllers(ClaimRelease, Detacher)

    def with_published_policy(self, scheduler: str) -> Trial:
        """Return a fork that schedules by the policy which the Lease of `scheduler` names."""
        if events := published_policy_events(self.state, scheduler):
            events += daemon_wait_events(self.state, OwnerLookup.for_cluster(self.cluster), scheduler)
        return self.fork().apply_events(events)

    def _run_controllers(self, *kinds: type[Controller], about: Sequence[Payload] = ()) -> None:
        controllers = ControllerManager(self.state, kinds)
        controllers.enqueue_for_events(
            self.state, [Event(self.state.position, self.now, each) for each in about]
        )
        while controllers.has_work:
            controllers.reconcile_next(self.state, batch := self.new_batch())
            events = self._append_events(batch.payloads)
            controllers.enqueue_for_events(self.state, events)

    def decide(self, entity: Entity) -> Decision:
        """Return the scheduler's decision for an ungated Pod or group, without applying it.

        The attempt includes its full findings, even if they repeat those of an earlier attempt.
        """
        anew = copy(entity)
        anew.findings = b""
        return decide_for(self.state, anew, self.now)

    def run(self, goal: StartGoal, budget: SearchBudget) -> tuple[str, ...] | None:
        """Run in virtual time until `goal` is reached; return the evicted Pods, None if it never is.

        No other waiting entity is tried, but it retains the nodes that are nominated or reserved for it. No
        Pod ends by itself, no stuck Pod ends, and no avoided node opens. Nodes and controllers act before the
        scheduler, as in the worker. Raises `BudgetExhausted`.
        """
        with budget_interrupts_cel(budget):
            return self._run_until_goal(goal, budget)

    def _run_until_goal(self, goal: StartGoal, budget: SearchBudget) -> tuple[str, ...] | None:
        state, end = self._writable_state(), self.now + MAX_TRIAL_US
        self._append_events(new_stuck_events(state, self.now))
        extend_node_skips_and_pauses(state, self.now, end + 1)
        changing = [
            key
            for key in starting_or_ending_pod_keys(state.pods.values())
            if not self._is_stuck_terminating(key)
        ]
        for key in changing:
            _prevent_natural_pod_end(state, key)
        kubelet, controllers = Kubelet(state, changing), ControllerManager(state)
        evicted: list[str] = []
        refused_at: tuple[int, int] | None = None  # a position and a time
        while not goal.is_reached(state):
            batch, due = self.new_batch(), kubelet.next_due(state)
            if due is not None and due <= self.now:
                kubelet.run_due_transitions(state, batch, self.now)
            elif controllers.has_work:
                controllers.reconcile_next(state, batch)
            elif expired := expired_nomination_events(state, self.now):
                batch.payloads += expired
            elif refused_at != (state.position, self.now):
                if (entity := waiting_entity(state, goal.kind, goal.key)) is not None and entity.gate is None:
                    budget.spend()
                    decision = decide_for(state, entity, self.now)
                    if decision.attempt.search_stopped:
                        budget.spend(DECISIONS_FOR_STOPPED_SEARCH)
                    batch.payloads += decision.payloads
                if not any(isinstance(each, PodBound | PodAssumed) for each in batch.payloads):
                    refused_at = state.position + len(batch.payloads), self.now
            else:
                if state.policy is not None:
                    deadline = next_policy_deadline(state, self.now)
                    due = earliest_time(due, deadline, next_nomination_expiry(state))
                if due is None or due > end:
                    return None
                self.now = max(self.now, due)
            events = self._append_events(batch.payloads)
            for each in batch.payloads:
                if isinstance(each, PodEvicted):
                    evicted.append(each.pod)
                elif isinstance(each, PodAdded | PodUpdated) and each.key in state.pods:
                    _prevent_natural_pod_end(state, each.key)
            kubelet.plan_for_events(state, events)
            controllers.enqueue_for_events(state, events)
        return tuple(evicted)

    def _is_stuck_terminating(self, key: str) -> bool:
        """Return True if the Pod is stuck terminating.

        A simulated kubelet stops every Pod in time, so in a simulation only the policy declares a Pod stuck.
        """
        state = self.state
        if state.observed is None:
            return key in state.gpu.setbacks.stuck
        return is_termination_overdue(state, state.pods[key], self.now)

    def new_batch(self) -> Batch:
        # As in a recorded cluster, an edit of the group of a labelled gang stands for an edit of the labels.
        return Batch(self.state, self.manifest_at, now=self.now, new_uid=self.new_uid, forms_gangs=False)

    def new_uid(self) -> str:
        self._uids += 1
        return f"{self.state.position:08x}-0000-4000-9000-{self._uids:012x}"

    def _writable_state(self) -> State:
        if not self._owns_state:
            self.state.nodes.update_columns()  # once for all its forks
            self.state, self._owns_state = self.state.fork(), True
        return self.state

    def _append_events(self, payloads: Iterable[Payload]) -> Sequence[Event]:
        events = [Event(at, self.now, each) for at, each in enumerate(payloads, self.state.position + 1)]
        if events:
            with folding_simulated_events():
                fold(self._writable_state(), events)
            self._events += events
            self._cluster = None
        return events


def _prevent_natural_pod_end(state: State, key: str) -> None:
    """Stop a Pod from finishing during the Trial. Node holds still treat its run time as finite."""
    if (pod := state.pods[key]).run_us is not None or pod.spec.deadline_s is not None:
        state.writable_pod(key).run_us = LATEST


@contextmanager
def budget_interrupts_cel(budget: SearchBudget) -> Iterator[None]:
    """Within this context, make CEL selectors raise `BudgetExhausted` once the search must stop."""
    token = _BUDGET.set(budget)
    try:
        yield
    finally:
        _BUDGET.reset(token)


def _check_budget() -> None:
    if (budget := _BUDGET.get()) is not None:
        budget.raise_if_stopped()


CHECKS.append(_check_budget)
