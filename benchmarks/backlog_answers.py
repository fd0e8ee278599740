"""The cpu of the answers about all jobs of a backlog: a scheduler's scrape, and `why -A` under Kueue.

The scheduler's nodes are full, an old Pod holds one of them, and Jobs with one GPU wait. They are old enough
to hold nodes, too. In Kueue, as many Jobs run as wait; under StrictFIFO, 16 run.
"""

import json
import time
from collections.abc import Iterator
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Final

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.indexed_jobs import GPUS_A_NODE, NODES, ROOM, job_of_pod, pod_of_job
from benchmarks.kueue_sweep import TEAM, write_sweep
from benchmarks.listed_pods import CREATED, RUNNING, listed_node
from benchmarks.startup import GANGER, usage_of
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.testing.manifests import Manifest, pod
from support.paths import REPO

RUNS: Final = sized(3, tiny=1)
FEW: Final = sized(250, tiny=2)
AT_THE_SCHEDULER: Final = sized(1_000, tiny=4)
IN_KUEUE: Final = sized(1_200, tiny=8)

_DAY_S: Final = 86_400


def measure() -> list[Row]:
    """Medians of alternating runs."""
    return [_scrape(), _why_all("P104", "BestEffortFIFO", IN_KUEUE // 8), _why_all("P105", "StrictFIFO", 2)]


def _scrape() -> Row:
    runs = [[_scrape_s(waiting) for waiting in (FEW, AT_THE_SCHEDULER)] for _ in range(RUNS)]
    few, many = map(median, zip(*runs, strict=True))
    what = f"cpu of a full scrape of a scheduler, {AT_THE_SCHEDULER:,} waiting Jobs ({many:.1f} s)"
    return Row("P103", what, f"{FEW} waiting Jobs", many / few, THE_COST)


def _scrape_s(waiting: int) -> float:
    with TemporaryDirectory() as folder:
        (objects := Path(folder, "objects.json")).write_text(json.dumps(list(_at_the_scheduler(waiting))))
        code = f"from benchmarks.full_scrape import print_scrape; print_scrape({str(objects)!r})"
        jobs, seconds = usage_of([code], REPO).output.split()
    if int(jobs) != waiting + 1:
        raise RuntimeError(f"the scrape has {int(jobs)} waiting jobs, not {waiting + 1}")
    return float(seconds)


def _at_the_scheduler(waiting: int) -> Iterator[Manifest]:
    now_s = int(time.time())
    for number in range(NODES):
        yield {"apiVersion": "v1", "kind": "Node", **json.loads(listed_node(number))}
    holder = pod("holder", gpu=GPUS_A_NODE, schedulerName="ganger")
    holder["metadata"] |= {"uid": "holder", "creationTimestamp": rfc3339((now_s - 30 * _DAY_S) * SECOND)}
    yield holder
    for number in range(ROOM + waiting):
        runs = number < ROOM
        made = pod_of_job(number, 1, *((RUNNING, f"node-{number % NODES}") if runs else (CREATED, None)))
        made["metadata"]["creationTimestamp"] = rfc3339((now_s - _DAY_S + number) * SECOND)
        if runs:
            made["status"]["startTime"] = rfc3339((now_s - _DAY_S // 24) * SECOND)
        yield {"apiVersion": "batch/v1", "kind": "Job", **job_of_pod(made, 1)}
        yield {"apiVersion": "v1", "kind": "Pod", **made}


def _why_all(row: str, strategy: str, nodes: int) -> Row:
    every = GANGER, "why", "-A", "-f", "dump.json"
    one = GANGER, "why", "job/wait-0", "-n", TEAM, "--deadline", "0", "-f", "dump.json"
    with TemporaryDirectory() as folder:
        write_sweep(Path(folder, "dump.json"), IN_KUEUE, nodes, strategy)
        runs = [[usage_of(each, folder).seconds for each in (one, every)] for _ in range(RUNS)]
    reference, ours = map(median, zip(*runs, strict=True))
    what = f"cpu of `why -A`, {IN_KUEUE:,} Jobs wait in Kueue, {strategy}"
    return Row(row, what, f"one Job with `--deadline 0`: {reference:.1f} s", ours / reference, THE_COST)
