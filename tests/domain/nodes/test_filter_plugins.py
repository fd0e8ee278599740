"""The interface of filters and scores: what one class in one module is enough for."""

import ast
from pathlib import Path

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

import ganger.domain
from ganger.domain.kube.node_facts import NodeFacts, node_facts
from ganger.domain.kube.pod_shape import PodShape, shape_of
from ganger.domain.nodes.node_columns import NodeColumns
from ganger.domain.nodes.plugins.plugin import NodeFilter
from ganger.domain.nodes.plugins.registry import DEFAULT_FILTERS, FILTER_NAMES, NODE_FILTERS, SCORES
from ganger.testing.manifests import Manifest
from support.objects.clusters import NODES, PODS, with_name


class GpuNodesForGpuPods(NodeFilter):
    """A made-up filter: it says what it refuses, and no more."""

    name = "GpuNodesForGpuPods"
    reason = "node(s) had GPUs that the Pod does not request"

    def rules_out(self, node: NodeFacts, shape: PodShape) -> bool:
        return "nvidia.com/gpu" in node.allocatable and not shape.requested("nvidia.com/gpu")


def test_filter_defining_only_rules_out_gives_a_verdict_for_all_nodes() -> None:
    nodes = [
        NodeFacts(name="cpu", labels={}, allocatable={"cpu": 1000}),
        NodeFacts(name="gpu", labels={}, allocatable={"nvidia.com/gpu": 8}),
    ]
    gpu_pod = PodShape(requests=(("nvidia.com/gpu", 1),))
    verdict = GpuNodesForGpuPods().verdict(NodeColumns(nodes), PodShape())
    assert verdict.filter == "GpuNodesForGpuPods"
    assert verdict.refused_nodes.tolist() == verdict.unresolvable.tolist() == [False, True]
    assert not GpuNodesForGpuPods().refused_nodes(NodeColumns(nodes), gpu_pod).any()


@pytest.mark.parametrize("plugin", NODE_FILTERS, ids=lambda plugin: plugin.name)
@given(
    st.lists(st.sampled_from(NODES[False] + NODES[True]), min_size=1, max_size=4),
    st.sampled_from(PODS[False] + PODS[True]),
)
def test_vectorized_filter_refuses_the_same_nodes_as_per_node_check(
    plugin: NodeFilter, kinds: list[Manifest], wanted: Manifest
) -> None:
    facts = [node_facts(with_name(kind, f"node-{number}")) for number, kind in enumerate(kinds)]
    shape = shape_of(wanted["spec"])
    refused = plugin.refused_nodes(NodeColumns(facts), shape)
    assert np.array_equal(refused, [plugin.rules_out(node, shape) for node in facts])


def test_every_filter_has_its_own_name() -> None:
    names = [plugin.name for plugin in DEFAULT_FILTERS]
    assert len(names) == len(set(names))


@pytest.mark.slow
def test_plugin_names_appear_only_in_plugin_profile_and_config_modules() -> None:
    """Arguments of plugins are read and written by name, too."""
    domain = Path(ganger.domain.__file__).parent
    allowed = ("nodes/plugins/", "kube/profile.py", "admission/configuration/")
    for module in sorted(domain.rglob("*.py")):
        where = module.relative_to(domain).as_posix()
        if not where.startswith(allowed):
            strings = {
                node.value
                for node in ast.walk(ast.parse(module.read_text("utf-8")))
                if isinstance(node, ast.Constant)
            }
            assert strings.isdisjoint([*FILTER_NAMES, *(score.name for score in SCORES)]), where
