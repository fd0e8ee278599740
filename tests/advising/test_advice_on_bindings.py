"""A binding gets advice exactly if the filters refuse it, though most are judged by their node alone."""

from itertools import product
from typing import Any

import pytest

from ganger.domain.nodes.filter import fits_on_node
from ganger.domain.nodes.plugins.registry import USAGE_FILTERS
from ganger.domain.scheduling.pod_rules import pods_with_shapes
from ganger.interpreting.describing.advice import advice_if_binding_is_unfit
from ganger.store.engine import Store
from support.running.advising import Advising
from support.running.record_writing import NODE, listed_pod

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PORT = {"containers": [{"name": "c", "ports": [{"containerPort": 1, "hostPort": 1}]}]}
APART = {"affinity": {"podAntiAffinity": {REQUIRED: [{"topologyKey": "host", "labelSelector": {}}]}}}
NAMED = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["plain"]}]}
NODES: dict[str, dict[str, Any]] = {
    "plain": {},
    "cordoned": {"spec": {"unschedulable": True}},
    "tainted": {"spec": {"taints": [{"key": "k", "effect": "NoSchedule"}]}},
    "one-slot": {"status": {"allocatable": {"cpu": "8", "pods": "1"}}},
    "gpu": {"status": {"allocatable": {"cpu": "8", "pods": "2", "a.b/gpu": "1"}}},
}


def _requesting(resource: str, amount: str) -> dict[str, Any]:
    return {"containers": [{"name": "c", "resources": {"requests": {resource: amount}}}]}


RUNNING = [_requesting("cpu", "4"), _requesting("cpu", "9"), _requesting("a.b/gpu", "1"), PORT, APART]
WAITING: list[dict[str, Any]] = [
    *RUNNING,
    _requesting("cpu", "4001m"),
    {"tolerations": [{"operator": "Exists"}]},
    {"nodeSelector": {"host": "gpu"}},
    {"affinity": {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [NAMED]}}}},
]


@pytest.mark.parametrize("running", RUNNING)
def test_binding_gets_advice_exactly_if_pod_does_not_fit_the_node(
    sqlite_store: Store, running: dict[str, Any]
) -> None:
    nodes = {"empty": {}} | NODES
    waiting = {f"a/waits-{number}": spec for number, spec in enumerate(WAITING)}
    state = Advising(
        sqlite_store,
        *(NODE | own | {"metadata": {"name": name, "labels": {"host": name}}} for name, own in nodes.items()),
        *(listed_pod(f"a/on-{name}", running | {"nodeName": name}) for name in NODES),
        *(listed_pod(key, spec) for key, spec in waiting.items()),
    ).cluster.state
    usage = state.nodes.usage_for_cycle()
    for (pod, shape), node in product(pods_with_shapes(state, [state.pods[key] for key in waiting]), nodes):
        expected = fits_on_node(usage, shape, usage.columns.row[node])
        assert (advice_if_binding_is_unfit(state, pod, node, 0) is None) == expected, (pod.key, node)


def test_usage_filters_are_only_node_ports_and_node_resources_fit() -> None:
    assert [each.name for each in USAGE_FILTERS] == ["NodePorts", "NodeResourcesFit"]
