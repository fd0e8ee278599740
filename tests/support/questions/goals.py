"""Goals for the H100 nodes of a small mixed cluster, which also has an A100 node and a node without GPUs."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from ganger.domain.default_configuration import default_policy_config
from ganger.plan.load import drop_jobs_fitting_no_node, load_of_trace
from ganger.plan.node_pool import indexes_of_similar_nodes, nodes_with_resized_pool
from ganger.plan.plan import CapacityPlanner, UnchangedCluster
from ganger.plan.run import simulate_load
from ganger.simulate.traces import read_trace

POLICIES = {"gpu": default_policy_config("gpu")}
NODES = "name,cpu_milli,memory_mib,gpu,gpu_model\nh100,8000,,8,H100\na100,8000,,8,A100\nplain,8000,,0,\n"


class TraceJob(NamedTuple):
    submit_s: int = 0
    duration_s: int | None = 100
    gpus: int = 8
    model: str = ""
    cpus: int = 1
    wait_s: int | None = None


def write_trace(folder, jobs):
    lines = ["job,namespace,submit_s,duration_s,gpu,gpu_model,cpu_milli,wait_s"]
    for number, job in enumerate(jobs):
        namespace = "with-gpus" if job.gpus else "without"
        cells = (f"j{number}", namespace, *job[:4], job.cpus * 1000, job.wait_s)
        lines.append(",".join("" if each is None else str(each) for each in cells))
    (folder / "nodes.csv").write_text(NODES)
    (folder / "jobs.csv").write_text("\n".join(lines))
    return folder


def load_of(jobs):
    with TemporaryDirectory() as folder:
        return drop_jobs_fitting_no_node(load_of_trace(read_trace(write_trace(Path(folder), jobs))))


def answer(load, goal, like="h100"):
    with ThreadPoolExecutor(1) as executor:
        planner = CapacityPlanner(load, indexes_of_similar_nodes(load, like), POLICIES, executor, goal=goal)
        planner.search_node_counts_for_goal(
            [("gpu", None)], UnchangedCluster(load, POLICIES["gpu"]) if load.is_recorded else None
        )
    return planner.build_plan().enough[0]


def run_with(load, count):
    nodes = nodes_with_resized_pool(load, indexes_of_similar_nodes(load, "h100"), count)
    return simulate_load(load, nodes, POLICIES["gpu"], policy="gpu", count=count, by="namespace")
