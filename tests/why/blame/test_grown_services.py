"""Services that came or grew, with and without their objects in the log."""

import pytest

from ganger.history.recent_versions import RecentVersions
from ganger.testing.manifests import node, pod
from ganger.why.blame.grown_services import growths_of_services
from ganger.why.case.case import NO_JOB, Case
from support.running.changing_cluster import DAY_US, ChangingCluster


def growths(record):
    changes = [each for each in all_growths(record, of_all=False) if each.pods]
    return [
        (each.position, each.pods_before, [key.rpartition("-")[2] for key in each.pods]) for each in changes
    ]


def owned_pod(kind, owner, suffix, **fields):
    made = pod(f"{owner}-{suffix}", **fields)
    made["metadata"]["ownerReferences"] = [
        {"apiVersion": "apps/v1", "kind": kind, "name": owner, "uid": owner, "controller": True}
    ]
    return made


def replica(suffix, version="v1", service="web"):
    return owned_pod(
        "ReplicaSet", f"{service}-{version}", suffix, node="n1", labels={"pod-template-hash": version}
    )


def daemon(suffix, node_name):
    return owned_pod("DaemonSet", "agent", suffix, node=node_name)


def deployment(replicas):
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "namespace": "default"},
        "spec": {"replicas": replicas, "template": {"spec": pod("template")["spec"]}},
    }


@pytest.fixture(params=[True, False], ids=["with its object", "only Pods"])
def scaled_to(request):
    return lambda replicas: [deployment(replicas)] if request.param else []


def test_each_growth_counts_as_far_as_it_lasts(sqlite_store, scaled_to):
    record = ChangingCluster(sqlite_store, node("n1"))
    came = record.put(*scaled_to(1), replica("a"))
    grew = record.put(*scaled_to(4), *map(replica, "bcd"))
    record.put(*scaled_to(3))
    record.delete(replica("d"))

    assert growths(record) == [(came, 0, ["a"]), (grew, 1, ["b", "c"])]


@pytest.mark.parametrize("days", [0, 8])
def test_rollout_and_replaced_pod_are_no_growth(sqlite_store, scaled_to, days):
    record = ChangingCluster(sqlite_store, node("n1"), *scaled_to(2), replica("a"), replica("b"))
    record.wait(days * DAY_US)
    record.put(replica("c", "v2"))
    record.delete(replica("a"))
    record.put(replica("b") | {"status": {"phase": "Failed"}})
    record.put(replica("d", "v2"))

    assert growths(record) == []


def test_growth_outlasts_a_rollout(sqlite_store, scaled_to):
    namesake = replica("x", service="web-api")
    record = ChangingCluster(sqlite_store, node("n1"), *scaled_to(1), replica("a"), namesake)
    record.delete(namesake)
    grew = record.put(*scaled_to(2), replica("b"))
    for old, new in ("ac", "bd"):
        record.put(replica(new, "v2"))
        record.delete(replica(old))

    assert growths(record) == [(grew, 1, ["d"])]


def test_growth_is_not_dated_by_the_surge_of_an_earlier_rollout(sqlite_store, scaled_to):
    record = ChangingCluster(sqlite_store, node("n1"), *scaled_to(1), replica("a"))
    record.put(replica("b", "v2"))
    record.delete(replica("a"))
    record.wait(DAY_US)
    grew = record.put(*scaled_to(2), replica("c", "v2"))

    assert growths(record) == [(grew, 1, ["c"])]


def test_new_daemon_set_is_one_growth_also_on_later_nodes(sqlite_store):
    record = ChangingCluster(sqlite_store, node("n1"))
    came = record.put(daemon("a", "n1"))
    record.put(node("n2"), daemon("b", "n2"))

    assert growths(record) == [(came, 0, ["a", "b"])]


def test_old_daemon_set_grows_only_onto_an_old_node(sqlite_store):
    record = ChangingCluster(sqlite_store, node("n1"), node("n2"), daemon("a", "n1"))
    record.delete(daemon("a", "n1"))
    record.put(daemon("b", "n1"), node("n3"), daemon("c", "n3"))
    grew = record.put(daemon("d", "n2"))

    assert growths(record) == [(grew, 2, ["d"])]


def test_pod_without_an_owner_counts_if_it_is_new_and_never_ends(sqlite_store):
    record = ChangingCluster(sqlite_store, node("n1"), pod("again", node="n1"))
    record.delete(pod("again", node="n1"))
    record.put(pod("again", node="n1"), pod("batch", node="n1", restartPolicy="Never"), pod("pending"))
    came = record.put(pod("notebook-a", node="n1"))

    assert growths(record) == [(came, 0, ["a"])]


def enlargements(record):
    return [
        (each.position, each.fields[0].before, each.fields[0].after, len(each.pods), bool(each.taken_back))
        for each in all_growths(record)
        if each.enlarges_pods
    ]


def all_growths(record, *, of_all=True):
    case = Case(record.cluster, record.cluster.state, record.clock.now(), NO_JOB)
    week = RecentVersions(case.cluster.log, case.state, case.now, lambda: None)
    return growths_of_services(case, week, of_all=of_all)


def sized(manifest, cpu):
    spec = manifest["spec"].get("template", manifest)["spec"]
    spec["containers"][0]["resources"] = {"requests": {"cpu": str(cpu)}}
    return manifest


def roll_out(record, old, new, cpu):
    """Replace the only Pod of the service, and return the position of the new Pod."""
    position = record.put(sized(replica("a", new), cpu))
    record.delete(record.cluster.manifest_at(record.cluster.state.pods[f"default/web-{old}-a"].manifest))
    return position


def test_larger_pods_are_dated_by_the_edit_and_outlast_a_rollout(sqlite_store):
    record = ChangingCluster(sqlite_store, node("n1"), sized(deployment(1), 1), sized(replica("a"), 1))
    edited = record.put(sized(deployment(1), 6))
    roll_out(record, "v1", "v2", 6)
    roll_out(record, "v2", "v3", 6)

    assert enlargements(record) == [(edited, "1", "6", 1, False)]


def test_request_that_a_webhook_adds_is_not_put_on_an_earlier_edit(sqlite_store):
    record = ChangingCluster(sqlite_store, node("n1"), sized(deployment(1), 1), sized(replica("a"), 1))
    edited = record.put(sized(deployment(1), 2))
    roll_out(record, "v1", "v2", 2)
    injected = roll_out(record, "v2", "v3", 3)

    assert enlargements(record) == [(edited, "1", "2", 1, False), (injected, "2", "3", 1, False)]


def test_rollback_takes_an_enlargement_back(sqlite_store):
    record = ChangingCluster(sqlite_store, node("n1"), sized(replica("a"), 1))
    grew = roll_out(record, "v1", "v2", 6)
    roll_out(record, "v2", "v3", 1)

    assert enlargements(record) == [(grew, "1", "6", 0, True)]
    assert growths(record) == []


@pytest.mark.parametrize(("days", "is_named"), [(6, True), (8, False)])
def test_resize_in_place_counts_for_a_week(sqlite_store, days, is_named):
    record = ChangingCluster(sqlite_store, node("n1"), sized(deployment(1), 1), sized(replica("a"), 1))
    grew = record.put(sized(replica("a"), 6))
    record.wait(days * DAY_US)

    assert enlargements(record) == [(grew, "1", "6", 1, False)] * is_named


def test_worker_is_not_a_larger_head(sqlite_store):
    def member(suffix, cpu):
        return sized(owned_pod("Serving", "llm", suffix, node="n1"), cpu)

    record = ChangingCluster(sqlite_store, node("n1"), member("head-bcdfg", 1))
    record.delete(member("head-bcdfg", 1))
    record.put(member("head-hjklm", 1), member("worker-bcdfg", 8))

    assert enlargements(record) == []


@pytest.mark.parametrize("is_deleted", [False, True])
def test_growth_that_was_taken_back_is_listed_but_no_candidate(sqlite_store, is_deleted):
    record = ChangingCluster(sqlite_store, node("n1"), deployment(0))
    grew = record.put(deployment(3))
    (record.delete if is_deleted else record.put)(deployment(0))

    (growth,) = all_growths(record)
    assert (growth.position, growth.pods_after, growth.taken_back) == (grew, 3, record.clock.now())
    assert growths(record) == []
