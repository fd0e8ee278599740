"""Leaving out the nodes that a job could never use saves trials, and changes no blame."""

from unittest.mock import patch

import pytest

from ganger.domain.kube.pod_affinity import REQUIRED
from ganger.testing.manifests import GPU
from ganger.why.blame import stuck_job
from support.questions.watched_pool import NOON, POOL, answer_after, node

IN_TRAIN = {"matchExpressions": [{"key": "pool", "operator": "In", "values": ["train"]}]}
BY_AFFINITY = {
    "nodeSelector": {},
    "affinity": {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [IN_TRAIN]}}},
}
SPREAD = {"maxSkew": 1, "topologyKey": "pool", "whenUnsatisfiable": "DoNotSchedule", "labelSelector": {}}
OTHER = node("x", pool="other")


def with_gpus(manifest, gpus):
    amounts = manifest["status"]["allocatable"] | {GPU: str(gpus)}
    return manifest | {"status": {"allocatable": amounts, "capacity": amounts}}


def then_deleted(*versions):
    return [*versions, {"type": "DELETED", "object": versions[-1]}]


@pytest.mark.parametrize(
    ("versions", "placement", "is_tried", "is_blamed"),
    [
        pytest.param(then_deleted(OTHER), {}, False, False, id="another pool"),
        pytest.param(then_deleted(OTHER), BY_AFFINITY, False, False, id="against its node affinity"),
        pytest.param([OTHER, node("x", taint="repair", pool="other")], {}, False, False, id="tainted there"),
        pytest.param(then_deleted(with_gpus(node("x"), 4)), {}, False, False, id="too small"),
        pytest.param(then_deleted(node("x")), BY_AFFINITY, True, True, id="usable"),
        pytest.param(then_deleted(node("x"), OTHER), {}, True, True, id="had the label"),
        pytest.param([node("x"), with_gpus(node("x"), 4)], {}, True, True, id="was larger"),
        pytest.param(
            [*then_deleted(node("x"), OTHER), node("y", NOON, pool="other")], {}, True, False, id="replaced"
        ),
        pytest.param(then_deleted(OTHER), {"topologySpreadConstraints": [SPREAD]}, True, False, id="spread"),
    ],
)
def test_node_is_tried_only_if_it_can_matter(tmp_path, versions, placement, is_tried, is_blamed):
    def ask(folder):
        folder.mkdir()
        return answer_after(folder, *POOL, *versions, pods=4, made=4, **placement)

    with patch.object(stuck_job, "search_changes", wraps=stuck_job.search_changes) as search:
        answer = ask(tmp_path / "some")
    with patch.object(stuck_job, "without_unusable_nodes", lambda _, changes: changes):
        assert answer.changes == ask(tmp_path / "all").changes
    assert answer.outlook == "stuck"
    assert (search.called, bool(answer.changes)) == (is_tried, is_blamed)
