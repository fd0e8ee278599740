"""A record of short Jobs that compete for GPUs under the real kube-scheduler."""

import subprocess
import time
from pathlib import Path
from random import Random

from ganger.store.engine import open_store
from ganger.store.errors import StoreError
from ganger.store.log_reader import LogReader
from ganger.testing.manifests import node, pod
from support.api_servers.real_api_server import TIMEOUT_S, wait_until
from support.commands.serving import GANGER
from support.real_cluster.cluster import RealCluster, has_ended, node_of

NODES = 4


def record_short_jobs(cluster: RealCluster, store: Path, *, jobs: int, every_s: float, most_s: int) -> None:
    """`cluster` must have the Job controller. A Job comes `every_s` seconds, and runs for 1 to `most_s`."""
    cluster.create(*(node(f"n{number}", cpu="64", gpu=8) for number in range(NODES)))
    command = [GANGER, "--store", store, "record", "--kubeconfig", cluster.folder / "admin.kubeconfig"]
    with cluster.kube_scheduler(), subprocess.Popen(command, stderr=subprocess.DEVNULL) as recorder:
        try:
            cluster.create(pod("first"))
            cluster.wait_for(lambda pods: node_of(pods["first"]), "kube-scheduler binds")
            wait_until(lambda: _has_seen(store, "Pod/default/first"), "the recorder has listed")
            _submit_and_run(cluster, jobs, every_s, most_s)
            cluster.create(pod("last"))
            wait_until(lambda: _has_seen(store, "Pod/default/last"), "the recorder has seen all")
        finally:
            recorder.terminate()
            recorder.wait(TIMEOUT_S)


def _submit_and_run(cluster: RealCluster, jobs: int, every_s: float, most_s: int) -> None:
    random, began, ends, submitted, ended = Random(1), time.monotonic(), {}, 0, 0
    while ended < jobs:
        while submitted < jobs and time.monotonic() >= began + submitted * every_s:
            gpus = random.choice([1, 1, 2, 4, 8])
            template = {"spec": pod("any", gpu=gpus, cpu=4000 * gpus, restartPolicy="Never")["spec"]}
            metadata = {"name": f"job-{submitted}"}
            cluster.create(
                {
                    "apiVersion": "batch/v1",
                    "kind": "Job",
                    "metadata": metadata,
                    "spec": {"template": template},
                }
            )
            submitted += 1
        pods = {name: each for name, each in cluster.objects("Pod").items() if name.startswith("job-")}
        cluster.act_as_kubelets(pods)
        running = {name: each for name, each in pods.items() if node_of(each) and not has_ended(each)}
        for name, each in running.items():
            if time.monotonic() >= ends.setdefault(name, time.monotonic() + random.randint(1, most_s)):
                cluster.finish([each])
                cluster.delete("Job", name.rpartition("-")[0], propagationPolicy="Background")
                cluster.delete("Pod", name, gracePeriodSeconds=0)
                ended += 1
        assert time.monotonic() < began + jobs * (every_s + most_s) + TIMEOUT_S, "the Jobs do not end"
        time.sleep(0.05)


def _has_seen(path: Path, subject: str) -> bool:
    if not path.exists():
        return False
    try:
        store = open_store(str(path), create=False, read_only=True)
    except StoreError:  # it has no tables yet
        return False
    try:
        return any(True for _ in LogReader(store, "default").history(subject))
    finally:
        store.close()
