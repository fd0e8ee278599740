"""A smaller request is offered however a Pod divides its request among its containers."""

import pytest

from support.objects.build import node
from support.objects.job_objects import batch_job, pod
from support.questions.asking import answer
from support.questions.creating import thing


def cpus(amount, side="requests"):
    return {"resources": {side: {"cpu": str(amount)}}}


def container(name, amount, side="requests", **fields):
    return {"name": name, "image": "app", **cpus(amount, side), **fields}


def lowered(spec, kind):
    """The tested smaller requests on a node with 8 cpus."""
    job = batch_job(template={"spec": spec})
    of_job = [job, pod("train-0", job, "Pending") | {"spec": spec}]
    objects = of_job if kind == "Job" else [thing("Pod", "train", spec=spec)]
    told = answer([node("n"), *objects], f"{kind}/team/train", forks=60)
    return [each.change for each in told.would_help if each.kind == "lowerRequest" and each.proved]


MAIN, SMALL = container("main", 10), container("log", 1)


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("kind", ["Pod", "Job"])
@pytest.mark.parametrize(
    ("containers", "rest", "words"),
    [
        ([SMALL, MAIN], {}, "of container main from 10 to 7"),
        ([MAIN], {"initContainers": [SMALL]}, "of container main from 10 to 8"),
        ([MAIN], {"initContainers": [SMALL | {"restartPolicy": "Always"}]}, "of container main from 10 to 7"),
        ([SMALL], {"initContainers": [MAIN]}, "of init container main from 10 to 8"),
        ([MAIN, container("b", 9)], {}, "of container main from 10 to 4 and of container b from 9 to 4"),
        ([MAIN], {"overhead": {"cpu": "2"}}, "from 10 to 6"),
        ([SMALL], cpus(12), "of the whole Pod from 12 to 8"),
        ([MAIN, SMALL], cpus(12), "of the whole Pod from 12 to 8 and of container main from 10 to 7"),
    ],
)
def test_lower_request_remedy_targets_largest_container_requests(containers, rest, words, kind):
    (change,) = lowered({"containers": containers, **rest}, kind)
    assert change.startswith(f"lower the request for cpu {words} in ")


def test_lower_request_remedy_handles_init_container_with_only_a_limit():
    (change,) = lowered({"containers": [SMALL], "initContainers": [container("load", 10, "limits")]}, "Job")
    assert "of init container load from 10 to 8" in change


@pytest.mark.parametrize(
    ("level", "account", "cause"),
    [("restricted", "runner", "Pod Security level restricted"), ("privileged", "default", "runner")],
)
def test_a_smaller_request_is_shown_with_what_would_refuse_the_new_pod(level, account, cause):
    spec = {"containers": [container("main", 10)], "serviceAccountName": "runner"}
    job = batch_job(template={"spec": spec})
    namespace = thing("Namespace", "team", namespace="")
    namespace["metadata"]["labels"] = {"pod-security.kubernetes.io/enforce": level}
    small_node = thing("Node", "n", namespace="", status={"allocatable": {"cpu": "8", "pods": "110"}})
    waiting = pod("train-0", job, "Pending") | {"spec": spec}
    objects = [small_node, namespace, thing("ServiceAccount", account), job, waiting]
    told = answer(objects, "Job/team/train", forks=50)
    (lower,) = (each for each in told.would_help if each.change.startswith("lower the request"))
    assert (lower.level, lower.proved) == (1, False)
    assert cause in lower.remains
    assert told.would_help[0].proved
