"""The history and the page of a job show its setbacks under the policy gpu."""

import pytest

from ganger.domain.events import HoldPaused
from ganger.domain.kube.times import SECOND
from ganger.store.log_reader import LogReader
from support.commands.cli_world import open_new_store
from support.failing_cluster.kubelets import Fault
from support.running.api_world import Api
from support.running.staged_failures import StagedFailures


def stage_stuck_pod(log):
    return StagedFailures(log, 2).submit("red/train", 2).break_node("n1", Fault.DIES).run(330)


def stage_kubelet_rejection(log):
    return StagedFailures(log, 2).submit("blue/b").break_node("n1", Fault.REJECTS).submit("red/train").run(40)


def stage_denied_binding(log):
    return StagedFailures(log, 2).break_node("n1", Fault.DENIED).submit("red/train", 2).run(20)


def stage_refilled_node(log):
    cluster = StagedFailures(log, 2).break_node("n0", Fault.REFILLED)
    return cluster.submit("red/train", 2, priority=10).run(140)


def stage_paused_hold(log):
    cluster = StagedFailures(log, 2).submit("blue/b").submit("red/train", 2)
    cluster.world.commit([HoldPaused(entity="PodGroup/red/train", until=cluster.objects.now + 60 * SECOND)])
    return cluster


@pytest.mark.slow(one_in=5, ci_one_in=3)
@pytest.mark.parametrize(
    ("stage", "words"),
    [
        (stage_stuck_pod, "is stuck in Terminating on n1: the node is unreachable"),
        (
            stage_kubelet_rejection,
            "was rejected by the kubelet of n1 (UnexpectedAdmissionError); its job now avoids that node",
        ),
        (stage_denied_binding, "may not be bound to n1"),
        (stage_refilled_node, "its preemption is paused until 2026-01-01T00:0"),
        (stage_paused_hold, "it reserves no nodes until 2026-01-01T00:01:00Z"),
    ],
)
def test_history_describes_each_setback_and_the_job_page_loads(ganger, folder, stage, words):
    store = open_new_store(folder / "ganger.db")
    try:
        stage(LogReader(store, "default"))
        for more in ((), ("--story",)):
            said = ganger("history", "job/train", "-n", "red", *more)
            assert (said.code, words in " ".join(said.out.split())) == (0, True)
            assert "of type NodeRefused" not in said.out
        assert Api(store).client.get("/ui/namespaces/red/jobs/train").status_code == 200
    finally:
        store.close()
