"""The cost of `ganger reproduce` for a gang of 8 among 1,000 busy nodes, against that of `why`."""

import json
from collections.abc import Iterator
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from benchmarks.busy_dump import Manifest, gpu_gang, gpu_node, with_identity
from benchmarks.harness import THE_COST, Row, sized
from benchmarks.startup import GANGER, usage_of

QUESTION = ("wanted", "-n", "research", "-f", "dump.json")


def measure() -> list[Row]:
    """One run of each."""
    return [
        Row("P170", "cpu of `reproduce`, a gang of 8 among 1,000 busy nodes", "`why`", _ratio(0), THE_COST),
        Row("P171", "the same with 5 free nodes among them", "`why`", _ratio(5), THE_COST),
    ]


def _ratio(free_nodes: int) -> float:
    dump = {"apiVersion": "v1", "kind": "List", "items": list(with_identity(_objects(free_nodes)))}
    with TemporaryDirectory() as folder:
        Path(folder, "dump.json").write_text(json.dumps(dump))
        reduced = usage_of((GANGER, "reproduce", *QUESTION), folder)
        return reduced.seconds / usage_of((GANGER, "why", *QUESTION), folder).seconds


def _objects(free_nodes: int) -> Iterator[Manifest]:
    """Yield the nodes, running gangs of 4 that are scattered over them, and the waiting gang."""
    numbers = range(1000, 1000 + sized(1000, tiny=12))
    names = [f"gpu-{number}" for number in numbers]
    yield from map(gpu_node, names, numbers, strict=False)
    Random(0).shuffle(names)
    for start in range(free_nodes, len(names), 4):
        yield from gpu_gang(f"team-{start % 7}", f"run-{start}", names[start : start + 4], 25)
    yield from gpu_gang("research", "wanted", [""] * 8, 25)
