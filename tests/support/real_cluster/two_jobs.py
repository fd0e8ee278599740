"""`make demo-cluster`: two Jobs which each need all GPUs, then `large_gang`, under both schedulers."""

import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from ganger.testing.manifests import Manifest, node, pod
from support.api_servers.real_api_server import HOW_TO_INSTALL, has_programs, wait_until
from support.commands.serving import GANGER
from support.real_cluster import large_gang
from support.real_cluster.cluster import (
    RealCluster,
    gang_labels,
    gangs_of,
    has_ended,
    is_unschedulable,
    node_of,
    real_cluster,
)

GPUS = 4
HALF = GPUS // 2
JOBS = ("red", "blue")

Show = Callable[[str, dict[str, Manifest]], None]
"""Is told what has happened, and the Pods at that moment."""


def gpus_by_job(pods: dict[str, Manifest]) -> dict[str, int]:
    gangs = gangs_of(pods)
    return {
        job: sum(bool(node_of(each)) and not has_ended(each) for each in gangs.get(job, ())) for job in JOBS
    }


def under_kube_scheduler(cluster: RealCluster, show: Show) -> None:
    """Return when kube-scheduler has bound or refused every Pod."""
    _add_halves(cluster, "default-scheduler")
    pods = cluster.wait_for(lambda pods: sum(gpus_by_job(pods).values()) == GPUS, "the first Pods are bound")
    show("each Job has half of its Pods", pods)
    _add_the_rest(cluster)
    show("each Job has all of its Pods", cluster.wait_for(_all_are_decided, "all Pods are tried"))


def under_ganger(cluster: RealCluster, show: Show) -> None:
    """Return when both Jobs are complete. A Job ends only if all of its Pods run, as a training job does."""
    _add_halves(cluster, "ganger")
    cluster.create(pod("later", schedulerName="ganger"))
    cluster.wait_for(lambda pods: node_of(pods["later"]), "ganger has seen the halves and a later Pod")
    cluster.delete("Pod", "later", gracePeriodSeconds=0)
    show("each Job has half of its Pods", cluster.objects("Pod"))
    _add_the_rest(cluster)
    pods = cluster.wait_for(_all_are_decided, "all Pods are tried")
    show("each Job has all of its Pods", pods)
    for _ in JOBS:
        job = max(JOBS, key=gpus_by_job(pods).__getitem__)
        assert gpus_by_job(pods)[job] == GPUS, f"no Job has all GPUs: {gpus_by_job(pods)}"
        cluster.finish(gangs_of(pods)[job])
        pods = cluster.wait_for(lambda pods: all(map(node_of, pods.values())), "the other Job is bound")
        show(f"{job} has ended", pods)
    wait_until(
        lambda: all(each["status"].get("succeeded") == GPUS for each in cluster.objects("Job").values()),
        "the Job controller has counted all Pods",
    )


def _add_halves(cluster: RealCluster, scheduler: str) -> None:
    """Make the nodes and the Jobs. `parallelism` lets the Job controller create their Pods in turns."""
    cluster.create(*(node(f"n{number}", gpu=1) for number in range(GPUS)))
    for job in JOBS:
        template = {
            "metadata": {"labels": gang_labels(job, GPUS)},
            "spec": pod(job, gpu=1, schedulerName=scheduler, restartPolicy="Never")["spec"],
        }
        spec = {"parallelism": HALF, "completions": GPUS, "template": template}
        cluster.create({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": job}, "spec": spec})
    cluster.wait_for(lambda pods: len(pods) == HALF * len(JOBS), "each Job has half of its Pods")


def _add_the_rest(cluster: RealCluster) -> None:
    for job in JOBS:
        cluster.patch("Job", job, {"spec": {"parallelism": GPUS}})


def _all_are_decided(pods: dict[str, Manifest]) -> bool:
    bound, refused = sum(gpus_by_job(pods).values()), sum(map(is_unschedulable, pods.values()))
    return bound >= GPUS and bound + refused == GPUS * len(JOBS)


def _print(what: str, pods: dict[str, Manifest]) -> None:
    print(
        f"  {what:32}" + ", ".join(f"{job} uses {gpus}" for job, gpus in gpus_by_job(pods).items()),
        flush=True,
    )


def _print_large_gang(cluster: RealCluster, scheduler: str) -> None:
    cluster.clear()
    print(
        f"\n  Now a gang needs {large_gang.NODES} whole nodes, and jobs of one GPU keep coming.", flush=True
    )
    for ended, (large, small) in enumerate(large_gang.gpus_of_gang_and_small_jobs(cluster, scheduler), 1):
        print(
            f"  {f'small job {ended} has ended':32}the gang uses {large}, small jobs use {small}",
            flush=True,
        )


def main() -> int:
    """0 if both runs ended, 2 if the programs are missing."""
    if not has_programs():
        print(HOW_TO_INSTALL, file=sys.stderr)
        return 2
    print(
        f"A real API server and Job controller, and {GPUS} GPUs. The Jobs red and blue each need all of them."
    )
    print(
        "No container runs: a stand-in for the kubelet ends a Job once all of its Pods are bound.", flush=True
    )
    with tempfile.TemporaryDirectory() as folder, real_cluster(Path(folder), controllers="job") as cluster:
        print("\nWith kube-scheduler:")
        with cluster.kube_scheduler():
            under_kube_scheduler(cluster, _print)
            print("  Each Job waits for the GPUs of the other, for ever.")
            _print_large_gang(cluster, "default-scheduler")
            print("  The gang waits for as long as they come.")
        cluster.clear()
        print("\nWith two labels, `schedulerName: ganger` and the policy gpu:")
        store = f"{folder}/ganger.db"
        with cluster.ganger(store, *large_gang.immediate_hold_options(Path(folder))):
            under_ganger(cluster, _print)
            _print_large_gang(cluster, "ganger")
            print("  ganger held the nodes for it. This demo holds at once; the default is after 12 hours.")
        print("\n$ ganger replay", flush=True)
        return subprocess.run([GANGER, "--store", store, "replay"], check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
