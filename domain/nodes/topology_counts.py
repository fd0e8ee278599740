"""Topology counts: how many Pods that matter to a shape are in each topology domain.

Everything that InterPodAffinity and PodTopologySpread read of other Pods is such a count. For example, a
required anti-affinity term rules out the domains in which the number of Pods that match it is not 0. All
counts for a shape are made once in a cycle, by Peer and not by Pod. A placement then adds to one domain of
some of them (`TopologyCounts.count_placed_pod`).
"""

from collections.abc import Iterable, Iterator, Mapping
from copy import copy
from typing import NamedTuple

import numpy as np
from msgspec.structs import replace
from numpy.typing import NDArray

from ganger.domain.kube.pod_affinity import (
    Namespaces,
    Peer,
    PodTerm,
    PodTerms,
    SpreadConstraint,
    counts_for_spread,
    term_selects_peer,
)
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.profile import DEFAULT_PROFILE, Profile
from ganger.domain.nodes.node_columns import Mask, NodeColumns, Rows
from ganger.domain.nodes.node_selection import nodes_selected_by_pod, nodes_with_untolerated_taint
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.pods_on_nodes import PodCountsByRow, PodsOnNodes

HOSTNAME = "kubernetes.io/hostname"

_NO_TERMS = PodTerms()

Numbers = NDArray[np.int64]


def relevant_topology_counts(usage: NodeUsage, shape: PodShape) -> TopologyCounts | None:
    """Return the Pod counts per topology domain; None if no affinity or spread rule affects the Pod."""
    if shape.peer is None:
        return None
    counts = topology_counts_of(usage, shape)
    return (
        counts if counts.affects_placement or counts.is_affected_by_any(usage.expected_on_own_node) else None
    )


def topology_counts_of(usage: NodeUsage, shape: PodShape) -> TopologyCounts:
    """Return the per-domain Pod counts for a shape, kept current as Pods are placed. Needs `shape.peer`."""
    return usage.get_or_add_listener(_build_topology_counts, shape)


def _build_topology_counts(usage: NodeUsage, shape: PodShape) -> TopologyCounts:
    if usage.outer is None:
        counts = TopologyCounts(usage.columns, usage.pods_on_nodes, shape, usage.profile)
        for row, peers in usage.expected.items() if usage.counts_expected_in_domains else ():
            for peer in peers:
                counts.count_nominated_pod(peer, row)
        return counts
    outer, rows = usage.outer
    return topology_counts_of(outer, shape).for_rows(rows)


class DomainCounts:
    """A counter per topology domain, such as of matching Pods, readable by domain or by node.

    `domains` has each node's domain index, -1 for none. The mask `counted` limits the nodes whose Pods count;
    None means all.
    """

    def __init__(self, domains: NDArray[np.intp], size: int, counted: Mask | None = None) -> None:
        self.domains = domains
        self.size = size
        self._target = domains if counted is None else np.where(counted, domains, -1)
        self._sums = np.zeros(size + 1, dtype=np.int64)  # the last is for nodes in no domain, and stays 0
        self._around: Numbers | None = None

    def for_rows(self, rows: Rows) -> DomainCounts:
        """Return a copy for the nodes in `rows` alone. Pods on other nodes still count."""
        part = copy(self)
        part.domains, part._target = self.domains[rows], self._target[rows]
        part._sums, part._around = self._sums.copy(), None
        return part

    def empty_copy(self) -> DomainCounts:
        """Return a counter for the same nodes, with all counts at 0."""
        return DomainCounts(self.domains, self.size, self._target >= 0)

    @property
    def by_domain(self) -> Numbers:
        """The count of each domain: shape (D,)."""
        return self._sums[:-1]

    @property
    def by_node(self) -> Numbers:
        """The count of each node's domain, 0 for nodes in none: shape (N,), read-only."""
        if self._around is None:
            self._around = self._sums.take(self.domains)
        return self._around

    @property
    def counted_nodes(self) -> Mask:
        """The nodes whose Pods count."""
        return self._target >= 0

    def add(self, places: PodCountsByRow, weight: int) -> None:
        np.add.at(self._sums, self._target[places.rows], places.counts * weight)
        self._sums[-1] = 0
        self._around = None

    def count_in_domain_of(self, row: int) -> int:
        return int(self._sums[self.domains[row]])

    def add_on_node(self, row: int, amount: int) -> None:
        domain = self._target[row]
        if domain >= 0:
            self._sums[domain] += amount
            self._around = None


class SpreadCounts(NamedTuple):
    """A topology spread constraint with its count of matching Pods per domain.

    `keyed` marks the nodes that have the topology labels of all hard constraints, or of all soft ones if this
    is soft. `eligible` lists the domains with a counted node. `own` is 1 if the Pod matches its own selector.
    `nominated` counts the matching Pods that are nominated to each domain; None if there are none.
    """

    constraint: SpreadConstraint
    tally: DomainCounts
    keyed: Mask
    eligible: NDArray[np.intp]
    own: int
    nominated: DomainCounts | None = None

    def fewest(self, by_domain: Numbers) -> int:
        """Return the count from which the skew is measured: that of the emptiest eligible domain."""
        if len(self.eligible) < self.constraint.least_domains:
            return 0
        return int(by_domain.take(self.eligible).min(initial=2**62))

    def for_rows(self, rows: Rows) -> SpreadCounts:
        nominated = self.nominated and self.nominated.for_rows(rows)
        return self._replace(tally=self.tally.for_rows(rows), keyed=self.keyed[rows], nominated=nominated)


class TopologyCounts:
    """The per-domain counts of running and assumed Pods that a Pod's affinity and spread rules need.

    - `needed`, `avoided`: Pods that match each required affinity term, or anti-affinity term, of the shape.
    - `hard`, `soft`: Pods that each of its spread constraints counts.
    - `repelled`: by topology key, the required anti-affinity terms of other Pods that match the
      shape.
    - `preferred_counts`: by topology key, the weights of all preferences that match, of the shape and of
      others.
    - `first`: whether the shape matches its own affinity terms, so that a first Pod fits without any near it.

    Counts for filters that `profile` has disabled are left out.
    """

    def __init__(
        self,
        columns: NodeColumns,
        pods_on_nodes: PodsOnNodes,
        shape: PodShape,
        profile: Profile = DEFAULT_PROFILE,
    ) -> None:
        assert shape.peer is not None
        self._columns = columns
        self._rows: Rows | None = None
        """The nodes that the counts are for; None for all."""
        self._namespaces: Namespaces = pods_on_nodes.namespaces
        self._peer = shape.peer
        self._hard_weight = profile.hard_pod_affinity_weight
        self._keeps_off = profile.checks_pod_affinity
        self._terms = shape.peer.terms or _NO_TERMS
        if not self._keeps_off:
            self._terms = replace(self._terms, affinity=(), anti_affinity=())
        spreads = profile.checks_spreading
        self.needed = [self._new_domain_counts(term.topology_key) for term in self._terms.affinity]
        self.avoided = [self._new_domain_counts(term.topology_key) for term in self._terms.anti_affinity]
        self.repelled: dict[str, DomainCounts] = {}
        self.preferred_counts: dict[str, DomainCounts] = {}
        self.hard = _build_spread_counts(
            columns, shape, [one for one in shape.spread if one.hard and spreads]
        )
        self.soft = _build_spread_counts(columns, shape, [one for one in shape.spread if not one.hard])
        self.first = self._matches_all_terms(self._terms.affinity, shape.peer)
        self._shares: dict[Peer, list[tuple[DomainCounts, int]]] = {}
        looks_at_all = bool(shape.spread) or shape.peer.terms is not None
        for peer in pods_on_nodes.distinct_pod_peers(with_terms=not looks_at_all):
            shares = self._count_increments_for_pod(peer)
            if shares:
                places = pods_on_nodes.counts_by_row(peer, columns)
                for tally, weight in shares:
                    tally.add(places, weight)

    def for_rows(self, rows: Rows) -> TopologyCounts:
        """Return a copy of the counts for a subset of the nodes, which are renumbered from 0.

        Pods on other nodes still count. Source: kube-scheduler 1.37, PodTopologySpread and InterPodAffinity
        within a placement (KEP-5732).
        """
        part = copy(self)
        part._rows = rows if self._rows is None else self._rows[rows]
        part.needed = [tally.for_rows(rows) for tally in self.needed]
        part.avoided = [tally.for_rows(rows) for tally in self.avoided]
        part.repelled = {key: tally.for_rows(rows) for key, tally in self.repelled.items()}
        part.preferred_counts = {key: tally.for_rows(rows) for key, tally in self.preferred_counts.items()}
        part.hard = [spread.for_rows(rows) for spread in self.hard]
        part.soft = [spread.for_rows(rows) for spread in self.soft]
        part._shares = {}
        return part

    def count_placed_pod(self, peer: Peer, row: int, times: int) -> None:
        for tally, weight in self._count_increments_for_pod(peer):
            tally.add_on_node(row, weight * times)

    def count_nominated_pod(self, peer: Peer, row: int) -> bool:
        """Count a Pod for the rules that only rule nodes out: anti-affinity and hard spread constraints.

        Return whether any such rule counts it.
        """
        increments = self._count_increments_for_pod(peer)  # first, since it can add to `repelled`
        ruling_out = {*self.avoided, *self.repelled.values()}
        tallies = [tally for tally, _ in increments if tally in ruling_out]
        # A spread constraint must hold both with and without nominated Pods, so they get their own tally.
        for index, spread in enumerate(self.hard):
            if counts_for_spread(spread.constraint, self._peer.namespace, peer):
                tallies.append(spread.nominated or spread.tally.empty_copy())
                self.hard[index] = spread._replace(nominated=tallies[-1])
        for tally in tallies:
            tally.add_on_node(row, 1)
        return bool(tallies)

    def is_affected_by(self, peer: Peer) -> bool:
        return bool(self._count_increments_for_pod(peer))

    def is_affected_by_any(self, expected: Mapping[int, Iterable[Peer]]) -> bool:
        return any(self.is_affected_by(peer) for peers in expected.values() for peer in peers)

    @property
    def affects_placement(self) -> bool:
        """Whether affinity or spread rules can affect where this Pod, or the next equal one, is placed."""
        tallies = [*self.repelled.values(), *self.preferred_counts.values()]
        own = bool(self.hard or self.soft or self.needed or self.avoided)
        return (
            own
            or any(tally.by_domain.any() for tally in tallies)
            or bool(self._count_increments_for_pod(self._peer))
        )

    def _count_increments_for_pod(self, peer: Peer) -> list[tuple[DomainCounts, int]]:
        shares = self._shares.get(peer)
        if shares is None:
            shares = self._shares[peer] = [
                *self._increments_by_own_rules(peer),
                *self._increments_by_peer_rules(peer),
            ]
        return shares

    def _increments_by_own_rules(self, peer: Peer) -> Iterator[tuple[DomainCounts, int]]:
        """Yield (counter, increment) for each rule of the incoming Pod that matches the Pod `peer`."""
        terms = self._terms
        if terms.affinity and self._matches_all_terms(terms.affinity, peer):
            yield from ((tally, 1) for tally in self.needed)
        for term, tally in zip(terms.anti_affinity, self.avoided, strict=True):
            if term_selects_peer(term, peer, self._namespaces):
                yield tally, 1
        for preference in terms.preferred:
            if term_selects_peer(preference.term, peer, self._namespaces):
                yield self._get_or_add_counts(self.preferred_counts, preference.term), preference.weight
        for constraint, tally, *_ in (*self.hard, *self.soft):
            if counts_for_spread(constraint, self._peer.namespace, peer):
                yield tally, 1

    def _increments_by_peer_rules(self, peer: Peer) -> Iterator[tuple[DomainCounts, int]]:
        """Yield (counter, increment) for each rule of the Pod `peer` that matches the incoming Pod.

        A required affinity term counts as a preference with the weight hardPodAffinityWeight.
        """
        terms = peer.terms or _NO_TERMS
        weighted = [(self._hard_weight, term) for term in terms.affinity if self._hard_weight]
        weighted += [(preference.weight, preference.term) for preference in terms.preferred]
        for weight, term in weighted:
            if term_selects_peer(term, self._peer, self._namespaces):
                yield self._get_or_add_counts(self.preferred_counts, term), weight
        for term in terms.anti_affinity if self._keeps_off else ():
            if term_selects_peer(term, self._peer, self._namespaces):
                yield self._get_or_add_counts(self.repelled, term), 1

    def _matches_all_terms(self, terms: Iterable[PodTerm], peer: Peer) -> bool:
        return all(term_selects_peer(term, peer, self._namespaces) for term in terms)

    def _get_or_add_counts(self, tallies: dict[str, DomainCounts], term: PodTerm) -> DomainCounts:
        tally = tallies.get(term.topology_key)
        if tally is None:
            tally = tallies[term.topology_key] = self._new_domain_counts(term.topology_key)
        return tally

    def _new_domain_counts(self, key: str) -> DomainCounts:
        values, codes = self._columns.labels(key)
        return DomainCounts(codes if self._rows is None else codes[self._rows], len(values))


def _build_spread_counts(
    columns: NodeColumns, shape: PodShape, constraints: list[SpreadConstraint]
) -> list[SpreadCounts]:
    """Create empty per-domain counters for all hard, or all soft, spread constraints of a Pod.

    A node that lacks any of their topology labels is not counted. For a soft hostname constraint, every host
    counts, even one that the Pod cannot use. Source: kube-scheduler 1.37, PodTopologySpread.
    """
    assert shape.peer is not None
    keyed = np.ones(len(columns), dtype=np.bool_)
    for constraint in constraints:
        keyed &= columns.labels(constraint.topology_key).codes >= 0
    selected = tolerated = keyed
    if any(constraint.honors_affinity for constraint in constraints):
        selected = nodes_selected_by_pod(columns, shape)
    if any(constraint.honors_taints for constraint in constraints):
        tolerated = ~nodes_with_untolerated_taint(columns, shape)
    tallies = []
    for constraint in constraints:
        values, codes = columns.labels(constraint.topology_key)
        counted = keyed.copy()
        if constraint.honors_affinity:
            counted &= selected
        if constraint.honors_taints:
            counted &= tolerated
        if not constraint.hard and constraint.topology_key == HOSTNAME:
            tally = DomainCounts(np.where(codes >= 0, np.arange(len(columns)), -1), len(columns))
        else:
            tally = DomainCounts(codes, len(values), counted)
        eligible = np.unique(codes[counted])
        own = int(counts_for_spread(constraint, shape.peer.namespace, shape.peer))
        tallies.append(SpreadCounts(constraint, tally, keyed, eligible, own))
    return tallies
