"""Clusters that were saved beside Cluster Autoscaler 1.34.5."""

import gzip
import json
from copy import deepcopy
from typing import Any

from support.paths import DATA

CASES = json.loads(gzip.decompress((DATA / "saved_clusters/node_groups/cases.json.gz").read_bytes()))
"""Each has patterns that the answer `must` and `must_not` have, and the `remedy` that started the job."""


def objects_of(name: str, *without: str) -> list[dict[str, Any]]:
    """Return a saved cluster without the objects of some kinds, or the Events of some reasons."""
    objects = deepcopy(CASES[name]["items"])
    return [each for each in objects if each["kind"] not in without and each.get("reason") not in without]


def with_refusal(objects, reasons):
    for each in objects:
        if each.get("reason") == "NotTriggerScaleUp":
            each["message"] = f"pod didn't trigger scale-up: {reasons}"
    return objects


def status(*groups, health=""):
    metadata = {"name": "cluster-autoscaler-status", "namespace": "kube-system", "uid": "status"}
    text = json.dumps({"clusterWide": {"health": {"status": health}}, "nodeGroups": groups})
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"status": text}}


def group(name, ready, target, maximum, scale_up="NoActivity"):
    counts = {"registered": {"total": ready, "ready": ready}}
    health = {"nodeCounts": counts, "cloudProviderTarget": target, "minSize": 0, "maxSize": maximum}
    return {"name": name, "health": health, "scaleUp": {"status": scale_up}}
