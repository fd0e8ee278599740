"""The members of a gang are tried by priority. Source: kube-scheduler, PodGroupMemberPodsOrderingFunc."""

import pytest

from ganger.domain import events as ev
from ganger.testing.manifests import group, pod
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes

pytestmark = pytest.mark.parametrize("policy", ["kube-scheduler", "gpu"])


def alpha_group(minimum):
    return group("g", minimum) | {"apiVersion": "scheduling.k8s.io/v1alpha2"}


def foreign_group(minimum):
    return job("g", 8, 3, minimum=minimum, foreign=True)[0]


each_kind_of_group = pytest.mark.parametrize("make_group", [alpha_group, foreign_group])


@each_kind_of_group
@pytest.mark.parametrize("gpus", [8, 1])
def test_later_member_of_higher_priority_gets_the_only_node(policy, make_group, gpus):
    members = [pod("a", gpu=8, group="g"), pod("b", gpu=gpus, group="g", **HIGH)]
    cluster = GpuCluster(*nodes(1), policy=policy).submit([make_group(1), *members])
    assert (cluster.node_of("a"), cluster.node_of("b")) == (None, "n0")


def test_priority_comes_before_the_number_of_failed_attempts(policy):
    cluster = GpuCluster(policy=policy).submit([alpha_group(1), pod("a", gpu=8, group="g")])
    cluster.submit([pod("b", gpu=8, group="g", **HIGH)], nodes(1)).run(20)
    assert (cluster.node_of("a"), cluster.node_of("b")) == (None, "n0")


@each_kind_of_group
@pytest.mark.parametrize(
    ("launcher_spec", "worker_spec", "expected"),
    [
        pytest.param(HIGH, {}, ["launcher", "worker-0", "worker-1"], id="higher"),
        pytest.param({}, HIGH, ["worker-0", "worker-1", "launcher"], id="lower"),
    ],
)
def test_launcher_of_another_priority_starts_with_its_workers(
    policy, make_group, launcher_spec, worker_spec, expected
):
    members = [
        pod("worker-0", gpu=8, group="g", **worker_spec),
        pod("launcher", cpu=1000, group="g", **launcher_spec),
        pod("worker-1", gpu=8, group="g", **worker_spec),
    ]
    cluster = GpuCluster(*nodes(2), policy=policy).submit([make_group(3), *members])
    assert [bound.pod.removeprefix("default/") for bound in cluster.told(ev.PodBound)] == expected


def test_only_the_gpu_policy_saves_a_node_for_a_launcher_of_lower_priority(policy):
    workers = [pod(f"worker-{number}", gpu=8, group="g", **HIGH) for number in range(2)]
    gang = [foreign_group(2), pod("launcher", gpu=1, group="g"), *workers]
    cluster = GpuCluster(*nodes(2), policy=policy).submit(gang)
    waiting = [each.name for each in cluster.state.pods.values() if each.node is None]
    assert waiting == ["worker-1" if policy == "gpu" else "launcher"]


def test_mixed_priorities_in_a_beta_group_are_an_error(policy):
    members = [pod("a", gpu=8, group="g"), pod("b", gpu=8, group="g", **HIGH)]
    cluster = GpuCluster(*nodes(2), policy=policy).submit([group("g", 1), *members])
    assert cluster.nodes_of("g") == []
    assert cluster.told(ev.GroupAttempted)[-1].fault == "priority"
