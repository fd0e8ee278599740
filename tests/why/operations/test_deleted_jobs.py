"""The deletion of a namespace hurts the jobs in it that have not ended, and no others."""

import json

import pytest

from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.testing.manifests import node
from ganger.why.operations.listing import list_changes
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


@pytest.mark.slow
def test_deletion_that_was_recorded_late_is_neither_blamed_nor_cleared(tmp_path):
    with observed(tmp_path, deletion_of("team", "Running", recorded_after=600)) as cluster:
        answer = list_changes(cluster)
    assert harms(answer) == []
    assert "team/train" in answer.unexamined[0]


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
    assert (answer.code, operation["summary"]) == (1, "Namespace lab was marked for deletion")
    assert [(each["job"], each["harm"]) for each in operation["hurt"]] == [("Job/lab/waits", "deleted")]
