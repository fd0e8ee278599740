"""All commands agree on each job's GPUs, stage and start.

`support.comparing.command_agreement` has the rules by which they rightly differ. `test_saved_clusters.py`
checks the saved clusters.
"""

from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.interpreting.gpus.cards import CARD, to_card_count
from support.comparing.command_agreement import disagreements, jobs_of, metrics_of
from support.objects.build import Manifest
from support.objects.job_objects import owned
from support.objects.mixed_gpus import WAYS, job_with, node_objects
from support.objects.saved import saved_cluster
from support.questions.creating import CREATED, thing
from support.running.observed import FOREIGN, added, observed, read_changes
from support.suite.rounds import rounds


@pytest.mark.slow(one_in=12, ci_one_in=6)
@pytest.mark.parametrize("path", sorted(FOREIGN.glob("*/*.jsonl*")), ids=lambda path: path.name)
def test_commands_agree_on_gpus_stage_and_start_in_recorded_clusters(path: Path, tmp_path: Path) -> None:
    with observed(tmp_path, read_changes(path)) as cluster:
        assert disagreements(cluster) == []


@pytest.mark.parametrize("name", ["best-domain-of-tree", "either-job-would-do"])
def test_commands_agree_on_a_tree_that_several_jobs_share(name: str, tmp_path: Path) -> None:
    objects = saved_cluster(f"least_remedies/{name}/cluster.json.gz")
    with observed(tmp_path, added(*objects), listed=True) as cluster:
        assert disagreements(cluster) == []


def test_job_over_its_kai_queue_limit_has_stage_queued(tmp_path: Path) -> None:
    objects = saved_cluster("gangs/kai-dra-over-limit.json.gz")
    with observed(tmp_path, added(*objects), listed=True) as cluster:
        assert [job.row.stage for job in jobs_of(cluster) if job.listed] == ["queued"]


def test_job_counts_as_started_once_container_runs_after_start_error(tmp_path: Path) -> None:
    job, pod = job_with("whole", "a", 1, "Running")
    error = {"exitCode": 128, "reason": "StartError", "startedAt": "1970-01-01T00:00:00Z"}
    states = [{"terminated": error}, {"running": {"startedAt": CREATED}}]
    pods = [
        pod | {"status": pod["status"] | {"containerStatuses": [{"name": "c", "state": each}]}}
        for each in states
    ]
    changes = [*added(*node_objects("whole"), job, pods[0]), {"type": "MODIFIED", "object": pods[1]}]
    for last, stage in ((-1, "starting"), (None, "running")):
        with observed(tmp_path, changes[:last]) as cluster:
            assert [(each.row.stage, bool(each.row.started)) for each in jobs_of(cluster)] == [
                (stage, stage == "running")
            ]
            assert disagreements(cluster) == []


# Generated clusters


def _kueue_workload(job: Manifest, *, is_admitted: bool) -> Manifest:
    """Label `job` for Kueue, and return its Workload."""
    spec = job["spec"]
    job["metadata"]["labels"]["kueue.x-k8s.io/queue-name"] = "main"
    pods = {"name": "main", "count": spec["parallelism"], "template": spec["template"]}
    said = {"status": str(is_admitted), "reason": "Admitted" if is_admitted else "Pending"}
    kinds = ("QuotaReserved", "Admitted") if is_admitted else ("QuotaReserved",)
    status: Manifest = {
        "conditions": [{"type": each, "lastTransitionTime": CREATED, **said} for each in kinds]
    }
    if is_admitted:
        status["admission"] = {
            "clusterQueue": "all",
            "podSetAssignments": [{"name": "main", "count": pods["count"]}],
        }
    name, own = f"job-{job['metadata']['name']}", {"queueName": "main", "podSets": [pods]}
    return owned(thing("Workload", name, api="kueue.x-k8s.io/v1beta2", spec=own, status=status), job)


@st.composite
def jobs(draw: st.DrawFn, name: str) -> tuple[str, list[Manifest], tuple[float, str, bool]]:
    """The way in which a job gets GPUs, its objects, and its true GPUs, stage and start."""
    way, count = draw(st.sampled_from(sorted(WAYS))), draw(st.integers(1, 3))
    stage = draw(st.sampled_from(["queued", "scheduling", "starting", "running"]))
    first, others = {
        "queued": ([], []),
        "scheduling": ([None, "Unbound"], [None, "Unbound", "Pending", "Running"]),
        "starting": (["Pending"], ["Pending", "Running"]),
        "running": (["Running"], ["Running"]),
    }[stage]
    phases = [draw(st.sampled_from(others if index else first)) for index in range(count if first else 0)]
    objects = job_with(way, name, count, *filter(None, phases), suspend=stage == "queued")
    if draw(st.booleans()):
        objects.append(_kueue_workload(objects[0], is_admitted=stage != "queued"))
    return way, objects, (to_card_count(int(WAYS[way].of(count) * CARD)), stage, stage == "running")


@pytest.mark.slow
@settings(max_examples=rounds(5, full=300), deadline=None)
@given(st.tuples(*map(jobs, "abcd")), st.booleans())
def test_commands_report_true_gpus_stage_and_start_in_generated_clusters(
    drawn: tuple[tuple[str, list[Manifest], object], ...], is_listed: bool
) -> None:
    ways = sorted({way for way, _, _ in drawn})
    shared = {(each["kind"], each["metadata"]["name"]): each for way in ways for each in node_objects(way)}
    changes = added(*shared.values(), *(each for _, objects, _ in drawn for each in objects))
    with TemporaryDirectory() as folder, observed(Path(folder), changes, listed=is_listed) as cluster:
        found = jobs_of(cluster)
        rows = [job.row for job in found]
        assert [(row.exact_gpus, row.stage, row.started is not None) for row in rows] == [
            truth for _, _, truth in drawn
        ]
        assert metrics_of(cluster)["ganger_allocatable_gpus"] == sum(WAYS[way].cards for way in ways)
        assert disagreements(cluster, found) == []
