"""Remedies for one gang while other gangs wait too: compared with brute force, and on a busy cluster."""

from itertools import combinations, count

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from ganger.counterfactuals.cordons import remove_cordon
from ganger.counterfactuals.deletions import search_job_deletions
from ganger.counterfactuals.goal import start_goal_for
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.counterfactuals.trials import minimal_subset, smallest_sufficient_number
from ganger.domain.state.snapshots.codec import copy_state
from ganger.interpreting.findings.edits import ChangeObject, DeleteObject, PutObject
from ganger.store.engine import open_store
from ganger.store.log_reader import LogReader
from ganger.trial.trial import Trial
from support.objects.build import group, node, pod
from support.questions.remedies import changes_on
from support.running.binding_world import BindingWorld
from support.running.live_cluster import Live
from support.suite.rounds import rounds

WANTED = ("PodGroup", "default/wanted")
_streams = count()


@pytest.fixture(scope="module")
def store(tmp_path_factory):
    opened = open_store(str(tmp_path_factory.mktemp("gangs") / "ganger.db"), create=True, durable=False)
    yield opened
    opened.close()


def gang(name, size, gpu=8, **spec):
    return [group(name, size), *(pod(f"{name}-{n}", group=name, gpu=gpu, **spec) for n in range(size))]


def trial_after(store, *batches):
    live = Live(store, f"c{next(_streams)}")
    for batch in filter(None, batches):
        live.apply(*batch).settle().wait(1)
    return Trial(live.cluster, copy_state(live.cluster.state), live.clock.now())


def offered(trial, **options):
    found = changes_on(trial, *WANTED, SearchBudget(), **options)
    assert not found.is_incomplete
    return {each.kind.json_name: each for each in found.changes}


def helps(trial, edits):
    changed = trial.fork()
    changed.edit(edits)
    return changed.run(start_goal_for(trial.state, *WANTED), SearchBudget()) is not None


def fewest_that_help(trial, edits):
    subsets = (each for size in range(len(edits)) for each in combinations(edits, size + 1))
    return next((len(each) for each in subsets if helps(trial, each)), None)


def with_minimum(minimum):
    return ChangeObject(
        *WANTED, lambda made: made["spec"]["schedulingPolicy"]["gang"].update(minCount=minimum)
    )


@settings(max_examples=rounds(15, full=100), deadline=None, suppress_health_check=list(HealthCheck))
@given(
    uses=st.lists(st.sampled_from(["free", "cordoned", "notebook", "full"]), min_size=1, max_size=5),
    rivals=st.lists(st.tuples(st.integers(1, 4), st.sampled_from([4, 8])), max_size=2),
    size=st.integers(1, 4),
    gpu=st.sampled_from([4, 8]),
)
@example(uses=["free", "cordoned", "cordoned"], rivals=[(3, 8)], size=2, gpu=8)
@example(uses=["free", "notebook", "notebook"], rivals=[(3, 8)], size=2, gpu=8)
@example(uses=["full"], rivals=[(2, 8)], size=2, gpu=8)
def test_offered_remedies_are_complete_and_minimal_by_brute_force(store, uses, rivals, size, gpu):
    nodes = [node(f"n{n}", gpu=8, unschedulable=use == "cordoned") for n, use in enumerate(uses)]
    held = {n: {"notebook": 1, "full": 8}[use] for n, use in enumerate(uses) if use in ("notebook", "full")}
    running = [pod(f"p{n}", gpu=amount, node=f"n{n}") for n, amount in held.items()]
    ahead = (gang(f"rival{n}", *each) for n, each in enumerate(rivals))
    trial = trial_after(store, nodes + running, *ahead, gang("wanted", size, gpu))
    found = offered(trial)
    if trial.state.bound_pods_below(*WANTED):
        assert not found
        return

    cordons = [
        ChangeObject("Node", f"n{n}", remove_cordon) for n, use in enumerate(uses) if use == "cordoned"
    ]
    uncordoned = len(found["uncordon"].subjects) if "uncordon" in found else None
    assert uncordoned == fewest_that_help(trial, cordons)

    new = [PutObject(node(f"new{n}", gpu=8)) for n in range(12)]
    assert int(found["addNodes"].after) == next(n for n in range(1, 13) if helps(trial, new[:n]))

    minimum = next((str(n) for n in range(size - 1, 0, -1) if helps(trial, [with_minimum(n)])), None)
    assert (found["lowerMinimum"].after if "lowerMinimum" in found else None) == minimum

    if "delete" not in found:
        assert fewest_that_help(trial, [DeleteObject("Pod", f"default/p{n}") for n in held]) is None
    elif all(subject.startswith("Pod/") for subject in found["delete"].subjects):
        assert fewest_that_help(trial, found["delete"].edits) == len(found["delete"].edits)


@given(st.integers(0, 20), st.integers(1, 24), st.integers(0, 24))
def test_smallest_sufficient_number_is_found_from_any_initial_guess(most, needed, guess):
    assert smallest_sufficient_number(most, lambda number: number >= needed, guess) == (
        needed if needed <= most else None
    )


@given(st.lists(st.integers(1, 8), max_size=20), st.integers(1, 60), st.integers(0, 20))
def test_minimal_subset_is_sufficient_and_has_no_redundant_item(sizes, needed, guess):
    def is_enough(chosen):
        return sum(sizes[each] for each in chosen) >= needed

    kept = minimal_subset(range(len(sizes)), is_enough, guess)
    assert is_enough(kept) == (sum(sizes) >= needed)
    assert not any(is_enough(set(kept) - {each}) for each in kept)


def daemon(name, on, **spec):
    made = pod(name, node=on, labels={"app": "agent"}, **spec)
    owner = {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "agent", "uid": "u", "controller": True}
    made["metadata"]["ownerReferences"] = [owner]
    return made


def test_busy_cluster_gets_four_remedies_within_20_trials(store, monkeypatch):
    names = [f"n{n:02}" for n in range(90)]
    running = [
        *(node(name, gpu=8, unschedulable=name in names[78:82]) for name in names),
        *(daemon(f"agent-{name}", name) for name in names),
        *(pod(f"log-{name}", node=name) for name in names),
        *(pod(f"busy-{name}", node=name, gpu=8) for name in names[:74]),
        *(pod(f"notebook-{name}", node=name, gpu=1) for name in names[74:78]),
    ]
    trial = trial_after(store, running, gang("larger", 20), gang("wanted", 12))
    forks, fork = [], Trial.fork
    monkeypatch.setattr(Trial, "fork", lambda self: forks.append(self) or fork(self))
    found = offered(trial)
    assert list(found) == ["uncordon", "addNodes", "lowerMinimum", "delete"]
    assert (found["addNodes"].after, found["lowerMinimum"].after) == ("4", "8")
    assert found["uncordon"].subjects == tuple(f"Node/{name}" for name in names[78:82])
    assert found["delete"].subjects == tuple(f"Pod/default/notebook-{name}" for name in names[74:78])
    assert len(forks) <= 20


@pytest.mark.parametrize("is_daemon", [True, False])
def test_new_node_frees_a_host_port_unless_a_daemon_set_has_it(store, is_daemon):
    holder = daemon("agent", "n1") if is_daemon else pod("agent", node="n1")
    wanted = gang("wanted", 1)
    for each in (holder, wanted[-1]):
        each["spec"]["containers"][0]["ports"] = [{"containerPort": 9400, "hostPort": 9400}]
    trial = trial_after(store, [node("n1", gpu=8), holder], wanted)
    assert ("addNodes" in offered(trial)) is not is_daemon


def test_no_remedy_deletes_daemon_set_pod(store):
    trial = trial_after(store, [node("n1", gpu=8), daemon("agent", "n1", gpu=1)], gang("wanted", 1))
    assert helps(trial, [DeleteObject("Pod", "default/agent")])
    assert "delete" not in offered(trial)


@pytest.mark.parametrize(
    ("selector", "is_offered"),
    [
        pytest.param({"pool": "a"}, False, id="only that of the queue"),
        pytest.param({"pool": "a", "disk": "ssd"}, False, id="that of the queue is in the way too"),
        pytest.param({"zone": "z", "disk": "ssd"}, True, id="only its own is in the way"),
    ],
)
def test_no_remedy_drops_node_selector_added_by_queue(store, selector, is_offered):
    nodes = [node("n1", gpu=8, labels={"pool": "b", "zone": "z"})]
    trial = trial_after(store, nodes, gang("wanted", 1, nodeSelector=selector))
    assert ("dropConstraint" in offered(trial, imposed={("pool", "a"), ("zone", "z")})) is is_offered


def test_long_queue_of_rivals_changes_neither_remedies_nor_trial_count(store, monkeypatch):
    full = [each for n in range(8) for each in (node(f"n{n}", gpu=8), pod(f"busy{n}", gpu=8, node=f"n{n}"))]
    line = [each for n in range(70) for each in gang(f"rival{n}", 2)]
    trial = trial_after(store, full, line, gang("wanted", 2))
    forks, fork = [], Trial.fork
    monkeypatch.setattr(Trial, "fork", lambda self: forks.append(self) or fork(self))
    found = offered(trial)
    assert (list(found), found["addNodes"].after) == (["addNodes", "delete", "raisePriority"], "2")
    assert len(forks) <= 16


def test_delete_remedy_finds_75_victims_within_four_trials(store, monkeypatch):
    full = [node(f"n{n}", gpu=8) for n in range(10)]
    full += [pod(f"busy{n}", gpu=1, node=f"n{n // 8}") for n in range(80)]
    trial = trial_after(store, full, gang("wanted", 75, gpu=1))
    forks, fork = [], Trial.fork
    monkeypatch.setattr(Trial, "fork", lambda self: forks.append(self) or fork(self))
    assert len(offered(trial, only=[search_job_deletions])["delete"].subjects) == 75
    assert len(forks) <= 4


def test_label_gang_gets_priority_remedy_when_ganger_schedules(store):
    world = BindingWorld(LogReader(store, "scheduled"), {"a": 1, "b": 1})
    for name in ("running", "wanted"):
        world.add_gang(name, 2)
        world.run()
    trial = Trial(world.cluster, copy_state(world.state), world.clock.now())
    found = changes_on(trial, "PodGroup", "ns/wanted", SearchBudget()).changes
    assert {each.kind.json_name for each in found} == {"addNodes", "delete", "raisePriority"}
