"""`ganger.open`, `MemoryCluster` and a machine's cluster have the same members, and give the same answers."""

import copy
import subprocess
import sys
import tempfile
from functools import partial

import pytest
from hypothesis import Phase, assume, example, given, settings
from hypothesis import strategies as st

import ganger
from ganger.domain.kube.kinds import POD
from ganger.store.files.archive import export_log
from ganger.testing import ClusterMachine, MemoryCluster, group, memory_clusters, node, perform, pod
from ganger.testing.actions import Apply, Delete
from ganger.testing.failures import FOLDER_VARIABLE, save_log_to_file
from ganger.testing.lines import as_replay_source
from support.suite.rounds import rounds


def gang(name, size, gpus):
    return (group(name, 2), *(pod(f"{name}-{index}", gpu=gpus, group=name) for index in range(size)))


WITHOUT_SHRINKING = (Phase.explicit, Phase.generate)
"""An example takes a second, so shrinking would take many minutes."""

TOO_LARGE = (node("n0", gpu=8), *gang("g", 2, 8))

CHANGES = st.one_of(
    st.builds(gang, st.sampled_from("hk"), st.integers(1, 3), st.sampled_from([2, 8])).map(Apply),
    st.tuples(
        st.builds(node, st.sampled_from(["n0", "n1"]), gpu=st.just(8), unschedulable=st.booleans())
    ).map(Apply),
    st.builds(Delete, st.just("Pod"), st.sampled_from(["default/g-0", "default/h-0"])),
    st.just(Delete("Node", "n0")),
)

QUESTIONS = {
    "why": lambda cluster, name: cluster.why(name),
    "why in the past": lambda cluster, name: cluster.why(name, at=5, level=2),
    "history": lambda cluster, name: cluster.history(name),
    "story": lambda cluster, name: cluster.story(name),
    "rejections": lambda cluster, _: cluster.rejections(explain=True),
    "periods": lambda cluster, _: cluster.periods(),
    "report": lambda cluster, _: cluster.report(by="job"),
    "changes": lambda cluster, _: cluster.changes(all=True),
    "whatif": lambda cluster, _: cluster.whatif(node("new", gpu=8), at=4).jobs,
    "reproduce": lambda cluster, name: cluster.reproduce(name).dump,
    "replay": lambda cluster, _: cluster.replay(),
    "steps": lambda cluster, name: cluster.steps(name, since=2),
    "events": lambda cluster, _: [
        (each.position, each.at, each.actor, each.payload) for each in cluster.events
    ],
    "state": lambda cluster, _: cluster.state,
}


def event_types(cluster):
    return [type(each.payload).__name__ for each in cluster.events]


def answer_or_error(ask, cluster, name):
    try:
        return ask(cluster, name)
    except ganger.GangerError as error:
        return str(error)


@pytest.fixture(params=["memory", "machine"])
def cluster(request):
    return MemoryCluster() if request.param == "memory" else ClusterMachine().cluster


@pytest.mark.slow
@settings(max_examples=rounds(2, full=50), phases=WITHOUT_SHRINKING)
@given(st.lists(CHANGES, max_size=5))
@example([Apply((node("n1", gpu=8),)), Apply(gang("h", 2, 8)), Delete("Pod", "default/g-0")])
def test_the_three_clusters_give_equal_answers_for_equal_histories(tmp_path_factory, changes):
    memory = MemoryCluster()
    stored = ClusterMachine().cluster
    for cluster in (memory, stored):
        for change in (Apply(TOO_LARGE), *changes, Apply(gang("last", 2, 16))):
            perform(change, cluster.wait(60))
            cluster.settle()
    assert sorted(event_types(memory)) == sorted(event_types(stored))
    assume(event_types(memory) == event_types(stored))  # a worker's kubelets can act between two decisions
    path = tmp_path_factory.mktemp("log") / "log.jsonl"
    with path.open("wb") as file:
        export_log(stored.log, file)
    with ganger.open(path) as opened:
        for question, ask in QUESTIONS.items():
            name = "last" if question == "reproduce" else "podgroup/g"
            if question == "reproduce" and not memory.state.node_records:
                ask = partial(answer_or_error, ask)  # a dump cannot show that a cluster has no nodes
            assert ask(memory, name) == ask(stored, name) == ask(opened, name), question


@pytest.mark.slow
@settings(max_examples=rounds(2, full=50), phases=WITHOUT_SHRINKING)
@given(memory_clusters(min_size=5, max_size=15))
def test_any_cluster_in_memory_answers_as_its_saved_log(tmp_path_factory, memory):
    memory.apply([pod("last", gpu=64)])  # a file's clock stands at its last event
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(FOLDER_VARIABLE, str(tmp_path_factory.mktemp("log")))
        path = save_log_to_file(as_replay_source(memory))
    name = next(iter(memory.state.queue.entities), "last")
    with ganger.open(path) as opened:
        for question, ask in QUESTIONS.items():
            assert answer_or_error(ask, memory, name) == answer_or_error(ask, opened, name), question


@pytest.mark.parametrize("name", ["PodGroup/default/g", "podgroup/g", "g"])
def test_why_has_findings_for_each_form_of_a_name(cluster, name):
    cluster.apply(TOO_LARGE)
    assert cluster.settle().why(name=name, deadline=0).findings[0].code == "scheduling.resources"


def test_each_question_sees_the_newest_events_and_has_its_own_notes(cluster):
    cluster.apply([pod("trainer")])
    assert not cluster.settle().why("train", level=0).placed
    assert list(cluster.notes) == ["train is pod/default/trainer"]
    cluster.apply([node("n")])
    assert cluster.settle().why("pod/trainer", level=0).placed
    assert not cluster.notes


def test_an_empty_cluster_answers(cluster):
    assert cluster.events == []
    assert cluster.replay().same
    with pytest.raises(ganger.GangerError, match="not found"):
        cluster.why("pod/a")


def test_delete_takes_a_kind_and_a_key(cluster):
    assert [each.change for each in cluster.apply([node("n"), pod("a")])] == ["created", "created"]
    assert cluster.settle().delete(kind="Pod", key="default/a", grace=0).change == "deleted"
    assert cluster.stored("Pod", "default/a") is None
    with pytest.raises(ganger.GangerError, match="not found"):
        cluster.delete("Pod", "default/a")
    with pytest.raises(TypeError, match="key"):
        cluster.delete("Pod")


def test_settle_deletes_the_pods_of_a_deleted_node(cluster):
    cluster.apply([node("n"), pod("a")])
    cluster.settle().delete("Node", "n")
    deleted_at = cluster.now
    assert cluster.settle().stored("Pod", "default/a") is None
    assert (cluster.events[-1].actor, cluster.now - deleted_at) == ("podgc", 40_000_000)


def test_the_released_forms_of_calls_still_work():
    assert not MemoryCluster(pod("a")).why(subject="Pod/default/a").placed
    stored = ClusterMachine().cluster
    stored.apply([pod("a"), pod("b")])
    assert [each.key for each in stored.delete([(POD, "default/a")], grace=0)] == ["default/a"]
    assert [each.key for each in stored.delete(targets=[(POD, "default/b")])] == ["default/b"]


def test_a_question_leaves_no_trace(monkeypatch, tmp_path, capfd):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    memory = MemoryCluster(*TOO_LARGE).settle()
    before = copy.deepcopy(memory.state)
    assert memory.whatif(add_nodes={"n0": 1}).jobs[0].effect == "starts"
    assert memory.state == before
    assert list(tmp_path.iterdir()) == []
    assert tuple(capfd.readouterr()) == ("", "")


@pytest.mark.slow
def test_a_cluster_in_memory_imports_no_store_and_no_checks_until_it_is_asked():
    program = "import sys, ganger.testing as t; t.MemoryCluster(t.pod('a')).settle(); print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    assert not {"sqlalchemy", "click", "ganger.why.question"} & set(done.stdout.split())
