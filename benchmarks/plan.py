"""`ganger plan`: a run against the plain model of the policy, ten times the jobs, and two workers."""

import csv
import json
import shutil
import tempfile
import time
from collections import Counter
from functools import partial
from itertools import chain
from pathlib import Path

from msgspec.structs import replace

from benchmarks.harness import THE_COST, Row, median_ratio, sized
from benchmarks.policies import traces
from benchmarks.startup import GANGER, usage_of
from ganger.domain.default_configuration import default_policy_config
from ganger.domain.kube.policy import GPU, KUBE_SCHEDULER
from ganger.plan.load import KueueChange, LoadWorkload, load_of_trace
from ganger.plan.run import simulate_load
from ganger.simulate.trace_jobs import QUEUE
from ganger.simulate.traces import Trace
from support.reference.gpu_policy import made_up_trace, waits_of

JOBS = sized(5_000, tiny=10)
NODES = sized(100, tiny=4)


def measure() -> list[Row]:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        return [
            *(row for trace in traces(folder) for row in (*_one_run(trace), *_with_queues(trace))),
            *_ten_times(folder),
            _two_workers(folder),
        ]


def _one_run(trace: Trace) -> list[Row]:
    load, runs = load_of_trace(trace), []

    def run(policy: str = GPU) -> None:
        runs.append(simulate_load(load, load.nodes, default_policy_config(policy), policy=policy, count=0))

    cost = 1 / median_ratio(run, lambda: waits_of(trace), runs=1, timer=time.process_time)
    baseline = 1 / median_ratio(lambda: run(KUBE_SCHEDULER), run, runs=1, timer=time.process_time)
    return [
        Row("P80", f"a run of {trace.name}, policy gpu", "the plain model", cost, THE_COST),
        Row("P81", f"attempts in a run of {trace.name}", "", runs[0].attempts / runs[0].jobs, " a job"),
        Row("P89", f"a run of {trace.name}, policy kube-scheduler", "policy gpu", baseline, THE_COST),
    ]


def _with_queues(trace: Trace) -> list[Row]:
    """Each team is a ClusterQueue with the GPUs of its nodes as quota. No row if the nodes have no teams."""
    gpu, quotas = "nvidia.com/gpu", Counter[str]()
    for node in trace.nodes:
        if team := node["metadata"]["labels"].get(QUEUE):
            quotas[team] += int(node["status"]["allocatable"].get(gpu, 0))
    if not quotas:
        return []
    changes = [KueueChange(0, "ResourceFlavor", "any", b'{"metadata": {"name": "any"}}')]
    for team, quota in quotas.items():
        flavor = {"name": "any", "resources": [{"name": gpu, "nominalQuota": quota}]}
        spec = {"cohortName": "all", "resourceGroups": [{"coveredResources": [gpu], "flavors": [flavor]}]}
        manifest = json.dumps({"metadata": {"name": team}, "spec": {"namespaceSelector": {}, **spec}})
        changes.append(KueueChange(0, "ClusterQueue", team, manifest.encode()))
    plain = load_of_trace(trace)
    jobs = tuple(replace(job, workload=LoadWorkload()) for job in plain.jobs)
    queued = replace(plain, queues=tuple(changes), jobs=jobs)
    run = partial(simulate_load, nodes=plain.nodes, config=default_policy_config(GPU), policy=GPU, count=0)
    cost = 1 / median_ratio(lambda: run(queued), lambda: run(plain), runs=1, timer=time.process_time)
    what = f"{trace.name} with its {len(quotas)} teams as ClusterQueues of one cohort"
    return [Row("P93", what, "without queues", cost, THE_COST)]


def _ten_times(folder: Path) -> list[Row]:
    made_up_trace(folder / "one", jobs=JOBS, nodes=NODES)
    _repeat(folder / "one", folder / "ten", 10)
    one, ten = _plan(folder / "one"), _plan(folder / "ten")
    return [
        Row("P82", f"{what} of `plan`, {10 * JOBS:,} jobs", f"{JOBS:,} jobs", ten[key] / one[key], THE_COST)
        for what, key in (("cpu", "cpu"), ("peak memory", "memory"))
    ]


def _repeat(trace: Path, folder: Path, times: int) -> None:
    """Write the same jobs again and again. A longer made-up load would also have a longer queue."""
    shutil.copytree(trace, folder)
    with (trace / "jobs.csv").open() as source, (folder / "jobs.csv").open("w") as target:
        head, *jobs = csv.reader(source)
        period = 2 * int(jobs[-1][1])
        again = (
            (f"{name}-{turn}", int(at) + turn * period, *rest)
            for turn in range(times)
            for name, at, *rest in jobs
        )
        csv.writer(target).writerows(chain([head], again))


def _two_workers(folder: Path) -> Row:
    sizes = [f"--nodes={NODES + more}" for more in range(sized(8, tiny=2))]
    one, two = (_plan(folder / "one", *sizes, f"--workers={count}")["seconds"] for count in (1, 2))
    return Row("P83", "`plan` with 8 runs on two workers", "on one", two / one, THE_COST)


def _plan(trace: Path, *options: str) -> dict[str, float]:
    began = time.perf_counter()
    used = usage_of((GANGER, "plan", str(trace), "--policy", GPU, "-o", "json", *options), trace)
    assert json.loads(used.output)["complete"]
    return {"seconds": time.perf_counter() - began, "cpu": used.seconds, "memory": used.mebibytes}
