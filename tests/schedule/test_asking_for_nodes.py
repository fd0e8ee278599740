"""The limits of a NodePool, while Karpenter adds and removes the nodes for a gang of 4."""

import pytest

from ganger.schedule.desired_status import futile_scale_up_message
from ganger.testing.manifests import GPU, node, pod
from support.questions.asking import case_of
from support.real_cluster.cluster import gang_labels

TYPE = "node.kubernetes.io/instance-type"
REGISTERED = {"karpenter.sh/registered": "true"}
INITIALIZED = REGISTERED | {"karpenter.sh/initialized": "true"}
STAGES = {
    "new": ({}, ["karpenter.sh/unregistered"]),
    "booting": (REGISTERED, ["node.cilium.io/agent-not-ready"]),
    "idle": (INITIALIZED, []),
    "busy": (INITIALIZED, []),
    "draining": (INITIALIZED, ["karpenter.sh/disrupted"]),
}


def objects(limits, stages):
    template = {"spec": {"requirements": [{"key": TYPE, "operator": "In", "values": ["large"]}]}}
    spec = {"limits": limits, "template": template}
    yield {"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": {"name": "gpu"}, "spec": spec}
    for index, stage in enumerate(stages.split()):
        labels, keys = STAGES[stage]
        labels = labels | {"karpenter.sh/nodepool": "gpu", TYPE: "large"}
        taints = [{"key": key, "effect": "NoSchedule"} for key in keys]
        yield node(f"n{index}", cpu="96", gpu=8, labels=labels, taints=taints)
        if stage in ("busy", "draining"):
            yield pod(f"other-{index}", gpu=8, node=f"n{index}")
    for index in range(4):
        yield pod(f"train-{index}", cpu="1", gpu=8, labels=gang_labels("train", 4), schedulerName="ganger")


@pytest.mark.parametrize(
    ("limits", "stages", "asks"),
    [
        ({GPU: 32}, "idle idle booting new", True),
        ({GPU: 32}, "idle idle idle draining", True),
        ({GPU: 32}, "idle idle idle busy", False),
        ({GPU: 24}, "", False),
        ({GPU: 24}, "idle idle booting", False),
        # Only a node shows how much cpu an instance has.
        ({"cpu": 300}, "", True),
        ({"cpu": 300}, "idle idle idle", True),
        ({"cpu": 300}, "busy", False),
    ],
)
def test_only_busy_nodes_change_whether_a_gang_asks_for_nodes(limits, stages, asks):
    with case_of(objects(limits, stages), "Pod/default/train-0") as case:
        (gang,) = case.state.queue.entities.values()
        assert (not futile_scale_up_message(case.state, gang, case.now)) == asks
