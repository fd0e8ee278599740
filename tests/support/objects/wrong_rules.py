"""Faults with which the code still agrees with itself. Each function plants its fault by a MonkeyPatch."""

from ganger.domain import events as ev
from ganger.domain import reducer
from ganger.domain.queue.queue import Entity
from ganger.domain.quorum import check_quorum
from ganger.domain.scheduling import commit_check, gang, group_tree
from ganger.domain.scheduling.gpu import kept_capacity
from ganger.domain.state import requeueing
from ganger.domain.state.gating import BELOW_MINIMUM
from ganger.domain.state.gpu import idle_nominations
from ganger.domain.state.member_counts import MemberCounts
from ganger.domain.state.snapshots.columns import DictionaryColumn, PodColumns
from ganger.replay import decision_replayer
from ganger.worker import cluster as committing


def _quorum_minus_one(minimum, scheduled, remaining):
    return check_quorum(max(minimum - 1, 1), scheduled, remaining)


def gang_bound_below_its_minimum(patch):
    patch.setattr(gang, "check_quorum", _quorum_minus_one)


def composite_bound_below_its_minimum(patch):
    patch.setattr(group_tree, "check_quorum", _quorum_minus_one)


def terminating_members_count(patch):
    patch.setattr(MemberCounts, "lasting", MemberCounts.placed)


def nominations_never_expire(patch):
    patch.setattr(idle_nominations, "nomination_expiry_times", lambda _: {})


def capacity_is_kept_for_any_gang(patch):
    patch.setattr(kept_capacity, "_has_its_pods", lambda *_: True)
    patch.setattr(kept_capacity, "_can_complete_running_gang", lambda *_: True)


def gang_stays_gated(patch):
    set_gate = requeueing.set_gate_and_order

    def keeping_gate(state, entity, gate, *rest):
        set_gate(state, entity, entity.gate if entity.gate == BELOW_MINIMUM else gate, *rest)

    patch.setattr(requeueing, "set_gate_and_order", keeping_gate)


def _negate_in_order(patch, *places):
    order = Entity.sort_key
    patch.setattr(
        Entity,
        "sort_key",
        lambda self: tuple(-each if at in places else each for at, each in enumerate(order(self))),
    )


def priorities_inverted(patch):
    _negate_in_order(patch, 0)


def youngest_first(patch):
    _negate_in_order(patch, 3, 4)


def _patch_commit_check(patch, check):
    for module in (committing, decision_replayer):
        patch.setattr(module, "is_still_valid", check)


def commit_check_always_passes(patch):
    _patch_commit_check(patch, lambda *_: True)


def commit_check_misses_new_pods(patch):
    def check(decision, event, state):
        return isinstance(event.payload, ev.PodAdded) or commit_check.is_still_valid(decision, event, state)

    _patch_commit_check(patch, check)


def reducer_ignores_node_updates(patch):
    patch.setitem(reducer.REDUCERS, ev.NodeUpdated, lambda *_: None)


def snapshot_drops_attempts(patch):
    columns_of = PodColumns.of

    def without_attempts(pods):
        columns = columns_of(pods)
        columns.attempts = DictionaryColumn.of([0] * len(pods))
        return columns

    patch.setattr(PodColumns, "of", without_attempts)
