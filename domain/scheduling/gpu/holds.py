"""Holds: the oldest gang that has waited `holdAfter` reserves the nodes that it needs, so that they drain.

A hold is a logged decision. `State.gpu.holds` has what was decided, and all readers use it (`logged_holds`).
`_HoldReview` computes what should be held, and `next_hold_decision` logs the first difference, in one batch
with an attempt of that gang.

A hold leaves capacity idle, so a gang must earn it by waiting. The time that a gang has waited is its credit.
A hold is "in time" if the credit is at least `holdFactor` times the expected time until the nodes are free. A
gang that Kueue has admitted may hold at once. For `holdAfter` after its admission, all its holds are in time.

For example, with the default `holdAfter` of 12 hours and `holdFactor` of 4, a gang has waited 12 hours for
one node. The job on that node has run for 2 hours, so it is expected to run 2 more (`expected_ends`). 4 times
2 hours is within the credit, so the gang holds the node. If the job runs on for more than 80 minutes, 4 times
its expected time exceeds the credit, and the hold ends. Had the job run for 5 hours, no hold would have
begun. A hold evicts no Pod, and does not stop a higher priority.

The review takes the gangs by priority and age. Within a priority, gangs with some Pods on nodes go first.
Under the order `fair`, namespaces take turns. When a holder starts, the overdue gangs of its namespace are
ordered as if they could first hold at that moment. The first of these rules applies:

1. The gang retains its nodes, or trades them for nodes that are free now, if that hold is in time. Here the
   credit counts from when the gang could first hold, so that it cannot wait behind new jobs for ever.
   For a gang that Kueue has admitted, the whole wait counts.
2. The gang chooses among all nodes, if that hold is in time by all of its credit.
3. The gang holds nothing, and the next gang gets its turn.

Two gangs hold at once only if they compete for no node. A hold is futile if only higher priorities block it,
and three jobs of a higher priority have started on its nodes. That count begins again when a Pod without a
higher priority leaves these nodes. A futile hold pauses for as long as it has lasted, and that time doubles
with each pause. During the pause, gangs with the same requests that wait behind the holder get no hold
either. A gang that requests GPUs competes only for nodes with GPUs.

Expected ends move with the clock, which alone must not cause a new hold in the log. So a review sees the
State at the time of its last event, or at the last of the review's own timers that has passed since.
"""

import enum
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property, partial, reduce
from itertools import compress
from math import ceil
from operator import or_
from typing import NamedTuple

from msgspec.structs import replace

from ganger.domain.events import HoldPaused, NodesHeld
from ganger.domain.kube.policy import MILLION
from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.nodes.node_columns import Mask
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity, LastOutcome
from ganger.domain.scheduling.decision import Decision
from ganger.domain.scheduling.gpu.contenders import (
    HoldContenders,
    earliest_hold_time,
    hold_order_key,
    may_hold_nodes_now,
)
from ganger.domain.scheduling.gpu.draining import blocking_pods_by_node
from ganger.domain.scheduling.gpu.expected_ends import (
    HAS_ROOM,
    NEVER,
    EndingPod,
    Forecast,
    cache_and_changed_nodes,
)
from ganger.domain.scheduling.gpu.hold_choice import (
    HoldBounds,
    HoldCandidate,
    HoldChoice,
    are_hold_bounds_valid,
    fits_when_others_end,
    hold_reservations,
    pods_blocking_hold,
)
from ganger.domain.scheduling.gpu.kept_capacity import kept_capacity_expiry_times, kept_capacity_reservations
from ganger.domain.scheduling.gpu.reservation import NodeReservation, Reservation, ReservationPurpose
from ganger.domain.scheduling.policy import Attempt
from ganger.domain.scheduling.victims import priority_as_victim
from ganger.domain.state.deadlines import latest_deadline
from ganger.domain.state.gpu.demand_classes import DemandClass
from ganger.domain.state.gpu.job_records import is_in_return_window
from ganger.domain.state.gpu.pauses import exponential_backoff
from ganger.domain.state.gpu.policy_state import HeldNodes
from ganger.domain.state.state import State


class NoHoldReason(enum.StrEnum):
    OFF = "off"
    TOO_YOUNG = "tooYoung"
    TOO_LONG = "tooLong"
    OTHER_HOLDS = "otherHolds"
    NEVER_FITS = "neverFits"
    KEPT_CAPACITY = "keptCapacity"
    PASSED = "passed"


class NoHold(NamedTuple):
    """The reason for which a gang holds no nodes. It may hold from about `until_us`, if that is set.

    `holder` is the entity that holds nodes instead. `expected_end_us` is the end of a hold that would take
    too long.
    """

    reason: NoHoldReason
    until_us: int | None = None
    holder: str | None = None
    expected_end_us: int | None = None


# What is held


def logged_holds(state: State) -> Iterator[Reservation]:
    """The holds in the log as reservations, by the priority and age of their gangs."""
    holders = [state.queue.entities[name] for name in state.gpu.holds]
    for entity in sorted(holders, key=partial(hold_order_key, state)):
        held = state.gpu.holds[entity.name]
        shares = tuple(hold_reservations(state, held.room))
        if not shares:
            continue
        blockers = Forecast(state, state.at, entity.name).blockers_by_node(entity.name, shares)
        ends = (blocker.expected_end(state.at) for on_node in blockers.values() for blocker in on_node)
        yield Reservation(
            entity=entity.name,
            priority=entity.priority,
            purpose=ReservationPurpose.LONG_WAIT,
            shares=shares,
            since_us=entity.timestamp,
            held_since_us=held.since_us,
            expected_end_us=max(ends, default=state.at),  # the nodes are free when the last blocker has ended
        )


def is_exempt_from_hold(state: State, entity: Entity, hold: Reservation, now: int) -> bool:
    """Whether a job may start on nodes held for another gang, although its priority is not higher."""
    # It never takes the hold of another gang.
    returns = is_in_return_window(state.gpu.jobs.get(entity.name), now)
    is_ahead = hold_order_key(state, entity) < hold_order_key(state, state.queue.entities[hold.entity])
    if is_ahead and (entity.is_short or (may_hold_nodes_now(state, entity, now) and not returns)):
        return True  # the entity has only let the holder go first
    pods = [pod for pod in state.pending_pods_of(entity) if pod.deletion is None]
    return may_backfill(state, pods, hold, now) or _are_owned_by_blocking_pods(state, pods, hold)


def may_backfill(state: State, pods: Iterable[Pod], reservation: Reservation, now: int) -> bool:
    """Whether `pods`, if they start at `now`, must have ended by the expected end of this hold."""
    if reservation.expected_end_us is None or (end := latest_deadline(state, pods, now)) is None:
        return False
    return end <= reservation.expected_end_us


def _are_owned_by_blocking_pods(state: State, pods: Sequence[Pod], hold: Reservation) -> bool:
    """Whether all `pods` are owned by Pods that the hold waits for, like executors of a Spark driver."""
    if not pods or any(pod.owner is None for pod in pods):
        return False
    owners = {
        pod.uid
        for on_node in blocking_pods_by_node(state, hold.entity, hold.shares).values()
        for pod in on_node
    }
    return all(pod.owner in owners for pod in pods)


# What should be held


def next_hold_decision(state: State, now: int, attempt: Attempt) -> Decision | None:
    """Return a decision that begins, moves or ends one hold; None if no hold needs to change.

    The gang is tried first, so the decision may start it instead.
    """
    if not (state.gpu.backlog.has_refused or state.gpu.holds):
        return None
    review = _hold_review_valid_at(state, now)
    for name, choice in review.hold_changes():
        # 1. Try the gang first. If it starts, preempts or has an error, that attempt is the decision.
        decision = attempt(state.queue.entities[name])
        if decision.attempt.outcome != "unschedulable":
            return decision
        # 2. Otherwise, add the change of the hold. It ends if the review chose no nodes, or only free nodes:
        # a filter has just refused the gang there, so holding them would not help.
        if isinstance(choice, NoHold) or choice.end_us == HAS_ROOM:
            if name not in state.gpu.holds:
                continue
            held = NodesHeld(entity=name)
        else:
            held = NodesHeld(entity=name, expected_end=choice.end_us, room=choice.room)
        until = choice.until_us if isinstance(choice, NoHold) else None
        pause = () if until is None else (HoldPaused(entity=name, until=until),)
        return replace(decision, payloads=(*decision.payloads, held, *pause))
    return None


def next_hold_review_time(state: State, now: int) -> int | None:
    """The first time after `now` at which a hold may begin or expire without an event."""
    return _hold_review_valid_at(state, now).next_change_time


def explain_no_hold(state: State, entity: Entity, now: int, like: Entity | None = None) -> NoHold | None:
    """Return why an unschedulable job holds no nodes; None if it holds some, soon will, or needs none.

    Pass an equivalent job as `like` to reuse that job's cached search for nodes.
    """
    if (begin := earliest_hold_time(state, entity)) is None:
        return NoHold(NoHoldReason.OFF)
    review = _hold_review_valid_at(state, now)
    if entity.name in state.gpu.holds or not review.needs_hold(entity):
        return None
    if not fits_when_others_end(state, like or entity):
        return NoHold(NoHoldReason.NEVER_FITS)
    if now < begin:
        is_paused = entity.name in state.gpu.setbacks.holds
        return NoHold(NoHoldReason.PASSED if is_paused else NoHoldReason.TOO_YOUNG, begin)
    outcome = review.hold_or_reason_for(entity, like or entity)
    if isinstance(outcome, HoldChoice):  # the pause of an equal gang before it is its pause, too
        demand = state.gpu.backlog.refused.demand_of(entity.name)
        pause = demand and state.gpu.setbacks.holds.get(state.gpu.backlog.refused.lines[demand][0][1])
        return NoHold(NoHoldReason.PASSED, pause.until_us) if pause and now < pause.until_us else None
    if outcome.reason is NoHoldReason.NEVER_FITS and review.kept_capacity_closed_to(entity):
        return NoHold(NoHoldReason.KEPT_CAPACITY)
    if outcome.expected_end_us is None:
        return outcome
    return outcome._replace(
        until_us=review.earliest_time_wait_earns_hold(
            entity, outcome.expected_end_us, on_nodes_of=like or entity
        )
    )


def _hold_review_valid_at(state: State, now: int) -> _HoldReview:
    """Return the cached `_HoldReview` for `now`, made at the latest event or expired timer."""
    stamp = state.position, state.queue.newest_version
    reviews = state.cached(_hold_review_valid_at, stamp, lambda: [_HoldReview(state, state.at)])
    # Each review names the next time at which its result may change, and the next review is made then.
    while reviews[-1].now < now and (timer := reviews[-1].next_change_time) is not None and timer <= now:
        reviews.append(_HoldReview(state, timer))
    return next((each for each in reversed(reviews) if each.now <= now), reviews[0])


class _HoldReview:
    """Computes which nodes each waiting gang should hold at `now`.

    Gangs are reviewed lazily, since the first gang with room starts and makes the rest of the review
    obsolete.
    """

    def __init__(self, state: State, now: int) -> None:
        assert state.policy is not None
        self._state, self._policy, self.now = state, state.policy, now
        self._contenders = HoldContenders(
            state, now, {name for each in self._kept_capacity_reservations for name in each.entities}
        )
        self._deadlines: dict[str | None, list[int]] = {}
        self._outcomes: dict[str, HoldChoice | NoHold] = {}
        self._holders: list[tuple[Entity, Mask]] = []
        """The gangs that should hold nodes, each with the nodes that it competes for."""
        self._bounds: dict[DemandClass, HoldBounds] = {}
        self._first_chance: int | None = None
        """The first later time at which one of the holds that take too long could be in time."""
        self._with_room: list[tuple[str, HoldChoice]] = []
        self._overdue = self._contenders.gangs_eligible_to_hold(self._can_skip_demand_class)
        self._next = next(self._overdue, None)

    def _review_next_gang(self) -> bool:
        """Review one more gang; False if none was left."""
        if (entity := self._next) is None:
            return False
        is_last = False
        if self.needs_hold(entity):
            candidate = self._cached_hold_candidate(entity)
            outcome = self._outcomes[entity.name] = self._decide_hold(entity, candidate)
            if isinstance(outcome, NoHold):
                if outcome.expected_end_us is not None:
                    chance = self.earliest_time_wait_earns_hold(entity, outcome.expected_end_us)
                    self._first_chance = self._earliest_future_time((self._first_chance, chance))
            elif outcome.end_us == HAS_ROOM:
                self._with_room.append((entity.name, outcome))
            else:
                self._holders.append((entity, candidate.contested))
                is_last = bool(self._holders_contested_nodes().all())  # then no later gang can hold
        self._next = None if is_last else next(self._overdue, None)
        return True

    def _review_remaining_gangs(self) -> None:
        while self._review_next_gang():
            pass

    def _holders_contested_nodes(self) -> Mask:
        return reduce(or_, (nodes for _, nodes in self._holders))

    def _can_skip_demand_class(self, entity: Entity, of_class: DemandClass) -> bool:
        """Whether the review can skip this gang and all younger gangs of its demand class.

        It can if none of them would hold nodes or make the next review due earlier.
        """
        if not self._outcomes or len(of_class.lines) == 1 or not are_hold_bounds_valid(self._state):
            return False
        if (bounds := self._bounds.get(of_class)) is None:
            bounds = HoldBounds(self._state, self.now, of_class.rounded, self.kept_capacity_closed_to(entity))
            self._bounds[of_class] = bounds
        # The bounds are optimistic: no gang of the class can use more nodes, or get them sooner.
        if self._holders and not (bounds.eligible_nodes & ~self._holders_contested_nodes()).any():
            return True
        if (end := bounds.earliest_free_time) == NEVER:
            return True
        if of_class.rounded.is_admitted or self._has_waited_long_enough(end, entity.timestamp):
            return False
        chance = self.earliest_time_wait_earns_hold(entity, end)
        return chance is None or (self._first_chance is not None and self._first_chance <= chance)

    @cached_property
    def _kept_capacity_reservations(self) -> list[Reservation]:
        return kept_capacity_reservations(self._state, self._policy, self.now)

    def kept_capacity_closed_to(self, entity: Entity) -> list[NodeReservation]:
        """Return the capacity that is kept for lost members, and that `entity` may not hold.

        A higher priority may hold only those nodes that a reservation names as `yielding`.
        """
        return [
            share
            for each in self._kept_capacity_reservations
            for share in each.shares
            if each.priority >= entity.priority or share.node not in each.yielding
        ]

    def needs_hold(self, entity: Entity) -> bool:
        """Whether `entity` is refused, not gated, below its minimum, and has no capacity kept for it."""
        state = self._state
        if entity.verdict is not LastOutcome.REJECTED or entity.gate is not None:
            return False
        if any(entity.name in each.entities for each in self._kept_capacity_reservations):
            return False
        return entity.is_pod or not state.has_lasting_minimum(state.tree_of(entity).group)

    def hold_or_reason_for(self, entity: Entity, like: Entity) -> HoldChoice | NoHold:
        """Return the nodes that a gang should hold, or why none, even if the review skipped that gang."""
        self._review_remaining_gangs()
        return self._outcomes.get(entity.name) or self._decide_hold(entity, self._cached_hold_candidate(like))

    def hold_changes(self) -> Iterator[tuple[str, HoldChoice | NoHold]]:
        """Yield the gangs that can start now, then the holds to end, then the holds to begin or move.

        In this order, two holds never overlap.
        """
        yielded = 0
        while yielded < len(self._with_room) or self._review_next_gang():
            if yielded < len(self._with_room):
                yield self._with_room[yielded]
                yielded += 1
        holds = self._state.gpu.holds
        chosen = {name: each for name, each in self._outcomes.items() if isinstance(each, HoldChoice)}
        ended = sorted(holds.keys() - chosen.keys())
        yield from ((name, self._outcomes.get(name, NoHold(NoHoldReason.OTHER_HOLDS))) for name in ended)
        for name, each in chosen.items():
            if each.end_us != HAS_ROOM and (name not in holds or holds[name].room != each.room):
                yield name, each

    def _cached_hold_candidate(self, entity: Entity) -> HoldCandidate:
        """Return a gang's HoldCandidate, from a cache that survives changes to other waiting gangs."""
        state = self._state
        cache, changed = cache_and_changed_nodes(state, HoldCandidate)
        nominated = [(key, state.pods[key].revision) for key in state.nominated]
        last_changes = tuple(state.queue.last_changes)
        stamp = (
            self.now,
            self._kept_capacity_reservations,
            nominated,
            last_changes,
            len(state.listed),
            state.observed,
        )
        setbacks = state.gpu.setbacks.copy()
        if changed or cache.get("stamp") != (stamp, setbacks):
            cache.update(stamp=(stamp, setbacks), earlier=cache.get("candidates", {}), candidates={})
            changed.clear()
        candidates: dict[tuple[str, int], HoldCandidate] = cache["candidates"]
        if (key := (entity.name, entity.changed)) not in candidates:
            forecast, earlier = Forecast(state, self.now, entity.name), cache["earlier"].get(key)
            kept = self.kept_capacity_closed_to(entity)
            candidates[key] = (earlier and earlier.copy_with_new_forecast(forecast, kept)) or HoldCandidate(
                forecast, entity, kept
            )
        return candidates[key]

    def _decide_hold(self, entity: Entity, candidate: HoldCandidate) -> HoldChoice | NoHold:
        # An earlier holder excludes every gang that competes with it for a node.
        state = self._state
        for holder, nodes in self._holders:
            if (
                hold_order_key(state, holder) < hold_order_key(state, entity)
                and (nodes & candidate.contested).any()
            ):
                return NoHold(NoHoldReason.OTHER_HOLDS, holder=holder.name)
        # Rule 1 of the module: retain the held nodes, or trade them for free nodes.
        if (held := state.gpu.holds.get(entity.name)) is not None:
            choice = candidate.capacity_free_soonest(held.room)
            if (
                choice.end_us != HAS_ROOM
                and (until := self._pause_end_if_hold_is_futile(entity, held)) is not None
            ):
                return NoHold(NoHoldReason.PASSED, until)
            if choice.room and self._has_waited_long_enough(
                choice.end_us, self._wait_start_for_retained_hold(entity)
            ):
                stays = choice.room == held.room or candidate.is_current_hold_as_good(held.room, choice)
                return choice._replace(room=held.room) if stays else choice
        # Rule 2: choose among all nodes. If that hold would take too long, rule 3 applies.
        choice = candidate.capacity_free_soonest()
        if not choice.room:
            return NoHold(NoHoldReason.NEVER_FITS)
        if self.now < self._hold_factor_waiver_end(entity) or self._has_waited_long_enough(
            choice.end_us, entity.timestamp
        ):
            return choice
        return NoHold(NoHoldReason.TOO_LONG, expected_end_us=choice.end_us)

    def _pause_end_if_hold_is_futile(self, entity: Entity, held: HeldNodes) -> int | None:
        """Return the time until which a futile hold must pause; None if the hold is not futile.

        A hold is futile if higher-priority Pods keep taking its nodes, and only they block it.
        """
        state = self._state
        if len(held.passed_by) < held.FUTILE_AFTER:
            return None
        way = pods_blocking_hold(Forecast(state, self.now, entity.name), entity.name, held.room)
        if not way or any(priority_as_victim(state, each.pod) <= entity.priority for each in way):
            return None
        pause = state.gpu.setbacks.holds.get(entity.name)
        return self.now + exponential_backoff(
            max(self.now - held.since_us, SECOND), 0 if pause is None else pause.times
        )

    def _has_waited_long_enough(self, end: int, since: int) -> bool:
        """Whether the wait since `since` is at least `holdFactor` times the time left until `end`."""
        return self._policy.hold_factor_millionths * (end - self.now) <= MILLION * max(self.now - since, 0)

    def _wait_start_for_retained_hold(self, entity: Entity) -> int:
        """Return the time from which a gang's wait is measured to decide whether its hold continues.

        An eviction by Kueue does not reset this time.
        """
        return entity.timestamp + (0 if entity.admitted_us is not None else self._policy.hold_after_us or 0)

    def _hold_factor_waiver_end(self, entity: Entity) -> int:
        """Return when the gang's exemption from `holdFactor` ends: `holdAfter` after Kueue admitted it."""
        return (
            -NEVER if entity.admitted_us is None else entity.admitted_us + (self._policy.hold_after_us or 0)
        )

    # Timers

    @cached_property
    def next_change_time(self) -> int | None:
        """The first later time at which a review may have another result without an event."""
        self._review_remaining_gangs()
        times = [self._contenders.next_hold_eligibility_time(), self._first_chance]
        if self._outcomes or self._kept_capacity_reservations:
            times += kept_capacity_expiry_times(self._state, self._policy)
            times += self._state.gpu.setbacks.expiry_times()
        for name, outcome in self._outcomes.items():
            if isinstance(outcome, HoldChoice):
                entity = self._state.queue.entities[name]
                way = pods_blocking_hold(Forecast(self._state, self.now, name), name, outcome.room)
                times.append(self._hold_factor_waiver_end(entity))
                for since in (self._wait_start_for_retained_hold(entity), entity.timestamp):
                    times += (
                        _time_hold_gives_up_on_pod(each, since, self._policy.hold_factor_millionths)
                        for each in way
                    )
        return self._earliest_future_time(times)

    def _earliest_future_time(self, times: Iterable[int | None]) -> int | None:
        return min((at for at in times if at is not None and self.now < at <= LATEST), default=None)

    def earliest_time_wait_earns_hold(
        self, entity: Entity, end: int, on_nodes_of: Entity | None = None
    ) -> int | None:
        """Return when a gang will have waited long enough to hold nodes now expected to be free at `end`.

        None if never. The expected end recedes as the blocking Pods age, so unless `holdFactor` is below 1,
        the gang catches up only if a blocking Pod has a deadline. Without `on_nodes_of`, the deadlines on all
        nodes count, so the result may be early.
        """
        factor, since, deadlines = (
            self._policy.hold_factor,
            entity.timestamp,
            self._sorted_pod_deadlines(on_nodes_of),
        )
        index = bisect_left(deadlines, end)
        deadline = deadlines[index] if index < len(deadlines) else None
        # Solve factor * (deadline - t) = t - since for the time t.
        times = [] if deadline is None else [(factor * deadline + since) / (factor + 1)]
        # Without a deadline, the expected end at t is end + 2 * (t - now). Solve for t in the same way.
        if factor < 1:
            times.append((since - factor * (2 * self.now - end)) / (1 - factor))
        return ceil(min(times)) if times else None

    def _sorted_pod_deadlines(self, entity: Entity | None) -> list[int]:
        """Return the deadlines of the Pods on the nodes that `entity` could hold, or on all nodes."""
        name = None if entity is None else entity.name
        if name not in self._deadlines:
            forecast = Forecast(self._state, self.now)
            nodes: Iterable[str] = self._state.node_records
            if entity is not None:
                node_names = self._state.nodes.current_columns().names
                nodes = compress(node_names, self._cached_hold_candidate(entity).eligible)
            endings = (ending for node in nodes for ending in forecast.node_forecast(node).endings)
            self._deadlines[name] = sorted(each.deadline_us for each in endings if each.deadline_us < NEVER)
        return self._deadlines[name]


def _time_hold_gives_up_on_pod(ending: EndingPod, since: int, millionths: int) -> int:
    """Return when a blocking Pod's expected time left becomes too long to justify the gang's hold.

    `millionths` is `holdFactor` in millionths.
    """
    outlived = ending.deadline_us + 1
    if millionths <= MILLION:
        return outlived
    # A Pod is expected to run as long again as it has run. From `too_old` on, that wait is not in time any
    # more, unless the Pod's deadline is near enough by then.
    too_old = (millionths * ending.since_us - MILLION * since) // (millionths - MILLION) + 1
    return outlived if millionths * (ending.deadline_us - too_old) <= MILLION * (too_old - since) else too_old
