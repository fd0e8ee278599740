"""Whether a plugin of your own always gives the same answers: asked again, in another order, elsewhere."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import redirect_stdout
from pkgutil import resolve_name
from typing import Any

import msgspec
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.errors import GangerError
from ganger.domain.kube.node_facts import node_facts
from ganger.domain.kube.phrase import Audience, phrase
from ganger.domain.kube.pod_affinity import parse_pod_affinity_view
from ganger.domain.kube.pod_shape import PodShape, shape_of
from ganger.domain.nodes.node_columns import NodeColumns
from ganger.domain.nodes.plugins.plugin import ClusterFacts, NodeFilter
from ganger.domain.nodes.plugins.score_plugin import NodeScore
from ganger.testing.differences import Difference, first_unequal_field
from ganger.testing.failures import assert_no_difference
from ganger.testing.lines import log_from_events, manifest_in
from ganger.testing.manifests import Manifest, key_of
from ganger.testing.memory_log import event_for_manifest
from ganger.testing.own_plugins import OwnPlugin
from ganger.worker.clocks import VIRTUAL_START_US

Plugin = type[NodeFilter | NodeScore]
PluginAnswer = dict[str, Any]
"""A plugin's results for one Pod: `rules_out`, `refused` and `rate` by node, and what it would `explain`."""


def assert_same_answers(
    plugin: Plugin, nodes: Sequence[Manifest], pods: Sequence[Manifest], seeds: Sequence[str] = ("0", "1")
) -> None:
    """Assert that a scheduler plugin's results for `pods` on `nodes` are deterministic.

    It is rerun, run in reverse order, and run in subprocesses with `seeds` as PYTHONHASHSEED. They import the
    class, so it must be at the top level of a module.
    """
    placed = (pod | {"metadata": {"namespace": "default"} | pod["metadata"]} for pod in pods)
    events = [
        ev.Event(position, VIRTUAL_START_US, event_for_manifest(each))
        for position, each in enumerate((*nodes, *placed), 1)
    ]
    assert_no_difference(
        find_plugin_nondeterminism(plugin, events, seeds), log_from_events(events), [OwnPlugin.of(plugin)]
    )


def find_plugin_nondeterminism(
    plugin: Plugin, events: Sequence[ev.Event], seeds: Sequence[str]
) -> Difference | None:
    """Rerun a plugin on the log's Pods and Nodes; return the first Pod's mismatch of results, or None."""
    nodes = list(
        {key_of(each): each for each in _added_manifests_by_position(events, ev.NodeAdded).values()}.values()
    )
    pods = _added_manifests_by_position(events, ev.PodAdded)
    first = plugin_results_per_pod(plugin, nodes, list(pods.values()))
    for side, others in _labelled_results_of_reruns(plugin, nodes, list(pods.values()), first, seeds):
        for (position, pod), one, other in zip(pods.items(), first, others, strict=True):
            if unequal := first_unequal_field(one, other):
                what = f"Plugin {plugin.name} gives two answers for Pod {key_of(pod)}."
                options = ("--hash-seeds", ",".join(seeds)) if seeds else ()
                return Difference(what, position, unequal, ("asked once", side), "plugin", options)
    return None


def _added_manifests_by_position(events: Sequence[ev.Event], kind: type[ev.Payload]) -> dict[int, Manifest]:
    found = ((event.position, manifest_in(event)) for event in events if isinstance(event.payload, kind))
    return {position: manifest for position, manifest in found if manifest}


def _labelled_results_of_reruns(
    plugin: Plugin,
    nodes: Sequence[Manifest],
    pods: Sequence[Manifest],
    first: Sequence[PluginAnswer],
    seeds: Sequence[str],
) -> Iterator[tuple[str, list[PluginAnswer]]]:
    yield "asked again", plugin_results_per_pod(plugin, nodes, pods)
    yield "asked in reverse order", plugin_results_per_pod(plugin, nodes, pods[::-1])[::-1]
    if issubclass(plugin, NodeFilter):
        yield "by rules_out", [each | {"refused": each["rules_out"]} for each in first]
    for seed in seeds:
        yield f"PYTHONHASHSEED={seed}", _plugin_results_in_subprocess(OwnPlugin.of(plugin), nodes, pods, seed)


def plugin_results_per_pod(
    plugin: Plugin, nodes: Sequence[Manifest], pods: Sequence[Manifest]
) -> list[PluginAnswer]:
    """Return the results of a new instance of `plugin` on `nodes`, for each of `pods` in their order."""
    asked, columns = plugin(), NodeColumns(map(node_facts, nodes))
    return [
        _plugin_results_for_pod(asked, columns, _pod_as_plugin_input(pod, labels=plugin.reads_labels))
        for pod in pods
    ]


def _plugin_results_for_pod(
    plugin: NodeFilter | NodeScore, columns: NodeColumns, shape: PodShape
) -> PluginAnswer:
    results: PluginAnswer = {}
    if isinstance(plugin, NodeFilter):
        results["rules_out"] = {node.name: bool(plugin.rules_out(node, shape)) for node in columns.facts}
        results["refused"] = dict(
            zip(columns.names, plugin.refused_nodes(columns, shape).tolist(), strict=True)
        )
        sentences = (
            plugin.explain(shape, ClusterFacts(columns.facts)) if any(results["refused"].values()) else ()
        )
        results["explain"] = [Audience().render(phrase(each)) for each in sentences]
    if isinstance(plugin, NodeScore):
        results["rate"] = dict(zip(columns.names, plugin.raw_scores(columns, shape).tolist(), strict=True))
    return results


def _pod_as_plugin_input(pod: Manifest, *, labels: bool) -> PodShape:
    metadata = pod["metadata"]
    seen = (pod["spec"], metadata.get("namespace") or "default", metadata.get("labels") or {})
    shape = shape_of(*seen)
    return replace(shape, peer=parse_pod_affinity_view(*seen)) if labels else shape


def _plugin_results_in_subprocess(
    plugin: OwnPlugin, nodes: Sequence[Manifest], pods: Sequence[Manifest], seed: str
) -> list[PluginAnswer]:
    if plugin.import_problem:
        raise GangerError(plugin.import_problem)
    path = os.pathsep.join(
        filter(None, (*sys.path, plugin.folder))
    )  # what is imported here is imported there
    run = subprocess.run(
        [sys.executable, "-m", "ganger.testing.plugins"],
        input=json.dumps([plugin.name, nodes, pods]),
        env=os.environ | {"PYTHONHASHSEED": seed, "PYTHONPATH": path},
        capture_output=True,
        text=True,
        check=False,
    )
    assert run.returncode == 0, f"the process with PYTHONHASHSEED={seed} has failed:\n{run.stderr}"
    return msgspec.json.decode(run.stdout, type=list[PluginAnswer])


def main() -> None:
    """Run a plugin on the nodes and Pods from standard input, and print its results as JSON."""
    name, nodes, pods = json.load(sys.stdin)
    with redirect_stdout(sys.stderr):  # a plugin may print
        found = plugin_results_per_pod(resolve_name(name), nodes, pods)
    json.dump(found, sys.stdout)


if __name__ == "__main__":
    main()
