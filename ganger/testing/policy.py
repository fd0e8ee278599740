"""Checks the promises of the policy `gpu` on a log: each decision against the State that it was made on."""

from collections import Counter
from collections.abc import Sequence
from functools import partial

from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.cycle import decide_for
from ganger.domain.kube.policy import AUTO_RELEASE_AFTER_US
from ganger.domain.kube.resources import PODS
from ganger.domain.objects import Vacancies
from ganger.domain.reducer import fold
from ganger.domain.scheduling.gpu.contenders import earliest_hold_time
from ganger.domain.scheduling.gpu.holds import next_hold_decision
from ganger.domain.scheduling.gpu.reservation import Reservation, ReservationPurpose
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.scheduling.group_to_try import pods_to_try
from ganger.domain.scheduling.victims import priority_as_victim
from ganger.domain.state.deadlines import deadline_of, latest_deadline
from ganger.domain.state.gpu.pauses import preemption_pause
from ganger.domain.state.pod_ends import ends_by_itself
from ganger.domain.state.state import State
from ganger.domain.state.wanted_pods import wanted_pod_count, will_replace_lost_pod
from ganger.testing.differences import BrokenRule, Difference
from ganger.testing.failures import assert_no_difference
from ganger.testing.lines import Log, as_replay_source, events_of, initial_state_of


def assert_policy_holds(events: Log) -> None:
    """Assert that a log obeys the rules of the policy `gpu`.

    No Pod takes capacity that is reserved for another, each eviction is allowed, and each reservation is
    needed.
    """
    log = as_replay_source(events)
    assert_no_difference(find_gpu_policy_violation(initial_state_of(log), events_of(log)), log)


def find_gpu_policy_violation(state: State, events: Sequence[ev.Event]) -> Difference | None:
    """Fold `events` into `state`, and return the first violation of the policy `gpu`, or None."""
    priority, against = 0, list[Reservation]()
    for event in events:
        try:
            match None if state.policy is None else event.payload:
                case ev.GroupAttempted() as attempt:
                    priority = state.queue.entities[attempt.entity].priority
                    against = _reservations_to_respect(state, attempt, priority)
                case ev.PodBound() | ev.PodAssumed() as bound if not isinstance(bound, ev.BindingCompleted):
                    _check_respects_reservations(state, bound.pod, bound.node, against)
                case ev.PodEvicted() as evicted:
                    _check_eviction_allowed(state, evicted, priority)
                case _:
                    pass
        except BrokenRule as broken:
            what, sides = f"The policy gpu is broken: {broken}.", ("in the log", "the policy needs")
            return Difference(what, event.position, broken.unequal, sides, "policy")
        fold(state, (event,))
    return None


def _reservations_to_respect(state: State, attempt: ev.GroupAttempted, priority: int) -> list[Reservation]:
    """Return the reservations whose capacity `attempt` may not use. Raises BrokenRule for a needless one."""
    current = active_reservations(state, attempt.at) if attempt.snapshot == state.position else ()
    is_outdated = next_hold_decision(state, attempt.at, partial(decide_for, state, now=attempt.at))
    for each in () if is_outdated else current:
        _check_reservation_is_useful(state, each, attempt.at)
    own = {each.purpose for each in current if attempt.entity in each.entities}
    return [
        each
        for each in current
        if attempt.entity not in each.entities
        and each.priority >= priority
        and not (each.purpose is ReservationPurpose.LONG_WAIT and own - {ReservationPurpose.LONG_WAIT})
        and not (each.purpose is ReservationPurpose.LONG_WAIT and _may_use_held_nodes(state, attempt, each))
    ]


def _may_use_held_nodes(state: State, attempt: ev.GroupAttempted, hold: Reservation) -> bool:
    """Whether the attempted job may run on nodes that are reserved for a long-waiting gang.

    It may if it is ahead of that gang in the queue, if it ends before the reservation does, or if Pods on the
    reserved nodes own its Pods.
    """
    entity, holder = state.queue.entities[attempt.entity], state.queue.entities[hold.entity]
    is_older = (entity.timestamp, entity.arrival) < (holder.timestamp, holder.arrival)
    has_its_turn = holder.namespace != entity.namespace and bool(state.gpu.turns)
    is_overdue = (begin := earliest_hold_time(state, entity)) is not None and begin <= attempt.at
    if entity.priority == holder.priority and (is_older or entity.is_short or (has_its_turn and is_overdue)):
        return True
    pods = pods_to_try(state, entity)
    on_held_nodes = {pod.uid for pod in state.pods.values() if pod.node in hold.nodes}
    if all(pod.owner in on_held_nodes for pod in pods):
        return True
    end = latest_deadline(state, pods, attempt.at)
    return end is not None and end <= (hold.expected_end_us or 0)


def _check_respects_reservations(state: State, key: str, node: str, against: Sequence[Reservation]) -> None:
    pod, reserved = state.pods[key], Counter[str]()
    for share in (share for each in against for share in each.shares if share.node == node):
        reserved.update({name: int(n) * share.pods for name, n in ((PODS, 1), *share.shape.requests)})
    if reserved and state.profile_for([pod]).checks_resources:
        has, used = state.nodes.facts(node).allocatable, state.nodes.used(node)
        for name, amount in pod.spec.shape.requests:
            left = int(has.get(name, 0)) - used.get(name, 0) - int(amount)
            if reserved[name] and left < reserved[name]:
                what = f"{key} takes reserved {name} on {node}"
                raise BrokenRule(what, f"the free {name} of {node}", left, f"at least {reserved[name]}")


def _check_eviction_allowed(state: State, evicted: ev.PodEvicted, priority: int) -> None:
    victim, policy = state.pods[evicted.pod], state.policy
    own, most = priority_as_victim(state, victim), priority if evicted.released else priority - 1
    if own > most:
        what = f"{victim.key} is {'released' if evicted.released else 'evicted'} for too low a priority"
        raise BrokenRule(what, "the victim's priority", own, f"at most {most}")
    if evicted.released:
        assert policy is not None
        since, after = (
            state.gpu.vacancies[state.entity_name(victim)].short_us,
            policy.release_short_gang_after_us,
        )
        if policy.release_short_gang_auto:
            since = state.gpu.short_by_binding.get(state.entity_name(victim))
            after = AUTO_RELEASE_AFTER_US
        if since is None or after is None:
            raise BrokenRule(f"{victim.key} is released, but its gang may stay", "released", True, False)
        if evicted.at < since + after:
            raise BrokenRule(
                f"{victim.key} is released too early", "at", evicted.at, f"at least {since + after}"
            )


def _check_reservation_is_useful(state: State, reservation: Reservation, now: int) -> None:
    """Raise BrokenRule if capacity is reserved for a workload that cannot use it.

    A service must lack replicas, a job that lost Pods must still run, and a waiting gang must fit once the
    other Pods end.
    """
    kind, _, key = reservation.entity.partition("/")
    if reservation.entity in state.gpu.lost_replicas:
        bound = [pod for pod in state.pods.values() if pod.service == reservation.entity and pod.node]
        count = sum(not (pod.deletion or pod.terminal) for pod in bound)
        if count >= (wanted := wanted_pod_count(state.read_objects, reservation.entity) or 0):
            raise BrokenRule(
                f"capacity is reserved for {key}, which is not missing any Pod",
                "its Pods",
                count,
                f"under {wanted}",
            )
        return
    if reservation.purpose is not ReservationPurpose.LONG_WAIT:
        lost = state.gpu.vacancies.get(reservation.entity, Vacancies()).expected
        goes_on = any(will_replace_lost_pod(state.read_objects, each) for each in lost)
        if not (goes_on or any(pod.deletion is None for pod in state.bound_pods_below(kind, key))):
            raise BrokenRule(
                f"capacity is reserved for {key}, which is not running", "its bound Pods", 0, "at least 1"
            )
        return
    pods = pods_to_try(state, state.queue.entities[reservation.entity])
    if state.has_claims(pods):
        return  # devices are free only once a controller has released their claims
    shapes = [pod.spec.shape for pod in pods]
    if state.has_affinity_terms or any(shape.peer for shape in shapes) or len(set(shapes)) > 1:
        return  # it may need some of the others, or another order
    later = state.fork(share_pods=False)
    assert later.policy is not None
    others = (
        pod for pod in later.pods.values() if later.entity_name(pod) != reservation.entity or pod.deletion
    )
    on_nodes = (pod for pod in others if pod.node and not pod.terminal)
    ending = [pod for pod in on_nodes if ends_by_itself(state, pod) or deadline_of(state, pod, state.at)]
    payloads: list[ev.Payload] = [
        ev.PodDeleted(key=pod.key, uid=pod.uid, group=pod.group, node=pod.node) for pod in ending
    ]
    idle = replace(later.policy, hold_after_us=None, hold_for_lost_member_us=None)
    payloads.append(replace(later.config, gpu=idle))
    fold(later, [ev.Event(at, now, each) for at, each in enumerate(payloads, later.position + 1)])
    ended = {pod.uid for pod in ending}
    for claim in list(later.devices.claims.values()):
        if claim.reserved_for and all(user.uid in ended for user in claim.reserved_for):
            later.devices.remove("ResourceClaim", claim.key)
    decision = decide_for(later, later.queue.entities[reservation.entity], now)
    if not (
        decision.bindings
        or decision.victims
        or preemption_pause(state, state.queue.entities[reservation.entity])
    ):
        what = f"{key} has reserved {reservation.nodes}, but would not start if the other jobs finished"
        raise BrokenRule(what, "the outcome then", decision.attempt.outcome, "scheduled")
