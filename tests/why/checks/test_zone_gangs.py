"""`why` gives both cures for a gang that needs one zone, unless `ganger schedule` lets it ask for nodes."""

import pytest

from ganger.domain.events import SchedulerConfigured
from ganger.domain.volumes.topology import ZONE
from ganger.interpreting.workloads.read_kinds.published_policy import POLICY, policy_annotation
from ganger.testing.manifests import node, pod
from support.questions.asking import answer
from support.real_cluster.cluster import gang_labels

ASKS, WITHHELD = "Unschedulable", "UnschedulableWithoutScaleUp"


def objects(*, setting=None, reason=WITHHELD, key=ZONE, add_on="cluster-autoscaler"):
    yield node("n", gpu=8, labels={key: "a"})
    yield pod(add_on, node="n", labels={"app": add_on})
    refusal = {"type": "PodScheduled", "status": "False", "reason": reason, "message": "1 Insufficient gpu"}
    for index in range(2):
        member = pod(f"train-{index}", gpu=8, labels=gang_labels("train", 2), schedulerName="ganger")
        member["metadata"]["annotations"] = {"kueue.x-k8s.io/podset-required-topology": key}
        yield member | {"status": {"phase": "Pending", "conditions": [refusal]}}
    if setting is not None:
        policy = policy_annotation(SchedulerConfigured(), "one", single_zone_node_groups=setting)
        yield {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {"name": "ganger", "namespace": "kube-system", "annotations": {POLICY: policy}},
            "spec": {"holderIdentity": "one"},
        }


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("cluster", "cures"),
    [
        pytest.param({"setting": False}, ["pod affinity", "--single-zone"], id="without the setting"),
        pytest.param({"add_on": "dns"}, ["pod affinity", "--single-zone"], id="no sign of an autoscaler"),
        pytest.param({"setting": True}, [], id="the Lease has the setting"),
        pytest.param({"reason": ASKS}, [], id="the Pods show the setting"),
        pytest.param({"setting": True, "key": "example.com/rack"}, ["pod affinity"], id="a rack"),
    ],
)
def test_cures_for_a_required_topology(cluster, cures):
    changes = " ".join(
        each.change for each in answer(objects(**cluster), "Pod/default/train-0", forks=20).would_help
    )
    assert [each for each in ("pod affinity", "--single-zone") if each in changes] == cures
