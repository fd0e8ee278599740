"""The deletion of a namespace hurts the jobs in it that have not ended, and no others."""

import json

import pytest

from ganger.changes.listing import list_changes
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.history.times.moments import Moment
from ganger.testing.manifests import node
from support.api_servers.real_api_server import needs_assets, wait_until
from support.commands.cli_world import Ganger
from support.objects.job_objects import NODE, batch_job, condition, pod
from support.questions.creating import CREATED, thing
from support.real_cluster.cluster import real_cluster
from support.real_cluster.programs import recording, run_kubectl
from support.running.observed import added, observed


def after(seconds):
    return rfc3339(parse_rfc3339(CREATED) + seconds * SECOND)


def with_metadata(manifest, **fields):
    return manifest | {"metadata": manifest["metadata"] | fields}


def deletion_of(namespace, phase, *, recorded_after=0):
    """Return the watch events of a Job in `team`, and of a namespace that is deleted an hour later."""
    job = batch_job(status=condition("Complete") if phase == "Succeeded" else {})
    deleted = thing("Namespace", namespace, namespace="")
    clock = with_metadata(thing("Namespace", "clock", namespace=""), creationTimestamp=after(3600))
    marked = with_metadata(deleted, deletionTimestamp=after(3600 - recorded_after))
    return [*added(NODE, deleted, job, pod("a", job, phase), clock), {"type": "MODIFIED", "object": marked}]


def harms(answer):
    return [(job.job, job.harm) for each in answer.operations for job in each.hurt]


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("namespace", "phase", "is_hurt"),
    [("team", "Running", True), ("team", "Succeeded", False), ("other", "Running", False)],
)
def test_only_an_unfinished_job_of_that_namespace_is_hurt(tmp_path, namespace, phase, is_hurt):
    with observed(tmp_path, deletion_of(namespace, phase)) as cluster:
        answer = list_changes(cluster)
        hidden = list_changes(cluster, sees=lambda subject: "/team" not in subject)
    assert harms(answer) == [("Job/team/train", "deleted")] * is_hurt
    assert (answer.any_hurt, answer.unexamined, harms(hidden)) == (is_hurt, (), [])


def test_deletion_that_was_recorded_late_is_neither_blamed_nor_cleared(tmp_path):
    with observed(tmp_path, deletion_of("team", "Running", recorded_after=600)) as cluster:
        answer = list_changes(cluster)
    assert harms(answer) == []
    assert "team/train" in answer.unexamined[0]


JOB = batch_job()
TEAM = thing("Namespace", "team", namespace="")
STEPS = {
    "mark": [("MODIFIED", with_metadata(TEAM, deletionTimestamp=CREATED))],
    "success": [
        ("MODIFIED", pod("a", JOB, "Succeeded")),
        ("MODIFIED", JOB | {"status": condition("Complete")}),
    ],
    "by-hand": [("MODIFIED", with_metadata(JOB, deletionTimestamp=CREATED))],
    "end": [("DELETED", each) for each in (pod("a", JOB, "Running"), JOB, TEAM)],
    "again": [("ADDED", with_metadata(TEAM, uid="again"))],
}


def watch_of(steps):
    later = ({"type": change, "object": each} for step in steps.split() for change, each in STEPS[step])
    return [*added(NODE, TEAM, JOB, pod("a", JOB, "Running")), *later]


@pytest.mark.parametrize(
    ("steps", "is_hurt", "is_open"),
    [
        ("mark end", True, False),
        ("mark end again", True, False),
        ("mark success end", False, False),
        ("by-hand mark end", False, False),
        ("end", False, True),
    ],
)
def test_deletion_is_one_operation_that_hurts_only_the_jobs_which_it_ends(tmp_path, steps, is_hurt, is_open):
    with observed(tmp_path, watch_of(steps)) as cluster:
        answer = list_changes(cluster, with_harmless=True)
    assert [each.summary for each in answer.operations] == ["Namespace team was deleted"]
    assert (answer.any_hurt, bool(answer.unexamined)) == (is_hurt, is_open)


def test_harm_is_in_the_period_in_which_the_jobs_were_deleted(tmp_path):
    with observed(tmp_path, watch_of("mark end")) as cluster:
        *_, mark, end = (Moment(each.position, each.at) for each in cluster.log.history("Namespace/team"))
        assert list_changes(cluster, mark).any_hurt
        assert list_changes(cluster, position=end.position).any_hurt
        assert harms(list_changes(cluster, end)) == []


def test_pod_that_ends_within_its_grace_period_was_deleted(tmp_path):
    bare = with_metadata(pod("bare", JOB, "Running"), ownerReferences=[], labels={})
    marked = with_metadata(bare, deletionTimestamp=after(30), deletionGracePeriodSeconds=30)
    ended = marked | {"status": {"phase": "Succeeded"}}
    steps = [*STEPS["mark"], ("MODIFIED", marked), ("MODIFIED", ended), ("DELETED", ended)]
    watch = [*added(NODE, TEAM, bare), *({"type": change, "object": each} for change, each in steps)]
    with observed(tmp_path, watch) as cluster:
        assert harms(list_changes(cluster)) == [("Pod/team/bare", "deleted")]


@needs_assets
def test_changes_names_the_jobs_that_the_namespace_controller_deleted(tmp_path, capsys, monkeypatch):
    ganger = Ganger(capsys, monkeypatch)
    store = str(tmp_path / "record.db")

    def wait_for_history(word, *subject):
        wait_until(lambda: word in ganger("--store", store, "history", *subject).out, f"{subject}: {word}")

    with real_cluster(tmp_path, controllers="job,namespace,serviceaccount") as real, recording(real, store):
        real.create(node("n1"))
        run_kubectl(real, "kubectl create namespace lab")
        for namespace, name in (("lab", "waits"), ("lab", "done"), ("default", "other")):
            run_kubectl(real, f"kubectl create job {name} --image=app -n {namespace}")
            wait_for_history("PodAdded", f"job/{name}", "-n", namespace)
        done = run_kubectl(real, "kubectl get pods -n lab -l job-name=done -o name").strip()
        status = json.dumps({"status": {"phase": "Succeeded"}})
        run_kubectl(real, f"kubectl patch {done} -n lab --subresource=status -p '{status}'")
        wait_for_history("succeeded", "job/done", "-n", "lab")
        run_kubectl(real, "kubectl delete namespace lab --wait=false")
        wait_for_history("NamespaceDeleted", "namespace", "lab")
        answer = ganger("--store", store, "changes", "-o", "json")

    (operation,) = json.loads(answer.out)["operations"]
    assert (answer.code, operation["summary"]) == (1, "Namespace lab was deleted")
    assert [(each["job"], each["harm"]) for each in operation["hurt"]] == [("Job/lab/waits", "deleted")]
