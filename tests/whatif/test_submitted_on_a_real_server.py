"""A real control plane starts a generated Job exactly if `whatif` has said so.

SUBMITTED_JOBS=40 tries so many Jobs. Those that start stay, so the nodes fill up.
"""

import json
import os
from random import Random

from ganger.testing.manifests import GPU, node
from support.api_servers.real_api_server import needs_assets, wait_until
from support.commands.cli_world import Ganger
from support.real_cluster.cluster import is_unschedulable, node_of, shared_cluster

pytestmark = needs_assets

TAINT = {"key": "dedicated", "value": "gpu", "effect": "NoSchedule"}
APART = "requiredDuringSchedulingIgnoredDuringExecution"


def nodes():
    for number, gpus in enumerate((8, 8, 8, 8, 4, 4, 4, 2)):
        labels = {"pool": f"p{gpus}", "kubernetes.io/hostname": f"n{number}"}
        yield node(f"n{number}", cpu="32", gpu=gpus, labels=labels, taints=[TAINT] if number < 2 else [])


def random_job(random, name):
    resources = {
        "requests": {"cpu": random.choice(["1", "1", "8", "40"])},
        "limits": {GPU: random.choice([0, 1, 1, 2, 4, 8])},
    }
    spec = {
        "restartPolicy": "Never",
        "containers": [{"name": "main", "image": "app", "resources": resources}],
    }
    if random.random() < 0.3:
        spec["nodeSelector"] = {"pool": random.choice(["p8", "p4", "p1"])}
    if random.random() < 0.5:
        spec["tolerations"] = [{"key": TAINT["key"], "operator": "Exists"}]
    if random.random() < 0.3:
        term = {"topologyKey": "pool", "labelSelector": {"matchLabels": {"app": name}}}
        spec["affinity"] = {"podAntiAffinity": {APART: [term]}}
    pods, template = random.choice([1, 1, 2, 4]), {"metadata": {"labels": {"app": name}}, "spec": spec}
    spec = {"parallelism": pods, "completions": pods, "template": template}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": spec}


def really_starts(real, job):
    """A Job that does not start is deleted again."""
    name = job["metadata"]["name"]

    def own(pods):
        return [each for each in pods.values() if each["metadata"]["labels"]["app"] == name]

    def are_tried(pods):
        return (
            sum(bool(node_of(each)) or is_unschedulable(each) for each in own(pods))
            == job["spec"]["parallelism"]
        )

    real.create(job)
    if all(map(node_of, own(real.wait_for(are_tried, f"the Pods of {name} are tried")))):
        return True
    real.delete("Job", name, propagationPolicy="Background")
    wait_until(lambda: name not in real.objects("Job"), f"{name} is deleted")
    real.wait_for(lambda pods: not own(pods), f"the Pods of {name} are gone")
    return False


def test_require_start_exit_code_matches_whether_the_job_then_starts(tmp_path, capsys, monkeypatch):
    ganger, random, file = Ganger(capsys, monkeypatch), Random(1), tmp_path / "job.json"
    with shared_cluster(tmp_path, controllers="job,garbagecollector") as real, real.kube_scheduler():
        real.create(*nodes())
        config, outcomes = str(real.folder / "admin.kubeconfig"), set()
        for number in range(int(os.environ.get("SUBMITTED_JOBS", "6"))):
            file.write_text(json.dumps(job := random_job(random, f"j{number}")))
            told = ganger("whatif", "-f", str(file), "--require-start", "--kubeconfig", config)
            outcomes.add(starts := really_starts(real, job))
            assert told.code == (0 if starts else 1), (job, told)
    assert outcomes == {True, False}
