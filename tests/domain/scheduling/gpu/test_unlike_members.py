"""The members of a gang are not alike: some belong to its minimum, whichever others would fit."""

import pytest

from ganger.domain import events as ev
from ganger.domain.kube.messages import NEEDED_MEMBER
from ganger.testing.manifests import node
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes

INDEX = "batch.kubernetes.io/job-completion-index"


def with_head(head_gpus, worker_gpus, *, minimum, workers=3, **spec):
    """A gang whose last Pod, `ray-N`, is the only Pod of its template."""
    made = job("ray", worker_gpus, workers + 1, minimum=minimum, foreign=True, **spec)
    made[-1] = job("ray", head_gpus, workers + 1, labels={"role": "head"}, **spec)[-1]
    return made


@pytest.mark.parametrize(("policy", "started"), [("gpu", 0), ("kube-scheduler", 3)])
def test_workers_do_not_start_without_their_head(policy, started):
    cluster = GpuCluster(*nodes(3), policy=policy).submit(with_head(16, 8, minimum=2))
    assert len(cluster.nodes_of("ray")) == started


def test_failed_attempt_cites_required_member_and_gang_starts_once_it_fits():
    cluster = GpuCluster(*nodes(3)).submit(with_head(16, 8, minimum=2))
    assert NEEDED_MEMBER in str(cluster.told(ev.GroupAttempted)[-1])
    assert len(cluster.submit([node("large", cpu="64", gpu=16)]).nodes_of("ray")) == 4


def test_the_head_gets_a_node_before_the_workers_above_the_minimum():
    cluster = GpuCluster(*nodes(2)).submit(with_head(4, 8, minimum=2))
    assert cluster.node_of("ray-3") is not None
    assert len(cluster.nodes_of("ray")) == 2


def test_index_zero_gets_a_node_although_it_was_created_last():
    gang, *members = job("train", 8, 3, minimum=2)
    for index, member in zip((2, 1, 0), members, strict=True):
        member["metadata"]["labels"] = {INDEX: str(index)}
    assert GpuCluster(*nodes(2)).submit([gang, *members]).node_of("train-2") is not None


def test_the_head_is_not_evicted_as_a_spare_member():
    cluster = GpuCluster(*nodes(4)).submit(with_head(5, 8, minimum=2))
    (victim,) = cluster.submit(job("vip", 8, **HIGH)).evicted()
    assert victim != "ray-3"


def test_a_gang_that_must_lose_its_head_is_evicted_whole():
    cluster = GpuCluster(*nodes(3), node("large", cpu="64", gpu=16)).submit(with_head(16, 8, minimum=2))
    assert cluster.submit(job("vip", 16, **HIGH)).evicted() == [f"ray-{number}" for number in range(4)]


@pytest.mark.parametrize(("policy", "nodes_of_gang"), [("gpu", ["n2", "n3"]), ("kube-scheduler", [])])
def test_gpu_policy_treats_affinity_among_members_as_required_topology(policy, nodes_of_gang):
    term = {"labelSelector": {"matchLabels": {"app": "train"}}, "topologyKey": "rack"}
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    cluster = GpuCluster(*nodes(4, per_rack=2), policy=policy).submit(job("other", 8, node="n1"))
    cluster.submit(job("train", 8, 2, labels={"app": "train"}, affinity=affinity))
    assert cluster.nodes_of("train") == nodes_of_gang
