"""A cause says no more than was computed, and names what its user wrote."""

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from ganger.testing.manifests import GPU, group, node, pod, priority_class
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes
from support.questions.asking import answer

SIZES = st.tuples(st.sampled_from([4, 16, 64]), st.sampled_from([None, 0, 1, 8]))
REQUESTS = st.tuples(st.sampled_from([2, 12, 32]), st.sampled_from([1, 4]))


def text(told):
    return " ".join(each.text for each in told.findings)


@settings(max_examples=40, deadline=None)
@given(st.lists(SIZES, min_size=1, max_size=4), REQUESTS, st.integers(2, 4))
@example([(16, 8), (16, 8), (64, 0)], (32, 1), 2)
@example([(64, 8), (64, None), (64, None)], (32, 1), 3)
@example([(64, 1), (4, 8)], (12, 1), 2)
def test_the_named_resources_prove_the_shortage(sizes, requests, count):
    cpu, gpus = requests
    cluster = GpuCluster(*(node(f"n{n}", cpu=str(size[0]), gpu=size[1]) for n, size in enumerate(sizes)))
    cluster.submit(job("etl", gpus, count, cpu=str(cpu)))
    if cluster.nodes_of("etl"):
        return

    summary = cluster.why("podgroup/etl").findings[0].summary

    named = [index for index, name in enumerate(("cpu", GPU)) if name in summary]
    assert sum(min((size[each] or 0) // requests[each] for each in named) for size in sizes) < count, summary


def test_a_sum_names_the_resource_that_limits_its_nodes():
    cluster = GpuCluster(node("gpu", cpu="16", gpu=8), node("plain", cpu="64", gpu=0))
    members = (pod(f"etl-{cpu}", cpu=str(cpu), gpu=1, group="etl") for cpu in (7, 10))

    summary = cluster.submit([group("etl", 2), *members]).why("podgroup/etl").findings[0].summary

    assert summary.startswith(f"it needs 17 cpu in total on nodes with 1 {GPU}")


@pytest.mark.parametrize(("others", "outlook"), [([], "stuck"), ([job("other", 0, node="z")], "unknown")])
def test_a_missed_placement_is_the_cause(others, outlook):
    cluster = GpuCluster(node("a", gpu=4), node("z", gpu=2), policy="kube-scheduler")
    members = (pod(f"train-{gpus}", gpu=gpus, group="train") for gpus in (2, 4))

    told = cluster.submit(*others, [group("train", 2), *members]).why("podgroup/train")

    assert "the scheduler misses the placement" in told.findings[0].summary
    assert "train-2 on z" in text(told)
    assert GPU not in text(told)
    assert told.outlook == outlook


@pytest.mark.parametrize("policy", ["gpu", "kube-scheduler"])
@pytest.mark.parametrize("ended_by", ["urgent", "user", "rival"])
def test_only_its_own_evictions_count_as_its_preemption(policy, ended_by):
    cluster = GpuCluster(*nodes(1), priority_class("middle", 50), policy=policy).submit(job("old", 8))
    if ended_by == "user":
        cluster.delete("pod", "default/old", grace=30)
    if ended_by == "rival":
        cluster.submit(job("rival", 8, priorityClassName="middle"))
    cluster.apply(job("urgent", 4, 2, **HIGH))
    cluster.decide()

    summary = cluster.why("podgroup/urgent").findings[0].summary

    assert "still terminating" in summary
    assert ("it preempted" in summary) is (ended_by == "urgent")


def test_finished_members_are_named_beside_those_that_are_left():
    cluster = GpuCluster(*nodes(2), policy="kube-scheduler").submit(job("train", 1, 2))
    cluster.end("train-0", "Succeeded").end("train-1", "Failed").submit([pod("train-2", group="train")])

    told = cluster.why("podgroup/train")

    assert told.findings[0].summary == "it needs 2 Pods, and only 1 remains after 2 have finished"


def test_pods_of_another_scheduler_count_as_created():
    cluster = GpuCluster(*nodes(1)).submit(job("train", 1, 2, schedulerName="volcano"))

    assert cluster.why("podgroup/train").quorum.created == 2


def batch_job(pods, container, **spec):
    template = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "x", **container}], **spec}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "etl", "namespace": "default", "uid": "etl"},
        "spec": {"parallelism": pods, "completions": pods, "template": {"spec": template}},
    }


def test_the_job_of_a_pod_is_not_another_job():
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "etl", "uid": "etl", "controller": True}
    pods = [pod(f"etl-{number}", gpu=8, restartPolicy="Never") for number in range(3)]
    for each in pods:
        each["metadata"]["ownerReferences"] = [owner]
    objects = [node("a", gpu=8), pod("web", gpu=8, node="a"), batch_job(3, {}), *pods]

    told = answer(objects, "Pod/default/etl-2", forks=20)

    caveats = [each.caveat for each in told.would_help if each.caveat]
    assert caveats
    assert all("other Pods of the same job can take" in each for each in caveats)


@pytest.mark.parametrize("has_host_network", [True, False])
def test_host_network_is_named_beside_its_port(has_host_network):
    ports = [{"containerPort": 7079, "hostPort": 7079}]
    objects = [
        node("a"),
        pod("old", ports=ports, node="a"),
        pod("new", ports=ports, hostNetwork=has_host_network),
    ]

    told = answer(objects, "Pod/default/new")

    assert "host port TCP 7079" in text(told)
    assert ("hostNetwork" in text(told)) is has_host_network


@pytest.mark.parametrize(
    ("adds", "said"),
    [
        ({"overhead": {"podFixed": {"cpu": "2"}}}, "2 cpu of overhead"),
        ({"scheduling": {"nodeSelector": {"sandbox": "yes"}}}, "the selector sandbox=yes"),
    ],
)
def test_a_runtime_class_is_named_beside_what_it_adds(adds, said):
    runtime = {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": "kata"}, **adds}
    etl = batch_job(1, {"resources": {"requests": {"cpu": "7"}}}, runtimeClassName="kata")

    told = answer([node("a"), runtime, etl], "Job/default/etl")

    assert f"its runtimeClassName kata adds {said}" in text(told)


@pytest.mark.parametrize("requests", [{}, {"cpu": "12"}])
def test_a_limit_range_is_named_beside_its_default(requests):
    limits = {"limits": [{"type": "Container", "defaultRequest": {"cpu": "16"}}]}
    metadata = {"name": "large", "namespace": "default"}
    defaults = {"apiVersion": "v1", "kind": "LimitRange", "metadata": metadata, "spec": limits}

    told = answer(
        [node("a"), defaults, batch_job(1, {"resources": {"requests": requests}})], "Job/default/etl"
    )

    assert "the largest node has only 8" in text(told)
    assert ("the default of LimitRange large" in text(told)) is (not requests)
