"""A RayJob or a LeaderWorkerSet can be broken although enough of its Pods run."""

import gzip
import json

import pytest

from ganger.domain.kube.times import SECOND
from ganger.why.question import why_job
from ganger.why.waiting.overview import unstarted_jobs
from support.objects.job_objects import NODE, TEMPLATE, new_job, pod, subject
from support.paths import DATA
from support.questions.asking import answer, case_of, codes

RAY_JOB = "RayJob/lab/embed"
HEAD = "embed-k4d9z-head-z9v7l"
AFTER_SUBMISSION = "2027-01-01T06:09:27Z"


def saved(name):
    """Return the objects of a saved cluster by kind and name."""
    path = DATA / "saved_clusters" / "misleading" / f"{name}.json.gz"
    return {
        (each["kind"], each["metadata"]["name"]): each
        for each in json.loads(gzip.decompress(path.read_bytes()))["items"]
    }


def head_is_intact(objects):
    objects["Pod", HEAD]["status"]["containerStatuses"][0] |= {"lastState": {}, "restartCount": 0}


def only_the_autoscaler_restarted(objects):
    containers = objects["Pod", HEAD]["status"]["containerStatuses"]
    containers.append(containers[0] | {"name": "autoscaler"})
    head_is_intact(objects)


def submitter_runs(objects):
    objects["Job", "embed"]["status"] = {"active": 1}
    objects["Pod", "embed-hdmf7"]["status"] = {"phase": "Running"}


def submitted_to_the_new_head(objects):
    objects["Pod", "embed-hdmf7"]["metadata"]["creationTimestamp"] = AFTER_SUBMISSION


def job_has_succeeded(objects):
    objects["RayJob", "embed"]["status"] |= {"jobStatus": "SUCCEEDED", "jobDeploymentStatus": "Complete"}


def test_a_ray_job_is_lost_with_its_head():
    objects = saved("ray-head-restarted").values()
    told = answer(objects, RAY_JOB, forks=1)
    assert (told.started, codes(told)[0]) == (False, ("controller.jobLost", "blocks"))
    assert "16 GPUs idle" in told.findings[0].text
    assert "container main has no memory limit" in told.would_help[0].change
    with case_of(objects, RAY_JOB) as case:
        assert len(unstarted_jobs(case.cluster, case.state, case.now, "lab")) == 1


def test_a_new_head_pod_has_lost_the_job_too():
    objects = saved("ray-head-restarted")
    head_is_intact(objects)
    objects["Pod", HEAD]["metadata"]["creationTimestamp"] = AFTER_SUBMISSION
    assert "replaced an earlier head" in answer(objects.values(), RAY_JOB).findings[0].text


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("change", "is_doubted"),
    [
        (head_is_intact, True),
        (only_the_autoscaler_restarted, True),
        (submitted_to_the_new_head, True),
        (submitter_runs, False),
        (job_has_succeeded, False),
    ],
)
def test_a_ray_job_that_may_be_well_is_not_called_lost(change, is_doubted):
    objects = saved("ray-head-restarted")
    change(objects)
    with case_of(objects.values(), RAY_JOB) as case:
        told = why_job(case.cluster, case.ref, now=case.now + 600 * SECOND)
    assert told.started
    assert any("may be out of date" in each.text for each in told.findings) == is_doubted


@pytest.mark.parametrize("length", [2, 8])
def test_a_chain_of_leaders_needs_a_newer_server_and_no_nodes(length):
    objects = [
        each for (_, name), each in saved("lws-chain").items() if "chat" + "-0" * (length + 1) not in name
    ]
    told = answer(objects, "LeaderWorkerSet/lab/chat", forks=5)
    assert (told.started, told.job.wanted, told.job.created) == (False, 2, length)
    (remedy,) = told.would_help
    assert "StatefulSetStartOrdinal" in remedy.change


@pytest.mark.parametrize(("running_groups", "started"), [(1, False), (3, True)])
def test_a_leader_worker_set_starts_with_all_its_groups(running_groups, started):
    top = new_job(
        "LeaderWorkerSet", "chat-0", replicas=3, leaderWorkerTemplate={"size": 2, "workerTemplate": TEMPLATE}
    )
    prefix = "leaderworkerset.sigs.k8s.io"
    pods = [
        pod(
            f"chat-0-{group}{suffix}",
            top,
            "Running" if group < running_groups else "Pending",
            labels={
                f"{prefix}/name": "chat-0",
                f"{prefix}/group-index": str(group),
                f"{prefix}/worker-index": str(index),
            },
            annotations={f"{prefix}/size": "2"},
        )
        for group in range(3)
        for index, suffix in enumerate(("", "-1"))
    ]
    told = answer([NODE, top, *pods], subject(top))
    assert (told.started, told.job.wanted) == (started, 6)
