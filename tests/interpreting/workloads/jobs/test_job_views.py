"""Which Pods each kind of job wants, needs and lacks."""

import pytest

from ganger.domain.kube.phrase import Ref
from ganger.domain.state.snapshots.codec import copy_state
from ganger.history.lookup.jobs import all_jobs, top_level_job_of
from ganger.why.case.case import Case
from support.objects.job_objects import (
    NODE,
    TEMPLATE,
    batch_job,
    condition,
    new_job,
    owned,
    pod,
    replicated,
    subject,
)
from support.questions.asking import case_of
from support.questions.creating import CREATED, thing


def counts(top, *others, asked=None):
    with case_of([NODE, top, *others], asked or subject(top)) as case:
        assert not [part.problem for part in case.job.parts if part.manifest and part.problem]
        return case.job.wanted, case.job.needed, {role.name: role.number for role in case.job.missing}


def replicas(number, **fields):
    return {"replicas": number, "template": TEMPLATE, **fields}


RAY = {
    "headGroupSpec": {"template": TEMPLATE},
    "workerGroupSpecs": [replicas(1, groupName="gpu", minReplicas=2, numOfHosts=2)],
}
TORCH = {"Master": {"template": TEMPLATE}, "Worker": replicas(4)}
AFTER_DATA = [{"name": "data", "status": "Complete"}]


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    ("top", "needed", "missing"),
    [
        (batch_job(), 1, {"main": 1}),
        (batch_job(parallelism=4, completions=3), 3, {"main": 3}),
        (new_job("CronJob", jobTemplate={"spec": {"parallelism": 2, "template": TEMPLATE}}), 2, {"main": 2}),
        (new_job("Deployment", **replicas(3)), 3, {"main": 3}),
        (new_job("StatefulSet", **replicas(3)), 3, {"main": 3}),
        (new_job("JobSet", replicatedJobs=[replicated("a", 2), replicated("b", 1)]), 6, {"a": 4, "b": 2}),
        (
            new_job(
                "JobSet", replicatedJobs=[replicated("data", 1), replicated("b", 3, dependsOn=AFTER_DATA)]
            ),
            2,
            {"data": 2},
        ),
        (
            new_job(
                "LeaderWorkerSet", replicas=2, leaderWorkerTemplate={"size": 3, "workerTemplate": TEMPLATE}
            ),
            6,
            {"leader": 2, "worker": 4},
        ),
        (
            new_job("PyTorchJob", pytorchReplicaSpecs=TORCH, elasticPolicy={"minReplicas": 2}),
            3,
            {"master": 1, "worker": 4},
        ),
        (
            new_job("MPIJob", mpiReplicaSpecs={"Launcher": {"template": TEMPLATE}, "Worker": replicas(2)}),
            3,
            {"launcher": 1, "worker": 2},
        ),
        (new_job("TrainJob", trainer={"numNodes": 2}), 2, {"node": 2}),
        (new_job("RayCluster", **RAY), 5, {"head": 1, "gpu": 4}),
        (new_job("RayJob", rayClusterSpec=RAY), 6, {"head": 1, "gpu": 4, "submitter": 1}),
        (new_job("RayJob", rayClusterSpec=RAY, submissionMode="HTTPMode"), 5, {"head": 1, "gpu": 4}),
        (new_job("SparkApplication", executor={"instances": 3}), 4, {"driver": 1, "executor": 3}),
        (new_job("Job-volcano", minAvailable=2, tasks=[replicas(3, name="w")]), 2, {"w": 3}),
    ],
    ids=lambda value: value.get("kind", "") if isinstance(value, dict) else "",
)
def test_job_without_pods_derives_roles_and_pod_counts_from_its_spec(top, needed, missing):
    assert counts(top) == (sum(missing.values()), needed, missing)


@pytest.mark.parametrize(
    ("fields", "phases", "wanted", "missing"),
    [
        pytest.param({"completions": 4}, "Succeeded Succeeded Succeeded Running", 1, 0, id="last completion"),
        pytest.param({"completions": 9, "status": {"succeeded": 7}}, "Running", 2, 1, id="deleted successes"),
        pytest.param({}, "Succeeded Running", 1, 0, id="work queue"),
        pytest.param({}, "Failed Running Pending", 3, 1, id="a failed Pod is replaced"),
        pytest.param({"status": condition("Complete")}, "Succeeded", 0, 0, id="complete"),
        pytest.param({"status": condition("Failed")}, "Failed", 3, 0, id="failed"),
    ],
)
def test_a_job_wants_no_more_pods_than_completions_are_left(fields, phases, wanted, missing):
    job = batch_job(parallelism=3, **fields)
    pods = [pod(f"train-{index}", job, phase) for index, phase in enumerate(phases.split())]
    assert counts(job, *pods) == (wanted, wanted, {"main": missing} if missing else {})


def test_terminating_pods_and_those_of_an_earlier_job_do_not_count():
    job, earlier = batch_job(parallelism=2), batch_job()
    earlier["metadata"]["uid"] = "earlier"
    assert counts(job, pod("a", job, deletionTimestamp=CREATED), pod("b", earlier)) == (2, 2, {"main": 2})


def test_deployment_rollout_counts_surge_pods_as_wanted():
    web = new_job("Deployment", **replicas(2))
    old, new = (
        new_job("ReplicaSet", "train-a", by=web, **replicas(2)),
        new_job("ReplicaSet", "train-b", by=web, **replicas(1)),
    )
    assert counts(web, old, new, pod("a", old), pod("b", old)) == (3, 3, {"main": 1})


def test_jobset_pod_counts_handle_completed_unread_and_uncreated_jobs():
    top = new_job("JobSet", replicatedJobs=[replicated("w", 3)])
    done, unread = batch_job("train-w-0", by=top, status=condition("Complete")), batch_job("train-w-1")
    labels = {"jobset.sigs.k8s.io/jobset-name": "train"}
    assert counts(top, done, pod("a", unread, labels=labels)) == (4, 4, {"w": 3})


def test_cronjob_view_includes_only_its_current_job():
    top = new_job("CronJob", jobTemplate={"spec": {"template": TEMPLATE}})
    old, new = batch_job("train-1", by=top, status=condition("Failed")), batch_job("train-2", by=top)
    with case_of([NODE, top, old, new, pod("a", old, "Failed")], subject(top)) as case:
        assert ([part.ref.name for part in case.job.parts], case.job.pods) == (["train", "train-2"], ())
        assert [role.path for role in case.job.missing] == [("spec", "jobTemplate", "spec", "template")]


def test_leaderworkerset_counts_workers_owned_through_their_leader_pod():
    top = new_job("LeaderWorkerSet", replicas=2, leaderWorkerTemplate={"size": 2, "workerTemplate": TEMPLATE})
    leaders = new_job("StatefulSet", by=top, **replicas(2))
    leader = pod("train-0", leaders)
    workers = new_job("StatefulSet", "train-0", by=leader, **replicas(1))
    others = leaders, leader, workers, pod("train-0-1", workers)
    assert counts(top, *others) == (4, 4, {"leader": 1, "worker": 1})


def test_rayjob_takes_worker_count_from_its_autoscaled_raycluster():
    top = new_job("RayJob", rayClusterSpec=RAY)
    cluster = new_job(
        "RayCluster", "train-abcde", by=top, **RAY | {"workerGroupSpecs": [replicas(7, groupName="gpu")]}
    )
    assert counts(top, cluster, pod("train-abcde-head-x", cluster)) == (9, 9, {"gpu": 7, "submitter": 1})


def test_spark_adds_overhead_to_the_memory():
    top = new_job(
        "SparkApplication", type="Python", driver={"memory": "512m"}, executor={"memory": "10g", "cores": 2}
    )
    with case_of([top], subject(top)) as case:
        requests = [
            role.template["spec"]["containers"][0]["resources"]["requests"] for role in case.job.missing
        ]
    assert requests == [{"cpu": "1", "memory": "896Mi"}, {"cpu": "2", "memory": "14336Mi"}]


@pytest.mark.parametrize(("minimum", "needed"), [(2, 2), (1, 4)])
def test_job_and_its_pod_group_share_one_view_with_the_gang_minimum(minimum, needed):
    job = batch_job(parallelism=4)
    gang = owned(
        thing("PodGroup", "gang", api="scheduling.volcano.sh/v1beta1", spec={"minMember": minimum}), job
    )
    member = pod("a", job, annotations={"scheduling.k8s.io/group-name": "gang"})
    member["spec"]["schedulerName"] = "volcano"
    assert (
        counts(job, gang, member)
        == counts(job, gang, member, asked=subject(gang))
        == (4, needed, {"main": 3})
    )
    assert counts(job, gang, member, asked=subject(member)) == (1, 1, {})


def test_the_owners_of_a_manifest_are_read_once(monkeypatch):
    jobs = [batch_job(f"job-{index}") for index in range(3)]
    pods = [pod(f"pod-{index}", job) for index, job in enumerate(jobs)]
    with case_of([NODE, *jobs, *pods], "Job/team/job-0") as case:
        read, reading = [], case.cluster.manifests_at
        monkeypatch.setattr(case.cluster, "manifests_at", lambda some: read.extend(some) or reading(some))
        refs = all_jobs(case.cluster, case.state, None)
        views = [Case(case.cluster, copy_state(case.state), case.now, ref).job for ref in refs]
        assert [len(view.pods) for view in views] == [1, 1, 1]
        assert top_level_job_of(case.cluster, case.state, views[1].pods[0]) == Ref("Job", "team", "job-1")
        assert len(read) == len(pods)
