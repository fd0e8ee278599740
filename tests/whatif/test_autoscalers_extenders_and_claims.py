"""`whatif` says no only if neither an autoscaler nor an extender can help, and counts new volume claims."""

import pytest

from ganger.domain.errors import BadRequest
from ganger.interpreting.workloads.jobs.pods_of_jobs import owner_reference
from ganger.testing.manifests import GPU, node, pod
from ganger.whatif.deleted_jobs import delete_from_fork, parse_kind_to_delete
from ganger.whatif.whatif import whatif
from support.objects.sample_jobs import SAMPLES
from support.objects.submitted_jobs import (
    OVER,
    POLICIES,
    VOLCANO,
    claim_of,
    cluster_of,
    deployment,
    job,
    lone_pod,
    quota,
    thing,
    verdict,
)
from support.running.observed import added, observed

POOL, TYPE, MEMORY = "karpenter.sh/nodepool", "node.kubernetes.io/instance-type", "nvidia.com/gpumem"
ZONE, EBS_ZONE = "topology.kubernetes.io/zone", "topology.ebs.csi.aws.com/zone"
FEATURE = {"feature.node.kubernetes.io/pci-10de.present": "true"}
TAINT = {"key": "team", "effect": "NoSchedule"}


def pool(*, limits=(), labels=(), types=(), taints=(), **fields):
    requirements = [{"key": TYPE, "operator": "In", "values": types}] if types else []
    template = {
        "metadata": {"labels": dict(labels)},
        "spec": {"requirements": requirements, "taints": taints},
    }
    return thing(
        "karpenter.sh/v1", "NodePool", "a", {"limits": dict(limits), "template": template, **fields}, ""
    )


def with_karpenter(*objects):
    """Return a cluster with 24 GPUs, of which 8 are in the NodePool."""
    return cluster_of(node("k", cpu="64", gpu=8, labels={POOL: "a", TYPE: "large"}), *objects)


def running(name, spec=None, namespace="default", **fields):
    made = pod(name, node="n0", namespace=namespace, **fields) | {"status": {"phase": "Running"}}
    return made | {"spec": made["spec"] | (spec or {})}


@pytest.mark.slow(one_in=11, ci_one_in=5)
@pytest.mark.parametrize(
    ("node_pool", "manifest", "starts"),
    [
        pytest.param(pool(), job(3, 8), True, id="it fits already"),
        pytest.param(pool(), job(5, 8), None, id="no limits"),
        pytest.param(pool(limits={GPU: 24}), job(5, 8), None, id="just within the limit"),
        pytest.param(pool(limits={GPU: 23}), job(5, 8), False, id="just over the limit"),
        pytest.param(pool(limits={"cpu": 64}), job(4, 8), False, id="another limit is reached"),
        pytest.param(pool(limits={"nodes": 2}, types=["large"]), job(5, 8), False, id="too few nodes"),
        pytest.param(pool(limits={GPU: 12}, types=["large"]), job(25, 1), False, id="no whole node is left"),
        pytest.param(pool(types=["large"]), job(1, 16), False, id="its only type is too small"),
        pytest.param(pool(types=["large", "other"]), job(1, 16), None, id="another type may be larger"),
        pytest.param(pool(replicas=1), job(4, 8), False, id="a static pool"),
        pytest.param(pool(taints=[TAINT]), job(4, 8), False, id="a taint"),
        pytest.param(
            pool(taints=[TAINT]), job(4, 8, tolerations=[{"operator": "Exists"}]), None, id="tolerated"
        ),
        pytest.param(
            pool(labels={"a": "b"}), job(1, 1, nodeSelector={"a": "b"}), None, id="a label of the pool"
        ),
        pytest.param(pool(), job(1, 1, nodeSelector={"a": "b"}), False, id="a label of no pool"),
        pytest.param(pool(), job(1, 1, nodeSelector={TYPE: "other"}), None, id="a label of the cloud"),
        pytest.param(pool(labels={ZONE: "a"}), job(1, 1, nodeSelector={EBS_ZONE: "a"}), None, id="an alias"),
        pytest.param(pool(labels={EBS_ZONE: "a"}), job(1, 1, nodeSelector={ZONE: "b"}), False, id="no zone"),
        pytest.param(pool(), job(1, 1, nodeSelector=FEATURE), False, id="an undeclared feature"),
        pytest.param(pool(labels=FEATURE), job(1, 1, nodeSelector=FEATURE), None, id="a declared feature"),
        pytest.param(pool(), job(2, 8, nodeSelector={"kubernetes.io/hostname": "n0"}), False, id="one node"),
        pytest.param(pool(), lone_pod("a", 16), None, id="a single Pod"),
        pytest.param(pool(), job(4, 8, schedulerName="volcano"), False, id="a Queue has its own limit"),
        pytest.param(pool(), job(1, 9, schedulerName="volcano"), None, id="a Pod of Volcano"),
        pytest.param(pool(), job(4, 8, priorityClassName="none"), False, id="another cause"),
        pytest.param(
            pool(),
            job(4, 8, volumes=[{"name": "a", "persistentVolumeClaim": {"claimName": "none"}}]),
            False,
            id="a missing claim",
        ),
    ],
)
def test_start_is_unknown_only_if_karpenter_node_pool_could_add_a_fitting_node(
    submit, node_pool, manifest, starts
):
    queue = thing(VOLCANO, "Queue", "default", {"capability": {GPU: 24}}, "")
    (found,) = submit(with_karpenter(node_pool, queue), manifest)
    assert (found.starts, "Karpenter" in found.not_judged) == (starts, starts is None)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("sign", "name"),
    [
        (node("k", labels={POOL: "a"}), "Karpenter"),
        (running("karpenter-1", namespace="kube-system"), "Karpenter"),
        (
            running("aws-cluster-autoscaler-1", labels={"app.kubernetes.io/name": "aws-cluster-autoscaler"}),
            "Cluster Autoscaler",
        ),
        (
            node("k", taints=[{"key": "DeletionCandidateOfClusterAutoscaler", "effect": "PreferNoSchedule"}]),
            "Cluster",
        ),
        (running("horizontal-autoscaler"), ""),
        (running("karpenter-1", {"priority": 2_000_000_000}), "Karpenter"),
        (running("notebook-karpenter"), ""),
        (running("my-cluster-autoscaler-1", labels={"app": "my-cluster-autoscaler"}), ""),
        (node("k", labels={"example.com/move-to-karpenter": "yes"}), ""),
    ],
)
def test_autoscaler_detected_by_pod_label_or_taint_makes_start_unknown(submit, sign, name):
    (found,) = submit(cluster_of(sign), job(3, 8))
    assert (found.starts, name in found.not_judged) == (None if name else False, True)


def with_memory(manifest):
    manifest["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"][MEMORY] = "3000"
    return manifest


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("scheduler", ["default-scheduler", "plugins"])
@pytest.mark.parametrize(
    ("sign", "gpus", "starts"),
    [("user", 1, None), ("user", 9, False), ("hami-device-plugin-1", 1, None), ("other", 1, False)],
)
def test_start_is_unknown_if_only_a_scheduler_extender_resource_is_lacking(
    submit, scheduler, sign, gpus, starts
):
    spec = with_memory(job(1, 1, schedulerName="plugins"))["spec"]["template"]["spec"]
    objects = cluster_of(running(sign, spec) if sign == "user" else running(sign, namespace="kube-system"))
    (found,) = submit(objects, with_memory(job(1, gpus, schedulerName=scheduler)))
    assert (found.starts, "extender" in found.not_judged) == (starts, starts is None)


@pytest.mark.parametrize(
    ("name", "labels", "starts"),
    [
        pytest.param("hami-scheduler-notes", {}, False, id="a name alone"),
        pytest.param(
            "gpu-hami-scheduler-1", {"app.kubernetes.io/component": "hami-scheduler"}, None, id="chart"
        ),
    ],
)
def test_a_pod_is_a_sign_of_hami_only_if_it_was_installed_as_such(submit, name, labels, starts):
    (found,) = submit(cluster_of(running(name, labels=labels)), with_memory(job(1, 1)))
    assert found.starts is starts


def test_a_node_label_is_a_sign_of_hami(submit):
    labelled = node("shared", gpu=8, labels={"hami-device-plugin": "on"})
    (found,) = submit(cluster_of(labelled), with_memory(job(1, 1)))
    assert found.starts is None


def test_extender_resource_is_not_blamed_when_gpus_are_lacking(submit):
    (found,) = submit(
        cluster_of(running("hami-device-plugin-1", namespace="kube-system")), with_memory(job(1, 9))
    )
    assert found.starts is False
    assert found.would_help
    assert MEMORY not in str((found.findings, found.would_help))


def test_remedy_raises_karpenter_node_pool_limit_to_the_needed_gpus(submit):
    (found,) = submit(with_karpenter(pool(limits={GPU: 16}, types=["large"])), job(6, 8))
    assert found.would_help[0].change == f"raise spec.limits of NodePool a to at least 32 {GPU}"


def test_lower_request_remedy_for_spark_mentions_operator_not_template(submit):
    spark = SAMPLES["SparkApplication.sparkoperator.k8s.io"](2, 16).written[-1]
    (found,) = submit(cluster_of(), spark | {"metadata": {"name": "a", "namespace": "default"}})
    (lower,) = (each.change for each in found.would_help if each.kind == "lowerRequest")
    assert "template" not in lower
    assert "including what its operator adds" in lower


def with_storage(*objects):
    default = {"storageclass.kubernetes.io/is-default-class": "true"}
    fast = thing("storage.k8s.io/v1", "StorageClass", "fast", namespace="", annotations=default)
    del fast["spec"]
    return cluster_of(
        fast | {"provisioner": "a.example.com", "volumeBindingMode": "WaitForFirstConsumer"}, *objects
    )


def stateful_set():
    made = deployment(2, 1) | {"kind": "StatefulSet"}
    made["spec"]["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": claim_of("5Gi")}]
    return made


@pytest.mark.slow(one_in=9)
@pytest.mark.parametrize(("policy", "code"), POLICIES)
def test_quota_and_limit_range_apply_to_ephemeral_templated_and_plain_pvcs(submit, policy, code):
    ephemeral = [{"name": "data", "ephemeral": {"volumeClaimTemplate": {"spec": claim_of("5Gi")}}}]
    for manifest in (job(2, 1, volumes=ephemeral), stateful_set()):
        assert verdict(submit(with_storage(policy), manifest)) == (code is None, code)
    pods = [lone_pod(name, 1) for name in "ab"]
    found = submit(
        with_storage(policy), *(one | {"spec": one["spec"] | {"volumes": ephemeral}} for one in pods)
    )
    assert verdict(found[1:]) == (code is None, code)
    claims = [thing("v1", "PersistentVolumeClaim", name, claim_of("5Gi")) for name in "ab"]
    if code is None:
        assert submit(with_storage(policy), *claims) == ()
    else:
        with pytest.raises(
            BadRequest, match='"b" .* exceeded quota' if code == OVER else '"a" .* LimitRange'
        ):
            submit(with_storage(policy), *claims)


def test_stateful_set_reuses_existing_pvcs_without_needing_more_quota(submit):
    left = (thing("v1", "PersistentVolumeClaim", f"data-a-{index}", claim_of("5Gi")) for index in range(2))
    objects = with_storage(quota("requests.storage", "10Gi", "10Gi"), *left)
    assert verdict(submit(objects, stateful_set())) == (True, None)


@pytest.mark.parametrize(("name", "starts"), [("data-a-0-1", False), ("data-a-0", False), ("data-a-1", True)])
def test_leader_worker_set_uses_the_existing_claims_of_its_pods(submit, name, starts):
    spec = stateful_set()["spec"]
    group = {
        "size": 2,
        "workerTemplate": spec["template"],
        "volumeClaimTemplates": spec["volumeClaimTemplates"],
    }
    manifest = thing("leaderworkerset.x-k8s.io/v1", "LeaderWorkerSet", "a", {"leaderWorkerTemplate": group})
    unbound = thing("v1", "PersistentVolumeClaim", name, claim_of("5Gi") | {"storageClassName": ""})
    (found,) = submit(with_storage(unbound), manifest)
    assert found.starts is starts


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize(("length", "starts"), [(55, False), (54, None), (53, None), (52, True)])
def test_name_of_stateful_set_must_leave_room_for_a_hash(submit, length, starts):
    manifest = stateful_set()
    manifest["metadata"]["name"] = "a" * length
    (found,) = submit(with_storage(), manifest)
    assert found.starts is starts


@pytest.mark.parametrize("is_owned", [True, False])
def test_deleted_stateful_set_takes_only_its_own_claims_along(tmp_path, is_owned):
    manifest = stateful_set()
    manifest["metadata"]["uid"] = "set"
    owners = [owner_reference(manifest, "set")] if is_owned else []
    claim = thing("v1", "PersistentVolumeClaim", "data-a-0", claim_of("5Gi"), ownerReferences=owners)
    kept = []

    def delete_set(fork):
        outcomes = delete_from_fork(fork, [(parse_kind_to_delete("statefulset"), "default/a")])
        kept.extend(fork.state.volumes.claims)
        return outcomes

    with observed(tmp_path, added(*with_storage(manifest, claim)), listed=True) as cluster:
        whatif(cluster, delete_set)
    assert kept == ([] if is_owned else ["default/data-a-0"])


def test_name_of_job_set_must_leave_room_for_the_names_of_its_pods(submit):
    template = {"spec": job(2, 1)["spec"] | {"completions": 2}}
    spec = {"replicatedJobs": [{"name": "node", "template": template}]}
    longest = "a" * (63 - len("-node-0-1-abcde"))
    assert verdict(submit(cluster_of(), thing("jobset.x-k8s.io/v1alpha2", "JobSet", longest, spec))) == (
        True,
        None,
    )
    with pytest.raises(BadRequest, match="at most 48 characters"):
        submit(cluster_of(), thing("jobset.x-k8s.io/v1alpha2", "JobSet", f"{longest}a", spec))
