"""Cordons, drains and new nodes, as a change in a fork."""

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import count, islice
from typing import Final, NamedTuple

from ganger.counterfactuals.node_copies import driver_copy_edits, rewrite_as_new_node
from ganger.domain.errors import BadRequest
from ganger.domain.events.envelope import USER
from ganger.domain.kube.kinds import NODE, not_found_error
from ganger.domain.kube.taints import NO_SCHEDULE
from ganger.domain.nodes.plugins.node_unschedulable import CORDON
from ganger.interpreting.findings.edits import ChangeObject
from ganger.interpreting.workloads.jobs.owners import is_daemon_or_mirror_pod
from ganger.trial.editing import apply_edit
from ganger.whatif.drain import active_pods_on_nodes, replacement_pod_event
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import Cluster
from ganger.worker.cluster_view import random_uid

MOST_NEW_NODES: Final = 5_000
"""The most nodes that Kubernetes supports in a cluster."""


class NodeCopies(NamedTuple):
    number: int
    like: str


class NodeChanges(NamedTuple):
    """Nodes to add, to cordon and to drain, by name."""

    add: Sequence[NodeCopies] = ()
    cordon: Sequence[str] = ()
    drain: Sequence[str] = ()

    def validate_new_node_count(self) -> None:
        for number in (*(each.number for each in self.add), sum(each.number for each in self.add) or 1):
            if not 1 <= number <= MOST_NEW_NODES:
                raise BadRequest(
                    f"number of nodes to add: Invalid value: {number}: must be from 1 to {MOST_NEW_NODES}"
                )

    def apply_to_cluster(self, cluster: Cluster) -> tuple[list[RequestOutcome], set[str]]:
        """Add the new nodes, then cordon those to cordon or drain. Raises NotFound for an unknown node.

        Returns the outcomes, and the new nodes' DaemonSet and static Pods as `Pod/namespace/name`.
        """
        outcomes: list[RequestOutcome] = []
        daemons: set[str] = set()
        for each in self.add:
            names = _add_node_copies(cluster, each)
            daemons.update(_copy_daemon_pods(cluster, each.like, names))
            outcomes += [RequestOutcome(NODE, name, "created", None) for name in names]
        for name in dict.fromkeys((*self.cordon, *self.drain)):
            _cordon_node(cluster, name)
            outcomes.append(RequestOutcome(NODE, name, "drained" if name in self.drain else "cordoned", None))
        return outcomes, daemons


NO_NODE_CHANGES: Final = NodeChanges()


def _add_node_copies(cluster: Cluster, wanted: NodeCopies) -> list[str]:
    state, batch, model = cluster.state, cluster.new_batch(), wanted.like
    free = (name for n in count(1) if (name := f"{model}-{n}") not in state.node_records)
    names = list(islice(free, wanted.number))
    for name in names:
        apply_edit(batch, ChangeObject(NODE.name, model, partial(rewrite_as_new_node, name, "")))
        for edit in driver_copy_edits(state, model, name):
            apply_edit(batch, edit)
    cluster.append(batch.payloads, actor=USER)
    return names


def _copy_daemon_pods(cluster: Cluster, model: str, nodes: Sequence[str]) -> Iterator[str]:
    """Copy the DaemonSet and static Pods of node `model` to the new `nodes`, and return their subjects."""
    payloads = [
        replacement_pod_event(manifest, f"{pod.name}-{node}", random_uid(), cluster.clock.now(), node=node)
        for pod, manifest in active_pods_on_nodes(cluster, {model})
        if is_daemon_or_mirror_pod(manifest["metadata"])
        for node in nodes
    ]
    if payloads:
        cluster.append(payloads, actor=USER)
    return (f"Pod/{each.key}" for each in payloads)


def _cordon_node(cluster: Cluster, name: str) -> None:
    """Cordon a node as kubectl does, with the taint that the node controller then adds."""
    batch = cluster.new_batch()
    node = batch.get(NODE.name, name)
    if node is None:
        raise not_found_error(NODE, name)
    spec = node.get("spec") or {}
    taints = list(spec.get("taints") or ())
    if all(each["key"] != CORDON.key for each in taints):
        taints.append({"key": CORDON.key, "effect": NO_SCHEDULE})
    batch.replace_without_admission(
        NODE, name, {**node, "spec": {**spec, "unschedulable": True, "taints": taints}}
    )
    if batch.payloads:
        cluster.append(batch.payloads, actor=USER)
