"""The cycle worker: does one step after the other for a cluster.

Each step reads new events of the log, lets the simulated nodes or controllers act, or decides for the first
entities in the queue. A decision is one batch. If many entities wait, a run of decisions shares one
transaction. If another process has outdated a decision, it is made again while that process waits.

`Decider` makes and commits the decisions, for a simulated or a real cluster. `Worker` extends it with the
kubelets and controllers of a simulated one. Begin with `Worker.step` and `Decider.schedule_due_entities`.
"""

import math
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple, Protocol

from ganger.domain.cycle import decide, decide_if_small, next_decision_time
from ganger.domain.errors import GangerError
from ganger.domain.events import Event, GroupAttempted
from ganger.domain.events.envelope import SCHEDULER
from ganger.domain.scheduling.decision import Decision
from ganger.domain.state.gpu.timeouts import next_timeout, timeout_events
from ganger.domain.state.pre_bind import binding_outcome_events, next_bind_deadline
from ganger.domain.state.state import State
from ganger.store.errors import CommitConflict
from ganger.store.fair_lock import FairLock
from ganger.worker import kubelet, podgc
from ganger.worker.clocks import Clock, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.controllers import manager, namespaces
from ganger.worker.current_state import Listener
lazy from ganger.worker.batch import Batch

_SPARE_STEPS: Final = 10_000
"""The steps that a cluster may take to settle, however few Pods it has."""


class Schedulable(Protocol):
    """The part of `Cluster` that the scheduler needs: read the State, and commit changes."""

    clock: Clock
    jumps: int
    """Grows when the State was replaced, since the log was pruned or the store went back."""

    @property
    def lock(self) -> FairLock: ...

    @property
    def state(self) -> State: ...

    @property
    def is_observed(self) -> bool: ...

    def listen(self, listener: Listener) -> None: ...

    def unlisten(self, listener: Listener) -> None: ...

    def refresh(self) -> list[Event]: ...

    def append_changes(
        self, act: Callable[[Batch], int | None], *, actor: str, epoch: int | None
    ) -> list[Event]: ...

    def commit(
        self, decision: Decision, then: Iterable[Decision] = (), *, epoch: int | None = None
    ) -> list[Event]: ...

    def commit_run(self, decisions: Iterable[Decision], *, epoch: int | None = None) -> list[Event]: ...


class Limits(NamedTuple):
    """The most scheduling decisions, events and seconds for one transaction.

    With 0 decisions, nothing is scheduled: only kubelets and controllers act. `seconds` also limits how long
    the scheduler waits for them. A group with more than `pods` pending Pods can take seconds, so it only
    comes first in a transaction: that decision is made before the log is locked.
    """

    decisions: int = 64
    events: int = 1_000
    seconds: float = math.inf
    pods: int | None = None


VIRTUAL_TIME_LIMITS: Final = Limits()
"""For virtual time: the log must not depend on how long a computation takes."""

SERVER_LIMITS: Final = Limits(seconds=0.05, pods=100)
"""For a server: other writers wait for the log, and the first entity of a run for its commit."""


class _TimedDecision(NamedTuple):
    """A decision, and when the work on it began, by `time.perf_counter`."""

    decision: Decision
    began: float


class Decider:
    """Makes and commits scheduling decisions for a simulated or real cluster, under the caller's lock.

    `epoch` is the fencing token for commits (None if no other decider can exist). `limits` cap one
    transaction. The callback `timed` gets each attempt, and the seconds from its decision to its commit.
    """

    def __init__(
        self,
        cluster: Schedulable,
        *,
        epoch: int | None = None,
        limits: Limits = VIRTUAL_TIME_LIMITS,
        timed: Callable[[GroupAttempted, float], None] | None = None,
    ) -> None:
        self.cluster = cluster
        self.epoch = epoch
        self.limits = limits
        self.behind = False
        """Whether the last run ended at a limit, so that more may be due."""
        self._timed = timed

    def next_decision_time(self) -> int | None:
        """The next moment at which an entity is due to be scheduled; None: never."""
        state, now = self.cluster.state, self.cluster.clock.now()
        return earliest_time(
            next_decision_time(state, now),
            state.queue.next_incomplete_report_time(now),
            next_timeout(state),
        )

    def schedule_due_entities(self) -> bool:
        """Schedule the Pods and groups that are due, and commit; False if nothing was due."""
        cluster, began = self.cluster, time.perf_counter()
        self.behind = False
        first = decide(cluster.state, cluster.clock.now())  # the log is not locked yet, so this may be slow
        if first is None:
            cluster.state.nodes.update_columns()  # while nothing is due, to save the next cycle the work
            return False
        run = [_TimedDecision(first, began)]
        following = self._continue_run(run) if cluster.state.queue.has_several_due else ()
        try:
            events = cluster.commit(first, following, epoch=self.epoch)
        except CommitConflict:  # decide again under the lock, or a faster process could win for ever
            run = []
            events = cluster.commit_run(self._continue_run(run), epoch=self.epoch)
        self._report_latencies(run, events)
        return bool(run)

    def _continue_run(self, run: list[_TimedDecision]) -> Iterator[Decision]:
        """Add decisions to those of one transaction. The caller folds each before it asks for the next."""
        while not (run and self._is_full(run)):
            began, state, now = time.perf_counter(), self.cluster.state, self.cluster.clock.now()
            if run and self.limits.pods is not None:
                decision = decide_if_small(state, now, self.limits.pods)
            else:
                decision = decide(state, now)
            if decision is None:
                return
            run.append(_TimedDecision(decision, began))
            yield decision
        self.behind = True

    def _is_full(self, run: Sequence[_TimedDecision]) -> bool:
        """An eviction ends a run, since a victim without a grace period must end before the next decision."""
        return (
            len(run) >= self.limits.decisions
            or sum(len(each.decision.payloads) for each in run) >= self.limits.events
            or time.perf_counter() - run[0].began > self.limits.seconds
            or bool(run[-1].decision.victims)
        )

    def _report_latencies(self, run: Sequence[_TimedDecision], committed: Sequence[Event]) -> None:
        if self._timed is not None:
            now = time.perf_counter()
            attempts = [each.payload for each in committed if isinstance(each.payload, GroupAttempted)]
            for attempt, (_, began) in zip(attempts, run, strict=False):  # a lost connection shortens a run
                self._timed(attempt, now - began)


class _Component(NamedTuple):
    """A part of the cluster that the worker plays.

    `act` writes its next changes into a batch, and returns the position of their cause, if they have one.
    """

    actor: str
    next_due: Callable[[], int | None]
    act: "Callable[[Batch], int | None]"  # noqa: UP037 - or the class would load it


class Worker(Decider):
    """Schedules a simulated cluster, and plays its kubelets and controllers.

    Without `pod_gc`, Pods on a deleted node stay there.
    """

    def __init__(
        self,
        cluster: Schedulable,
        *,
        epoch: int | None = None,
        limits: Limits = VIRTUAL_TIME_LIMITS,
        pod_gc: bool = True,
        timed: Callable[[GroupAttempted, float], None] | None = None,
    ) -> None:
        super().__init__(cluster, epoch=epoch, limits=limits, timed=timed)
        self._pod_gc = _pod_gc_of(cluster) if pod_gc else None
        # These act before the scheduler, so that it decides on what is true by now. For example, a victim
        # without a grace period must be gone before the next attempt.
        self._components = (
            _Component(kubelet.ACTOR, self._next_kubelet_time, self._run_kubelet),
            _Component(podgc.ACTOR, self._next_pod_gc_time, self._run_pod_gc),
            _Component(manager.ACTOR, self._next_reconcile_time, self._reconcile),
            _Component(manager.ACTOR, lambda: next_bind_deadline(cluster.state), self._expire_assumed_pods),
            _Component(manager.ACTOR, self._next_emptying_time, self._empty_namespaces),
        )
        self._timeouts = _Component(SCHEDULER, self._next_timeout, self._log_timeouts)
        """Apart from the others, since it is the scheduler's work: without scheduling, it does not run."""
        self._waiting_since: float | None = None
        """When the first step since the scheduler's last turn began."""
        with cluster.lock:  # or an event could come after the State was read, and before the worker listens
            self._rebuild_work_queues()
            self._jumps = cluster.jumps
            cluster.listen(self._on_events)

    def close(self) -> None:
        """Stop listening to the cluster."""
        self.cluster.unlisten(self._on_events)

    def step(self) -> bool:
        """Run the next due kubelet, controller or scheduler step; return False if none was due.

        The first of them that has work gets the step. Once the others have waited for longer than
        `limits.seconds`, each gets a turn, so that a kubelet that always has work cannot starve them.
        """
        with self.cluster.lock:
            self._refresh()
            if self.cluster.is_observed:  # a recorder can begin an empty log at any time
                return False
            now = time.perf_counter()
            waiting_since = now if self._waiting_since is None else self._waiting_since
            is_overdue = now - waiting_since > self.limits.seconds
            has_acted = False
            for component in (*self._components, self._timeouts):
                has_acted |= self._run_if_due(component)
                if has_acted and not is_overdue:
                    self._waiting_since = waiting_since
                    return True
            self._waiting_since = None
            if self.limits.decisions > 0:
                has_acted |= self.schedule_due_entities()
            return has_acted

    def run_kubelets_and_controllers(self) -> None:
        """Let nodes and controllers do all that is due by now, without scheduling."""
        with self.cluster.lock:
            self._refresh()
            while self._step_simulated_components():
                pass

    def next_due(self) -> int | None:
        """Return when the next step is due if no new event comes; 0 means now, and None never."""
        return earliest_time(self.next_progress_time(), next_bind_deadline(self.cluster.state))

    def next_progress_time(self) -> int | None:
        """Return when the next step is due, ignoring binding timeouts, which can repeat for ever."""
        if self.cluster.is_observed:  # a real cluster has kubelets and controllers of its own
            return None
        if self._controllers.has_work:
            return 0
        kubelet_time, pod_gc_time = self._next_kubelet_time(), self._next_pod_gc_time()
        decision_time = self.next_decision_time() if self.limits.decisions else None
        return earliest_time(kubelet_time, pod_gc_time, self._next_emptying_time(), decision_time)

    def advance(self, clock: VirtualClock, until: int) -> None:
        """Do everything that is due up to `until`, and set the clock to `until`."""
        while True:
            while self.step():
                pass
            due = self.next_due()
            if due is None or due > until:
                clock.advance_to(until)
                return
            clock.advance_to(due)

    def settle(self, clock: VirtualClock) -> None:
        """Advance the virtual clock and run steps until only binding timeouts remain.

        Raises Livelock if the steps do not end.
        """
        steps = count_steps_until_livelock(self.cluster.state)
        while True:
            next(steps)
            if self.step():
                continue
            due, progress = self.next_due(), self.next_progress_time()
            if due is None or progress is None:
                return
            # If only a binding timeout is due next, the count begins again. Such a timeout repeats for as
            # long as another Pod runs, which is no livelock.
            if due < progress:
                steps = count_steps_until_livelock(self.cluster.state)
            clock.advance_to(due)

    def _refresh(self) -> None:
        self.cluster.refresh()
        # After a jump, the work queues have missed events: those were pruned unseen, or the store went back.
        if self._jumps != self.cluster.jumps:
            if self._pod_gc is not None:
                self._pod_gc = _pod_gc_of(self.cluster)  # it reads the log, which may be another object now
            self._jumps = self.cluster.jumps
            self._rebuild_work_queues()

    def _rebuild_work_queues(self) -> None:
        self._kubelet = kubelet.Kubelet(self.cluster.state)
        self._controllers = manager.ControllerManager(self.cluster.state)

    def _on_events(self, state: State, events: Sequence[Event]) -> None:
        self._kubelet.plan_for_events(state, events)
        if not self.cluster.is_observed:
            self._controllers.enqueue_for_events(state, events)

    def _step_simulated_components(self) -> bool:
        return any(self._run_if_due(component) for component in self._components)

    def _run_if_due(self, component: _Component) -> bool:
        """Let a component act, and commit its changes; False if it had none."""
        has_acted = False

        def act(batch: Batch) -> int | None:
            nonlocal has_acted
            if has_acted:  # a transaction was lost, after the work had been taken from the queues
                self._rebuild_work_queues()
            has_acted = True
            # Now that the log is locked, the events of another process may have ended the need.
            return component.act(batch) if self._is_due(component) else None

        if not self._is_due(component):
            return False
        return bool(self.cluster.append_changes(act, actor=component.actor, epoch=self.epoch))

    def _is_due(self, component: _Component) -> bool:
        due = component.next_due()
        return due is not None and due <= self.cluster.clock.now()

    def _next_kubelet_time(self) -> int | None:
        return self._kubelet.next_due(self.cluster.state)

    def _run_kubelet(self, batch: Batch) -> None:
        self._kubelet.run_due_transitions(self.cluster.state, batch, batch.now)

    def _run_pod_gc(self, batch: Batch) -> int:
        """End the Pods of a node that has been missing for long enough."""
        assert self._pod_gc is not None
        return self._pod_gc.delete_pods_of_next_node(self.cluster.state, batch)

    def _next_reconcile_time(self) -> int | None:
        """Return 0, which is always due, if the controllers have work."""
        return 0 if self._controllers.has_work else None

    def _reconcile(self, batch: Batch) -> None:
        self._controllers.reconcile_next(self.cluster.state, batch)

    def _next_emptying_time(self) -> int | None:
        return namespaces.next_emptying_time(self.cluster.state)

    def _empty_namespaces(self, batch: Batch) -> None:
        namespaces.empty_due_namespaces(self.cluster.state, batch)

    def _expire_assumed_pods(self, batch: Batch) -> None:
        """Give up on the assumed Pods that have waited for too long."""
        batch.payloads += binding_outcome_events(self.cluster.state, batch.now)

    def _log_timeouts(self, batch: Batch) -> None:
        """Write the events that the policy `gpu` derives from the time, such as that a Pod is stuck."""
        batch.payloads += timeout_events(self.cluster.state, batch.now)

    def _next_timeout(self) -> int | None:
        return next_timeout(self.cluster.state) if self.limits.decisions else None

    def _next_pod_gc_time(self) -> int | None:
        return None if self._pod_gc is None else self._pod_gc.next_due(self.cluster.state)


def earliest_time(*moments: int | None) -> int | None:
    """The earliest of `moments`, where None means never."""
    return min((moment for moment in moments if moment is not None), default=None)


def _pod_gc_of(cluster: Schedulable) -> podgc.PodGC | None:
    """Return a Pod garbage collector; None for a cluster without a log, which it must read."""
    return podgc.PodGC(cluster.log) if isinstance(cluster, Cluster) else None


class Livelock(GangerError):
    """A simulated cluster makes steps without end, although it gets no requests."""


def count_steps_until_livelock(state: State) -> Iterator[int]:
    """Yield step numbers, and raise Livelock after far more steps than the Pods can need.

    The bound is quadratic, since the end of each Pod can make all other Pods try again.
    """
    limit = _SPARE_STEPS + 4 * len(state.pods) ** 2
    yield from range(limit)
    raise Livelock(f"the cluster has not settled after {limit} steps: this is a livelock")
