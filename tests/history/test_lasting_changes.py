"""The changes of the last week that are still in effect."""

from unittest.mock import Mock

import pytest

from ganger.domain.events import NotWatched
from ganger.domain.kube.phrase import Ref
from ganger.exporting.retention import prune
from ganger.history.lasting_changes import read_changes
from ganger.history.recent_versions import RecentVersions
from ganger.interpreting.describing.field_changes import changed_fields, undo_field
from ganger.interpreting.findings.changes import SCHEDULER_CONFIGURATION, Blame
from ganger.testing.manifests import configuration, group, node, pod, priority_class
from ganger.why.blame.operations import lasting_changes
from ganger.why.case.case import NO_JOB, Case
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.questions.asking import case_of
from support.running.changing_cluster import DAY_US, ChangingCluster


def read(cluster, stop=lambda: None, namespace=""):
    return lasting_changes(
        Case(cluster, cluster.state, cluster.clock.now(), Ref("Job", namespace, "j")), stop
    )


def values(cluster, **options):
    return [(each.fields[0].before, each.fields[0].after) for each in read(cluster, **options).changes]


def actions(cluster):
    return [(each.action, each.ref.name) for each in read(cluster).changes]


def quota(pods, used=0):
    return {
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": {"name": "limit", "namespace": "lab"},
        "spec": {"hard": {"pods": str(pods)}},
        "status": {"used": {"pods": str(used)}},
    }


def node_with(ready, *taints, **fields):
    made = node(
        "n", taints=[{"key": f"node.kubernetes.io/{key}", "effect": "NoSchedule"} for key in taints], **fields
    )
    made["status"]["conditions"] = [{"type": "Ready", "status": ready}]
    return made


@pytest.mark.parametrize(
    ("limits", "expected"),
    [
        pytest.param([32], [], id="only the usage"),
        pytest.param([16, 8], [("32", "16"), ("16", "8")], id="lowered twice"),
        pytest.param([16, 8, 32], [("8", "32")], id="restored"),
        pytest.param([16, 32, 16], [("32", "16")], id="lowered again"),
        pytest.param([64, 32], [("64", "32")], id="a raise has ended"),
    ],
)
def test_change_that_was_taken_back_is_left_out(sqlite_store, limits, expected):
    record = ChangingCluster(sqlite_store, quota(32))
    for limit in limits:
        record.put(quota(limit, used=1))

    assert values(record.cluster, namespace="lab") == expected
    assert values(record.cluster, namespace="ab") == []


def test_each_field_is_a_change_and_a_taint_belongs_to_its_cordon(sqlite_store):
    record = ChangingCluster(sqlite_store, node_with("True"))
    position = record.put(node_with("True", unschedulable=True, cpu="4"))
    record.put(node_with("True", "unschedulable", unschedulable=True, cpu="4"))

    changes = read(record.cluster).changes

    assert [each.position for each in changes] == [position, position]
    fields = [[field.path[1] for field in each.fields] for each in changes]
    assert sorted(fields) == [["allocatable"], ["unschedulable", "taints"]]


def test_lifted_cordon_and_deleted_quota_leave_no_change(sqlite_store):
    record = ChangingCluster(sqlite_store, node_with("True"))
    record.put(node_with("True", "unschedulable", unschedulable=True), quota(1))
    record.put(node_with("True", "unschedulable"), node_with("True"))
    record.delete(quota(1))

    assert read(record.cluster) == Blame()


def test_undoing_the_last_failure_of_a_flapping_node_makes_it_healthy(sqlite_store):
    record = ChangingCluster(sqlite_store, node_with("True"))
    record.put(node_with("Unknown", "unreachable"), node_with("False", "not-ready"))
    healthy = record.cluster.manifest_at(record.put(node_with("True")))
    failure = record.put(node_with("False"))
    manifest = record.cluster.manifest_at(record.put(node_with("False", "not-ready")))

    (change,) = read(record.cluster).changes
    for field in change.fields:
        undo_field(manifest, field)

    assert change.position == failure
    assert changed_fields("Node", healthy, manifest) == []


def test_deletion_has_the_last_version_and_keeps_the_updates_before_it(sqlite_store):
    record = ChangingCluster(sqlite_store, node("n"))
    record.put(priority_class("high", 1), quota(1), node("n", unschedulable=True))
    record.delete(priority_class("high", 1))
    record.delete(node("n", unschedulable=True))

    assert actions(record.cluster) == [
        ("created", "limit"),
        ("updated", "n"),
        ("deleted", "high"),
        ("deleted", "n"),
    ]
    assert read(record.cluster).changes[-1].manifest["spec"] == {"unschedulable": True}


def test_object_that_was_created_again_is_updated(sqlite_store):
    record = ChangingCluster(sqlite_store, quota(32))
    record.delete(quota(32))
    record.put(quota(16))

    assert values(record.cluster) == [("32", "16")]


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("has_index", [True, False], ids=["with index", "without index"])
def test_old_value_can_be_older_than_the_week(store, has_index):
    record = ChangingCluster(store, node("n", cpu="8"), quota(32))
    record.put(node("n", cpu="4"), quota(16))
    record.wait(7 * DAY_US)
    record.put(node("n", cpu="2"), quota(8))
    if not has_index:
        with store.write_transaction() as connection:
            connection.exec_driver_sql("DROP INDEX ix_events_nodes")

    assert values(record.cluster) == [("4", "2"), ("16", "8")]


def test_question_about_the_past_sees_no_later_change(sqlite_store):
    record = ChangingCluster(sqlite_store, node("n"), quota(32))
    past = record.cluster.state_at(record.put(quota(16)))
    record.put(quota(32), node("n", cpu="1"))

    changes = lasting_changes(Case(record.cluster, past, past.at, NO_JOB), lambda: None).changes

    assert [each.position for each in changes] == [past.position]


def test_prune_is_a_limit_for_a_week(sqlite_store):
    record = ChangingCluster(sqlite_store, node("n", cpu="8"), quota(32))
    record.put(node("n", cpu="4"), quota(16))
    first_kept = record.put(node("n", cpu="2"), quota(8))

    prune(record.cluster, first_kept - 1)

    assert values(record.cluster) == [("4", "2"), ("16", "8")]
    assert read(record.cluster).limits == ("the log has no events before 2026-01-01T00:02:00Z",)
    record.wait(8 * DAY_US)
    assert read(record.cluster) == Blame()


@pytest.mark.parametrize(
    ("kind", "lost", "is_limit"), [("nodes", True, True), ("nodes", False, False), ("events", True, False)]
)
def test_gap_is_a_limit_if_it_has_lost_lasting_changes(sqlite_store, kind, lost, is_limit):
    record = ChangingCluster(sqlite_store, node("n"))
    since = record.clock.now()
    record.wait(DAY_US)
    gap = NotWatched(cause="stopped", kinds=(kind,), lost=lost, since=since, until=record.clock.now())
    record.cluster.append_observed([gap])

    clause = "the record has a gap from 2026-01-01T00:01:00Z to 2026-01-02T00:01:00Z"
    assert read(record.cluster).limits == ((clause,) if is_limit else ())


def test_simulated_cluster_has_changes_of_a_minimum_and_of_the_configuration(sqlite_store):
    cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock(DAY_US))
    cluster.apply([group("g", 2)])
    cluster.apply([group("g", 3)], actor="user:ada")
    cluster.configure(configuration(podMaxBackoffSeconds=20))

    assert values(cluster) == [(2, 3), (10, 20)]
    assert [(each.kind, each.writer) for each in read(cluster).changes] == [
        ("PodGroup", "ada"),
        (SCHEDULER_CONFIGURATION, None),
    ]


def test_configuration_at_a_prune_is_found_without_the_manifests_of_pods(sqlite_store, monkeypatch):
    cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock(DAY_US))
    cluster.configure(configuration(podMaxBackoffSeconds=20))
    cluster.apply([pod("p")])
    cluster.configure(configuration(podMaxBackoffSeconds=30))
    prune(cluster, cluster.position - 1)
    manifest = cluster.state.pods["default/p"].manifest
    scan = Mock(wraps=cluster.log.scan_positions)
    monkeypatch.setattr(cluster.log, "scan_positions", scan)

    assert values(cluster) == [(20, 30)]
    assert all(manifest not in call.args[0] for call in scan.call_args_list)


def test_events_of_pods_are_not_read(sqlite_store):
    record = ChangingCluster(sqlite_store, node("n"))
    record.put(node("n", cpu="4"))
    without_pods, with_pods = Mock(), Mock()

    def read_all_objects(stop):
        week = RecentVersions(record.cluster.log, record.cluster.state, record.clock.now(), stop)
        read_changes(week, namespace=None)
        read_changes(week, namespace="")

    read_all_objects(without_pods)
    record.put(*(pod(f"p{number}", node="n") for number in range(5)))
    read_all_objects(with_pods)

    assert with_pods.call_count == without_pods.call_count > 0


def test_dump_is_not_read():
    with case_of([node("n"), quota(1), pod("p")], "Pod/default/p") as case:
        assert read(case.cluster, stop=pytest.fail) == Blame()
