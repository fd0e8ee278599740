"""The commands for a rollout that waits for its own old Pods let it finish, on a real control plane."""

import json
import os
import subprocess

from support.api_servers.real_api_server import ASSETS, needs_assets, wait_until
from support.api_servers.shared_planes import shared_api_server
from support.commands.cli_world import Ganger

PODS = "/api/v1/namespaces/default/pods"
MERGE = {"Content-Type": "application/merge-patch+json"}
NONE_DOWN = {"spec": {"strategy": {"rollingUpdate": {"maxUnavailable": 0}}}}
READY = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}


def deployment():
    container = {"name": "main", "image": "app:0", "resources": {"requests": {"cpu": "2"}}}
    template = {
        "metadata": {"labels": {"app": "web"}},
        "spec": {"terminationGracePeriodSeconds": 0, "containers": [container]},
    }
    spec = {"replicas": 2, "selector": {"matchLabels": {"app": "web"}}, "template": template}
    return {"metadata": {"name": "web"}, "spec": spec}


def bound_images(server):
    """Does the work of a kubelet, too. None stands for a Pod that the scheduler has refused."""
    images = []
    for pod in server.client.get(PODS).json()["items"]:
        if "nodeName" in pod["spec"]:
            server.client.patch(f"{PODS}/{pod['metadata']['name']}/status", json=READY, headers=MERGE)
            images.append(pod["spec"]["containers"][0]["image"])
        elif pod["status"].get("conditions"):
            images.append(None)
    return images


@needs_assets
def test_remedy_commands_finish_stuck_deployment_rollout(tmp_path, capsys, monkeypatch):
    config = str(tmp_path / "admin.kubeconfig")
    env = {"HOME": str(tmp_path), "KUBECONFIG": config, "PATH": f"{ASSETS}{os.pathsep}{os.environ['PATH']}"}

    def shell(command):
        return subprocess.run(["sh", "-c", command], env=env, check=True, capture_output=True).stdout

    with shared_api_server(
        tmp_path, controllers="deployment,replicaset,serviceaccount", scheduler=True
    ) as server:
        server.post(
            "/api/v1/nodes", {"metadata": {"name": "n"}, "status": {"capacity": {"cpu": "4", "pods": "9"}}}
        )
        server.client.patch("/api/v1/nodes/n", json={"spec": {"taints": None}}, headers=MERGE)
        server.post("/apis/apps/v1/namespaces/default/deployments", deployment())
        wait_until(lambda: bound_images(server) == ["app:0"] * 2, "the first Pods run")
        for number, field in enumerate(("maxUnavailable", "Recreate"), 1):
            shell(f"kubectl patch deployment web -p '{json.dumps(NONE_DOWN)}'")
            shell(f"kubectl set image deployment/web main=app:{number}")
            wait_until(lambda: None in bound_images(server), "the new Pod is refused")
            (saved := tmp_path / "saved.json").write_bytes(shell("kubectl get nodes,pods,deploy,rs -o json"))
            _, out, _ = Ganger(capsys, monkeypatch)(
                "why", "deployment/web", "-f", str(saved), "--deadline", "60", "-o", "json"
            )
            (remedy,) = (each for each in json.loads(out)["wouldHelp"] if field in each["change"])
            assert remedy["proved"]
            shell(*remedy["commands"])
            wait_until(
                lambda image=f"app:{number}": bound_images(server) == [image] * 2, f"{field} has worked"
            )
