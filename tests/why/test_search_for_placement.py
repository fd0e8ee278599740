"""What `why` says of a job with several roles that the search places, refuses, or gives up on."""

import pytest

from ganger.counterfactuals import search_budget
from ganger.domain.scheduling.search import steps
from ganger.testing.manifests import composite, group, node, pod, topology_constraint
from support.objects.gpu_cluster import HIGH, GpuCluster, job

LIMIT = "it may fit in another way, but the search for one reached its limit"


def sevens(count):
    return [node(f"n{number}", cpu="64", gpu=7, labels={"rack": f"r{number}"}) for number in range(count)]


def gang(sizes, **spec):
    members = (pod(f"job-{number}", gpu=gpus, group="job", **spec) for number, gpus in enumerate(sizes))
    return [group("job", len(sizes), **spec), *members]


def tree_of_equal_pods(sizes):
    in_rack = {"parent": "job", **topology_constraint("rack")}
    groups = (each for n, pods in enumerate(sizes) for each in job(f"g{n}", 1, pods, of_group=in_rack))
    return [composite("job", len(sizes)), *groups]


def texts(answer):
    return " ".join(each.text for each in answer.findings)


@pytest.fixture
def few_steps(monkeypatch):
    monkeypatch.setattr(steps, "_BASE_STEPS", 0)
    monkeypatch.setattr(steps, "_STEPS_PER_OBJECT", 1)


@pytest.mark.usefixtures("few_steps")
@pytest.mark.parametrize(
    ("kind", "manifests"),
    [("podgroup", gang([3, 2, 2] * 3)), ("compositepodgroup", tree_of_equal_pods([2, 2, 3, 4, 5, 5]))],
)
def test_limit_is_named_and_proves_nothing(kind, manifests):
    answer = GpuCluster(*sevens(3)).submit(manifests).why(f"{kind}/job")
    assert (answer.outlook, answer.proof) == ("unknown", "notFound")
    assert LIMIT in texts(answer)
    assert "will not fit" not in texts(answer)


@pytest.mark.usefixtures("few_steps")
def test_limit_in_a_preemption_proves_nothing():
    service = [pod(f"web-{number}", gpu=7, node=f"n{number}") for number in range(2)]
    answer = GpuCluster(*sevens(2), *service).submit(gang([3, 2, 2] * 2, **HIGH)).why("podgroup/job")
    assert answer.outlook != "stuck"
    assert LIMIT in texts(answer)


def test_proof_leaves_no_doubt():
    answer = GpuCluster(*sevens(3)).submit(gang([5, 5, 4, 3, 3, 1])).why("podgroup/job")
    assert (answer.outlook, answer.proof) == ("stuck", "infeasible")
    assert " may " not in texts(answer)


@pytest.mark.parametrize(("sizes", "by"), [([3, 2, 2] * 2, "search"), ([3, 2], "score")])
def test_details_say_whether_the_score_chose_the_node(sizes, by):
    answer = GpuCluster(*sevens(2)).submit(gang(sizes)).why("podgroup/job", level=2)
    assert [look.by for look in answer.looks] == [by, by]


@pytest.mark.parametrize(("sizes", "is_offered"), [([2, 2, 2, 7], True), ([2, 2, 4, 6], False)])
def test_policy_gpu_is_offered_if_it_starts_the_job(sizes, is_offered):
    answer = GpuCluster(*sevens(2), policy="kube-scheduler").submit(gang(sizes)).why("podgroup/job")
    assert [each.proved for each in answer.would_help if each.kind == "usePolicyGpu"] == [True] * is_offered
    assert bool(GpuCluster(*sevens(2)).submit(gang(sizes)).nodes_of("job")) is is_offered


@pytest.mark.usefixtures("few_steps")
def test_stopped_searches_use_up_the_budget_for_remedies(monkeypatch):
    cluster = GpuCluster(*sevens(3)).submit(gang([3, 2, 2] * 3))
    assert not cluster.why("podgroup/job").would_help_cut_off
    monkeypatch.setattr(search_budget, "decision_limit_for_size", lambda _: 100)
    assert cluster.why("podgroup/job").would_help_cut_off
