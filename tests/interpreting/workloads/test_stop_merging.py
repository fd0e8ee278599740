"""Which signs are one stop, several stops, or no stop. Times are in seconds."""

import pytest

from ganger.domain.kube.times import SECOND
from ganger.interpreting.findings.stops import StopCause, StopSign
from ganger.interpreting.workloads.lives.pod_life import PodLife
from ganger.interpreting.workloads.stops.merging import merge_signs

PREEMPTED = "preemptedByScheduler"
FAILED = "containerFailed"


def sign(at, cause, **fields):
    return StopSign(at=at * SECOND, cause=StopCause(cause), **fields)


def exited(at, count=1):
    return sign(at, FAILED, container="main", count=count)


def run(name, bound, ended=None, *signs, **fields):
    return PodLife(
        key=name,
        node=f"node-{name}",
        bound=bound * SECOND,
        ended=ended and ended * SECOND,
        signs=signs,
        **fields,
    )


def hit(name, bound, at, cause, **fields):
    return run(name, bound, at, sign(at, cause), **fields)


CASES = {
    "an autoscaler cordons and evicts": (
        [run("a", 1, 90, sign(90, "evicted"), sign(91, "scaledDown"), was_cordoned=True)],
        [],
        ["scaledDown"],
    ),
    "a drain": ([hit("a", 1, 90, "evicted", was_cordoned=True)], [], ["drained"]),
    "a probe and its exit code": (
        [run("a", 1, None, sign(90, "probeFailed", container="main"), exited(120))],
        [],
        ["probeFailed"],
    ),
    "restarts in place": ([run("a", 1, None, exited(90), exited(90), exited(95, 2))], [], [FAILED, FAILED]),
    "two victims": ([hit("a", 1, 90, PREEMPTED), hit("b", 1, 93, PREEMPTED)], [], [PREEMPTED]),
    "a restart between two victims": (
        [hit("a", 1, 90, PREEMPTED), run("c", 91), hit("b", 1, 93, PREEMPTED)],
        [],
        [PREEMPTED, PREEMPTED],
    ),
    "the last peer times out": (
        [hit("a", 1, 90, "nodeLost"), run("b", 1, 690, exited(690))],
        [],
        ["nodeLost"],
    ),
    "independent Pods": (
        [hit("a", 1, 90, FAILED), hit("b", 1, 300, FAILED), run("c", 1)],
        [],
        [FAILED, FAILED],
    ),
    "an operator reacts": ([run("a", 1, 90, exited(90))], [sign(90, "restartedByOperator")], [FAILED]),
    "a queue evicts a job without Pods": ([], [sign(90, "evictedByQueue")], []),
    "a preemption that never came": ([run("a", 1, None, sign(90, PREEMPTED))], [sign(90, PREEMPTED)], []),
    "a drain after success": ([hit("a", 1, 90, "evicted", has_succeeded=True)], [], []),
}


@pytest.mark.parametrize(("runs", "job_signs", "causes"), CASES.values(), ids=CASES)
def test_signs_merge_into_stops(runs, job_signs, causes):
    merged = merge_signs(runs, job_signs, is_complete=True)
    assert [stop.cause for stop in merged.stops] == causes
    assert not merged.undated


@pytest.mark.parametrize("lost", ["a", "ab"], ids=["one node", "two nodes"])
@pytest.mark.parametrize("has_independent_pod", [False, True])
@pytest.mark.parametrize("exit_at", [61, 120, 240, 241, 600])
def test_pods_on_lost_nodes_do_not_run_on_until_their_deletion(lost, has_independent_pod, exit_at):
    """The nodes are lost at 1,000, and their Pods are deleted 300 seconds later, as by default."""
    runs = [hit(name, 1, 1_300, "nodeLost", was_deleted=True, node_lost=1_000 * SECOND) for name in lost]
    runs.append(run("peer", 1, 1_000 + exit_at, exited(1_000 + exit_at)))
    if has_independent_pod:
        runs.append(run("independent", 1))
    causes = [stop.cause for stop in merge_signs(runs, is_complete=True).stops]
    assert causes == (["nodeLost", FAILED] if has_independent_pod else ["nodeLost"])


def test_the_counters_of_members_do_not_add_up():
    merged = merge_signs([run("a", 1, None, exited(90, 5)), run("b", 1, None, exited(91, 4))])
    assert [stop.ran_for for stop in merged.stops] == [None]
    assert merged.undated == ((FAILED, 4),)


def test_a_suspension_is_no_running_time():
    (stop,) = merge_signs([run("a", 1, 50), hit("b", 80, 90, PREEMPTED)], is_complete=True).stops
    assert stop.ran_for == 10 * SECOND
