"""A test's cluster runs for a time, and writes its log."""

from datetime import timedelta

import pytest

import ganger
from ganger.domain.kube.times import SECOND
from ganger.testing import ClusterMachine, MemoryCluster, budget, group, node, pod, priority_class
from support.objects.claiming import CLASSES, claim_volumes, disk_claim
from support.paths import REPO
from tests.cli.conftest import folder, memory_cluster
from tests.cli.conftest import ganger as command

__all__ = ["command", "folder", "memory_cluster"]


def short(name, seconds):
    return pod(name, gpu=1, restartPolicy="Never", annotations={"ganger.dev/run-seconds": str(seconds)})


def phase(cluster, name):
    return cluster.stored("Pod", name)["status"]["phase"]


@pytest.fixture(params=["memory", "machine"])
def cluster(request):
    return MemoryCluster() if request.param == "memory" else ClusterMachine().cluster


def test_run_does_what_is_due_up_to_its_last_moment(cluster):
    cluster.apply([node("n", gpu=1), short("a", 60), short("b", 60)])
    began = cluster.now
    assert (phase(cluster.run(59.5), "a"), phase(cluster, "b")) == ("Running", "Pending")
    assert (phase(cluster.run(0.5), "a"), phase(cluster, "b")) == ("Succeeded", "Running")
    assert phase(cluster.run(timedelta(days=1)), "b") == "Succeeded"
    assert cluster.now - began == (60 + 86400) * SECOND
    assert cluster.events[-1].at - began == 120 * SECOND


def test_a_run_in_memory_has_the_events_and_times_of_a_worker():
    def play(cluster):
        cluster.apply([node("n", gpu=1), node("gone"), priority_class("high", 9), short("low", 500)])
        cluster.apply([pod("orphan", node="gone"), group("leaf", 1, parent="absent"), pod("p", group="leaf")])
        cluster.apply(budget("b", labels={"app": "none"}, minAvailable=1))
        cluster.run(10).delete("Node", "gone")
        cluster.apply(pod("urgent", gpu=1, priorityClassName="high"))
        return sorted((each.at, each.type) for each in cluster.run(1000).events)

    assert play(MemoryCluster()) == play(ClusterMachine().cluster)


def test_a_binding_times_out_at_its_time(cluster):
    cluster.apply([CLASSES, node("n"), disk_claim("data", "never"), pod("p", volumes=claim_volumes("data"))])
    began = cluster.now
    failures = [each.at for each in cluster.run(1000).events if each.type == "BindingFailed"]
    assert failures == [began + 600 * SECOND]


@pytest.mark.parametrize("seconds", [-1, timedelta(seconds=-1), float("nan"), float("inf"), "5m", None])
def test_a_wrong_duration_is_refused(cluster, seconds):
    began = cluster.now
    for let_pass in (cluster.run, cluster.wait):
        with pytest.raises(ganger.GangerError, match="must be a number or a timedelta"):
            let_pass(seconds)
    assert cluster.now == began


@pytest.mark.parametrize("name", ["log.jsonl", "log.jsonl.zst"])
def test_an_export_opens_and_replaces_that_of_an_earlier_test(cluster, tmp_path, name):
    path = cluster.export(tmp_path / name)
    assert ganger.read_events(path) == []
    cluster.apply([node("n"), pod("p", gpu=1)])
    cluster.wait(0.25).settle().export(str(path))
    assert path.read_bytes().startswith(b"{") == (name == "log.jsonl")
    with ganger.open(path) as opened:
        assert opened.replay().same
        assert [each.to_dict() for each in opened.events] == [each.to_dict() for each in cluster.events]
        assert opened.why("p") == cluster.why("p")


@pytest.mark.parametrize("words", ["replay", "why p -f", "history pod/p -f", "report -f", "log import"])
def test_the_commands_read_an_export(command, tmp_path, words):
    path = MemoryCluster(node("n", gpu=1), short("p", 60)).run(30).export(tmp_path / "log.jsonl")
    assert command(*words.split(), str(path)).code == 0


@pytest.mark.parametrize(
    "content",
    [b"notes\n", b"SQLite format 3\0", (REPO / "examples/incidents/too-few-gpus.jsonl").read_bytes()],
    ids=["text", "store", "incident"],
)
def test_an_export_replaces_no_other_file(tmp_path, content):
    (path := tmp_path / "file").write_bytes(content)
    with pytest.raises(ganger.GangerError, match="another name"):
        MemoryCluster(node("n")).export(path)
    assert path.read_bytes() == content


@pytest.mark.parametrize("name", ["", "missing/log.jsonl"])
def test_an_export_names_a_path_that_it_cannot_write(tmp_path, name):
    with pytest.raises(ganger.GangerError, match=str(tmp_path / name)):
        MemoryCluster().export(tmp_path / name)
