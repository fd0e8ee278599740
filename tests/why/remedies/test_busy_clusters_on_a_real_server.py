"""On a busy cluster, the real kube-scheduler binds a job after a tested remedy of `why` that has no rivals.

BUSY_CLUSTERS=50 tries so many clusters.
"""

import json
import os
from copy import deepcopy

from support.api_servers.real_api_server import needs_assets
from support.commands.cli_world import Ganger
from support.objects.busy_clusters import BusyCluster
from support.real_cluster.cluster import is_unschedulable, node_of, shared_cluster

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


def apply_new_nodes(real, ganger, seed):
    """Return False if each job has rivals for its new nodes."""
    busy = BusyCluster(seed, waiting=(2, 3, 5)[seed % 3], kueue=False, gangs=False)
    create(real, busy)
    pods = real.wait_for(
        lambda now: all(node_of(e) or is_unschedulable(e) for e in now.values()), "all are tried"
    )
    running = {name for name, each in pods.items() if node_of(each)}
    assert running == {each["metadata"]["name"] for each in busy.of_kind("Pod") if node_of(each)}

    config = str(real.folder / "admin.kubeconfig")
    answers = (
        (job, ganger("why", f"job/{job.name}", "--kubeconfig", config, "-o", "json")[1])
        for job in busy.waiting
    )
    remedies = ((job, each) for job, out in answers for each in json.loads(out)["wouldHelp"])
    sure = (
        pair
        for pair in remedies
        if pair[1]["kind"] == "addNodes" and pair[1]["proved"] and not pair[1]["rivals"]
    )
    job, remedy = next(sure, (None, None))
    if job is None:
        return False
    (model,) = (
        each for each in busy.of_kind("Node") if [f"Node/{each['metadata']['name']}"] == remedy["subjects"]
    )
    real.create(*(as_submitted(model, f"new-{number}") for number in range(int(remedy["forJob"]))))

    own = [f"{job.name}-{number}" for number in range(job.pods)]
    pods = real.wait_for(
        lambda now: all(node_of(now[name]) for name in own), f"{job.name} of {busy} is bound"
    )
    assert running <= pods.keys()
    return True


def test_new_nodes_without_rivals_get_the_job_bound(tmp_path, capsys, monkeypatch):
    applied = 0
    with shared_cluster(tmp_path) as real:
        for seed in range(int(os.environ.get("BUSY_CLUSTERS", "6"))):
            with real.kube_scheduler():
                applied += apply_new_nodes(real, Ganger(capsys, monkeypatch), seed)
            real.clear()
    assert applied >= 2
