"""The outlook while nodes are cordoned and replaced, and the scheduler's last message is about older ones."""

import pytest

import ganger
from ganger.domain.kube.times import SECOND
from ganger.why.waiting.overview import unstarted_jobs_overview
from support.objects.build import group, node, pod
from support.running.advising import Advising, bound, refused
from support.running.live_cluster import Live

NO_GPU = "0/2 nodes are available: 2 Insufficient nvidia.com/gpu."
CORDONED = "0/2 nodes are available: 2 node(s) were unschedulable."
MINUTE = 60 * SECOND
OLD = [node(name, gpu=8) for name in ("n1", "n2")]


def cordoned(nodes):
    return [each | {"spec": {"unschedulable": True}} for each in nodes]


@pytest.fixture(params=["pod/p", "podgroup/p"])
def name(request):
    return request.param


def job(name, gpu, message=None):
    is_gang = name.startswith("podgroup")
    pods = [pod(each, gpu=gpu, group="p") for each in "ab"] if is_gang else [pod("p", gpu=gpu)]
    return [*[group("p", 2)] * is_gang, *(refused(each, message) if message else each for each in pods)]


def standing(live, path, name):
    """Return the code and the outlook of `why`. `why -A` must have the same."""
    with ganger.open(path) as cluster:
        answer = cluster.why(name, deadline=0)
    (row,) = unstarted_jobs_overview(live.cluster, None, None).items
    assert (row.code, row.outlook) == (answer.findings[0].code, answer.outlook)
    return row.code, row.outlook


def test_job_is_stuck_as_soon_as_all_nodes_are_cordoned(sqlite_store, sqlite_path, name):
    holders = [bound(pod(f"on-{each}", gpu=8, restartPolicy="Never"), each) for each in ("n1", "n2")]
    record = Advising(sqlite_store, *OLD, *(each | {"status": {"phase": "Running"}} for each in holders))
    record.see(*job(name, 8, NO_GPU))
    assert standing(record, sqlite_path, name) == ("scheduling.resources", "waiting")

    record.see(*cordoned(OLD), after_us=MINUTE)

    assert standing(record, sqlite_path, name) == ("scheduling.cordons", "stuck")


def test_job_that_is_too_large_stands_the_same_while_nodes_are_replaced(sqlite_store, sqlite_path, name):
    record, new = Advising(sqlite_store, *OLD), [node(each, gpu=8) for each in ("n3", "n4")]
    starting = [each | {"spec": {"taints": [{"key": "starting", "effect": "NoSchedule"}]}} for each in new]
    steps = [
        job(name, 16, NO_GPU),
        cordoned(OLD),
        job(name, 16, CORDONED),
        OLD,
        None,
        job(name, 16, "no nodes available to schedule pods"),
        starting,
        job(name, 16, "0/2 nodes are available: 2 node(s) had untolerated taint(s)."),
        new,
    ]
    found = []
    for objects in steps:
        record.see(*objects or (), after_us=MINUTE)
        if objects is None:
            record.write({"type": "DELETED", "object": each} for each in OLD)
        found.append(standing(record, sqlite_path, name))

    assert found == [("scheduling.resources", "stuck")] * len(steps)


def test_scheduler_may_see_a_cordon_before_the_recorder(sqlite_store, sqlite_path, name):
    record = Advising(sqlite_store, *OLD)
    record.see(*job(name, 16, CORDONED))
    record.see(*cordoned(OLD))
    record.see(*cordoned([node("n3", gpu=8)]), after_us=MINUTE)

    assert standing(record, sqlite_path, name) == ("scheduling.resources", "stuck")


def test_message_that_was_never_true_of_the_nodes_leaves_the_outlook_open(sqlite_store, sqlite_path, name):
    record = Advising(sqlite_store, *OLD)
    record.see(*job(name, 16, CORDONED))

    assert standing(record, sqlite_path, name) == ("scheduling.resources", "unknown")


def test_job_is_stuck_in_a_simulated_cluster_without_nodes(sqlite_store, sqlite_path, name):
    live = Live(sqlite_store).apply(*job(name, 8)).wait(60)

    assert standing(live, sqlite_path, name) == ("scheduling.resources", "stuck")
