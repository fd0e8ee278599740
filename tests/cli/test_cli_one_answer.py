"""Commands that need the same fact give the same answer: who ends, who is a member, the order, the policy."""

import gzip
import json

import pytest
from msgspec.structs import replace

from ganger.domain.events import ObjectGone
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.scheduling.gpu.expected_ends import Forecast
from ganger.domain.scheduling.gpu.holds import next_hold_decision
from ganger.domain.state.totals import totals_of
from ganger.plan.recorded_load import read_load_from_store
from ganger.why.waiting.by_cause import JobsByCause
from support.paths import DATA
from support.questions.asking import answer, case_of

CLUSTERS = DATA / "one_answer"
TRAIN = "Pod/default/train"


def path_of(name):
    return str(CLUSTERS / f"{name}.json.gz")


def objects_of(name):
    return json.loads(gzip.decompress((CLUSTERS / f"{name}.json.gz").read_bytes()))["items"]


def under_gpu_policy(case):
    config = replace(
        case.state.config, gpu=GpuPolicy(hold_after_us=0, hold_factor_millionths=0), retry="onChange"
    )
    return case.trial().apply_events(
        [*case.state.observed.scheduler_change_events(["default-scheduler"]), config]
    )


@pytest.mark.parametrize(
    ("name", "job"), [("service", TRAIN), ("stalled", TRAIN), ("anti", "PodGroup/default/train")]
)
def test_metrics_count_a_job_as_stuck_if_why_does(name, job):
    with case_of(objects_of(name), job) as case:
        (train,) = (each for each in JobsByCause(case.cluster).refresh_jobs() if each.ref == case.ref)
    assert train.outlook == answer(objects_of(name), job).outlook == "stuck"


@pytest.mark.parametrize(("name", "ends"), [("rayjob", True), ("raycluster", False)])
def test_policy_reserves_a_node_exactly_if_why_says_that_waiting_helps(name, ends):
    assert answer(objects_of(name), TRAIN).outlook == ("waiting" if ends else "stuck")
    with case_of(objects_of(name), TRAIN) as case:
        trial = under_gpu_policy(case)
        trial.apply_events([trial.decide(trial.state.queue.entities[TRAIN]).attempt])
        assert (next_hold_decision(trial.state, trial.now, trial.decide) is not None) == ends


@pytest.mark.parametrize(("name", "ends"), [("rayjob", True), ("raycluster", False)])
def test_plan_gives_a_run_time_only_to_the_pods_that_end(name, ends):
    with case_of(objects_of(name), TRAIN) as case:
        load = read_load_from_store(case.cluster, None, None)
    assert {pods.run_us is not None for job in load.jobs for pods in job.pods if pods.node} == {ends}


def test_policy_no_longer_expects_a_pod_to_end_once_its_ray_job_is_gone():
    with case_of(objects_of("rayjob"), TRAIN) as case:
        trial = under_gpu_policy(case)
        assert Forecast(trial.state, trial.now, TRAIN).node_forecast("n1").endings
        (job,) = trial.state.read_objects["RayJob.ray.io"].values()
        trial.apply_events([ObjectGone(key=job.key, kind="RayJob.ray.io", uid=job.uid)])
        assert not Forecast(trial.state, trial.now, TRAIN).node_forecast("n1").endings


@pytest.mark.parametrize("change", [("--drain", "n2"), ("--delete", "pod/train-1")])
def test_succeeded_member_counts_toward_the_minimum_in_any_change(ganger, change):
    out = ganger("whatif", "--from", path_of("members"), *change).out
    assert "train" in out
    assert "below its minimum" not in out


def test_queue_lists_the_jobs_of_kueue_in_the_order_that_why_gives(ganger):
    waiters = json.loads(ganger("queue", "-f", path_of("queue-by-alphabet"), "-o", "json").out)["waiters"]
    assert [(each["job"], each["place"]) for each in waiters] == [("Job/lab/zebra", 1), ("Job/lab/apple", 2)]
    assert (
        "Job zebra is ahead of it"
        in answer(objects_of("queue-by-alphabet"), "Job/lab/apple").findings[0].text
    )


def test_whatif_preempts_by_the_policy_that_the_lease_names(ganger):
    assert (
        "8 preempted"
        in ganger("whatif", "-f", str(CLUSTERS / "urgent.yaml"), "--from", path_of("cluster-eight")).out
    )


def test_whatif_prefers_a_given_configuration_to_the_policy_of_the_lease(ganger):
    default_policy = "{apiVersion: kubescheduler.config.k8s.io/v1, kind: KubeSchedulerConfiguration}"
    question = "whatif", "-f", str(CLUSTERS / "urgent.yaml"), "--from", path_of("cluster-eight")
    assert "1 preempted" in ganger(*question, "--config", "-", stdin=default_policy).out


def test_queue_shows_the_priority_of_a_workload_and_puts_a_deactivated_one_last(ganger):
    waiters = json.loads(ganger("queue", "-f", path_of("priorities-in-kueue"), "-o", "json").out)["waiters"]
    rows = [(each["job"].rpartition("/")[2], each["place"], each["priority"]) for each in waiters]
    assert (rows[:2], rows[-1][0]) == ([("mhigh", 1, 100), ("zold", 2, 0)], "off")


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("name", "namespace", "outlook", "words"),
    [
        ("claim-in-use", "rwop", "waiting", "ReadWriteOncePod"),
        ("attach-limit", "att", "waiting", "can attach 1 volume"),
        ("head-fits-no-node", "headnode", "stuck", "Job big cannot start"),
        ("affinity-to-waiting-pod", "affpend", "unknown", "its pod affinity needs Deployment x"),
        ("plain-job-in-kueue", "knode", "waiting", "if its Pods need each other, it cannot start"),
    ],
)
def test_outlook_follows_volumes_affinity_and_a_strict_order(name, namespace, outlook, words):
    told = answer(objects_of(name), f"Job/{namespace}/me")
    assert told.outlook == outlook
    assert words in told.findings[0].text


def test_totals_count_the_waiting_pods_of_other_schedulers():
    with case_of(objects_of("service"), TRAIN) as case:
        beside = case.trial().apply_events(case.state.observed.scheduler_change_events(("ganger",))).state
        assert TRAIN not in beside.queue.entities
        assert totals_of(beside) == totals_of(case.state)
        assert totals_of(beside).pods_waiting == 1
