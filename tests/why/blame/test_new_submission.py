"""What followed from a change goes with it. The records are of a real control plane, one with Kueue."""

import pytest

import ganger
from ganger.changes.listing import list_changes
from ganger.domain.kube.phrase import Ref
from ganger.why.question import search_budget, why_job
from support.paths import DATA
from support.twins.backlog import Backlog, node, sample
from support.twins.record import write_record


@pytest.fixture(scope="module")
def kueue_week():
    with ganger.open(DATA / "changes/kueue-week.jsonl.zst") as cluster:
        yield cluster


def ask(backlog, store):
    answer = why_job(backlog.recorded_in(store), Ref("Job", "team", "train"), budget=search_budget(None))
    assert not answer.would_help_failures
    return answer


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize(
    ("job", "second", "position", "remedy"),
    [
        pytest.param(
            "vision/urgent-fhv9s", 3, 1623, "back to 1000, then submit the job again", id="priority"
        ),
        pytest.param(
            "vision/index-j2xqp", 33, 2183, "back to a100, then submit the job again", id="selector"
        ),
        pytest.param("vision/index-j2xqp", 57, 2183, "back to a100, if", id="backoff"),
        pytest.param("speech/align", 55, 332, "maintenance is over, then set spec.active", id="deactivated"),
    ],
)
def test_what_kueue_wrote_does_not_hide_the_change(kueue_week, job, second, position, remedy):
    namespace, name = job.split("/")
    answer = kueue_week.why(
        f"job/{name}", namespace=namespace, at=f"2027-01-02T14:02:{second:02}Z", deadline=100
    )
    assert [each.position for each in answer.changes] == [position]
    assert any(remedy in each.change for each in answer.would_help if each.proved)


def test_event_about_a_missing_class_goes_with_its_deletion():
    with ganger.open(DATA / "changes/night.jsonl.zst") as cluster:
        answer = cluster.why("job/grasp-ncv4k", namespace="robot", at="2027-01-02T13:39:32Z", deadline=100)
    assert [each.text for each in answer.changes] == ["StorageClass scratch was deleted"]
    assert answer.would_help[0].proved


def test_deleted_class_that_binds_at_once_is_blamed(sqlite_store):
    backlog = Backlog({"train": 1}, "volumes")
    storage_class = sample("volumes", "StorageClass", volumeBindingMode="Immediate")
    backlog.put(storage_class)
    backlog.cluster.wait(8 * 24 * 3600)
    backlog.run_each_once()
    backlog.delete(storage_class)
    assert not backlog.submit_all()
    assert [each.text for each in ask(backlog, sqlite_store).changes] == ["StorageClass fast was deleted"]


def test_deleted_class_blocks_the_next_run(sqlite_store):
    backlog = Backlog({"train": 1}, "volumes")
    backlog.run_each_once()
    backlog.delete(sample("volumes", "StorageClass"))
    (deletion,) = list_changes(write_record(sqlite_store, backlog.cluster.record().batches)).operations
    assert [(each.job, each.harm) for each in deletion.hurt] == [("Job/team/train", "nextRunCannotStart")]
    assert not backlog.submit_all()


def default_class(value, **fields):
    annotations = {"storageclass.kubernetes.io/is-default-class": value}
    return sample("volumes", "StorageClass", metadata={"annotations": annotations}, **fields)


def backlog_that_uses(storage_class):
    """Return a backlog whose job runs repeatedly, with a volume that names no class."""
    backlog = Backlog({"train": 1}, "volumes")
    backlog.put(storage_class)
    backlog.delete({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "old"}})
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "60Gi"}}}
    backlog.edit_template(volumes=[{"name": "d", "ephemeral": {"volumeClaimTemplate": {"spec": claim}}}])
    backlog.cluster.wait(8 * 24 * 3600)
    backlog.run_each_once()
    backlog.run_each_once()
    return backlog


@pytest.mark.parametrize("mode", ["WaitForFirstConsumer", "Immediate"])
def test_claim_without_a_class_gets_the_restored_default(sqlite_store, mode):
    backlog = backlog_that_uses(default_class("true", volumeBindingMode=mode))
    backlog.put(default_class("false", volumeBindingMode=mode))
    assert not backlog.submit_all()
    answer = ask(backlog, sqlite_store)
    assert [each.object for each in answer.changes or ()] == ["StorageClass/fast"]
    assert any("back to true, if" in each.change for each in answer.would_help if each.proved)


@pytest.mark.parametrize("change", [Backlog.put, Backlog.delete])
def test_lost_default_class_blocks_the_next_run(sqlite_store, change):
    backlog = backlog_that_uses(default_class("true"))
    change(backlog, default_class("false"))
    (loss,) = list_changes(write_record(sqlite_store, backlog.cluster.record().batches)).operations
    assert [(each.job, each.harm) for each in loss.hurt] == [("Job/team/train", "nextRunCannotStart")]
    assert not backlog.submit_all()


def test_selector_that_admission_gave_the_pods_goes_with_its_change(sqlite_store):
    backlog = Backlog({"train": 1}, "limits")
    backlog.put(sample("limits", "RuntimeClass", scheduling={"nodeSelector": {"runtime": "other"}}))
    assert not backlog.submit_all()
    answer = ask(backlog, sqlite_store)
    assert [each.object for each in answer.changes] == ["RuntimeClass/nvidia"]
    assert any("then submit the job again" in each.change for each in answer.would_help if each.proved)


def test_change_that_only_a_new_submission_would_meet_is_not_blamed(sqlite_store):
    backlog = Backlog({"train": 1}, "limits")
    backlog.put(sample("limits", "RuntimeClass", scheduling={"nodeSelector": {"runtime": "other"}}))
    assert not backlog.submit_all()
    backlog.put(sample("limits", "RuntimeClass"))
    backlog.put(sample("limits", "ResourceQuota", spec={"hard": {"pods": "0"}}))
    assert not ask(backlog, sqlite_store).changes


@pytest.mark.parametrize(
    ("reason", "is_cordon_first", "is_blamed"),
    [
        pytest.param("DeactivatedDueToRequeuingLimitExceeded", True, True, id="by Kueue"),
        pytest.param("DeactivatedDueToRequeuingLimitExceeded", False, False, id="before the change"),
        pytest.param("Deactivated", True, False, id="by its user"),
    ],
)
def test_blame_of_a_deactivated_job(sqlite_store, reason, is_cordon_first, is_blamed):
    backlog = Backlog({"train": 2}, "kueue")
    cluster = backlog.cluster

    def cordon_nodes():
        for number in range(1, 6):
            cluster.apply(node(number, unschedulable=True))

    if is_cordon_first:
        cordon_nodes()
    run = backlog.submit("train", 2)
    run.suspend()
    cluster.simulator.settle()
    run.workload["status"] = {}
    cluster.update(run.workload, spec={"active": False})
    cluster.set_condition(run.workload, "Evicted", True, reason, "The workload is deactivated")
    cluster.wait(60)
    cordon_nodes()

    assert bool(ask(backlog, sqlite_store).changes) == is_blamed


@pytest.mark.parametrize(("job", "position"), [("nlp/score-hx58m", 1164), ("vision/audit", 1711)])
def test_later_repairs_of_its_queue_do_not_hide_the_change_that_stopped_a_job(kueue_week, job, position):
    answer = kueue_week.why(f"job/{job}", deadline=1000)
    assert [each.position for each in answer.changes] == [position]
