"""Loads that are read from CSV files of jobs and nodes."""

from fractions import Fraction

import pytest

from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.times import SECOND
from ganger.plan.file_load import read_load_from_file
from ganger.plan.load import LoadWorkload
from ganger.plan.node_pool import indexes_of_similar_nodes, nodes_column_footnote, with_generated_nodes
from ganger.plan.run import simulate_load
from ganger.simulate.simulate import simulate
from ganger.simulate.traces import GPU, read_trace
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster

JOBS = "job,submit_s,duration_s,gpu"


def load_of(folder, jobs, nodes="name,gpu\nn,8"):
    (folder / "jobs.csv").write_text(jobs)
    (folder / "nodes.csv").write_text(nodes)
    return read_load_from_file(folder)


@pytest.mark.parametrize(
    ("jobs", "longest_s"),
    [
        pytest.param(f"{JOBS}\na,0.5,100.25,8\nb,1,5,8", 99.75, id="fractions"),
        pytest.param(
            f"{JOBS}\na,2026-03-01 08:00,02:00:00,8\nb,2026-03-01T10:00+01:00,30m,8", 3600, id="dates"
        ),
        pytest.param(f"{JOBS},cpu_milli\na,0,60,4,99000\nb,0,60,4,99000", 0, id="no limit of cpu"),
        pytest.param(f"{JOBS},priority\na,0,100,8,\nb,5,100,8,-1\nc,9,10,8,0", 105, id="priority"),
    ],
)
def test_csv_times_priorities_and_cpu_columns_give_expected_max_wait(tmp_path, jobs, longest_s):
    load, notes = load_of(tmp_path, jobs)
    ran = simulate_load(load, load.nodes, SchedulerConfigured(), policy="", count=1)
    assert (ran.never_started, notes) == (0, ())
    assert ran.wait_seconds.max == pytest.approx(longest_s, abs=0.06)


def test_simulate_applies_the_priority_column_of_the_csv(tmp_path, sqlite_store):
    load_of(tmp_path, f"{JOBS},pods,priority\na,0,100,4,2,\nb,5,100,4,2,-1\nc,9,10,4,2,0")
    cluster = Cluster.open(sqlite_store, "default", clock=(clock := VirtualClock(0)))
    assert simulate(cluster, clock, read_trace(tmp_path)).waits.max_us == 105 * SECOND


def test_ignored_csv_columns_and_total_rows_are_listed_in_notes(tmp_path):
    load, notes = load_of(
        tmp_path, f"{JOBS},User\nsum,0,5,8,x\nb,0,5,8,y\nTotal,0,10,16,", "name,gpu\nn,8\nTotal,8"
    )
    assert (len(load.nodes), [job.name for job in load.jobs]) == (1, ["b", "sum"])
    assert [note.removeprefix(f"{tmp_path}/") for note in notes] == [
        "nodes.csv, line 3: a row of totals is left out",
        "jobs.csv: columns that are not used: User",
        "jobs.csv, line 4: a row of totals is left out",
    ]


def test_jobs_csv_without_nodes_gets_enough_nodes_for_peak_demand(tmp_path):
    load_of(tmp_path, f"{JOBS},queue,priority,wait_s\na,0,20,8,red,5,3\nb,13,5,2,,,0\nc,26,5,8,,,0")
    load, _ = read_load_from_file(tmp_path / "jobs.csv")
    first = load.jobs[0]
    assert (first.queue, first.workload, first.waited_us) == ("red", LoadWorkload(priority=5), 3 * SECOND)
    assert (load.is_recorded, load.nodes, len(with_generated_nodes(load, {GPU: "8"}).nodes)) == (True, (), 2)
    assert [len(with_generated_nodes(load, {GPU: "8"}, most).nodes) for most in (0, 1, 3)] == [1, 1, 2]
    for factor, seconds in (("1.3", 20), ("0.5", 52)):
        assert load.with_speedup(Fraction(factor)).jobs[2].submitted_us == load.begin_us + seconds * SECOND


def test_nodes_with_different_gpu_models_are_in_different_pools(tmp_path):
    load, _ = load_of(tmp_path, f"{JOBS}\na,0,5,8", "name,gpu,gpu_model\na,8,A100\nh,8,H100")
    said = nodes_column_footnote(load, indexes_of_similar_nodes(load, "h"))
    assert said == "NODES counts the nodes like h (H100). Each run also has 1 other node."
