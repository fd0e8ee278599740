"""The machine of `test_reducer_determinism.py` finds planted faults, and its runs bind, reject and evict."""

import time

import pytest
from hypothesis import Phase, settings
from hypothesis.stateful import run_state_machine_as_test

from ganger.domain import events as ev
from ganger.domain.reducer import REDUCERS
from support.objects.wrong_rules import terminating_members_count
from test_reducer_determinism import ReducerMachine

SETTINGS = settings(
    ReducerMachine.TestCase.settings,
    derandomize=True,
    database=None,
    phases=[Phase.generate],
    report_multiple_bugs=False,
)
REAL = dict(REDUCERS)


def read_the_clock(state, added, position, at):
    """Give a new Pod the time of the fold, and not that of its event."""
    REAL[ev.PodAdded](state, added, position, at)
    state.pods[added.key].created_us = time.monotonic_ns()


def remember_what_no_snapshot_has(state, attempt, position, at):
    """Lengthen the backoff by a count that a restored State begins anew."""
    REAL[ev.GroupAttempted](state, attempt, position, at)
    state.attempts_so_far = getattr(state, "attempts_so_far", 0) + 1
    entity = state.queue.entities[attempt.entity]
    entity.due_us += state.attempts_so_far
    state.queue.put(entity)


def forget_the_queue(state, deleted, position, at):
    """Delete a Pod, and leave its gang's entry in the queue as it was."""
    state.remove_pod(state.pods[deleted.key])
    del state.pods[deleted.key]


def ignore_the_event(state, payload, position, at):
    """Keep a group's old minCount."""


@pytest.mark.parametrize(
    ("event_type", "faulty_reducer", "invariant"),
    [
        (ev.PodAdded, read_the_clock, "folding_again_gives_the_same_bytes"),
        (ev.GroupAttempted, remember_what_no_snapshot_has, "folding_again_gives_the_same_bytes"),
        (ev.PodDeleted, forget_the_queue, "the_queue_equals_the_model"),
        (ev.PodGroupUpdated, ignore_the_event, "quorums_equal_the_model"),
    ],
    ids=["clock", "state outside the snapshot", "stale queue", "stale quorum"],
)
def test_an_invariant_finds_the_planted_fault(event_type, faulty_reducer, invariant, monkeypatch):
    monkeypatch.setitem(REDUCERS, event_type, faulty_reducer)

    # `queue_of` raises a ValueError for an entry without Pods.
    with pytest.raises((AssertionError, ValueError)) as raised:
        run_state_machine_as_test(ReducerMachine, settings=SETTINGS)

    assert invariant in [frame.name for frame in raised.traceback]


def test_an_invariant_finds_a_gang_that_starts_beside_its_terminating_pods(monkeypatch):
    terminating_members_count(monkeypatch)

    with pytest.raises(AssertionError) as raised:
        run_state_machine_as_test(ReducerMachine, settings=SETTINGS)

    assert raised.traceback[-1].name == "started_gangs_are_whole"


def test_most_runs_bind_a_gang_reject_one_and_evict_a_pod():
    runs = []

    class Recording(ReducerMachine):
        def teardown(self):
            payloads = [event.payload for event in self.cluster.events]
            outcomes = {each.outcome for each in payloads if isinstance(each, ev.GroupAttempted)}
            has_evicted = any(isinstance(each, ev.PodEvicted) for each in payloads)
            runs.append((self.policy, has_evicted and outcomes >= {"scheduled", "unschedulable"}))

    run_state_machine_as_test(Recording, settings=settings(SETTINGS, max_examples=20, stateful_step_count=5))

    policies = [policy for policy, has_all in runs if has_all]
    assert len(policies) > len(runs) / 2
    assert set(policies) == {"kube-scheduler", "gpu"}
