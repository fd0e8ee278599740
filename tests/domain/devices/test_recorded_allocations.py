"""The allocator gives the answers of Kubernetes' own, which were recorded for 600 random problems."""

import gzip
import json

from ganger.domain.devices.allocator import AllocationError
from ganger.domain.devices.device_objects import DeviceObjects
from ganger.domain.kube.node_facts import NodeFacts, node_facts
from support.objects.devices import Manifest, allocated, device_objects, search
from support.paths import SCENARIOS

RECORDED = SCENARIOS / "storage" / "recorded" / "allocations.jsonl.gz"
KINDS = {"classes": "DeviceClass", "slices": "ResourceSlice", "claims": "ResourceClaim"}


def test_allocator_matches_kubernetes_on_all_600_recorded_problems() -> None:
    problems = [json.loads(line) for line in gzip.decompress(RECORDED.read_bytes()).splitlines()]
    assert len(problems) == 600
    for line, problem in enumerate(problems, 1):
        objects = _objects(problem)
        answers = {node.name: _answer(objects, node) for node in map(node_facts, problem["nodes"])}
        assert answers == problem["answer"], f"line {line}"


def _objects(problem: Manifest) -> DeviceObjects:
    return device_objects(
        *({"kind": kind, **manifest} for field, kind in KINDS.items() for manifest in problem[field]),
        *(
            allocated(f"holder-{number}", name, driver=driver, pool=pool)
            for number, (driver, pool, name) in enumerate(problem["allocated"])
        ),
    )


def _answer(objects: DeviceObjects, node: NodeFacts) -> object:
    started = search(objects, node)
    try:
        picks = started.run()
    except AllocationError as error:
        return {"error": str(error)}
    if picks is None:
        return {"error": "invalid resource pools were encountered"} if started.invalid_pools else None
    return [
        [[pick.request.name, *pick.device.id] for pick in picks if pick.claim is claim]
        for claim in objects.claims.values()
        if claim.allocation is None
    ]
