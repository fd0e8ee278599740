"""What the remedies of `why` cost for a Workload among many queues of Kueue."""

import json
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.startup import GANGER, usage_of
from ganger.testing.manifests import GPU, node

QUEUES = sized(200, tiny=2)
WORKLOADS = sized(10_000, tiny=20)
HOLDERS = 8
"""Of each queue. They fill it, and the other Workloads wait."""


def measure() -> list[Row]:
    """One run of each command, on a saved list."""
    with TemporaryDirectory() as folder:
        items = [*(node(f"n{index}", gpu=8) for index in range(QUEUES)), *_objects()]
        Path(folder, "all.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
        why = (GANGER, "why", f"workload/w{WORKLOADS - 1}", "-f", "all.json")
        ratio = usage_of(why, folder).seconds / usage_of((*why, "--level", "0"), folder).seconds
    what = f"cpu of `why` for a Workload among {QUEUES} queues and {WORKLOADS:,} Workloads"
    return [Row(id="P39", what=what, reference="the same with --level 0", ratio=ratio, unit=THE_COST)]


def _objects() -> Iterator[dict[str, Any]]:
    yield _object("ResourceFlavor", "h100", {})
    quota = {"name": "h100", "resources": [{"name": GPU, "nominalQuota": str(HOLDERS)}]}
    groups = [{"coveredResources": [GPU], "flavors": [quota]}]
    for index in range(QUEUES):
        spec = {"cohortName": f"c{index % 10}", "namespaceSelector": {}, "resourceGroups": groups}
        yield _object("ClusterQueue", f"q{index}", spec)
        yield _object("LocalQueue", f"q{index}", {"clusterQueue": f"q{index}"}, namespace="default")
    container = {"name": "main", "image": "train", "resources": {"limits": {GPU: "1"}}}
    sets = [{"name": "main", "count": 1, "template": {"spec": {"containers": [container]}}}]
    given = {"name": "main", "count": 1, "flavors": {GPU: "h100"}, "resourceUsage": {GPU: "1"}}
    conditions = [{"type": each, "status": "True"} for each in ("QuotaReserved", "Admitted")]
    for index in range(WORKLOADS):
        queue = f"q{index % QUEUES}"
        workload = _object(
            "Workload", f"w{index}", {"queueName": queue, "podSets": sets}, namespace="default"
        )
        if index < QUEUES * HOLDERS:
            admission = {"clusterQueue": queue, "podSetAssignments": [given]}
            workload["status"] = {"admission": admission, "conditions": conditions}
        yield workload


def _object(kind: str, name: str, spec: dict[str, Any], **more: str) -> dict[str, Any]:
    metadata = {"name": name, "uid": f"{kind}-{name}", "creationTimestamp": "2026-01-01T00:00:00Z", **more}
    return {"apiVersion": "kueue.x-k8s.io/v1beta2", "kind": kind, "metadata": metadata, "spec": spec}
