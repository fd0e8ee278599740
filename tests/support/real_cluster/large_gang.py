"""The second part of `make demo-cluster`: a gang needs whole nodes, while small jobs keep coming."""

import json
from collections.abc import Iterator
from pathlib import Path

from ganger.testing.manifests import Manifest, configuration, node, pod
from support.real_cluster.cluster import RealCluster, gang_labels, has_ended, is_unschedulable, node_of

NODES, PER_NODE = 2, 2
GPUS = NODES * PER_NODE
ROUNDS = 2 * GPUS


def immediate_hold_options(folder: Path) -> tuple[str, str]:
    """The options of `ganger schedule` under which a gang holds nodes without a wait."""
    file = folder / "policy.json"
    file.write_text(json.dumps(configuration(ganger={"policy": "gpu", "holdAfter": "0s", "holdFactor": 0})))
    return "--config", str(file)


def gpus_of_gang_and_small_jobs(cluster: RealCluster, scheduler: str) -> Iterator[tuple[int, int]]:
    """The GPUs of the gang and of small jobs, each time that one of those has ended and another has come."""
    spec = {"schedulerName": scheduler, "restartPolicy": "Never"}
    cluster.create(*(node(f"n{number}", gpu=PER_NODE) for number in range(NODES)))
    _submit(cluster, *(pod(f"small-{number}", gpu=1, **spec) for number in range(GPUS)))
    labels = gang_labels("large", NODES)
    pods = _submit(cluster, *(pod(f"large-{n}", gpu=PER_NODE, labels=labels, **spec) for n in range(NODES)))
    for number in range(ROUNDS):
        cluster.finish([pods[f"small-{number}"]])
        pods = _submit(cluster, pod(f"small-{GPUS + number}", gpu=1, **spec))
        if not _count_running(pods, "small"):
            pods = cluster.wait_for(lambda pods: _count_running(pods, "large") == NODES, "the gang is bound")
        yield _count_running(pods, "large") * PER_NODE, _count_running(pods, "small")
        if _count_running(pods, "large"):
            return


def _submit(cluster: RealCluster, *new: Manifest) -> dict[str, Manifest]:
    """All Pods, once each is bound or refused."""
    cluster.create(*new)
    return cluster.wait_for(
        lambda pods: all(node_of(each) or is_unschedulable(each) for each in pods.values()),
        "all Pods are tried",
    )


def _count_running(pods: dict[str, Manifest], prefix: str) -> int:
    return sum(
        name.startswith(prefix) and bool(node_of(each)) and not has_ended(each) for name, each in pods.items()
    )
