"""Which Pods are left on a copy of the cluster after the running jobs have ended."""

from ganger.domain.kube.phrase import Ref
from ganger.why.outlook.later_copies import copy_after_running_jobs, users_of_nodes
from support.objects.build import node
from support.objects.small_jobs import running_job, service, stalled_job, waiting_job
from support.questions.asking import case_of

TRAIN = "Job/team/train"
CLUSTER = [node("n"), *running_job("sound", 2), *stalled_job("stalled", 2), *service("web", 2)]


def pods_on_nodes(state):
    return {pod.name for pod in state.bound_pods()}


def test_running_job_ends_stalled_job_is_doubtful_and_service_is_neither():
    with case_of([*CLUSTER, *waiting_job("train", 4)], TRAIN) as case:
        users = users_of_nodes(case)
    assert [job.name for job in users.ending] == ["sound"]
    assert [job.name for job in users.doubtful] == ["stalled"]


def test_each_copy_ends_its_own_jobs_and_leaves_its_origin_unchanged():
    stalled = Ref.parse("Job/team/stalled")
    with case_of([*CLUSTER, *waiting_job("train", 4)], TRAIN) as case:
        first = copy_after_running_jobs(case)
        second = first.after_end_of(case, [stalled])
        assert pods_on_nodes(case.state) == {"sound-0", "stalled-0", "web-0"}
    assert pods_on_nodes(first.trial.state) == {"stalled-0", "web-0"}
    assert pods_on_nodes(second.trial.state) == {"web-0"}
    assert second.ended == {stalled, Ref.parse("Pod/team/stalled-0")}


def test_job_that_the_pod_affinity_requires_keeps_running():
    job, pod = running_job("cache", 2)
    pod["metadata"]["labels"] = {"app": "cache"}
    term = {"topologyKey": "rack", "labelSelector": {"matchLabels": {"app": "cache"}}}
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    with case_of([*CLUSTER, job, pod, *waiting_job("train", 2, affinity=affinity)], TRAIN) as case:
        assert pods_on_nodes(copy_after_running_jobs(case).trial.state) == {"cache-0", "stalled-0", "web-0"}
