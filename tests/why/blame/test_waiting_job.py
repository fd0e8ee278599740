"""A change is blamed for a wait only if the job runs in a twin cluster without that change."""

import re

import pytest

from ganger.changes.listing import list_changes
from ganger.changes.wording import ChangesWording, in_listed_order
from ganger.domain.kube.phrase import Ref
from ganger.testing.manifests import GPU
from ganger.why.question import search_budget, why_job
from support.suite.rounds import SIZE
from support.twins.backlog import Backlog, node, sample

only_in_full = pytest.mark.skipif(SIZE != "full", reason="a further round, for `make test-all`")

CORDONED = node(6, unschedulable=True)


def cluster_queue(nodes):
    quotas = {GPU: str(8 * nodes), "cpu": "100", "memory": "1Ti"}
    resources = [{"name": name, "nominalQuota": amount} for name, amount in quotas.items()]
    group = {"coveredResources": list(quotas), "flavors": [{"name": "h100", "resources": resources}]}
    return sample("kueue", "ClusterQueue", spec={"cohortName": "alone", "resourceGroups": [group]})


def resource_quota(nodes):
    return sample("limits", "ResourceQuota") | {"spec": {"hard": {f"requests.{GPU}": str(8 * nodes)}}}


def blamed(cluster, name):
    answer = why_job(cluster, Ref("Job", "team", name), budget=search_budget(None))
    assert answer.outlook == "waiting"
    assert not answer.would_help_failures
    return [change.text for change in answer.changes or ()]


@pytest.mark.slow(one_in=7)
@pytest.mark.parametrize(
    ("topics", "objects", "change", "running"),
    [
        pytest.param([], [], CORDONED, {"high": 5}, id="a cordon"),
        pytest.param(
            ["kueue"],
            [cluster_queue(20)],
            CORDONED,
            {"high": 5},
            id="a cordon after admission",
            marks=only_in_full,
        ),
        pytest.param(
            ["kueue"],
            [cluster_queue(4)],
            cluster_queue(3),
            {"high": 3},
            id="the quota of a queue",
            marks=only_in_full,
        ),
        pytest.param(
            ["kueue"],
            [cluster_queue(20)],
            cluster_queue(5),
            {"high": 5},
            id="more quota than nodes",
            marks=only_in_full,
        ),
        pytest.param(
            [], [resource_quota(6)], resource_quota(3), {"high": 3}, id="a ResourceQuota", marks=only_in_full
        ),
        pytest.param(
            [], [], sample("nodes", "PriorityClass", value=1), {"high": 3, "low": 3}, id="a PriorityClass"
        ),
        pytest.param(
            ["kueue"],
            [cluster_queue(6)],
            sample("kueue", "WorkloadPriorityClass", value=1),
            {"high": 3, "low": 3},
            id="a priority in Kueue",
        ),
    ],
)
def test_change_is_blamed_only_for_the_jobs_that_run_without_it(
    sqlite_store, topics, objects, change, running
):
    sizes = {"wide": 2, "older": 1, "newer": 1}
    changed = Backlog(sizes, *topics, objects=objects)
    twin = Backlog(sizes, *topics, objects=objects)
    changed.put(change)
    for each in (changed, twin):
        for priority, size in running.items():
            assert each.submit(priority, size, priority).is_running
    assert not changed.submit_all()
    delayed = twin.submit_all()
    assert set() < delayed < set(sizes)
    cluster = changed.recorded_in(sqlite_store)

    listed = list_changes(cluster)

    assert {name for name in sizes if blamed(cluster, name)} == delayed
    hurt = {(Ref.parse(job.job).name, job.harm) for each in listed.operations for job in each.hurt}
    assert hurt == {(name, "waits") for name in delayed}
    assert not listed.any_hurt
    assert not listed.unexamined


def delete_node(backlog):
    backlog.delete(node(6))


def scale_down(backlog):
    backlog.put(node(6, taints=[{"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"}]))
    backlog.delete(node(6))


def replace_node(backlog):
    backlog.put(CORDONED)
    backlog.delete(node(6))
    backlog.put(node(7))


def replace_node_around_a_run(backlog):
    backlog.put(node(7))
    backlog.run_each_once()
    backlog.delete(node(6))


def cordon_before_a_run(backlog):
    backlog.put(CORDONED)
    backlog.run_each_once()


@pytest.mark.parametrize(
    ("operation", "busy_nodes", "expected"),
    [
        (delete_node, 5, ["node n6 was deleted"]),
        (scale_down, 5, []),
        (replace_node, 6, []),
        (replace_node_around_a_run, 6, []),
        (cordon_before_a_run, 5, []),
    ],
)
def test_only_a_loss_since_the_last_start_is_blamed(sqlite_store, operation, busy_nodes, expected):
    backlog = Backlog({"train": 1})
    operation(backlog)
    backlog.submit("holder", busy_nodes)
    backlog.submit_all()
    assert blamed(backlog.recorded_in(sqlite_store), "train") == expected


@pytest.mark.parametrize("earlier", [{}, {"train": 2}], ids=["no run", "another size"])
def test_nothing_is_tried_without_an_equal_start(sqlite_store, earlier):
    backlog = Backlog(earlier)
    backlog.put(CORDONED)
    backlog.submit("holder", 5)
    backlog.submit("train", 1)
    assert blamed(backlog.recorded_in(sqlite_store), "train") == []


def test_wait_is_listed_after_the_other_harms(sqlite_store):
    backlog = Backlog({"train": 1})
    backlog.put(CORDONED)
    backlog.submit("holder", 5)
    backlog.submit_all()
    backlog.delete(sample("nodes", "ServiceAccount", metadata={"name": "runner"}))
    backlog.submit("refused", 1)

    listed = list_changes(backlog.recorded_in(sqlite_store))

    *others, last = in_listed_order(listed.operations)
    assert [each.position > last.position for each in others] == [True]
    assert [(each.job, each.harm) for each in last.hurt] == [("Job/team/train", "waits")]
    assert re.search("team/refused .* n6 .* team/train .*wait", ChangesWording(listed).headline())
