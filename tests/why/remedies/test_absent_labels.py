"""A job that selects a label which no node has is offered to drop its selector."""

import pytest

from support.objects.build import node
from support.objects.small_jobs import service, waiting_job
from support.questions.asking import answer

TRAIN = "Job/team/train"


@pytest.mark.parametrize(
    ("selector", "others", "is_first"),
    [
        pytest.param({"disk": "nvme"}, [], True, id="no node has the key"),
        pytest.param({"pool": "general"}, [], False, id="only GPU nodes are left"),
        pytest.param({"pool": "Training"}, [], False, id="misspelt"),
        pytest.param({"disk": "nvme"}, service("cluster-autoscaler", 1), False, id="autoscaler"),
    ],
)
def test_default_answer_offers_to_drop_the_selector(selector, others, is_first):
    objects = [
        node("n", gpu=8, labels={"pool": "training"}),
        *others,
        *waiting_job("train", 2, nodeSelector=selector),
    ]
    kinds = [each.kind for each in answer(objects, TRAIN, forks=100).would_help if each.level == 1]
    assert "dropConstraint" in kinds
    assert (kinds[0] == "dropConstraint") == is_first
