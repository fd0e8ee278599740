"""Pods without an owner that restart always are named if their end would let a job start."""

import pytest

from ganger.audit.rejection_causes.waits import WaitExaminer
from ganger.audit.rejections import RejectionFilter, find_rejections
from ganger.audit.story.story import build_story_page
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.phrase import Audience, Ref
from ganger.history.excerpt import Excerpt
from ganger.why.question import why_job
from ganger.why.waiting.overview import unstarted_jobs
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.build import group, node, pod
from support.questions.asking import answer, case_of

SECOND = Ref("PodGroup", "default", "second")
ONE = " is in the way, and does not end (restartPolicy: Always)"
SEVERAL = " are in the way, and do not end (restartPolicy: Always)"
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


@pytest.mark.parametrize(
    ("holders", "size", "named"),
    [
        pytest.param([running("a", 0), running("b", 1)], 1, f"Pod default/a{ONE}", id="one is enough"),
        pytest.param([running("a", 0), running("b", 1)], 2, f"Pods default/a, default/b{SEVERAL}", id="two"),
        pytest.param(
            [running("a", 0, restartPolicy="Never"), running("b", 1)],
            2,
            f"Pod default/b{ONE}",
            id="beside a job that ends",
        ),
        pytest.param(
            [running("a", 0, 7), owned_by("StatefulSet", running("web-0", 0, 1)), running("b", 1, 1)],
            1,
            f"Pod default/b{ONE}",
            id="not on the node of a service",
        ),
        pytest.param([running("a", 0, None), running("b", 0)], 2, f"Pod default/b{ONE}", id="a bystander"),
        pytest.param(
            [running(name, 0, 1) for name in "abcde"],
            2,
            f"Pods default/c, default/d, default/e, among others,{SEVERAL}",
            id="many",
        ),
    ],
)
def test_headline_names_only_pods_whose_end_is_needed(holders, size, named):
    cause = answer([*nodes(2), *holders, *gang("second", size)], SECOND.subject).findings[0]

    assert cause.summary.endswith(f"; {named}")
    assert "restartPolicy: Never" in cause.further_clauses[0]
    assert "even after" not in cause.text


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

    assert cause.summary.endswith("and none will have that, even after running jobs end")


@pytest.mark.parametrize(("kind", "gpu", "named"), [("podAntiAffinity", 1, "a"), ("podAffinity", 4, "b")])
def test_affinity_decides_which_pod_is_in_the_way(kind, gpu, named):
    holders = [running("a", 0, 4, labels={"app": "a"}), running("b", 0, 2)]
    waiting = gang("second", 1, gpu, affinity=affinity(kind, "a"))

    cause = answer([*nodes(1), *holders, *waiting], SECOND.subject).findings[0]

    assert cause.summary.endswith(f"; Pod default/{named}{ONE}")


def test_tenant_does_not_learn_the_names():
    holders = [running(f"secret-{index}", index, namespace="secret") for index in range(2)]
    with case_of([*nodes(2), *holders, *gang("second", 2)], SECOND.subject) as case:
        answered = why_job(case.cluster, SECOND, now=case.now, sees=Audience.for_tenant("default").sees)

    assert answered.findings[0].summary.endswith(f"; 2 Pods in other namespaces{SEVERAL}")
    assert "secret" not in repr(answered)


def test_list_does_not_search_among_many_holders():
    holders = [running(f"p{index}", index) for index in range(9)]
    with case_of([*nodes(9), *holders, *gang("second", 2)], SECOND.subject) as case:
        [listed] = unstarted_jobs(case.cluster, case.state, case.now, None)

    assert listed.findings[0].summary.endswith(f"; Pods without an owner{SEVERAL}")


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

    for cause in (answered.findings[0], listed.findings[0], rejection.cause):
        assert cause.summary.endswith(f"; PodGroup default/first{ONE}")
    assert wait.facts[-2].startswith("as of ")
    assert wait.facts[-2].endswith(f"Z, PodGroup default/first{ONE}")


def test_blame_calls_the_creation_of_pods_a_creation(two_gangs):
    [change] = why_job(two_gangs, SECOND, budget=SearchBudget(50)).changes

    assert change.text == "PodGroup first had 2 Pods created"
    assert type(two_gangs.event(change.position).payload).__name__ == "PodAdded"
