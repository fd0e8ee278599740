"""On a busy cluster, the real kube-scheduler binds a job after the first tested remedy of `why`.

BUSY_CLUSTERS=50 tries so many clusters.
"""

import json
import os
from copy import deepcopy
from random import Random

from real_cluster.cluster import is_unschedulable, node_of, shared_cluster
from support.api_servers.real_api_server import needs_assets
from support.commands.cli_world import Ganger
from support.objects.busy_clusters import BusyCluster

pytestmark = needs_assets


def as_submitted(manifest, name=None):
    """In the namespace `default`, and without what the control plane writes."""
    made = deepcopy(manifest)
    made["metadata"] = {
        "name": name or made["metadata"]["name"],
        "labels": made["metadata"].get("labels", {}),
    }
    if made["kind"] == "Node":
        made["metadata"]["labels"]["kubernetes.io/hostname"] = made["metadata"]["name"]
    elif made.get("status", {}).get("phase") != "Running":
        made.pop("status", None)
    return made


def create(real, busy):
    for kind in ("PriorityClass", "Node", "Job"):
        real.create(*map(as_submitted, busy.of_kind(kind)))
    jobs = real.objects("Job")
    for pod in sorted(busy.of_kind("Pod"), key=lambda each: not node_of(each)):
        made, (owner,) = as_submitted(pod), pod["metadata"]["ownerReferences"]
        made["metadata"]["ownerReferences"] = [owner | {"uid": jobs[owner["name"]]["metadata"]["uid"]}]
        real.create(made)


def check_first_remedy(real, ganger, seed):
    busy = BusyCluster(seed, waiting=(3, 8, 20, 40)[seed % 4], kueue=False, gangs=False)
    job = Random(seed).choice(busy.waiting)
    create(real, busy)
    pods = real.wait_for(
        lambda now: all(node_of(e) or is_unschedulable(e) for e in now.values()), "all are tried"
    )
    running = {name for name, each in pods.items() if node_of(each)}
    assert running == {each["metadata"]["name"] for each in busy.of_kind("Pod") if node_of(each)}

    config = str(real.folder / "admin.kubeconfig")
    _, out, _ = ganger("why", f"job/{job.name}", "--kubeconfig", config, "-o", "json")
    remedy = next(each for each in json.loads(out)["wouldHelp"] if each["proved"])
    assert remedy["kind"] == "addNodes"
    (model,) = (
        each for each in busy.of_kind("Node") if [f"Node/{each['metadata']['name']}"] == remedy["subjects"]
    )
    real.create(*(as_submitted(model, f"new-{number}") for number in range(int(remedy["to"]))))

    own = [f"{job.name}-{number}" for number in range(job.pods)]
    pods = real.wait_for(
        lambda now: all(node_of(now[name]) for name in own), f"{job.name} of {busy} is bound"
    )
    assert running <= pods.keys()


def test_the_first_tested_remedy_gets_the_job_bound(tmp_path, capsys, monkeypatch):
    with shared_cluster(tmp_path) as real:
        for seed in range(int(os.environ.get("BUSY_CLUSTERS", "4"))):
            with real.kube_scheduler():
                check_first_remedy(real, Ganger(capsys, monkeypatch), seed)
            real.clear()
