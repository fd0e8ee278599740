"""The smallest manifests that show a disagreement.

ganger can check its own side only. So an object is left out only if that preserves the other side, too:

- ganger would start what the scheduler refused. With fewer nodes, the scheduler still refuses. With fewer
  Pods on a node it might not. So nodes are left out, and each node that stays retains all its Pods.
- ganger refuses a binding. With fewer Pods on the node, the scheduler still binds. So Pods are left out for
  as long as ganger gives the same reason.

Pods that affinity or spread rules count stay in both cases, with their nodes. Spread rules count empty
domains, too, so with them all nodes stay.
"""

from collections.abc import Collection, Sequence
from itertools import count
from typing import Final

from ganger.disagreements.halving import drop_unneeded
from ganger.disagreements.minimal_manifests import (
    Manifest,
    device_manifests,
    kind_and_metadata_of,
    minimal_group_manifest,
    minimal_node_manifest,
    minimal_pod_manifest,
    volume_manifests,
    with_claim_references,
)
from ganger.domain.errors import Refused
from ganger.domain.events import Advised, Event
from ganger.domain.kube.kinds import NAMESPACE
from ganger.domain.nodes.topology_counts import relevant_topology_counts
from ganger.domain.objects import Pod, PodStage
from ganger.domain.reducer import fold
from ganger.domain.scheduling.pod_rules import pods_with_shapes
from ganger.domain.state.state import State
from ganger.interpreting.describing.advice import recompute_advice
from ganger.worker.batch import Batch
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import records_of

MAX_ADMISSIONS: Final = 10_000
"""The search for a smaller example ends when it has admitted so many objects, which takes seconds."""


def smallest_example(cluster: ClusterView, state: State, advice: Advised) -> tuple[tuple[Manifest, ...], str]:
    """Return manifests that reproduce ganger's decision in an empty cluster, and a note on any flaw.

    The note says why there are no manifests, or that they may not be minimal. ganger decided on `state`.
    """
    example = _Example(cluster, state, advice)
    try:
        if not example.reproduces(example.optional):
            return (
                (),
                "none, because manifests cannot express the cause, such as a deletion",
            )
    except Refused as error:
        return (), f"none, because ganger rejects the objects: {error}"
    needed = drop_unneeded(
        example.optional, lambda kept: not example.is_over_budget and example.reproduces(kept)
    )
    return tuple(
        example.manifests(needed)
    ), "fewer manifests may show it, too" if example.is_over_budget else ""


class _Example:
    """Builds manifests that reproduce a disagreement. `optional` names the Pods or nodes it may omit."""

    def __init__(self, cluster: ClusterView, state: State, advice: Advised) -> None:
        self._cluster, self._state, self._advice = cluster, state, advice
        self._admitted = 0
        places = advice.places if advice.binding is None else (advice.binding,)
        self._chosen = {place.node for place in places}
        self._waiting = [state.pods[place.pod] for place in places]
        self._groups = [group for found in advice.groups if (group := state.group_of(found.group))]
        self._leaves = {group.key for group in self._groups}
        bound = [pod for pod in state.pods.values() if state.stage_of(pod) is PodStage.BOUND]
        self._needed = _affinity_or_spread_pod_keys(state, self._waiting, bound)
        self._needed.update(pod.key for pod in bound if pod.group in self._leaves)
        self._bound = [pod for pod in bound if pod.node in self._chosen or pod.key in self._needed]
        others = {pod.key for pod in self._bound} - self._needed
        self.optional = sorted(self._chosen if advice.binding is None else others)

    @property
    def is_over_budget(self) -> bool:
        return self._admitted > MAX_ADMISSIONS

    def reproduces(self, kept: Collection[str]) -> bool:
        """Return True if ganger decides alike with only the `kept` optional objects. May raise Refused."""
        state, uids, advice = State(), map(str, count(1)), self._advice
        state.config = self._state.config
        batch = Batch(state, self._cluster.manifest_at, now=advice.at, new_uid=uids.__next__)
        for manifest in self.manifests(kept):
            batch.apply(manifest, namespace=None)
            self._admitted += 1
        fold(state, (Event(position, advice.at, each) for position, each in enumerate(batch.payloads, 1)))
        found = recompute_advice(state, advice)
        return found is not None and (found.agreement, found.message) == (advice.agreement, advice.message)

    def manifests(self, included: Collection[str]) -> list[Manifest]:
        """Return the manifests with the `included` optional objects; nodes not to be used are cordoned."""
        state, included = self._state, set(included)
        usable = included if self._advice.binding is None else self._chosen
        bound = [
            pod
            for pod in self._bound
            if pod.key in self._needed or pod.key in included or pod.node in included
        ]
        pods = [*bound, *self._waiting]
        spreads = any(rule.hard for pod in self._waiting for rule in pod.spec.shape.spread)
        used, names = {*usable, *(pod.node for pod in bound)}, {pod.namespace for pod in pods}
        nodes = [node for name, node in state.node_records.items() if spreads or name in used]
        namespaces = [each for name, each in records_of(state, NAMESPACE.name).items() if name in names]
        read = self._cluster.manifests_at(
            [each.manifest for each in [*namespaces, *nodes, *self._groups, *pods]]
        )
        plain = [
            minimal_pod_manifest(read[pod.manifest], pod, in_group=pod.group in self._leaves) for pod in pods
        ]
        if self._advice.binding is None and state.has_claims(self._waiting):
            plain = [
                *volume_manifests(state, pods, usable),
                *device_manifests(state, self._waiting, usable),
                *(
                    with_claim_references(state, pod, manifest)
                    for pod, manifest in zip(pods, plain, strict=True)
                ),
            ]
        return [
            *(kind_and_metadata_of(read[each.manifest]) for each in namespaces),
            *(minimal_node_manifest(read[node.manifest], cordoned=node.key not in usable) for node in nodes),
            *(minimal_group_manifest(read[group.manifest], group) for group in self._groups),
            *plain,
        ]


def _affinity_or_spread_pod_keys(state: State, waiting: Sequence[Pod], bound: Sequence[Pod]) -> set[str]:
    usage = state.nodes.usage_for_cycle(state.profile_for(waiting))
    shapes = {shape for _, shape in pods_with_shapes(state, waiting)}
    rules = [counts for shape in shapes if (counts := relevant_topology_counts(usage, shape)) is not None]
    return {
        pod.key for counts in rules for pod in bound if counts.is_affected_by(state.affinity_peer_of(pod))
    }
