"""The spare Pods of one role do not keep a tree from starting."""

import pytest

from ganger.testing.manifests import composite, group, pod
from support.objects.gpu_cluster import GpuCluster, nodes


@pytest.mark.parametrize(
    ("settings", "started"),
    [({}, [3, 2]), ({"siblings": "greedy"}, [0, 0]), ({"policy": "kube-scheduler"}, [0, 0])],
)
def test_tree_that_needs_four_of_five_nodes_starts_by_default(settings, started):
    roles = {"actor": 6, "learner": 2}
    groups = [composite("top", 2), *(group(role, 2, parent="top") for role in roles)]
    pods = [pod(f"{role}-{n}", gpu=8, group=role) for role, count in roles.items() for n in range(count)]
    cluster = GpuCluster(*nodes(5), **settings).submit([*groups, *pods])
    assert [len(cluster.nodes_of(role)) for role in roles] == started
