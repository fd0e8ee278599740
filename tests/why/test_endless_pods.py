"""Pods without an owner that restart always are named if their end would let a job start."""

import pytest

from ganger.audit.rejection_causes.waits import WaitExaminer
from ganger.audit.rejections import RejectionFilter, find_rejections
from ganger.audit.story.story import build_story_page
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.phrase import Audience, Ref
from ganger.history.excerpt import Excerpt
from ganger.why.checks.runner import findings_of
from ganger.why.outlook.endless_in_the_way import endless_jobs_in_the_way
from ganger.why.question import why_job
from ganger.why.waiting.overview import unstarted_jobs
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.build import group, node, pod
from support.questions.asking import answer, case_of

SECOND = Ref("PodGroup", "default", "second")
HOST = "kubernetes.io/hostname"


def nodes(count):
    return [node(f"n{index}", gpu=8, labels={HOST: f"n{index}"}) for index in range(count)]


def running(name, index, gpu=8, **fields):
    return pod(name, node=f"n{index}", gpu=gpu, **fields) | {"status": {"phase": "Running"}}


def owned_by(kind, member):
    owner = {"apiVersion": "apps/v1", "kind": kind, "name": "web", "uid": "u", "controller": True}
    member["metadata"]["ownerReferences"] = [owner]
    return member


def gang(name, size, gpu=8, **fields):
    members = (pod(f"{name}-{index}", gpu=gpu, group=name, **fields) for index in range(size))
    return [group(name, size), *members]


def affinity(kind, app):
    term = {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": HOST}
    return {kind: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}


def endless_jobs(objects):
    with case_of(objects, SECOND.subject) as case:
        return endless_jobs_in_the_way(case, findings_of(case))


@pytest.mark.parametrize(
    ("holders", "size", "named"),
    [
        pytest.param([running("a", 0), running("b", 1)], 1, "a", id="one is enough"),
        pytest.param([running("a", 0), running("b", 1)], 2, "ab", id="two"),
        pytest.param(
            [running("a", 0, restartPolicy="Never"), running("b", 1)],
            2,
            "b",
            id="beside a job that ends",
        ),
        pytest.param(
            [running("a", 0, 7), owned_by("StatefulSet", running("web-0", 0, 1)), running("b", 1, 1)],
            1,
            "b",
            id="not on the node of a service",
        ),
        pytest.param([running("a", 0, None), running("b", 0)], 2, "b", id="a bystander"),
        pytest.param(
            [running(name, 0, 1) for name in "abcde"],
            2,
            "cde",
            id="many",
        ),
    ],
)
def test_only_pods_whose_end_is_needed_are_in_the_way(holders, size, named):
    objects = [*nodes(2), *holders, *gang("second", size)]
    endless, cause = endless_jobs(objects), answer(objects, SECOND.subject).findings[0]

    assert [each.name for each in endless.named] == list(named)
    assert endless.has_others is (len(holders) == 5)
    assert {f"Pod/default/{name}" for name in named} <= set(cause.objects)
    assert "restartPolicy Never" in cause.clauses[-1]
    assert "even when" not in cause.text


@pytest.mark.parametrize(
    ("holders", "size"),
    [
        pytest.param([running("a", 0), owned_by("StatefulSet", running("web-0", 1))], 2, id="a service"),
        pytest.param([running("a", 0)], 3, id="too few nodes"),
        pytest.param([running("a", 0), running("b", 1, restartPolicy="Never")], 1, id="waiting helps"),
        pytest.param([running("a", 0, activeDeadlineSeconds=600)], 2, id="a time limit"),
        pytest.param([owned_by("Node", running("a", 0))], 2, id="a static Pod"),
        pytest.param([running("a", 0, namespace="kube-system")], 2, id="a system Pod"),
        pytest.param([group("half", 2), running("a", 0, group="half")], 2, id="a gang below its minimum"),
    ],
)
def test_restart_policy_is_not_blamed_if_another_would_not_help(holders, size):
    cause = answer([*nodes(2), *holders, *gang("second", size)], SECOND.subject).findings[0]

    assert cause.is_blocking
    assert "restartPolicy" not in cause.text


def test_service_with_an_owner_stays_even_after_running_jobs_end():
    service = owned_by("StatefulSet", running("web-0", 0))
    cause = answer([*nodes(1), service, *gang("second", 1)], SECOND.subject).findings[0]

    assert "even when the running jobs finish" in cause.summary


@pytest.mark.parametrize(("kind", "gpu", "named"), [("podAntiAffinity", 1, "a"), ("podAffinity", 4, "b")])
def test_affinity_decides_which_pod_is_in_the_way(kind, gpu, named):
    holders = [running("a", 0, 4, labels={"app": "a"}), running("b", 0, 2)]
    waiting = gang("second", 1, gpu, affinity=affinity(kind, "a"))

    assert endless_jobs([*nodes(1), *holders, *waiting]).named == (Ref("Pod", "default", named),)


def test_tenant_does_not_learn_the_names():
    holders = [running(f"secret-{index}", index, namespace="secret") for index in range(2)]
    with case_of([*nodes(2), *holders, *gang("second", 2)], SECOND.subject) as case:
        answered = why_job(case.cluster, SECOND, now=case.now, sees=Audience.for_tenant("default").sees)

    assert "another namespace" in answered.findings[0].text
    assert "restartPolicy" in answered.findings[0].text
    assert "secret" not in repr(answered)


def test_list_does_not_search_among_many_holders():
    holders = [running(f"p{index}", index) for index in range(9)]
    with case_of([*nodes(9), *holders, *gang("second", 2)], SECOND.subject) as case:
        [listed] = unstarted_jobs(case.cluster, case.state, case.now, None)

    assert listed.findings[0].further_clauses[0].startswith("Pods without an owner are in the way")


@pytest.fixture
def two_gangs(sqlite_store):
    cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock(0))
    for manifests in (nodes(2), gang("first", 2), gang("second", 2)):
        cluster.apply(manifests)
        Worker(cluster).settle(cluster.clock)
    return cluster


def test_answer_list_rejection_and_story_name_the_first_gang(two_gangs):
    [listed] = unstarted_jobs(two_gangs, two_gangs.state, two_gangs.state.at, None)
    [rejection] = find_rejections(two_gangs, RejectionFilter(), examiner=WaitExaminer(two_gangs)).items
    wait = build_story_page(Excerpt(two_gangs, SECOND)).items[-1]
    answered = why_job(two_gangs, SECOND)

    for cause in (answered.findings[0], listed.findings[0]):
        assert "PodGroup/default/first" in cause.objects
        assert "restartPolicy" in cause.text
    assert rejection.cause.detail.startswith("PodGroup default/first is in the way")
    assert wait.findings[0].clauses == answered.findings[0].clauses


def test_blame_calls_the_creation_of_pods_a_creation(two_gangs):
    [change] = why_job(two_gangs, SECOND, budget=SearchBudget(50)).changes

    assert change.text == "PodGroup first had 2 Pods created"
    assert type(two_gangs.event(change.position).payload).__name__ == "PodAdded"
