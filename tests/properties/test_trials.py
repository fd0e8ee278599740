"""A Trial, with its shared Pods, comes to what a plain run on a full copy comes to."""

from itertools import count
from unittest.mock import patch

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.counterfactuals.goal import start_goal_for
from ganger.counterfactuals.search_budget import BudgetExhausted, SearchBudget
from ganger.domain.devices.cel.selector import compile_selector
from ganger.domain.devices.cel.view import device_view
from ganger.domain.reducer import fold
from ganger.domain.state.snapshots.codec import copy_state, encode_state
from ganger.domain.state.state import State
from ganger.history.lookup.jobs import all_jobs
from ganger.interpreting.findings.edits import DeleteObject, PutObject
from ganger.store.engine import open_store
from ganger.trial.trial import Trial, budget_interrupts_cel
from support.objects.build import group, node, pod
from support.objects.strategies import priority_class
from support.running.live_cluster import Live
from support.suite.rounds import rounds

_streams = count()
_RACK = {"schedulingConstraints": {"topology": [{"key": "rack"}]}}
_CLASSES = st.sampled_from(["low", "low", "high"])


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    opened = open_store(str(tmp_path_factory.mktemp("trials") / "ganger.db"), create=True, durable=False)
    yield opened
    opened.close()


def a_node(number, **fields):
    return node(f"n{number}", gpu=4, labels={"rack": f"r{number % 2}"}, **fields)


@st.composite
def gangs(draw, name):
    sizes = draw(st.lists(st.sampled_from([2, 4, 4]), min_size=1, max_size=4))
    rank = {"priorityClassName": draw(_CLASSES)}
    minimum = draw(st.integers(max(len(sizes) - 1, 1), len(sizes)))
    members = [pod(f"{name}-{at}", gpu=size, group=name, **rank) for at, size in enumerate(sizes)]
    return [group(name, minimum, **rank, **draw(st.sampled_from([{}, {}, _RACK]))), *members]


def busy_cluster(store, draw):
    """Pods run, some were refused, and others were not tried yet. The gang `wanted` came last."""
    live = Live(store, f"c{next(_streams)}").apply(priority_class("low", 1), priority_class("high", 9))
    live.apply(*(a_node(number, unschedulable=number > 2) for number in range(5)))
    for number in range(4):
        live.apply(pod(f"p{number}", gpu=draw(st.integers(1, 4)), priorityClassName=draw(_CLASSES)))
    for number in range(draw(st.integers(1, 4))):
        if draw(st.booleans()):
            live.wait(1)
        live.apply(*draw(gangs(f"g{number}")))
    return live.apply(*draw(gangs("wanted")))


def trial_outcome(live, edits):
    trial = Trial(live.cluster, live.cluster.state, live.clock.now()).fork()
    goal = start_goal_for(trial.state, "PodGroup", "default/wanted")
    trial.edit(edits)
    evicted = trial.run(goal, SearchBudget())
    return evicted, trial.now, {key: (each.node, each.nominated) for key, each in trial.state.pods.items()}


@pytest.mark.slow
@settings(max_examples=rounds(30, full=600), deadline=None)
@given(st.data())
def test_trial_on_forked_state_has_same_outcome_as_on_a_full_copy(store, data):
    live = busy_cluster(store, data.draw)
    singles = [key for key, each in live.cluster.state.pods.items() if each.group is None]
    possible = [
        *(PutObject(a_node(number)) for number in range(3, 8)),
        *(DeleteObject("Pod", key) for key in singles),
    ]
    edits = data.draw(st.lists(st.sampled_from(possible), unique_by=id, max_size=4))
    before = encode_state(live.cluster.state)
    cheap = trial_outcome(live, edits)
    assert encode_state(live.cluster.state) == before
    with patch.object(State, "fork", copy_state):
        assert trial_outcome(live, edits) == cheap


@pytest.mark.slow
@settings(max_examples=rounds(6, full=150), deadline=None)
@given(st.data(), st.booleans())
def test_state_fork_and_its_origin_do_not_affect_each_other(store, data, share_pods):
    live = busy_cluster(store, data.draw).apply(a_node(3)).delete("Node/n0").settle()
    events = [live.cluster.event(position) for position in range(1, live.position + 1)]
    half = data.draw(st.integers(0, len(events)))
    origin = fold(State(), events[:half])
    then = encode_state(origin)
    early, late = origin.fork(share_pods=share_pods), origin.fork(share_pods=share_pods)
    for state in (early, origin, late):
        assert encode_state(state) == then
        assert encode_state(fold(state, events[half:])) == encode_state(live.cluster.state)


def readings_of(cluster, subjects):
    log, last = cluster.log, cluster.log.head().position
    return (
        [each.payload for each in cluster.read_events(0)],
        {position: each.payload for position, each in cluster.events_at(range(1, last + 1)).items()},
        [[each.position for each in log.history(name, newest_first=True)] for name in subjects],
        [each.position for each in log.events_of_type("PodAdded", after=9)],
        log.position_at(cluster.state.at),
        encode_state(cluster.state_at(last - 1)),
        all_jobs(cluster, cluster.state, None),
    )


@pytest.mark.slow
@settings(max_examples=rounds(3, full=100), deadline=None)
@given(st.data())
def test_copy_of_a_copy_reads_like_a_stored_log_with_the_same_events(store, data):
    live = busy_cluster(store, data.draw)
    first = Trial(live.cluster, copy_state(live.cluster.state), live.clock.now())
    first.edit([DeleteObject("Pod", "default/wanted-0"), PutObject(pod("new"))])
    second = Trial(first.cluster, first.state, first.now)
    second.edit(map(PutObject, data.draw(gangs("later"))))
    stored = Live(store, f"c{next(_streams)}")
    for event in live.cluster.read_events(0):
        stored.clock.advance_to(event.at)
        stored.cluster.append([event.payload], actor=event.actor)
    stored.cluster.append([*first.payloads, *second.payloads], actor="user")
    live.apply(pod("only-in-the-real-log"), pod("new"))

    subjects = {
        *live.cluster.log.subjects_with_prefix("Pod"),
        *stored.cluster.log.subjects_with_prefix("Pod"),
    }
    assert readings_of(second.cluster, subjects) == readings_of(stored.cluster, subjects)


def test_trial_spends_no_search_budget_on_other_waiting_gangs(store):
    live = Live(store, "queued").apply(a_node(0))
    for name, size in [*((f"g{number}", 2) for number in range(20)), ("wanted", 1)]:
        live.apply(group(name, size), *(pod(f"{name}-{at}", gpu=4, group=name) for at in range(size)))
    trial = Trial(live.cluster, live.cluster.state, live.clock.now())
    assert trial.run(start_goal_for(trial.state, "PodGroup", "default/wanted"), SearchBudget(1)) == ()
    assert trial.state.queue.next_entity_to_try(trial.now).name == "PodGroup/default/g0"


def test_expired_search_budget_interrupts_device_selector_evaluation():
    selector, device = compile_selector('device.driver == "late.example"'), device_view("late.example", {})
    with pytest.raises(BudgetExhausted), budget_interrupts_cel(SearchBudget(stop=lambda: True)):
        selector.matches(device)
    assert selector.matches(device)
