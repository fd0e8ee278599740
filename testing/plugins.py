"""Whether a plugin of your own always gives the same answers: asked again, in another order, elsewhere."""

import json
import os
import subprocess
import sys
from collections.abc import Sequence
from functools import reduce
from importlib import import_module
from typing import Any

from msgspec.structs import replace

from ganger.domain.findings.phrase import Audience, phrase
from ganger.domain.kube.node_facts import node_facts
from ganger.domain.kube.pod_affinity import peer_of
from ganger.domain.kube.pod_shape import PodShape, shape_of
from ganger.domain.nodes.node_columns import NodeColumns
from ganger.domain.nodes.plugins.plugin import ClusterFacts, NodeFilter
from ganger.domain.nodes.plugins.score_plugin import NodeScore
from ganger.testing.manifests import Manifest


def assert_same_answers(
    plugin: type[NodeFilter | NodeScore],
    nodes: Sequence[Manifest],
    pods: Sequence[Manifest],
    seeds: Sequence[str] = ("0", "1"),
) -> None:
    """`plugin` says the same of `nodes` for each of `pods`: asked again, in reverse order, and in processes
    with `seeds` as PYTHONHASHSEED.

    These processes import the class, so that it must be in a module of its own.
    """
    first = answers(plugin, nodes, pods)
    assert answers(plugin, nodes, pods) == first, "asked again, it gave another answer"
    assert answers(plugin, nodes, pods[::-1])[::-1] == first, "asked in reverse order, it gave another answer"
    task = json.dumps([plugin.__module__, plugin.__qualname__, nodes, pods])
    for seed in seeds:
        there = json.loads(_elsewhere(task, seed))
        assert there == first, f"in a process with PYTHONHASHSEED={seed}, it gave another answer"


def answers(
    plugin: type[NodeFilter | NodeScore], nodes: Sequence[Manifest], pods: Sequence[Manifest]
) -> list[str]:
    """What a new instance of `plugin` says of `nodes`: a line for each of `pods`, in their order."""
    asked, columns = plugin(), NodeColumns(map(node_facts, nodes))
    lines = []
    for pod in pods:
        shape = _shape(pod, labels=plugin.reads_labels)
        said = _refusals(asked, columns, shape) if isinstance(asked, NodeFilter) else []
        if isinstance(asked, NodeScore):
            said.append(
                f"points: {dict(zip(columns.names, asked.raw(columns, shape).tolist(), strict=True))}"
            )
        lines.append(f"{pod['metadata']['name']}: {'; '.join(said)}")
    return lines


def _refusals(plugin: NodeFilter, columns: NodeColumns, shape: PodShape) -> list[str]:
    refused = [node.name for node in columns.facts if plugin.rules_out(node, shape)]
    at_once = [columns.names[row] for row in plugin.refused(columns, shape).nonzero()[0].tolist()]
    assert at_once == refused, f"refused() and rules_out() differ: {at_once}, {refused}"
    said = plugin.explain(shape, ClusterFacts(columns.facts)) if refused else ()
    return [f"refuses {refused}", *(Audience().text(phrase(each)) for each in said)]


def _shape(pod: Manifest, *, labels: bool) -> PodShape:
    """The shape of `pod` as a filter sees it."""
    metadata = pod["metadata"]
    seen = (pod["spec"], metadata.get("namespace") or "default", metadata.get("labels") or {})
    shape = shape_of(*seen)
    return replace(shape, peer=peer_of(*seen)) if labels else shape


def _elsewhere(task: str, seed: str) -> str:
    path = os.pathsep.join(filter(None, sys.path))  # what is imported here is imported there
    run = subprocess.run(
        [sys.executable, "-m", "ganger.testing.plugins"],
        input=task,
        env=os.environ | {"PYTHONHASHSEED": seed, "PYTHONPATH": path},
        capture_output=True,
        text=True,
        check=False,
    )
    assert run.returncode == 0, run.stderr
    return run.stdout


def main() -> None:
    """Answer the task on standard input, for `assert_same_answers`."""
    module, name, nodes, pods = json.load(sys.stdin)
    plugin: Any = reduce(getattr, name.split("."), import_module(module))
    json.dump(answers(plugin, nodes, pods), sys.stdout)


if __name__ == "__main__":
    main()
