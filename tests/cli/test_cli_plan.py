"""`ganger plan`."""

import json
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from xml.etree import ElementTree

import pytest

from ganger.plan import plan as planning
from ganger.store.engine import open_store
from ganger.testing.manifests import node, pod
from support.api_servers.real_api_server import TIMEOUT_S, free_port, needs_assets, wait_until
from support.commands.forking import Forked
from support.commands.serving import GANGER
from support.objects.gpu_cluster import nodes
from support.real_cluster.cluster import shared_cluster
from support.real_cluster.short_jobs import NODES, record_short_jobs
from support.reference.gpu_policy import made_up_trace
from tests.plan.test_node_and_job_changes import two_jobs
from tests.plan.test_runs import LiveRun


@pytest.fixture
def trace(folder):
    made_up_trace(folder / "trace", jobs=60, nodes=4)
    return "trace"


def test_plan_reports_a_deviation_if_it_starts_a_never_started_job(ganger, folder):
    (folder / "objects.json").write_text(json.dumps({"kind": "List", "items": [node("n"), pod("p")]}))
    ganger("log", "import", "objects.json")
    assert "p95 by +0s, never started by -1." in ganger.out("plan", "--workers", "1")


def test_plan_uses_recorded_nodes_unless_a_goal_varies_their_number(ganger, folder):
    first, second = nodes(2)
    with closing(open_store(str(folder / "ganger.db"), create=True, durable=False)) as store:
        LiveRun(store, first, *two_jobs()).then(40, second).then(500)
    words = ("plan", "--workers", "1", "--policy", "kube-scheduler")
    runs = json.loads(ganger.out(*words, "-o", "json"))["runs"]
    assert [(run["nodes"], run["nodesAsRecorded"], run["waitSeconds"]["max"]) for run in runs] == [
        (2, True, 40)
    ]
    lines = ganger.out(*words, "--goal", "max=10s", "--chart", "waits.svg").splitlines()
    assert table_of("\n".join(lines))[2].split()[:4] == ["kube-scheduler", "up", "to", "2"]
    assert any("2 nodes are enough and 1 is not" in line for line in lines)
    assert " ".join(" ".join(lines).split()).endswith("number of nodes is in service for the whole run.")


@pytest.mark.slow
def test_plan_shows_recorded_waits_beside_runs_and_leaves_store_unchanged(ganger, folder, trace):
    ganger("simulate", trace, "--policy", "gpu")
    before = (folder / "ganger.db").read_bytes()
    lines = ganger.out("plan", "--nodes", "6").splitlines()
    table = table_of("\n".join(lines))
    assert [line.split()[0] for line in table] == ["POLICY", "as", "gpu", "gpu", "kube-scheduler"]
    assert table[1].split()[3:8] == table[2].split()[1:6]
    assert "With the same nodes and policy, the simulation gives exactly the recorded waits." in lines
    assert (folder / "ganger.db").read_bytes() == before


@pytest.mark.slow
def test_goal_finds_and_charts_fewest_nodes_for_any_worker_count(ganger, folder, trace):
    words = ("plan", trace, "--policy", "gpu", "--goal", "p95=10m")
    plan = json.loads(ganger.out(*words, "--workers", "1", "-o", "json"))
    assert json.loads(ganger.out(*words, "--workers", "3", "-o", "json")) == plan
    ((policy, nodes),) = (each.values() for each in plan["enough"])
    p95 = {run["nodes"]: run["waitSeconds"]["p95"] for run in plan["runs"]}
    assert (plan["recorded"], policy) == (None, "gpu")
    assert p95[nodes] <= 600 < p95[nodes - 1]
    assert f"{nodes} nodes are enough and {nodes - 1} are not" in ganger.out(*words, "--chart", "waits.svg")
    points = ElementTree.parse(folder / "waits.svg").findall(".//{*}circle")
    assert len(points) == 4 * len(p95)


def test_plan_accepts_a_scheduler_config_file_as_policy(ganger, folder, trace):
    config = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
    (folder / "oldest.json").write_text(
        json.dumps({**config, "ganger": {"policy": "gpu", "order": "oldest"}})
    )
    plan = json.loads(
        ganger.out(
            "plan", trace, "--speedup", "4", "--policy", "gpu", "--policy", "oldest.json", "-o", "json"
        )
    )
    assert [run["policy"] for run in plan["runs"]] == ["gpu", "oldest.json"]
    assert plan["runs"][0]["waitSeconds"]["mean"] < plan["runs"][1]["waitSeconds"]["mean"]


def test_plan_exits_1_if_no_number_of_nodes_meets_the_goal(ganger, folder):
    (folder / "nodes.csv").write_text("name,cpu_milli,memory_mib,gpu\ngpus,1000,1024,8\nplain,1000,1024,0\n")
    jobs = "job,submit_s,duration_s,pods,min_count,cpu_milli,memory_mib,gpu\na,0,99,1,1,,,8\nb,0,99,1,1,,,8\n"
    (folder / "jobs.csv").write_text(jobs)
    result = ganger("plan", ".", "--policy", "gpu", "--like", "plain", "--goal", "max=1s")
    assert result.code == 1
    assert (
        "For a max wait within 1s under policy gpu, no number of nodes is enough (up to 3 were tested)."
        in result.out
    )


@pytest.mark.slow(one_in=7)
@pytest.mark.parametrize(
    ("words", "error"),
    [
        (("trace", "--goal", "p50=1h"), "'p50=1h' must be mean, p95 or max with a duration"),
        (("trace", "--policy", "fifo"), "--policy 'fifo' must be gpu, kube-scheduler or a file that exists"),
        (("trace", "--since", "1d"), "--since cannot be used with TRACE"),
        (("trace", "--like", "nobody"), "there is no node 'nobody'"),
        (("trace", "--chart", "none/a.svg"), "the folder none does not exist"),
        (("--since", "-1s"), "no job to plan with was submitted in this time"),
        (("--since", "20", "--until", "10"), "--until must be after --since"),
    ],
)
def test_plan_rejects_invalid_options_with_a_specific_error(ganger, trace, words, error):
    if "trace" not in words:
        ganger("simulate", trace)
    assert error in ganger.error("plan", *words)


def test_plan_without_a_store_asks_for_a_trace(ganger):
    assert "there is no store to plan with: name a TRACE" in ganger.error("plan")


def test_ctrl_c_prints_the_runs_that_have_ended(ganger, trace, monkeypatch):
    def then_interrupt(futures):
        yield futures[0]
        raise KeyboardInterrupt

    monkeypatch.setattr(planning, "as_completed", then_interrupt)
    result = ganger("plan", trace, "--nodes", "5", "--nodes", "6")
    assert result.code == 130
    assert [line.split()[1] for line in table_of(result.out)[1:2]] == ["5"]
    assert "The plan was interrupted" in result.out


@pytest.mark.slow
def test_plan_fails_if_the_dask_scheduler_is_unreachable(ganger, trace, monkeypatch):
    monkeypatch.setattr("ganger.plan.executors._CONNECT_TIMEOUT_S", 0.2)
    address = f"127.0.0.1:{free_port()}"
    assert f"the Dask scheduler at {address} does not answer" in ganger.error(
        "plan", trace, "--dask", address
    )


@pytest.mark.slow
def test_dask_gives_the_same_answer_although_a_worker_is_killed(ganger, folder, monkeypatch):
    from distributed import Client

    made_up_trace(folder / "trace", jobs=300, nodes=8)
    words = ["plan", "trace", "--policy", "gpu", "-o", "json", *(f"--nodes={n}" for n in range(8, 14))]
    address = f"tcp://127.0.0.1:{free_port()}"
    on_loopback = ("--no-dashboard", "--dashboard-address", "127.0.0.1:0")
    with ExitStack() as stack:

        def start(module, *more):
            command = [sys.executable, "-m", f"distributed.cli.{module}", *on_loopback, *more]
            process = stack.enter_context(subprocess.Popen(command, stderr=subprocess.DEVNULL))
            stack.callback(process.kill)

        start("dask_scheduler", "--host", address)
        for _ in range(2):
            start("dask_worker", address, "--host", "127.0.0.1", "--nthreads", "1", "--no-nanny")
        client = stack.enter_context(Client(address, timeout=TIMEOUT_S, set_as_default=False))
        client.wait_for_workers(2, timeout=TIMEOUT_S)
        pids = client.run(os.getpid)
        with monkeypatch.context() as patch:
            patch.setattr("ganger.plan.executors.SCHEDULER", "ganger 9")
            assert "but this is ganger 9" in ganger.error(*words, "--dask", address)
        planner = stack.enter_context(Forked([GANGER, *words, "--dask", address], stdout=subprocess.PIPE))
        doomed = min(pids)
        wait_until(lambda: client.processing()[doomed], "the worker has a run")
        os.kill(pids[doomed], signal.SIGKILL)
        answer, _ = planner.communicate(timeout=TIMEOUT_S)
    assert (planner.returncode, json.loads(answer)) == (0, json.loads(ganger.out(*words)))


@needs_assets
def test_a_record_of_a_real_kube_apiserver_is_planned_under_both_policies(ganger, folder):
    with shared_cluster(folder, controllers="job") as cluster:
        record_short_jobs(cluster, folder / "ganger.db", jobs=20, every_s=0.02, most_s=2)
    plan = json.loads(ganger.out("plan", "-o", "json"))
    assert [(run["policy"], run["nodes"]) for run in plan["runs"]] == [
        ("kube-scheduler", NODES),
        ("gpu", NODES),
    ]
    assert {run["jobs"] for run in plan["runs"]} == {plan["recorded"]["jobs"]}
    assert plan["recorded"]["jobs"] >= 20
    assert plan["recorded"]["waitSeconds"]["max"] > 0.5
    assert all(run["waitSeconds"]["max"] > 0 and not run["neverStarted"] for run in plan["runs"])


def test_plan_finds_the_needed_node_count_from_a_slurm_log(ganger, folder):
    job = "{}|0|60|01:00:00|cpu=8,gres/gpu=8,node=1\n"
    (folder / "log").write_text("JobID|Submit|Start|Elapsed|AllocTRES\n" + "".join(map(job.format, range(3))))
    words = ("plan", "log", "--policy", "gpu", "--workers", "1", "--goal", "max=1h")
    assert "the trace lists no nodes: add --node gpu=8" in ganger.error(*words)
    answer = ganger.out(*words, "--node", "gpu=8")
    assert table_of(answer)[1].startswith("as it was")
    assert "2 nodes are enough and 1 is not" in answer


def apply_and_run(ganger, folder, *items):
    (folder / "objects.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    ganger.out("apply", "-f", "objects.json")
    assert ganger("run", "--until-settled", "--virtual-time").code == 0


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(("goal", "services"), [("max=1d", 1), ("mean=1m", 4)])
def test_goal_needs_nodes_for_already_running_pods_too(ganger, folder, goal, services):
    nodes = (node(f"n{each}", gpu=8) for each in range(6))
    apply_and_run(
        ganger, folder, *nodes, *(pod(f"s{each}", gpu=8, node=f"n{each}") for each in range(services))
    )
    apply_and_run(ganger, folder, pod("job", gpu=1, annotations={"ganger.dev/run-seconds": "600"}))
    answer = ganger.out("plan", "--policy", "gpu", "--workers", "1", "--goal", goal)
    assert f"under policy gpu, {services + 1} nodes are enough" in answer


def test_preempted_pod_that_never_runs_again_misses_the_goal(ganger, folder):
    high = {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": "high"}}
    apply_and_run(
        ganger, folder, {**high, "value": 9}, node("n0", gpu=8), node("n1", gpu=8), pod("low", gpu=8)
    )
    apply_and_run(ganger, folder, pod("urgent", gpu=8, priorityClassName="high"))
    answer = ganger.out("plan", "--policy", "gpu", "--workers", "1", "--goal", "p95=1h")
    assert "under policy gpu, 2 nodes are enough and 1 is not" in answer
    assert "with 1 node, Pods of 1 job that had started are left without a node" in answer


def test_a_load_that_is_too_large_for_the_memory_is_refused(ganger, folder, monkeypatch):
    monkeypatch.setattr("ganger.plan.memory._POD_BYTES", 2**50)
    monkeypatch.setattr("ganger.plan.executors.process_pool", ThreadPoolExecutor)  # a process lacks the patch
    (folder / "jobs.csv").write_text("job,submit_s,duration_s,gpu\na,0,9,1\n")
    error = ganger.error("plan", "jobs.csv", "--node", "gpu=8", "--nodes", "1", "--workers", "1")
    assert "a run with 1 nodes and 1 Pods at once needs at least" in error


def test_plan_names_a_table_that_has_no_jobs(ganger, folder):
    (folder / "none.csv").write_text("job,submit_s,duration_s,gpu\n")
    assert "none.csv has no jobs" in ganger.error("plan", "none.csv", "--node", "gpu=8", "--nodes", "1")


def table_of(answer: str) -> list[str]:
    return next(part for part in answer.split("\n\n") if part.startswith("POLICY")).splitlines()
