"""The policy `gpu` without one of its rules. The judges must notice each of these."""

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain import reducer
from ganger.domain.scheduling.gpu import candidates, contenders, holds, kept_capacity, policy
from ganger.domain.state.gpu import job_records, timeouts, vacancies, waits


def no_node_is_avoided(patch: pytest.MonkeyPatch) -> None:
    patch.setitem(reducer.REDUCERS, ev.NodeRefused, lambda *_: None)


def a_failed_gang_keeps_no_capacity(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(kept_capacity, "will_replace_lost_pod", lambda *_: False)


def no_pod_is_stuck(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(timeouts, "new_stuck_events", lambda *_: [])
    patch.setattr(timeouts, "next_stuck_time", lambda _: None)


def no_preemption_pauses(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(policy, "apply_preemption_pause", lambda _state, _entity, found, _now: found)


def namespaces_take_no_turns(patch: pytest.MonkeyPatch) -> None:
    for module in (candidates, contenders, holds):
        patch.setattr(
            module,
            "hold_order_key",
            lambda _, each: (-each.priority, not each.is_short, each.timestamp, each.arrival),
        )


def no_gang_holds_nodes(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(policy, "next_hold_decision", lambda *_: None)


def no_capacity_is_kept_in_a_backoff(patch: pytest.MonkeyPatch) -> None:
    for module in (kept_capacity, vacancies):
        patch.setattr(module, "job_controller_backoff_us", lambda _: 0)


def a_job_loses_its_place(patch: pytest.MonkeyPatch) -> None:
    """The capacity of a gang is still kept during its backoff, but not while its new Pods wait."""
    patch.setattr(
        kept_capacity, "return_window_end", lambda record: record and record.lost_us and record.lost_us + 1
    )
    patch.setattr(job_records, "_match_new_pod_to_lost_pod", lambda *_: None)
    patch.setattr(waits, "carried_over_wait", lambda *_: 0)


def a_binding_pays_for_an_eviction(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(
        job_records, "replace", lambda record, **new: replace(record, **new | {"pause": None, "unpaid": None})
    )


MUTATIONS: dict[str, Callable[[pytest.MonkeyPatch], None]] = {
    each.__name__: each
    for each in (
        no_node_is_avoided,
        a_failed_gang_keeps_no_capacity,
        no_pod_is_stuck,
        no_preemption_pauses,
        namespaces_take_no_turns,
        no_gang_holds_nodes,
        no_capacity_is_kept_in_a_backoff,
        a_job_loses_its_place,
        a_binding_pays_for_an_eviction,
    )
}
