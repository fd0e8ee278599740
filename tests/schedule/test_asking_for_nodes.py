"""When a gang of 4 asks an autoscaler for nodes, and for how long."""

import pytest

from ganger.domain.kube.times import SECOND
from ganger.schedule.desired_status import futile_scale_up_message, is_node_arriving
from ganger.testing.manifests import GPU, node, pod
from support.objects.node_groups import objects_of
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


@pytest.mark.parametrize(
    ("name", "has_status", "age_s", "is_arriving"),
    [
        ("max-raised", True, 1200, True),  # the group still grows
        ("max-raised", False, 1200, False),
        ("never-registers", True, 120, False),  # the group is in backoff
        ("never-registers", True, 10, True),  # that backoff may be of an earlier scale-up
        ("never-registers", False, 120, True),
    ],
)
def test_status_of_cluster_autoscaler_says_how_long_nodes_arrive(name, has_status, age_s, is_arriving):
    saved = objects_of("never-registers", "NotTriggerScaleUp", "ConfigMap")
    if has_status:
        saved += [each for each in objects_of(name) if each["kind"] == "ConfigMap"]
    with case_of(saved, "Job/team-ml/train") as case:
        waiting = case.job.pending[0]
        (event,) = (each for each in case.kube_events_about(waiting.uid) if each.reason == "TriggeredScaleUp")
        assert is_node_arriving(case.state, waiting, event.last + age_s * SECOND) == is_arriving
