"""The loads of a piece of a real Kueue's record, and of a saved cluster."""

import csv
import json
from itertools import takewhile

import pytest
from msgspec import Raw
from msgspec.structs import replace

from ganger.domain.events import ObjectObserved, SchedulerConfigured
from ganger.domain.kube.times import SECOND
from ganger.domain.state.state import State
from ganger.interpreting.workloads.read_kinds.kueue import CLUSTER_QUEUE, RESOURCE_FLAVOR
from ganger.plan.load import CannotPlan
from ganger.plan.recorded_jobs import TOO_LARGE
from ganger.plan.recorded_load import LoadBuilder, read_load_from_store
from ganger.plan.run import simulate_load
from ganger.plan.saved_load import read_load_from_dump
from ganger.worker.clocks import VirtualClock
from ganger.worker.listed_cluster import ListedCluster
from support.running.observed import FOREIGN, observed, read_changes
from tests.report.test_job_tracker import DAY, day


def run(load, nodes=None):
    return simulate_load(load, nodes or load.nodes, SchedulerConfigured(), policy="kube-scheduler", count=0)


@pytest.fixture(scope="module")
def load():
    clock = VirtualClock(0)
    cluster = ListedCluster("day", clock=clock)
    reading = LoadBuilder(cluster, State(), None)
    # The piece lacks these objects. They are older than the record, and are seen last.
    late = []
    for kind, name, spec in (
        (CLUSTER_QUEUE, "vision", {}),
        (RESOURCE_FLAVOR, "h100", {"nodeLabels": {"pool": "h100"}}),
    ):
        body = json.dumps(
            {"metadata": {"name": name, "creationTimestamp": "2026-12-26T16:43:10Z"}, "spec": spec}
        )
        late.append((day()[-1].at, ObjectObserved(kind=kind.name, key=name, uid=name, object=Raw(body))))
    for at, payload in [*((each.at, each.payload) for each in day()), *late]:
        clock.advance_to(at)
        reading.apply_event(*cluster.append_observed([payload]))
    return reading.build_load(day()[0].at)


def test_waits_and_run_times_from_kueue_record_match_measured_times(load):
    noted = csv.DictReader((DAY / "reclaim.csv").read_text().splitlines())
    for job, real in zip(load.jobs, noted, strict=True):
        assert job.waited_us / SECOND == pytest.approx(
            float(real["started"]) - float(real["submitted"]), abs=0.3
        )
        times = [each.run_us / SECOND for each in (*job.pods, *job.later) for _ in range(each.count)]
        assert times == pytest.approx([int(real["runs"])] * int(real["pods"]), abs=0.3)
    assert {shape.node_selector for shape in load.pod_shapes_by_template().values()} == {()}, (
        "the flavor's pool is gone"
    )
    assert {each.at_us for each in load.queues} == {load.begin_us}
    assert load.delays.release_us == pytest.approx(1.1 * SECOND, abs=0.1 * SECOND)


def test_a_job_that_was_never_admitted_has_the_pods_of_its_workload(tmp_path):
    changes = read_changes(FOREIGN / "kueue" / "not-admitted-quota.jsonl")
    waiting = takewhile(lambda each: "07:05:08" not in json.dumps(each), changes)
    with observed(tmp_path, waiting) as cluster:
        load = read_load_from_store(cluster, None, None)
    (job,) = (each for each in load.jobs if each.waited_us is None)
    assert [each.count for each in job.pods] == [each.count for each in job.workload.pod_sets]
    assert (load.left_out, job.needs, run(load).jobs) == ({}, 3, 1)


def load_of_saved_jobs(path, *ends, first_parallelism=1):
    gpus = {"nvidia.com/gpu": "8"}
    spec = {"restartPolicy": "Never", "containers": [{"name": "c", "resources": {"limits": gpus}}]}
    node = {"kind": "Node", "apiVersion": "v1", "metadata": {"name": "n"}}
    items = [node | {"status": {"allocatable": gpus | {"pods": "9"}}}]
    for name, end in enumerate(ends):
        start = "2026-03-01T01:00:00Z"
        metadata = {"name": f"j{name}", "namespace": "ml", "uid": f"j{name}", "creationTimestamp": start}
        job = {
            "kind": "Job",
            "apiVersion": "batch/v1",
            "metadata": metadata,
            "spec": {"template": {"spec": spec}, "parallelism": 1 if name else first_parallelism},
        }
        items.append(job | {"status": {"startTime": start, "completionTime": f"2026-03-01T{end}:00Z"}})
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    return read_load_from_dump(path)


def test_saved_jobs_without_pods_run_from_their_start_to_their_completion(tmp_path):
    load = load_of_saved_jobs(tmp_path / "saved.json", "02:00", "03:00")
    assert [each.run_us // SECOND for job in load.jobs for each in job.pods] == [3600, 7200]
    assert (load.is_recorded, run(load).wait_seconds.max) == (False, 3600)
    with pytest.raises(CannotPlan, match="no Job or Pod that has finished"):
        load_of_saved_jobs(tmp_path / "idle.json")


def test_a_saved_job_with_too_many_pods_is_left_out_with_a_reason(tmp_path):
    load = load_of_saved_jobs(tmp_path / "saved.json", "02:00", "03:00", first_parallelism=20_001)
    assert (len(load.jobs), load.left_out, load.left_out_without_gpus) == (1, {TOO_LARGE: 1}, {})


def test_a_workload_with_too_many_pods_is_left_out_with_a_reason(tmp_path):
    changes = read_changes(FOREIGN / "kueue" / "not-admitted-quota.jsonl")
    waiting = list(takewhile(lambda each: "07:05:08" not in json.dumps(each), changes))
    for workload in (each["object"] for each in waiting if each["object"]["kind"] == "Workload"):
        workload["spec"]["podSets"][0]["count"] = 20_001
    with observed(tmp_path, waiting) as cluster:
        load = read_load_from_store(cluster, None, None)
    assert list(load.left_out) == [TOO_LARGE]


def test_first_pod_occupies_a_node_but_runs_only_when_all_pods_are_bound(load):
    single, _, pair, *_ = load.jobs  # one Pod of 8 GPUs for 26 s, and two for 30 s
    at = [load.begin_us + each * SECOND for each in range(3)]
    jobs = [
        replace(job, created_us=t, submitted_us=t) for job, t in zip((single, pair, single), at, strict=True)
    ]
    alone = replace(load, jobs=tuple(jobs), queues=())
    assert run(alone, load.nodes[:2]).wait_seconds.max == pytest.approx(26 + 30 - 2, abs=0.5)
    paused = replace(alone, jobs=(replace(jobs[0], delay_us=7 * SECOND),))
    assert run(paused).wait_seconds.max == 7
