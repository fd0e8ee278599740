"""Coscheduling's minResources and KAI's node pools decide in `why`, in tests of remedies and in `whatif`."""

import gzip
import json
from copy import deepcopy

import pytest

from ganger.domain.errors import BadRequest
from support.commands.cli_world import Ganger
from support.paths import DATA
from support.questions.asking import answer, codes
from support.questions.submitting import as_written, whatif_submit

POOL = "kai.scheduler/node-pool"
GPU = "nvidia.com/gpu"
MIN_RESOURCES, NODE_POOL = "scheduling.minResources", "scheduling.nodePool"


def saved(name):
    return json.loads(gzip.decompress((DATA / "scheduler_fields" / f"{name}.json.gz").read_bytes()))["items"]


def find(objects, kind, name):
    return next(each for each in objects if (each["kind"], each["metadata"]["name"]) == (kind, name))


def split(objects, name):
    """Return the cluster without a job, and that job's manifests."""
    own = [each for each in objects if each["metadata"]["name"].startswith(name)]
    written = [as_written(find(own, kind, name)) for kind in ("PodGroup", "Job")]
    return [each for each in objects if each not in own], written


def proved(told):
    return [each.kind for each in told.would_help if each.proved]


@pytest.fixture
def whatif(tmp_path, capsys, monkeypatch):
    def run(objects, *words, written=()):
        for name, items in (("cluster", objects), ("new", written)):
            (tmp_path / name).write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
        change = ("-f", str(tmp_path / "new")) if written else ()
        source = ("--from", str(tmp_path / "cluster"))
        return json.loads(Ganger(capsys, monkeypatch)("whatif", *source, *change, *words, "-o", "json").out)

    return run


def test_min_resources_above_what_is_free_is_the_cause_and_its_removal_is_tested():
    told = answer(saved("min-resources"), "Job/lab/fold", forks=20)
    assert codes(told)[0] == (MIN_RESOURCES, "blocks")
    assert "240 GiB memory" in told.findings[0].summary
    assert (told.outlook, proved(told)) == ("stuck", ["dropMinResources"])


def test_min_resources_stops_a_preemption_and_waiting_helps():
    told = answer(saved("min-resources-preemption"), "Job/lab/urgent", forks=20)
    assert (MIN_RESOURCES, "blocks") in codes(told)
    assert told.outlook == "waiting"


def test_min_resources_that_repeats_the_requests_is_no_second_cause_and_no_priority_helps():
    objects = saved("min-resources-preemption")
    for pod in (each for each in objects if each["kind"] == "Pod" and "urgent" in each["metadata"]["name"]):
        pod["spec"] |= {"priority": 10, "priorityClassName": "low"}
    told = answer(objects, "Job/lab/urgent", forks=20)
    assert MIN_RESOURCES not in dict(codes(told))
    assert "raisePriority" not in proved(told)


@pytest.mark.parametrize(
    ("amounts", "starts"),
    [
        pytest.param({"memory": "240Gi"}, False, id="more than is free"),
        pytest.param({"memory": "140Gi"}, True, id="a tainted node counts"),
        pytest.param({"example.com/fpga": 1}, False, id="no node has it"),
        pytest.param({"pods": 9999, GPU: 8}, True, id="minMember replaces pods"),
    ],
)
@pytest.mark.parametrize("group_exists", [False, True])
def test_submitted_job_starts_only_if_its_min_resources_are_free(amounts, starts, group_exists):
    objects = saved("min-resources")
    group = find(objects, "PodGroup", "fold")
    group["spec"]["minResources"] = amounts
    cluster, written = split(objects, "fold")
    found = whatif_submit([*cluster, group], written[1:]) if group_exists else whatif_submit(cluster, written)
    assert found.starts is starts


def test_min_resources_that_is_no_quantity_is_refused():
    cluster, written = split(saved("min-resources"), "fold")
    written[0]["spec"]["minResources"] = {"cpu": "many"}
    with pytest.raises(BadRequest, match="quantities must match"):
        whatif_submit(cluster, written)


def test_start_is_unknown_if_an_earlier_job_takes_what_min_resources_needs(whatif):
    cluster, (group, job) = split(saved("min-resources"), "fold")
    group["spec"]["minResources"] = {"memory": "140Gi"}
    other = kai_job(1, name="other")
    other["spec"]["template"] = {"spec": deepcopy(job["spec"]["template"]["spec"])}
    other["spec"]["template"]["spec"]["priorityClassName"] = "high"
    other["spec"]["template"]["spec"]["containers"][0]["resources"] = {"requests": {"memory": "30Gi"}}
    found = whatif(cluster, written=[other, group, job])
    assert {each["name"]: each["starts"] for each in found["submitted"]} == {"other": True, "fold": None}


def test_job_without_pods_is_not_told_that_there_is_room():
    objects = [each for each in saved("min-resources") if not each["metadata"]["name"].startswith("fold-")]
    find(objects, "Job", "fold")["spec"]["suspend"] = True
    found = dict(codes(answer(objects, "Job/lab/fold")))
    assert (found[MIN_RESOURCES], found.get("scheduling.room")) == ("wouldBlock", None)


def test_submitted_job_preempts_only_without_min_resources():
    cluster, written = split(saved("min-resources-preemption"), "urgent")
    assert whatif_submit(cluster, written).starts is False
    del written[0]["spec"]["minResources"]
    assert whatif_submit(cluster, written).starts


@pytest.mark.parametrize(("memory", "verdict"), [("200Gi", "CannotTell"), ("24Gi", "Scheduled")])
def test_existing_gang_starts_in_whatif_only_if_its_min_resources_are_free(whatif, memory, verdict):
    objects = saved("min-resources")
    group = as_written(find(objects, "PodGroup", "fold"))
    group["spec"] = {"minMember": 3, "minResources": {"memory": memory}}
    found = whatif(objects, written=[group])
    assert [each["with"]["verdict"] for each in found["differences"]] == [verdict]
    assert any("minResources" in each["rule"] for each in found["notJudged"]) is (verdict == "CannotTell")


def pooled_cluster(*pools, has_blue_shard=True):
    """Return a cluster whose nodes gpu-1, with 3 GPUs, and gpu-2, with 2 GPUs, are in `pools`."""
    objects = saved("node-pools")
    for name, pool in zip(("gpu-1", "gpu-2"), pools, strict=True):
        if not pool:
            del find(objects, "Node", name)["metadata"]["labels"][POOL]
    if has_blue_shard:
        shard = deepcopy(find(objects, "Pod", "kai-scheduler-default-7f6b6d9b65-2whbm"))
        shard["metadata"] = {"name": "kai-scheduler-blue-1", "namespace": "kai-scheduler", "uid": "blue"}
        objects.append(shard)
    return objects


def kai_job(size, pool="", queue="default-queue", name="tune"):
    labels = {"kai.scheduler/queue": queue} | ({POOL: pool} if pool else {})
    container = {"name": "main", "image": "example.org/main:1", "resources": {"limits": {GPU: "1"}}}
    pod = {"containers": [container], "schedulerName": "kai-scheduler", "restartPolicy": "Never"}
    spec = {
        "parallelism": size,
        "completions": size,
        "template": {"metadata": {"labels": labels}, "spec": pod},
    }
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "namespace": "lab"},
        "spec": spec,
    }


def kai_gang(size, node=None):
    """Return the PodGroup and the Pods of a gang in the default pool."""
    metadata = {"name": "tune", "namespace": "lab", "uid": "tune"}
    spec = {"minMember": size, "queue": "default-queue"}
    objects = [
        {"apiVersion": "scheduling.run.ai/v2alpha2", "kind": "PodGroup", "metadata": metadata, "spec": spec}
    ]
    for index in range(size):
        pod = {"apiVersion": "v1", "kind": "Pod", "spec": kai_job(1)["spec"]["template"]["spec"]}
        pod["metadata"] = metadata | {"name": f"tune-{index}", "uid": f"tune-{index}"}
        pod["metadata"]["annotations"] = {"pod-group-name": "tune"}
        if node:
            owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "tune", "uid": "set"}
            pod["metadata"]["ownerReferences"] = [owner | {"controller": True}]
            pod["spec"]["nodeName"] = node
            pod["status"] = {"phase": "Running"}
        objects.append(pod)
    return objects


@pytest.mark.parametrize(
    ("pools", "job", "starts"),
    [
        pytest.param(("blue", "blue"), kai_job(2), False, id="all GPUs are in another pool"),
        pytest.param(("blue", ""), kai_job(3), False, id="its pool is too small"),
        pytest.param(("blue", ""), kai_job(2), True, id="its pool is large enough"),
        pytest.param(("", ""), kai_job(5), True, id="no pools"),
        pytest.param(("blue", ""), kai_job(3, "blue", "blue-queue"), True, id="a named pool"),
        pytest.param(("blue", ""), kai_job(4, "blue", "blue-queue"), False, id="a small named pool"),
        pytest.param(("", ""), kai_job(1, "blue", "blue-queue"), False, id="a pool without nodes"),
        pytest.param(("blue", ""), kai_job(1, "blue"), False, id="the queue of another pool"),
    ],
)
def test_submitted_job_starts_only_in_its_node_pool(pools, job, starts):
    assert whatif_submit(pooled_cluster(*pools), [job]).starts is starts


def test_start_is_unknown_if_only_the_default_shard_runs():
    found = whatif_submit(
        pooled_cluster("blue", "", has_blue_shard=False), [kai_job(1, "blue", "blue-queue")]
    )
    assert found.starts is None
    assert "no shard" in found.not_judged


def test_submitted_jobs_compete_within_their_pool(whatif):
    found = whatif(pooled_cluster("blue", ""), written=[kai_job(2), kai_job(2, name="second")])
    assert sorted(each["starts"] for each in found["submitted"]) == [False, True]
    assert NODE_POOL in {one["code"] for each in found["submitted"] for one in each["findings"]}


def test_node_pool_is_the_cause_and_another_pool_is_tested():
    told = answer([*pooled_cluster("blue", "blue"), *kai_gang(2)], "PodGroup/lab/tune", forks=20)
    assert codes(told)[0] == (NODE_POOL, "blocks")
    assert (told.outlook, proved(told)) == ("stuck", ["useQueue"])


def test_nodes_of_another_pool_are_no_tested_remedy():
    told = answer([*pooled_cluster("blue", "blue"), *kai_gang(6)], "PodGroup/lab/tune", forks=20)
    assert codes(told)[0] == (NODE_POOL, "blocks")
    assert not proved(told)


def test_existing_gang_starts_in_whatif_once_a_node_joins_its_pool(whatif):
    node = find(pooled_cluster("blue", ""), "Node", "gpu-2")
    found = whatif([*pooled_cluster("blue", "blue"), *kai_gang(2)], written=[node])
    (gang,) = found["differences"]
    assert (gang["without"]["bound"], set(gang["with"]["nodes"].values())) == (0, {"gpu-2"})


def test_node_pools_do_not_make_whatif_retry_a_refused_gang(whatif):
    group, *pods = kai_gang(2)
    refusal = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "over quota"}
    for pod in pods:
        pod["status"] = {"phase": "Pending", "conditions": [refusal]}
    assert not whatif([*pooled_cluster("blue", ""), group, *pods], "--cordon", "gpu-2")["differences"]


def test_drained_pods_do_not_move_to_another_pool(whatif):
    found = whatif([*pooled_cluster("blue", ""), *kai_gang(2, "gpu-2")], "--drain", "gpu-2")
    assert [each["with"]["bound"] for each in found["differences"]] == [0]
