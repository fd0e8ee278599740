"""`whatif` predicts the claims, names and owners of the Pods that the real controllers of apps/v1 create."""

import json

import pytest

from ganger.domain.kube.wording import plural
from ganger.testing.manifests import node, pod
from support.api_servers.admission_policies import enforce_policy
from support.api_servers.real_api_server import needs_assets, wait_until
from support.objects.submitted_jobs import claim_of, deployment, thing
from support.real_cluster.cluster import is_unschedulable, node_of, shared_cluster

pytestmark = [needs_assets, pytest.mark.slow]

CORE = "/api/v1/namespaces/default"
RULES = (
    "object.metadata.ownerReferences[0].kind in ['ReplicaSet', 'StatefulSet']",
    "!has(object.spec.volumes) || object.spec.volumes.all(each, !has(each.ephemeral))",
)


def add_bound_claim(real, name, host):
    term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [host]}]}
    spec = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "local": {"path": "/data"}}
    spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}
    volume = thing("v1", "PersistentVolume", name, spec, "")
    real.client.post("/api/v1/persistentvolumes", json=volume).raise_for_status()
    bound = {"pv.kubernetes.io/bind-completed": "yes"}
    claim = thing(
        "v1", "PersistentVolumeClaim", name, claim_of("1Gi") | {"volumeName": name}, annotations=bound
    )
    real.client.post(f"{CORE}/persistentvolumeclaims", json=claim).raise_for_status()


@pytest.fixture(scope="module")
def real(tmp_path_factory):
    folder = tmp_path_factory.mktemp("plane")
    with shared_cluster(folder, controllers="deployment,replicaset,statefulset") as cluster:
        cluster.create(node("with-gpus", cpu=8, gpu=8), node("plain", cpu=8))
        for name, host in {
            "near-0": "with-gpus",
            "far-0": "plain",
            "late-0": "plain",
            "late-3": "with-gpus",
        }.items():
            add_bound_claim(cluster, f"data-{name}", host)
        with cluster.kube_scheduler():
            enforce_policy(cluster.client, "pods", "pods", *({"expression": rule} for rule in RULES))
            assert "denied" in cluster.client.post(f"{CORE}/pods?dryRun=All", json=pod("a")).text
            yield cluster


def stateful_set(name, volume="", **fields):
    claims = [{"metadata": {"name": volume}, "spec": claim_of("1Gi")}] if volume else []
    return thing(
        "apps/v1", "StatefulSet", name, deployment(1, 1)["spec"] | {"volumeClaimTemplates": claims, **fields}
    )


def real_exit_codes(real, name):
    """Return {0} if the job's Pod is bound, {1} if it is refused, and an empty set until then."""
    pods = [each for key, each in real.objects("Pod").items() if key.startswith(f"{name}-")]
    selector = {"fieldSelector": f"involvedObject.name={name},reason=FailedCreate"}
    events = real.client.get(f"{CORE}/events", params=selector).json()["items"]
    if any(map(is_unschedulable, pods)) or any("is invalid" in each["message"] for each in events):
        return {1}
    return {0} if any(map(node_of, pods)) else set()


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize(
    ("manifest", "said"),
    [
        pytest.param(deployment(1, 1), "would start", id="a ReplicaSet owns the Pod"),
        pytest.param(stateful_set("near", "data"), "would start", id="a kept claim"),
        pytest.param(stateful_set("far", "data"), "data-far-0", id="a kept claim on another node"),
        pytest.param(stateful_set("late", "data", ordinals={"start": 3}), "would start", id="ordinals"),
        pytest.param(stateful_set("n" * 52), "would start", id="the longest name"),
        pytest.param(stateful_set("n" * 55), "3 characters shorter", id="too long a name"),
    ],
)
def test_whatif_agrees_with_the_real_controllers(ganger, real, manifest, said):
    question = ("whatif", "-f", "-", "--require-start", "--kubeconfig", str(real.folder / "admin.kubeconfig"))
    answers = [
        ganger(*question, f"--dry-run={mode}", stdin=json.dumps(manifest)) for mode in ("none", "server")
    ]
    path, name = (
        f"/apis/apps/v1/namespaces/default/{plural(manifest['kind']).lower()}",
        manifest["metadata"]["name"],
    )
    real.client.post(path, json=manifest).raise_for_status()
    wait_until(lambda: real_exit_codes(real, name), "its Pod is bound or refused")
    if said != "would start":
        answers.append(ganger("why", f"statefulset/{name}", *question[-2:]))
    assert {each.code for each in answers} == real_exit_codes(real, name), answers
    assert all(said in each.unwrapped for each in answers), answers


@pytest.mark.parametrize("manifest", [stateful_set("b", "my.name"), stateful_set("b", serviceName="my.name")])
def test_name_that_no_pod_can_use_is_refused_as_by_the_server(ganger, real, manifest):
    reply = real.client.post("/apis/apps/v1/namespaces/default/statefulsets", json=manifest)
    config = str(real.folder / "admin.kubeconfig")
    answer = ganger("whatif", "-f", "-", "--kubeconfig", config, stdin=json.dumps(manifest))
    assert (reply.status_code, answer.code) == (422, 2)
    assert 'Invalid value: "my.name"' in answer.err
