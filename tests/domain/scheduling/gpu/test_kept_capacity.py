"""Rules 5 and 8 of the policy gpu: capacity for members that are expected, and one rack."""

import msgspec
import pytest

from ganger.domain import events as ev
from ganger.domain.state.stored_manifests import FOLLOWERS, PREFERRED_TOPOLOGY, REQUIRED_TOPOLOGY
from ganger.interpreting.workloads.jobs.job_kind import read_job_kind
from ganger.interpreting.workloads.jobs.readers.declared import JobKindReader
from ganger.interpreting.workloads.jobs.summaries import parse_and_summarize_job
from ganger.testing.manifests import group, node, pod
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes
from support.objects.own_kinds import ELASTIC_KIND, elastic_job
from support.objects.services import observe


def running_gang(count=2, **settings):
    return (
        GpuCluster(*nodes(count), **settings).submit(job("g", 8, 2)).run(1).submit(job("other", 8, runs=600))
    )


def successor(name="g-2"):
    return [pod(name, gpu=8, group="g")]


def test_capacity_of_failed_member_is_kept_for_its_replacement():
    cluster = running_gang().end("g-1").run(119)
    assert (cluster.held(), cluster.node_of("other")) == ({"g": ("n1",)}, None)
    assert (cluster.submit(successor()).nodes_of("g"), cluster.held()) == (["n0", "n1"], {})
    assert cluster.state.gpu.vacancies == {}


def test_capacity_kept_for_failed_member_is_released_after_timeout():
    assert running_gang().end("g-1").run(120).node_of("other") == "n1"


def test_higher_priority_pod_takes_capacity_kept_for_failed_member():
    assert running_gang().end("g-1").submit(job("vip", 8, **HIGH)).node_of("vip") == "n1"


def test_no_capacity_is_kept_for_member_that_succeeded():
    assert running_gang().end("g-1", "Succeeded").node_of("other") == "n1"


def test_no_capacity_is_kept_when_remaining_members_are_terminating():
    cluster = running_gang().end("g-1")
    cluster.delete("Pod", "default/g-0", grace=600)
    assert cluster.run(0).node_of("other") == "n1"


def test_no_capacity_is_kept_when_pod_group_is_being_deleted():
    cluster = running_gang().end("g-1")
    cluster.delete("PodGroup", "default/g")
    assert cluster.state.groups["default/g"].deletion is not None
    assert (cluster.run(0).nodes_of("g"), cluster.node_of("other")) == (["n0"], "n1")


@pytest.mark.parametrize(
    ("metadata", "taken"), [({}, None), ({"deletionTimestamp": "2026-01-01T00:00:00Z"}, "n1")]
)
def test_no_capacity_is_kept_when_job_has_deletion_timestamp(metadata, taken):
    cluster = GpuCluster(*nodes(2)).submit(job("g", 8, 2, labels={"batch.kubernetes.io/job-name": "web"}))
    cluster.submit(job("other", 8, runs=600)).end("g-1")
    observe(cluster, "Job", {"parallelism": 2}, **metadata)
    assert cluster.run(0).node_of("other") == taken


def _ended(condition):
    return {"status": {"conditions": [{"type": condition, "status": "True"}]}}


@pytest.mark.parametrize(
    ("changed", "is_kept"),
    [({}, True), (_ended("SuccessCriteriaMet"), False), (_ended("FailureTarget"), False)],
)
def test_capacity_of_fully_failed_gang_is_kept_unless_its_job_ended(changed, is_kept):
    cluster = GpuCluster(*nodes(2)).submit(job("g", 8, 2, labels={"batch.kubernetes.io/job-name": "web"}))
    observe(cluster, "Job", {"parallelism": 2}, **changed)
    cluster.submit(job("other", 8, runs=600)).end("g-0").end("g-1")
    assert (cluster.run(0).node_of("other") is None) == is_kept


@pytest.mark.parametrize(("suspend", "is_kept"), [(False, True), (True, False)])
def test_capacity_of_failed_gang_is_kept_for_unsuspended_custom_job_kind(suspend, is_kept):
    cluster = GpuCluster(*nodes(2)).submit(job("g", 8, 2, labels={"example.com/job": "wren"}))
    reader = JobKindReader(read_job_kind(ELASTIC_KIND))
    body = parse_and_summarize_job(reader, msgspec.json.encode(elastic_job("wren", 2, suspend=suspend))).body
    cluster.append(
        ev.ObjectObserved(key="default/wren", kind=reader.declared.name, object=msgspec.Raw(body), uid="u")
    )
    cluster.submit(job("other", 8, runs=600)).end("g-0").end("g-1")
    assert (cluster.run(0).node_of("other") is None) == is_kept


def test_no_capacity_is_kept_if_replacement_came_before_member_ended():
    cluster = GpuCluster(*nodes(3)).submit(job("g", 8, 2))
    cluster.delete("Pod", "default/g-1", grace=10)
    assert cluster.submit(successor()).submit(job("other", 8)).run(10).node_of("other") == "n1"


def test_deleting_node_of_member_reserves_another_for_its_replacement():
    cluster = running_gang(3).submit(job("next", 1))
    cluster.delete("Node", "n1")
    assert cluster.run(0).held() == {"g": ("n2",)}
    cluster.delete("Pod", "default/g-1", grace=0)
    cluster.submit(successor()).run(600)
    assert (cluster.nodes_of("g"), cluster.node_of("next")) == (["n0", "n2"], None)


def test_other_gang_cannot_hold_node_kept_for_failed_member():
    cluster = running_gang(3, holdAfter="1s", holdFactor=0).submit(job("big", 8)).run(5)
    assert cluster.end("g-1").held() == {"g": ("n1",), "big": ("n2",)}
    assert cluster.submit(successor()).nodes_of("g") == ["n0", "n1"]


def submit_leader(cluster, count, **term):
    followers = [{"leader": "g-0", "count": count, "topologyKey": "rack", **term}]
    return cluster.add(group("g", count + 1, **{FOLLOWERS: followers})).submit(successor("g-0"))


def test_leader_binds_in_rack_that_fits_followers_and_reserves_nodes():
    cluster = submit_leader(GpuCluster(*nodes(6, per_rack=3)).submit(job("a", 1)), 2)
    assert (cluster.nodes_of("g"), cluster.held()) == (["n3"], {"g": ("n4", "n5")})
    assert cluster.submit(job("three", 8, 3)).nodes_of("three") == []
    cluster.submit(*([pod(f"g-{n}", gpu=8, group="g", nodeSelector={"rack": "r1"})] for n in (1, 2)))
    assert (cluster.nodes_of("g"), cluster.held()) == (["n3", "n4", "n5"], {})


def test_a_leader_waits_until_its_followers_would_fit():
    cluster = submit_leader(GpuCluster(*nodes(3, per_rack=3)).submit(job("a", 1, runs=60)), 2)
    assert (cluster.nodes_of("g"), cluster.state.pods["default/g-0"].condition.reason) == (
        [],
        "Unschedulable",
    )
    assert cluster.told(ev.GroupAttempted)[-1].groups[0].topology_key == "rack"
    assert cluster.run(60).nodes_of("g") == ["n0"]


def test_capacity_for_followers_is_reserved_by_their_own_pod_spec():
    cluster = GpuCluster(*nodes(1, per_rack=1), node("plain", labels={"rack": "r0"}))
    assert submit_leader(cluster, 1, spec=pod("x", cpu=1000)["spec"]).held() == {"g": ("plain",)}


def test_under_kube_scheduler_a_leader_waits_for_its_gang():
    assert submit_leader(GpuCluster(*nodes(3, per_rack=3), policy="kube-scheduler"), 2).nodes_of("g") == []


@pytest.mark.parametrize(
    ("annotation", "pods", "expected"),
    [
        (REQUIRED_TOPOLOGY, 2, ["n2", "n3"]),
        (PREFERRED_TOPOLOGY, 2, ["n2", "n3"]),
        (REQUIRED_TOPOLOGY, 3, []),
        (PREFERRED_TOPOLOGY, 3, ["n1", "n2", "n3"]),
    ],
)
def test_gang_fits_one_rack_or_spans_racks_only_if_rack_is_preferred(annotation, pods, expected):
    cluster = GpuCluster(*nodes(4, per_rack=2)).submit(job("a", 1))
    assert cluster.submit(job("g", 8, pods, annotations={annotation: "rack"})).nodes_of("g") == expected
