"""How the cpu of `why` and `whatif` grows with the job and its rivals, and what a search in vain costs.

Growth leaves out the start of the process, which is the cpu for one job: for `why`, with `--deadline 0`.
In the log `unbound_claim.jsonl.zst`, no change that ganger tries can start the Pod `vol`.
"""

import json
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Final

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.kueue_sweep import TEAM, plain_job
from benchmarks.startup import GANGER, usage_of
from ganger.testing.manifests import Manifest, group, node, pod

RUNS: Final = sized(11, tiny=1)
"""A small job takes less time than the start of the process, so fewer runs give mostly noise."""
_UNBOUND_CLAIM: Final = str(Path(__file__).with_name("unbound_claim.jsonl.zst"))


def measure() -> list[Row]:
    """Return ratios of the medians of alternating runs."""
    why = GANGER, "why", "pod/vol", "-n", "alpha", "-f", _UNBOUND_CLAIM
    no_search, search = _median_cpu([(*why, "--deadline", "0"), why])
    jobs = _growth(different_jobs, "job/wait-0", 100, 1_000)
    gang = _growth(one_gang, "podgroup/gang", 200, 2_000)
    huge_gang = _growth(one_gang, "podgroup/gang", 1_000, 10_000)
    return [
        Row("P130", "`why` where nothing helps", "`--deadline 0`", search / no_search, THE_COST),
        Row("P131", "`why`, 1,000 waiting Jobs that differ in memory", "100 Jobs", jobs, THE_COST),
        Row("P132", "`why` for a gang of 2,000 Pods on 250 full nodes", "200 Pods", gang, THE_COST),
        Row("P136", "`why` for a gang of 10,000 Pods on full nodes", "1,000 Pods", huge_gang, THE_COST),
        Row("P133", "`whatif -f` with 500 Jobs that fit", "250 Jobs", _whatif_growth(64), THE_COST),
        Row("P134", "`whatif -f` with 500 Jobs that wait", "250 Jobs", _whatif_growth(0), THE_COST),
        Row("P135", "`whatif -f` with 400 Jobs and a ResourceQuota", "no quota", _quota_cost(), THE_COST),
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
    sizes = sized((1, small, large), tiny=(1, 2, 4))
    with TemporaryDirectory() as folder:
        files = [_saved(Path(folder, f"{size}.json"), objects_of(size)) for size in sizes]
        commands = [(GANGER, "why", job, "-n", TEAM, "-f", file) for file in files]
        commands[0] += ("--deadline", "0")
        start_s, small_s, large_s = _median_cpu(commands)
    return (large_s - start_s) / (small_s - start_s)


def _whatif_growth(free_nodes: int) -> float:
    free = (node(f"free-{number}", cpu=96, memory="1Ti", gpu=8) for number in range(free_nodes))
    jobs = [plain_job(f"new-{number}", 0, None)[0] | {"status": {}} for number in range(500)]
    with TemporaryDirectory() as folder:
        cluster = _saved(Path(folder, "cluster.json"), [*_full_nodes(9, gpus=8), *free])
        files = [
            _saved(Path(folder, f"{size}.json"), jobs[:size]) for size in sized((1, 250, 500), tiny=(1, 2, 4))
        ]
        whatif = GANGER, "whatif", "--from", cluster, "--deadline", "600", "-f"
        start_s, small_s, large_s = _median_cpu([(*whatif, file) for file in files])
    return (large_s - start_s) / (small_s - start_s)


def _quota_cost() -> float:
    nodes = [node(f"free-{number}", cpu=96, memory="1Ti", gpu=8) for number in range(64)]
    jobs = [plain_job(f"new-{number}", 0, None)[0] | {"status": {}} for number in range(sized(400, tiny=4))]
    metadata, hard = {"name": "gpus", "namespace": TEAM}, {"requests.nvidia.com/gpu": "1000"}
    quota = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": metadata, "spec": {"hard": hard}}
    with TemporaryDirectory() as folder:
        clusters = [_saved(Path(folder, f"{len(each)}.json"), each) for each in (nodes, [*nodes, quota])]
        whatif = GANGER, "whatif", "-f", _saved(Path(folder, "jobs.json"), jobs), "--deadline", "600"
        without_s, with_s = _median_cpu([(*whatif, "--from", each) for each in clusters])
    return with_s / without_s


def _saved(file: Path, objects: Iterable[Manifest]) -> str:
    file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [*objects]}))
    return str(file)


def _median_cpu(commands: list[tuple[str, ...]]) -> list[float]:
    runs = [[usage_of(each, Path(__file__).parent).seconds for each in commands] for _ in range(RUNS)]
    return [median(seconds) for seconds in zip(*runs, strict=True)]
