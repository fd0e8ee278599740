"""A quota of objects counts its status, and what the change has added and removed before a job."""

import pytest

from ganger.whatif.apply_manifests import apply_to_fork
from ganger.whatif.deleted_jobs import delete_from_fork, parse_kind_to_delete
from ganger.whatif.whatif import whatif
from support.objects.submitted_jobs import OVER, cluster_of, job, quota, thing, verdict
from support.running.observed import added, observed

JOBS = "count/jobs.batch"


def small_job(name):
    return job(1, 1) | {"metadata": {"name": name, "namespace": "default"}}


def job_set(name, jobs):
    replicated = {"name": "w", "replicas": jobs, "template": {"spec": job(1, 1)["spec"]}}
    return thing("jobset.x-k8s.io/v1alpha2", "JobSet", name, {"replicatedJobs": [replicated]})


def cron_job(name):
    spec = {"schedule": "0 * * * *", "jobTemplate": {"spec": job(1, 1)["spec"]}}
    return thing("batch/v1", "CronJob", name, spec)


def submit_jobs(folder, objects, manifests, deleted=()):
    """Return the submitted jobs in a cluster from a file, which does not say what was listed."""
    targets = [(parse_kind_to_delete("job"), f"default/{name}") for name in deleted]
    with observed(folder, added(*cluster_of(*objects))) as cluster:
        return whatif(
            cluster, lambda fork: [*delete_from_fork(fork, targets), *apply_to_fork(fork, manifests)]
        ).submitted


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("used", "manifests", "starts"),
    [
        pytest.param("0", [job_set("a", 3)], [True], id="a JobSet that just fits"),
        pytest.param("0", [job_set("a", 4)], [False], id="a JobSet with too many Jobs"),
        pytest.param("2", [cron_job("a")], [True], id="a CronJob with room"),
        pytest.param("3", [cron_job("a")], [False], id="a CronJob without room"),
        pytest.param("1", list(map(small_job, "dcba")), [True, True, False, False], id="Jobs in turn"),
        pytest.param("0", [job_set("a", 3), small_job("b")], [True, False], id="after a JobSet"),
        pytest.param("0", [small_job("b"), job_set("a", 3)], [True, False], id="before a JobSet"),
    ],
)
def test_submitted_jobs_consume_job_count_quota_in_order(tmp_path, used, manifests, starts):
    found = submit_jobs(tmp_path, [quota(JOBS, "3", used)], manifests)
    assert [verdict([each]) for each in found] == [(each, None if each else OVER) for each in starts]
    for each in (one for one in found if not one.starts):
        assert "Pods need" not in str(each.findings)
        assert [one.kind for one in each.would_help if one.proved] == ["raiseQuota"]


def test_deleted_job_frees_one_slot_of_job_count_quota(tmp_path):
    done = small_job("done") | {"status": {"conditions": [{"type": "Complete", "status": "True"}]}}
    found = submit_jobs(tmp_path, [quota(JOBS, "3", "3"), done], list(map(small_job, "ab")), ["done"])
    assert [each.starts for each in found] == [True, False]
