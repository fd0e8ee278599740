"""What the policy `gpu` promises, checked on a log: each decision against the State that it was made on."""

from collections import Counter
from collections.abc import Sequence
from functools import partial

from msgspec.structs import replace

from ganger.domain.kube.resources import PODS
from ganger.domain.log import events as ev
from ganger.domain.scheduling.branches import members_of
from ganger.domain.scheduling.cycle import decide_for
from ganger.domain.scheduling.gpu.expected_ends import ends_by_itself
from ganger.domain.scheduling.gpu.holds import change_of_hold
from ganger.domain.scheduling.gpu.reservation import Purpose, Reservation
from ganger.domain.scheduling.gpu.reservations import reservations
from ganger.domain.scheduling.victims import unit_priority
from ganger.domain.state.deadlines import latest_end
from ganger.domain.state.reducer import fold
from ganger.domain.state.state import State
from ganger.domain.state.wanted_pods import pods_wanted


def assert_policy_holds(events: Sequence[ev.Event]) -> None:
    """No Pod takes room that is reserved against it, none is evicted without a rule, and no hold is idle."""
    state = State()
    priority, against = 0, list[Reservation]()
    for event in events:
        match event.payload:
            case ev.GroupAttempted() as attempt if state.policy is not None:
                priority = state.queue.entities[attempt.entity].priority
                found = reservations(state, attempt.at) if attempt.snapshot == state.position else ()
                is_outdated = change_of_hold(state, attempt.at, partial(decide_for, state, now=attempt.at))
                for each in () if is_outdated else found:
                    _assert_can_use(state, each, attempt.at)
                own = {each.purpose for each in found if attempt.entity in each.entities}
                against = [
                    each
                    for each in found
                    if attempt.entity not in each.entities
                    and each.priority >= priority
                    and not (each.purpose is Purpose.LONG_WAIT and own - {Purpose.LONG_WAIT})
                    and not (each.purpose is Purpose.LONG_WAIT and _may_pass(state, attempt, each))
                ]
            case ev.PodBound() | ev.PodAssumed() as bound if state.policy is not None:
                if not isinstance(bound, ev.BindingCompleted):
                    _assert_leaves_room(state, bound.pod, bound.node, against)
            case ev.PodEvicted() as evicted if state.policy is not None:
                _assert_may_go(state, evicted, priority)
            case _:
                pass
        fold(state, (event,))


def _may_pass(state: State, attempt: ev.GroupAttempted, hold: Reservation) -> bool:
    """An older gang may use held nodes, and so may a job that must end in time, or that a Pod there owns."""
    entity, holder = state.queue.entities[attempt.entity], state.queue.entities[hold.entity]
    if (entity.timestamp, entity.arrival) < (holder.timestamp, holder.arrival):
        return entity.priority == holder.priority
    pods = members_of(state, entity)
    on_held_nodes = {pod.uid for pod in state.pods.values() if pod.node in hold.nodes}
    if all(pod.owner in on_held_nodes for pod in pods):
        return True
    end = latest_end(state, pods, attempt.at)
    return end is not None and end <= (hold.expected_end_us or 0)


def _assert_leaves_room(state: State, key: str, node: str, against: Sequence[Reservation]) -> None:
    pod, reserved = state.pods[key], Counter[str]()
    for share in (share for each in against for share in each.shares if share.node == node):
        reserved.update({name: int(n) * share.pods for name, n in ((PODS, 1), *share.shape.requests)})
    if reserved and state.profile_for([pod]).checks_resources:
        has, used = state.nodes.facts(node).allocatable, state.nodes.used(node)
        for name, amount in pod.spec.shape.requests:
            left = int(has.get(name, 0)) - used.get(name, 0) - int(amount)
            assert not reserved[name] or left >= reserved[name], f"{key} takes reserved {name} on {node}"


def _assert_may_go(state: State, evicted: ev.PodEvicted, priority: int) -> None:
    victim, policy = state.pods[evicted.pod], state.policy
    if not evicted.released:
        assert unit_priority(state, victim) < priority, f"{victim.key} is evicted, but has no lower priority"
        return
    assert policy is not None
    since, after = state.vacancies[state.entity_name(victim)].short_us, policy.release_short_gang_after_us
    assert None not in (since, after), f"{victim.key} is released, but its gang may stay"
    assert evicted.at >= (since or 0) + (after or 0), f"{victim.key} is released too early"
    assert unit_priority(state, victim) <= priority, f"{victim.key} is released for a lower priority"


def _assert_can_use(state: State, held: Reservation, now: int) -> None:
    """Kept room is for a gang that runs, or a service that lacks Pods.

    One that holds nodes starts once the others have ended.
    """
    kind, _, key = held.entity.partition("/")
    if held.entity in state.lost_replicas:
        bound = [pod for pod in state.pods.values() if pod.service == held.entity and pod.node]
        count = sum(not (pod.deletion or pod.terminal) for pod in bound)
        assert count < (pods_wanted(state.read_objects, held.entity) or 0), f"{key} lacks no Pod"
        return
    if held.purpose is not Purpose.LONG_WAIT:
        assert any(pod.deletion is None for pod in state.bound_below(kind, key)), f"{key} does not run"
        return
    pods = members_of(state, state.queue.entities[held.entity])
    if state.has_claims(pods):
        return  # devices are free only once a controller has released their claims
    shapes = [pod.spec.shape for pod in pods]
    if state.has_terms or any(shape.peer for shape in shapes) or len(set(shapes)) > 1:
        return  # it may need some of the others, or another order
    later = state.fork(share_pods=False)
    assert later.policy is not None
    others = (pod for pod in later.pods.values() if later.entity_name(pod) != held.entity or pod.deletion)
    ending = [pod for pod in others if pod.node and not pod.terminal and ends_by_itself(pod)]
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
    decision = decide_for(later, later.queue.entities[held.entity], now)
    assert decision.bindings, f"{key} holds {held.nodes}, but would not start if the others ended"
