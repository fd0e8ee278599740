"""How the cpu of `ganger why` grows with the job and its rivals, and what a search in vain costs.

Growth leaves out the start of the process, which is the cpu of `--deadline 0` for the smallest cluster.
In the log `unbound_claim.jsonl.zst`, no change that ganger tries can start the Pod `vol`.
"""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Final

from benchmarks.harness import THE_COST, Row
from benchmarks.kueue_sweep import TEAM, plain_job
from benchmarks.startup import GANGER, usage_of
from ganger.testing.manifests import Manifest, group, node, pod

RUNS: Final = 3
_UNBOUND_CLAIM: Final = str(Path(__file__).with_name("unbound_claim.jsonl.zst"))


def measure() -> list[Row]:
    """Return ratios of the medians of alternating runs."""
    why = GANGER, "why", "pod/vol", "-n", "alpha", "-f", _UNBOUND_CLAIM
    no_search, search = _median_cpu([(*why, "--deadline", "0"), why])
    jobs = _growth(different_jobs, "job/wait-0", 100, 1_000)
    gang = _growth(one_gang, "podgroup/gang", 200, 2_000)
    return [
        Row("P130", "`why` where nothing helps", "`--deadline 0`", search / no_search, THE_COST),
        Row("P131", "`why`, 1,000 waiting Jobs that differ in memory", "100 Jobs", jobs, THE_COST),
        Row("P132", "`why` for a gang of 2,000 Pods on 250 full nodes", "200 Pods", gang, THE_COST),
    ]


def different_jobs(count: int) -> Iterator[Manifest]:
    yield from _full_nodes(9, gpus=1)
    for number in range(count):
        yield from plain_job(f"wait-{number}", 100 + count - number, None, memory=f"{1024 + number}Mi")


def one_gang(size: int) -> Iterator[Manifest]:
    yield from _full_nodes(-(-size // 8), gpus=8)
    yield group("gang", size, namespace=TEAM)
    yield from (pod(f"gang-{number}", gpu=1, group="gang", namespace=TEAM) for number in range(size))


def _full_nodes(count: int, gpus: int) -> Iterator[Manifest]:
    """Yield nodes of 8 GPUs, and Jobs of `gpus` GPUs that fill them."""
    yield from (node(f"node-{number}", cpu=96, memory="1Ti", gpu=8) for number in range(count))
    for number in range(count * 8 // gpus):
        yield from plain_job(f"run-{number}", 10, f"node-{number % count}", gpus)


def _growth(objects_of: Callable[[int], Iterator[Manifest]], job: str, small: int, large: int) -> float:
    with TemporaryDirectory() as folder:
        files = {size: Path(folder, f"{size}.json") for size in (1, small, large)}
        for size, file in files.items():
            file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [*objects_of(size)]}))
        commands = [(GANGER, "why", job, "-n", TEAM, "-f", str(file)) for file in files.values()]
        commands[0] += ("--deadline", "0")
        start_s, small_s, large_s = _median_cpu(commands)
    return (large_s - start_s) / (small_s - start_s)


def _median_cpu(commands: list[tuple[str, ...]]) -> list[float]:
    runs = [[usage_of(each, Path(__file__).parent).seconds for each in commands] for _ in range(RUNS)]
    return [median(seconds) for seconds in zip(*runs, strict=True)]
