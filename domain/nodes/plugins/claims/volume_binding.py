"""VolumeBinding: a node must reach the bound volumes of a Pod, and have volumes for its other claims.

As a score: the more of the storage stays free, the better.
"""

from collections.abc import Iterable, Iterator
from functools import partial
from typing import NamedTuple, Self

import numpy as np

from ganger.domain.events import VolumeChosen
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_selectors import SelectorTerm
from ganger.domain.nodes.node_columns import Mask, NodeColumns
from ganger.domain.nodes.node_selection import nodes_matching_term
from ganger.domain.nodes.plugins.claims.claim_cycle import (
    Claimant,
    ClaimCluster,
    ClaimCycle,
    NodeResult,
    PodRefused,
    ReserveResult,
)
from ganger.domain.nodes.plugins.claims.claim_plugin import ClaimPlugin, ClaimScore
from ganger.domain.nodes.plugins.claims.volume_users import require_volume_claim
from ganger.domain.volumes.facts import ClaimUse, VolumeClaimFacts
from ganger.domain.volumes.objects import VolumeObjects
from ganger.domain.volumes.supply import (
    DelayedClaim,
    NoVolumeReason,
    UnservedClaim,
    capacity_score,
    claim_sort_key,
    find_volumes_on_node,
    prebound_volume,
    relevant_node_labels,
    to_delayed_claim,
)
from ganger.domain.volumes.topology import Reach, node_matches_terms

UNBOUND_IMMEDIATE = "pod has unbound immediate PersistentVolumeClaims"
OUT_OF_REACH = "node(s) didn't match PersistentVolume's node affinity"
NO_VOLUME = "node(s) didn't find available persistent volumes to bind"
NO_STORAGE = "node(s) did not have enough free storage"
VOLUME_MISSING = "node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)"


class VolumeDemand(NamedTuple):
    """A Pod's volume needs: the node affinities of its bound volumes, and its claims still to bind."""

    affinities: tuple[Reach, ...]
    delayed: tuple[DelayedClaim, ...]
    volume_missing: bool


class VolumeBinding(ClaimPlugin[VolumeDemand], ClaimScore):
    """Filters and scores nodes by whether they can provide a Pod's volumes, as in kube-scheduler 1.37."""

    name = "VolumeBinding"
    cause = "volumes"
    weight = "volume_binding"
    timeout = "binding volumes: context deadline exceeded"

    def begin_cycle(self, cluster: ClaimCluster) -> ClaimCycle[VolumeDemand]:
        return _BindingCycle(cluster.volumes)

    def describe_prebind_wait(self, pod: Claimant, node: NodeFacts, cluster: ClaimCluster) -> str | None:
        keys = [] if pod.volumes is None else pod.volumes.claim_keys(pod.key)
        try:
            awaited = [_describe_pending_binding(cluster.volumes, key, node) for key in keys]
        except PodRefused as failure:
            raise PodRefused(f"binding volumes: {failure}") from failure
        return next(filter(None, awaited), None)


def _describe_pending_binding(objects: VolumeObjects, key: str, node: NodeFacts) -> str | None:
    claim = require_volume_claim(objects, key)
    volume = objects.volume_of(claim) or prebound_volume(objects, claim)
    if volume is None:
        if claim.selected_node != node.name:
            raise PodRefused(f'provisioning failed for PVC "{claim.name}"')
        storage_class = objects.class_of(claim)
        maker = "a provisioner" if storage_class is None else storage_class.provisioner
        return f"{maker} to make a volume for PersistentVolumeClaim {claim.name}"
    if not node_matches_terms(volume.affinity, node.labels):
        mismatch = f'pv "{volume.name}" node affinity doesn\'t match node "{node.name}"'
        raise PodRefused(f"{mismatch}: no matching NodeSelectorTerms")
    return (
        None if claim.is_bound else f"PersistentVolumeClaim {claim.name} to be bound to volume {volume.name}"
    )


class _BindingCycle(ClaimCycle[VolumeDemand]):
    """VolumeBinding in one cycle. Later members of a gang see the choices made for earlier ones."""

    def __init__(self, objects: VolumeObjects) -> None:
        self._objects = objects
        self._by_pod: dict[str, tuple[VolumeChosen, ...]] = {}
        self._by_claim: dict[str, VolumeChosen] = {}
        self._taken: set[str] = set()
        """The names of the volumes that were chosen."""

    def pre_filter(self, pod: Claimant) -> VolumeDemand | None:
        claims = self._usable_claims(pod)
        if not all(claim.is_bound or self._objects.has_delayed_binding(claim) for claim in claims):
            raise PodRefused(UNBOUND_IMMEDIATE)
        volumes = [self._objects.volume_of(claim) for claim in claims if claim.is_bound]
        demand = VolumeDemand(
            affinities=tuple(volume.affinity for volume in volumes if volume and volume.affinity is not None),
            delayed=tuple(self._unbound_claims_by_key(claims).values()),
            volume_missing=None in volumes,
        )
        return demand if any(demand) else None

    def _usable_claims(self, pod: Claimant) -> list[VolumeClaimFacts]:
        uses = () if pod.volumes is None else pod.volumes.claims
        return [_require_usable_claim(self._objects, pod, use) for use in uses]

    def _unbound_claims_by_key(self, claims: Iterable[VolumeClaimFacts]) -> dict[str, DelayedClaim]:
        """Return the unbound PersistentVolumeClaims by key, in the order in which they get volumes."""
        delayed = [(claim.key, self._to_delayed_claim(claim)) for claim in claims if not claim.is_bound]
        return dict(sorted(delayed, key=lambda item: claim_sort_key(item[1])))

    def _to_delayed_claim(self, claim: VolumeClaimFacts) -> DelayedClaim:
        if (chosen := self._by_claim.get(claim.key)) is not None:
            return DelayedClaim(claim.request, None if chosen.volume else chosen.node, chosen.volume)
        return to_delayed_claim(self._objects, claim)

    def filter(self, demand: VolumeDemand, node: NodeFacts) -> NodeResult:
        reasons: tuple[str, ...] = ()
        if not all(node_matches_terms(affinity, node.labels) for affinity in demand.affinities):
            reasons = (OUT_OF_REACH,)
        elif demand.volume_missing:
            reasons = (VOLUME_MISSING,)
        sources = find_volumes_on_node(self._objects, demand.delayed, node, self._taken)
        if isinstance(sources, UnservedClaim):
            return NodeResult(
                (*reasons, NO_STORAGE if sources.lack is NoVolumeReason.CAPACITY else NO_VOLUME)
            )
        return NodeResult(reasons, score=capacity_score(demand.delayed, sources))

    def filter_in_bulk(self, demand: VolumeDemand, columns: NodeColumns) -> Iterator[tuple[Mask, NodeResult]]:
        """Filter once for each set of nodes with the same reachable volumes and relevant labels."""
        marks = [nodes_reaching_all_volumes(demand.affinities, columns)]
        marks += [
            columns.mask_of_names([one.selected_node])
            for one in demand.delayed
            if one.selected_node is not None
        ]
        keys = {key for claim in demand.delayed for key in relevant_node_labels(self._objects, claim)}
        for nodes in _group_equivalent_nodes(columns, sorted(keys), marks):
            yield nodes, self.filter(demand, columns.facts[int(nodes.argmax())])

    def reserve(self, pod: Claimant, node: NodeFacts) -> ReserveResult:
        delayed = self._unbound_claims_by_key(self._usable_claims(pod))
        sources = find_volumes_on_node(self._objects, list(delayed.values()), node, self._taken)
        assert not isinstance(sources, UnservedClaim), f"Filter has allowed {node.name} for {pod.key}"
        choices = self._by_pod[pod.key] = tuple(
            VolumeChosen(claim=key, node=node.name, volume=source.volume)
            for (key, claim), source in zip(delayed.items(), sources, strict=True)
            if claim.selected_node is None and claim.volume is None
        )
        self._by_claim.update((choice.claim, choice) for choice in choices)
        volumes = [choice.volume for choice in choices if choice.volume is not None]
        self._taken.update(volumes)
        affinities = [self._objects.volumes[name].affinity for name in volumes]
        changed = partial(nodes_reaching_any_volume, affinities) if volumes else None
        return ReserveResult(choices, changed=changed, waits=bool(delayed))

    def unreserve(self, pod: Claimant, node: NodeFacts) -> None:
        for choice in self._by_pod.pop(pod.key):
            del self._by_claim[choice.claim]
            if choice.volume is not None:
                self._taken.remove(choice.volume)

    def copy(self) -> Self:
        copy = type(self)(self._objects)
        copy._by_pod, copy._by_claim, copy._taken = (
            self._by_pod.copy(),
            self._by_claim.copy(),
            self._taken.copy(),
        )
        return copy


def _require_usable_claim(objects: VolumeObjects, pod: Claimant, use: ClaimUse) -> VolumeClaimFacts:
    key = use.claim_key_for_pod(pod.key)
    named = f'persistentvolumeclaim "{key.partition("/")[2]}"'
    if use.ephemeral and key not in objects.claims:
        raise PodRefused(f"waiting for ephemeral volume controller to create the {named}")
    claim = require_volume_claim(objects, key)
    if claim.phase == "Lost":
        raise PodRefused(f'{named} bound to non-existent persistentvolume "{claim.volume or ""}"')
    if claim.deleting:
        raise PodRefused(f"{named} is being deleted")
    if use.ephemeral and claim.owner_uid != pod.uid:
        raise PodRefused(f"PVC {key} was not created for pod {pod.key} (pod is not owner)")
    return claim


# Which nodes reach a volume, for all nodes at once. `domain/volumes/topology.py` determines it for one.


def nodes_reaching_any_volume(affinities: Iterable[Reach], columns: NodeColumns) -> Mask:
    nodes = np.zeros(len(columns), dtype=np.bool_)
    for terms in affinities:
        nodes |= terms is None
        for term in terms or ():
            nodes |= (
                nodes_matching_term(columns, SelectorTerm(term.labels, ()))
                if term.labels
                else bool(term.fields)
            )
    return nodes


def nodes_reaching_all_volumes(affinities: Iterable[Reach], columns: NodeColumns) -> Mask:
    nodes = np.ones(len(columns), dtype=np.bool_)
    for terms in affinities:
        nodes &= nodes_reaching_any_volume([terms], columns)
    return nodes


def _group_equivalent_nodes(columns: NodeColumns, keys: Iterable[str], marks: Iterable[Mask]) -> list[Mask]:
    """Group nodes that have equal values for the given labels and masks. Omit groups of one node."""
    sets = np.zeros(len(columns), dtype=np.intp)
    # Each column splits the groups: a node's group and code become one number, which `unique` renumbers.
    # A missing label has the code -1, so with 1 added, all codes are from 0 to the number of nodes.
    for codes in (
        *(mark.astype(np.intp) for mark in marks),
        *(columns.labels(key).codes + 1 for key in keys),
    ):
        _, sets = np.unique(sets * (len(columns) + 1) + codes, return_inverse=True)
    return [sets == number for number in np.flatnonzero(np.bincount(sets) > 1)]
