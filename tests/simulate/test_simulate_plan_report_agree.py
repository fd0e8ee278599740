"""`simulate`, `plan` and `report` agree on the GPUs and the wait of each job, and on the GPU use."""

import tempfile
from contextlib import closing
from pathlib import Path

from hypothesis import example, given, settings
from hypothesis import strategies as st

from ganger.domain.default_configuration import default_policy_config
from ganger.interpreting.gpus.cards import CARD
from ganger.plan.load import load_of_trace
from ganger.plan.recorded_load import read_load_from_store
from ganger.plan.run import simulate_load
from ganger.report.projection import build_projection
from ganger.report.totals import percentile
from ganger.simulate.simulate import WaitPercentiles, simulate
from ganger.simulate.trace_jobs import GPU, TraceJob
from ganger.simulate.traces import Trace
from ganger.store.engine import open_store
from ganger.testing.manifests import node
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.suite.rounds import rounds

JOBS = st.lists(
    st.tuples(
        st.integers(0, 100),  # submitted
        st.integers(1, 300),  # runs
        st.integers(1, 3),  # Pods
        st.sampled_from([0, 1, 2, 4, 8]),  # GPUs of each
        st.sampled_from([0, 0, 10, 20]),  # priority
    ),
    min_size=2,
    max_size=12,
)


def trace_of(jobs, nodes):
    made = (
        TraceJob(
            f"j{n * 7 % 13}", at, runs, pods, pods, {"cpu": "1", GPU: str(gpus)}, (), None, priority=priority
        )
        for n, (at, runs, pods, gpus, priority) in enumerate(sorted(jobs))
    )
    return Trace("made-up", tuple(node(f"n{n}", cpu="64", gpu=8) for n in range(nodes)), tuple(made))


def planned(load, config):
    """The GPUs and the wait of each job, and the GPU use."""
    waits = {}
    run = simulate_load(
        load, load.nodes, config, policy="", count=0, on_end=lambda found, _: waits.update(found)
    )
    names = (job.name.rpartition("/")[2] for job in load.jobs)
    jobs = {
        name: (gpus, waits.get(n))
        for n, (name, gpus) in enumerate(zip(names, load.gpus_per_job(), strict=True))
    }
    return jobs, run.gpu_use


@settings(max_examples=rounds(8, full=100))
@given(JOBS, st.integers(1, 3), st.sampled_from(["gpu", "kube-scheduler"]))
@example([(0, 300, 1, 8, 0), (100, 20, 1, 8, 10)], 1, "gpu")
@example([(0, 300, 2, 4, 0), (100, 20, 1, 8, 10)], 1, "kube-scheduler")
@example([(0, 51, 2, 2, 0), (0, 2, 2, 2, 0), (1, 1, 1, 1, 10)], 1, "kube-scheduler")  # two equal victims
def test_simulate_plan_and_report_agree_on_waits_and_gpu_use(jobs, nodes, policy):
    trace, clock, config = trace_of(jobs, nodes), VirtualClock(0), default_policy_config(policy)
    with (
        tempfile.TemporaryDirectory() as folder,
        closing(open_store(str(Path(folder, "x.db")), create=True, durable=False)) as store,
    ):
        cluster = Cluster.open(store, "default", clock=clock)
        summary = simulate(cluster, clock, trace, config=config)
        clock.advance_to(clock.now() + 10**12)  # a report ends with the last event of an old simulation
        report, recorded = build_projection(cluster), read_load_from_store(cluster, None, None)

    rows = {row.name: (row.gpus, row.started and row.started - row.created) for row in report.jobs}
    assert len(rows) == len(report.jobs)
    assert [rows[job.name][0] for job in trace.jobs] == [
        pods * gpus * CARD for _, _, pods, gpus, _ in sorted(jobs)
    ]
    periods = (each for row in report.jobs for each in row.allocated)
    used = sum(each.gpus * ((each.end or report.end) - each.begin) for each in periods)
    offered = nodes * 8 * CARD * (report.end - report.begin)

    waits = sorted(wait for job in trace.jobs if job.is_gang and (wait := rows[job.name][1]) is not None)
    assert summary.waits == (
        WaitPercentiles(*(percentile(waits, p) for p in (50, 95, 100))) if waits else None
    )
    assert summary.gpu_permille == (used * 1000 // offered if offered else None)
    for load in load_of_trace(trace), recorded:
        assert planned(load, config) == (rows, round(used / offered, 3) if offered else None)
