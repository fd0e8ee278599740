"""A service is moved only to a node that the scheduler would give it."""

import pytest

from support.objects.build import node
from support.objects.small_jobs import service, waiting_job
from support.questions.asking import answer

TRAIN = "Job/team/train"
HOST = "kubernetes.io/hostname"
AWAY_FROM_WEB = {
    "podAntiAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": [
            {"topologyKey": HOST, "labelSelector": {"matchLabels": {"app": "web"}}}
        ]
    }
}


def with_gpus(count):
    gpus = {"nvidia.com/gpu": str(count)}
    return [
        {"name": "main", "image": "i", "resources": {"requests": {"cpu": str(count), **gpus}, "limits": gpus}}
    ]


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(("barred", "targets"), [("a", ["b"]), ("b", ["a"]), ("ab", [])])
def test_target_respects_the_anti_affinity_of_its_other_pods(barred, targets):
    objects = [
        node("n", gpu=8),
        *service("web", 2, containers=with_gpus(2)),
        *waiting_job("train", 8, containers=with_gpus(8)),
    ]
    objects += [node(name, gpu=4, labels={HOST: name}) for name in "ab"]
    for name in barred:
        objects += service(f"db-{name}", 1, name, affinity=AWAY_FROM_WEB)
    moves = [
        each.change for each in answer(objects, TRAIN, forks=100).would_help if each.kind == "moveService"
    ]
    assert moves == [f"move 1 Pod of Deployment web from n to {each}" for each in targets]
