"""`why` reads a CronJob from an API server. Its Job is then really created, to judge the answer."""

import json

from ganger.testing.manifests import node, pod
from support.api_servers.real_api_server import needs_assets
from support.commands.cli_world import Ganger
from support.real_cluster.cluster import is_unschedulable, node_of, shared_cluster
from support.real_cluster.programs import run_kubectl

pytestmark = needs_assets


def cron_job(pool):
    template = {"spec": pod(pool, cpu="1", nodeSelector={"pool": pool}, restartPolicy="Never")["spec"]}
    spec = {"schedule": "0 0 29 2 *", "jobTemplate": {"spec": {"template": template}}}
    return {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": pool}, "spec": spec}


def test_the_next_run_starts_if_and_only_if_why_says_so(tmp_path, capsys, monkeypatch):
    ganger = Ganger(capsys, monkeypatch)
    with shared_cluster(tmp_path, controllers="job") as real, real.kube_scheduler():
        real.create(node("n1", labels={"pool": "present"}), cron_job("present"), cron_job("retired"))
        config = str(real.folder / "admin.kubeconfig")
        said = {}
        for name in ("present", "retired"):
            status = json.dumps({"status": {"lastSuccessfulTime": "2026-01-01T00:00:00Z"}})
            run_kubectl(real, f"kubectl patch cronjob {name} --subresource=status --type=merge -p '{status}'")
            told = ganger("why", f"cronjob/{name}", "--kubeconfig", config, "-o", "json")
            said[name] = told.code, json.loads(told.out)["nextRunCanStart"]
            run_kubectl(real, f"kubectl create job {name} --from=cronjob/{name}")
        pods = real.wait_for(
            lambda pods: sum(bool(node_of(each)) or is_unschedulable(each) for each in pods.values()) == 2,
            "both Pods were tried",
        )
    started = {name.partition("-")[0]: bool(node_of(each)) for name, each in pods.items()}
    assert started == {"present": True, "retired": False}
    assert said == {"present": (0, True), "retired": (1, False)}
