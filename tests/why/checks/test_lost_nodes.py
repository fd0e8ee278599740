"""A Pod keeps the phase Running when its node is lost, since no kubelet is left to change that."""

import pytest
from msgspec.structs import replace

from ganger.advising.unread_objects import deleted_nodes_with_pods
from ganger.domain.kube.phrase import Ref
from ganger.store.log_reader import LogReader
from ganger.testing.manifests import node, pod
from ganger.why.question import why_job
from ganger.why.waiting.overview import unstarted_jobs
from support.failing_cluster.kubelets import Fault
from support.questions.asking import answer
from support.running.observed import added, observed
from support.running.staged_failures import StagedFailures

RUNNING = pod("p", gpu=1, node="n1") | {"status": {"phase": "Running"}}


def tainted(key):
    taint = {"key": f"node.kubernetes.io/{key}", "effect": "NoSchedule"}
    return node("n1", gpu=8) | {"spec": {"taints": [taint]}}


@pytest.mark.parametrize("code", ["nodeNotReady", "nodeGone"])
def test_a_gang_with_a_member_on_a_lost_node_has_not_started(sqlite_store, code):
    staged = StagedFailures(LogReader(sqlite_store, "real"), 2).submit("red/train", 2).run(10)
    world = staged.world
    if code == "nodeGone":
        world.server.remove("Node", "n1")
        world.settle()
    else:
        staged.break_node("n1", Fault.DIES)
    told = why_job(world.cluster, Ref.parse("Job/red/train"))
    assert (told.started, told.job.bound, told.job.running) == (False, 2, 1)
    assert told.findings[0].code == f"startup.{code}"
    assert "node n1" in told.findings[0].text
    listed = unstarted_jobs(world.cluster, world.state, world.state.at, None)
    assert [each.code for each in listed] == [f"startup.{code}"]


def test_a_member_on_a_deleted_node_counts_as_one_lost_member(sqlite_store):
    staged = StagedFailures(LogReader(sqlite_store, "real"), 3).submit("red/train", 2).run(10)
    staged.world.server.remove("Node", "n1")
    staged.world.settle()
    told = why_job(staged.world.cluster, Ref.parse("Job/red/train"))
    (kept,) = (each.summary for each in told.findings if each.code == "scheduling.roomKept")
    assert "on n2 is reserved for a lost member" in kept


@pytest.mark.parametrize(
    ("nodes", "code"),
    [
        pytest.param([tainted("unreachable")], "startup.nodeNotReady", id="unreachable"),
        pytest.param([node("n0")], None, id="the file may lack some Nodes"),
        pytest.param([tainted("not-ready")], None, id="its kubelet still reports"),
        pytest.param([], None, id="no Node was read"),
    ],
)
def test_running_pod_in_a_dump_counts_as_started_unless_node_is_unreachable(nodes, code):
    told = answer([*nodes, RUNNING], "Pod/default/p")
    assert told.started is (code is None)
    assert code is None or told.findings[0].code == code


def test_missing_node_counts_as_gone_only_if_objects_were_listed_from_server(tmp_path):
    with observed(tmp_path, added(node("n0"), RUNNING)) as cluster:
        state = cluster.state.fork()
        state.observed = replace(state.observed, source="objects")
        assert deleted_nodes_with_pods(cluster, state) == set()
        state.listed = {("Job.batch", "")}
        assert deleted_nodes_with_pods(cluster, state) == {"n1"}


def test_a_node_that_a_recording_has_never_seen_is_not_gone(tmp_path):
    with observed(tmp_path, added(node("n0"), RUNNING)) as cluster:
        assert why_job(cluster, Ref.parse("Pod/default/p")).started
