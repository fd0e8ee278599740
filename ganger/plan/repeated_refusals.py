"""A worker for runs without a log, which does not repeat an attempt that is certain to be refused again.

Under the policy `kube-scheduler`, each Pod that ends wakes most of the queue, and nearly all of those
attempts are refused. They cannot simply be left out: a refusal sends its entity to the end of the queue and
doubles its backoff, which decides who gets the next free node. But a run reads none of their reasons.

So an entity is only moved in the queue (`repeat_refusal`) if both of these hold:

- It lacks room even if it preempts all that it may (`CapacityBound`). Other filters can only take room away.
- A refusal would be the only effect of the attempt (`_can_only_be_refused`).

Equal entities are moved together (`equal_entities`). Every other attempt is made.
A test compares the bindings with those of the plain Worker.
"""

from collections.abc import Callable, Sequence
from functools import cache

from ganger.domain.kube.times import SECOND
from ganger.domain.scheduling.capacity_bound import CapacityBound
from ganger.domain.scheduling.cycle import decide, decide_for
from ganger.domain.scheduling.victims import unit_priority
from ganger.domain.state.asks import demand_of
from ganger.domain.state.objects import Pod
from ganger.domain.state.pre_bind import next_timeout
from ganger.domain.state.queue import Entity, LastOutcome
from ganger.domain.state.queueing_hints import is_constrained
from ganger.domain.state.refused import Demand
from ganger.domain.state.state import State
from ganger.plan.equal_entities import EqualEntities, Refusal
from ganger.plan.unlogged import UnloggedCluster
from ganger.worker.loop import UNHURRIED, Limits, Worker, earliest


class SkippingWorker(Worker):
    """For virtual time: `Limits.seconds` does not end a run of decisions.

    `has_writes` tells whether the owner would append something after the present step.
    """

    skipped = skipped_at = 0
    """How many attempts were not made, and so have no GroupAttempted; and the time of the last one."""
    _idle = -1, -1
    """The last position and time at which there was no decision."""

    def __init__(
        self,
        cluster: UnloggedCluster,
        *,
        limits: Limits = UNHURRIED,
        has_writes: Callable[[], bool] = lambda: False,
    ) -> None:
        super().__init__(cluster, limits=limits, pod_gc=False)
        self.equal = EqualEntities(cluster.state)
        self._has_writes = has_writes
        cluster.before_fold = self.equal.before

    def next_end(self) -> int | None:
        """When a Pod next starts or ends."""
        return self._kubelet.next_due(self.cluster.state)

    def start_at_once(self, pod: Pod, highest_priority: int) -> None:
        """Start `pod`, which has just been bound, without an event, unless a decision could notice that.

        The kubelet would start it after this run of decisions. Until then, the missing start time matters to
        the order of victims and to a deadline. And a start time has whole seconds, unlike a binding.
        """
        state, now = self.cluster.state, self.cluster.clock.now()
        if not now % SECOND and pod.spec.deadline_s is None and unit_priority(state, pod) >= highest_priority:
            pod.phase, pod.started_us = "Running", now
            self._kubelet.plan(state, pod.key)

    def _decide_under_policy(self, state: State, now: int) -> bool:
        """As `Worker.decide_due`, but it looks for no decision where there can be none."""
        if self._idle == (state.position, now) or not (state.queue.entities or state.gpu.holds):
            return False
        decision = decide(state, now)
        if decision is None:
            return False
        decisions, events = self.limits.decisions if state.queue.several_due else 1, self.limits.events
        while decision is not None:
            events -= len(self.cluster.commit(decision))
            decisions -= 1
            if decisions <= 0 or events <= 0 or decision.victims or not state.queue.entities:
                return True
            decision = decide(state, now)
        self._idle = state.position, now
        return True

    def decide_due(self) -> bool:
        """Nodes act between two runs of decisions, so a run must end exactly where that of Worker does."""
        state, now = self.cluster.state, self.cluster.clock.now()
        if state.policy is not None:
            return self._decide_under_policy(state, now)
        entity = state.queue.first_due(now)
        if entity is None:
            return False
        several_due = state.queue.several_due or self.equal.leads(entity)
        decisions, events = self.limits.decisions if several_due else 1, self.limits.events
        may_fit = _bound(state)
        while entity is not None:
            if (refused := _certain_refusal(state, entity, may_fit)) is not None:
                count = self.equal.refuse(refused, now, self._is_calm)
                self.skipped, self.skipped_at = self.skipped + count, now
                decisions, events = self._left_after(count, decisions, events)
            else:
                self.equal.take_out(entity)
                decision = decide_for(state, entity, now)
                decisions, events = decisions - 1, events - len(self.cluster.commit(decision))
                if decision.victims:
                    break
                may_fit = _bound(state)
            entity = state.queue.first_due(now) if decisions > 0 and events > 0 else None
        return True

    def _is_calm(self) -> bool:
        """Whether nothing would happen between this run of decisions and the next."""
        due = earliest(self.next_end(), next_timeout(self.cluster.state))
        is_due = due is not None and due <= self.cluster.clock.now()
        return not (is_due or self._controllers.has_work or self._has_writes())

    def _left_after(self, refusals: int, decisions: int, events: int) -> tuple[int, int]:
        """The decisions and events that a run has left after `refusals`, which may span several runs."""
        if (beyond := refusals - min(decisions, events)) <= 0:
            return decisions - refusals, events - refusals
        in_last_run = (beyond - 1) % min(self.limits.decisions, self.limits.events) + 1
        return self.limits.decisions - in_last_run, self.limits.events - in_last_run


def _bound(state: State) -> Callable[[Demand], bool]:
    """`CapacityBound.may_fit`, which keeps its answers until a node or a Pod on a node changes."""
    return state.remembered(
        _bound, tuple(state.queue.last_changes), lambda: cache(CapacityBound(state).may_fit)
    )


def _certain_refusal(state: State, entity: Entity, may_fit: Callable[[Demand], bool]) -> Refusal | None:
    """The refusal that an attempt of `entity` would repeat; None if only an attempt can tell."""
    if entity.verdict is not LastOutcome.REJECTED or entity.changed > entity.snapshot:
        return None
    pods, asks = list(state.pending_of(entity)), state.queue.last_asks(entity)
    if asks.demand is None and _can_only_be_refused(state, entity, pods):
        asks = asks._replace(demand=demand_of(state, entity))
    if asks.demand is None or state.has_claims(pods) or may_fit(asks.demand):
        return None
    return Refusal(entity, asks, pods)


def _can_only_be_refused(state: State, entity: Entity, pods: Sequence[Pod]) -> bool:
    """Whether an attempt of the refused and unchanged `entity` does nothing else if it finds no room."""
    if any(pod.nominated is not None or pod.deletion is not None for pod in pods):
        return False  # it could lose a nominated node, or wait for victims there
    if entity.is_pod:
        return True
    root = state.tree_of(entity).group
    # A group can free its own claims. Running members in no domain, or in several, are an error.
    return not root.entries and not (state.has_bound(root) and is_constrained(state, entity))
