"""The real StatefulSet controller under a stand-in for Kueue, which writes what Kueue 0.19.2 does."""

from pathlib import Path

from ganger.testing.manifests import node, pod
from support.api_servers.real_api_server import needs_assets, wait_until
from support.real_cluster.cluster import node_of, shared_cluster
from tests.schedule.test_gangs_of_kueue import KUEUE, QUEUED, in_group, workload
from tests.schedule.test_whole_gangs_on_a_real_server import VOLCANO_CRD

pytestmark = needs_assets

WORKLOADS = f"/apis/{KUEUE}/v1beta2/namespaces/default/workloads"
CRD = {
    "metadata": {"name": f"workloads.{KUEUE}"},
    "spec": {
        "group": KUEUE,
        "scope": "Namespaced",
        "names": {"kind": "Workload", "plural": "workloads"},
        "versions": [VOLCANO_CRD["spec"]["versions"][0] | {"name": "v1beta2"}],
    },
}
READY = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}


def test_a_stateful_set_in_a_queue_starts_pod_by_pod(tmp_path: Path) -> None:
    marks = {key: in_group("any", 2)["metadata"][key] for key in ("labels", "annotations")}
    template = {"metadata": marks, "spec": pod("any", gpu=1, schedulerName="ganger")["spec"]}
    spec = {"replicas": 2, "selector": {"matchLabels": QUEUED}, "template": template}
    with shared_cluster(tmp_path, controllers="statefulset") as cluster:
        post = cluster.client.post
        post("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", json=CRD).raise_for_status()
        wait_until(lambda: post(WORKLOADS, json=workload(2)).is_success, "the Workload is there")
        cluster.create(node("n", gpu=2))
        made = {"metadata": {"name": "db", "labels": QUEUED}, "spec": spec}
        post("/apis/apps/v1/namespaces/default/statefulsets", json=made).raise_for_status()
        with cluster.ganger(str(tmp_path / "ganger.db")):
            for name in ("db-0", "db-1"):
                cluster.wait_for(lambda pods, name=name: name in pods and node_of(pods[name]), "it is bound")
                cluster.patch("Pod", f"{name}/status", READY)
        assert "Traceback" not in cluster.notes()
