"""Refusals that stand until a change could make room, so that other Pods do not pay for another search.

The queueing hints say which changes could. What the policy forbids an entity can also change by time alone,
so these `Restrictions` are compared here. There are two kinds of such refusal:

- A *proof* that there is no placement. It is only a cache, which a new process fills again, and it changes no
  decision. So it also ends when a Pod takes room that the group could use: the search might then stop.
- A *stopped search*, which has reached its limit. It could succeed by chance after any change, so to skip it
  is a rule, and must follow from the log. Each such attempt is logged. The queue retries the entity when a
  change has woken it and its backoff is over.
"""

from typing import NamedTuple

from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.gpu.avoided_nodes import (
    nodes_closed_by_device_errors,
    refusals_still_in_force,
)
from ganger.domain.scheduling.gpu.contenders import may_hold_nodes_now
from ganger.domain.scheduling.gpu.release import releasable_units_for
from ganger.domain.scheduling.gpu.reservation import NodeReservation
from ganger.domain.scheduling.gpu.reservations import next_policy_deadline, reservations_for_others
from ganger.domain.scheduling.search.pod_kinds import required_rules
from ganger.domain.state.gpu.backlog import Proof
from ganger.domain.state.gpu.pauses import preemption_pause
from ganger.domain.state.gpu.policy_state import Pause
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.requeueing import stopped_search_time
from ganger.domain.state.state import State


class Restrictions(NamedTuple):
    """What the policy forbids or allows one entity. Time alone can change that."""

    reserved: list[tuple[NodeReservation, ...]]
    avoided: list[str]
    closed: list[str]
    releasable: list[str]
    pause: Pause | None
    is_paused: bool


def restrictions_of(state: State, entity: Entity, now: int) -> Restrictions:
    pause = preemption_pause(state, entity)
    return Restrictions(
        reserved=[each.shares for each in reservations_for_others(state, entity, now)],
        avoided=[each.node for each in refusals_still_in_force(state, entity, now)],
        closed=nodes_closed_by_device_errors(state, entity.namespace, now),
        releasable=[unit.name for unit in releasable_units_for(state, entity.name, entity.priority, now)],
        pause=pause,
        is_paused=pause is not None and now < pause.until_us,
    )


def does_refusal_stand(state: State, name: str, now: int) -> bool:
    """Whether the named entity needs no attempt, since nothing could have made room for it."""
    backlog, entity = state.gpu.backlog, state.queue.entities[name]
    if name in backlog.proofs:
        return backlog.proofs[name].restrictions == restrictions_of(state, entity, now)
    if name not in backlog.stopped:
        return False
    # An event that changes the restrictions wakes the entity, so only the time can differ.
    then = stopped_search_time(state, entity)
    if may_hold_nodes_now(state, entity, then) != may_hold_nodes_now(state, entity, now):
        return False
    if not state.gpu.holds and next_policy_deadline(state, then) is None:
        return True  # the usual case, which should cost other Pods nothing
    return restrictions_of(state, entity, then) == restrictions_of(state, entity, now)


def remember_refusal(state: State, entity: Entity, restrictions: Restrictions) -> None:
    """Keep a refusal that no limit has stopped, if it is a proof."""
    if _is_refusal_a_proof(state, entity):
        reserved = frozenset(share.node for shares in restrictions.reserved for share in shares)
        request = state.queue.last_refused_request(entity).without_pod_labels()
        state.gpu.backlog.proofs[entity.name] = Proof(request._replace(reserved=reserved), restrictions)


def _is_refusal_a_proof(state: State, entity: Entity) -> bool:
    """Whether an attempt that no limit stops finds a placement of this entity whenever there is one.

    Otherwise the result can depend on the scores, and so on any Pod. The hints take care of claims.
    """
    # The rules of a nominated Pod count for others, and a pause refuses an entity that could preempt.
    if entity.is_pod or state.nominated or state.daemons.nominated or preemption_pause(state, entity):
        return False
    tree = state.tree_of(entity)
    if any(group.followers for group in tree.groups()):
        return False
    if tree.children and state.config.siblings != "lean":
        return False
    shapes = state.queue.last_refused_request(entity).shapes
    if not any(any(required_rules(shape)) for shape in shapes):
        return True
    # With rules between Pods, the search must run. It leaves out the groups beyond the minimum.
    if len({shape.requests for shape in shapes}) > 1 and not state.has_bound_pods(tree.group):
        return not _has_spare_groups(tree)
    # Equal Pods may not be searched for. In one group, only an affinity lets the first of them choose badly.
    has_affinity = any(shape.peer and shape.peer.terms and shape.peer.terms.affinity for shape in shapes)
    return not (tree.children or has_affinity)


def _has_spare_groups(tree: Tree) -> bool:
    return tree.group.min_count < len(tree.children) or any(map(_has_spare_groups, tree.children))
