"""Kinds of Pod: a job's Pods, grouped so that the filters cannot tell two Pods of a kind apart.

Pods of a kind may differ in their images, their preferences, and in labels that no rule reads, such as the
index of a Job's Pod.

A kind has the nodes on which one such Pod fits now. Placing other members only takes nodes away, with two
exceptions: a member can satisfy a required Pod affinity, and it can even out a spread constraint. Such a kind
*follows members*, and these rules are left out of its nodes. So a Pod never fits anywhere else.
"""

from collections.abc import Hashable, Iterator, Sequence
from copy import copy
from math import gcd
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from ganger.domain.kube.host_ports import ports_conflict
from ganger.domain.kube.pod_affinity import (
    Peer,
    PodTerm,
    PodTerms,
    SpreadConstraint,
    counts_for_spread,
    term_selects_peer,
)
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import PODS
from ganger.domain.nodes.filter import feasible_nodes
from ganger.domain.nodes.greedy import Numbers
from ganger.domain.nodes.node_columns import AmountArray, Mask, NodeColumns, Rows, amount_array
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.pods_that_fit import count_pods_that_fit_per_node
from ganger.domain.objects import Pod
from ganger.domain.scheduling.gang import Member
from ganger.domain.scheduling.search.steps import Steps

_UNLIMITED: Final = 2**40


class PodKind(NamedTuple):
    """The Pods of one kind. `shape` has only what filters read, and the claims of the first of them."""

    shape: PodShape
    keys: list[str]


def sort_into_kinds(members: Sequence[Member], usage: NodeUsage) -> list[PodKind]:
    """Return the kinds of these Pods, in the order of their first Pods."""
    shapes = dict.fromkeys(shape.without_claims for _, shape in members)
    labels = _labels_that_rules_read(list(shapes), usage)
    # A filter of another package can read anything.
    plain = {each: each if usage.profile.added_filters else _seen_by_filters(each, labels) for each in shapes}
    kinds: dict[Hashable, PodKind] = {}
    for pod, shape in members:
        key = plain[shape.without_claims], shape.claimant and _claims_of(pod, usage)
        if key not in kinds:
            kinds[key] = PodKind(replace(key[0], claimant=shape.claimant), [])
        kinds[key].keys.append(pod.key)
    return list(kinds.values())


def _claims_of(pod: Pod, usage: NodeUsage) -> Hashable:
    """Pods with equal specs can differ: each gets its own claims from a template, and these can be bound."""
    return pod.spec.volumes, pod.spec.entries, usage.claims and usage.claims.demands_of(pod.key)


def _labels_that_rules_read(shapes: Sequence[PodShape], usage: NodeUsage) -> set[str]:
    own = {shape.peer.terms for shape in shapes if shape.peer is not None}
    if not own:
        return set()
    bound = usage.pods_on_nodes.distinct_pod_peers(with_terms=True)
    others = {peer.terms for peer in (*bound, *usage.assumed_and_nominated_peers())}
    selectors = [term.selector for terms in filter(None, own | others) for term in terms.anti_affinity]
    selectors += (term.selector for terms in filter(None, own) for term in terms.affinity)
    selectors += (each.selector for shape in shapes for each in shape.spread if each.hard)
    return {requirement.key for selector in selectors for requirement in selector or ()}


def _seen_by_filters(shape: PodShape, labels: set[str]) -> PodShape:
    peer = shape.peer
    if peer is not None:
        terms = peer.terms and replace(peer.terms, preferred=())
        peer = Peer(
            namespace=peer.namespace,
            labels=tuple(each for each in peer.labels if each[0] in labels),
            terms=None if terms == PodTerms() else terms,
        )
    spread = tuple(each for each in shape.spread if each.hard)
    return replace(shape, scored_cpu=0, scored_memory=0, preferred=(), images=(), spread=spread, peer=peer)


def required_rules(shape: PodShape) -> Iterator[PodTerm | SpreadConstraint]:
    """Yield the Pod's required rules about other Pods."""
    if shape.peer is not None and shape.peer.terms is not None:
        yield from shape.peer.terms.affinity
        yield from shape.peer.terms.anti_affinity
    yield from (each for each in shape.spread if each.hard)


def is_one_node_each(columns: NodeColumns, key: str) -> bool:
    """Whether no two nodes have the same value of the label `key`, as with the host name."""
    values, codes = columns.labels(key)
    return len(values) == np.count_nonzero(codes >= 0)


class PodKinds:
    """What the nodes of `usage` offer to K kinds of Pod, which are known by their number.

    `nodes` (K, N) marks the nodes that each kind may use, and `room` counts its Pods that fit on each, were
    it alone. `requests` (K, R) and `free` (N, R) have the requested resources, each in the largest unit that
    divides all requests. `conflicts` (K, K) marks the kinds that cannot share a node. `apart` marks, for each
    topology label, the kinds that cannot share a value of it.

    If `is_decided_by_nodes`, Pods fit together whenever each node can take its own. `preference` ranks the
    nodes, lowest first.
    """

    def __init__(self, kinds: Sequence[PodKind], usage: NodeUsage, steps: Steps) -> None:
        with_rules = [one for one, kind in enumerate(kinds) if _has_rules_about_pods(kind.shape)]
        steps.spend(len(kinds) * (10 + len(with_rules) // 4), cells=3 * len(kinds) * len(usage))
        self.usage, self.shapes = usage, [kind.shape for kind in kinds]
        self.number_of = {key: number for number, kind in enumerate(kinds) for key in kind.keys}
        unbound = [self._without_rules_that_follow_members(shape) for shape in self.shapes]
        self.follows_members = [each != shape for each, shape in zip(unbound, self.shapes, strict=True)]
        self.nodes: Mask = np.array([feasible_nodes(usage, shape) for shape in unbound])
        self.requests, free = _requests_and_free_amounts(self.shapes, usage)
        self.free = _without_surplus(free, self.requests, len(self.number_of))
        self.has_claims = any(shape.claimant or shape.from_devices for shape in self.shapes)
        self.is_decided_by_nodes = not (self.has_claims or any(self.follows_members))
        self.conflicts: Mask = np.zeros((len(kinds), len(kinds)), dtype=np.bool_)
        self.apart: dict[str, Mask] = {}
        for one in with_rules:
            self._note_conflicts_of(one)
        self._counts = [len(kind.keys) for kind in kinds]
        self.room = self._room_for_each_kind_alone()
        gpus = {column for shape in self.shapes for column, _ in usage.request_vector(shape).gpus}
        free_gpus = sum(map(usage.free, sorted(gpus)), usage.columns.has_gpus.astype(np.int64))
        self.preference: Rows = np.unique(free_gpus, return_inverse=True)[1]

    def beside(self, placed: Sequence[tuple[Member, int]]) -> PodKinds:
        """Return a copy in which these Pods take up their nodes."""
        other = copy(self)
        other.free, other.nodes = self.free.copy(), self.nodes.copy()
        kinds, rows = [self.number_of[pod.key] for (pod, _), _ in placed], [row for _, row in placed]
        np.subtract.at(other.free, rows, self.requests[kinds])
        np.logical_and.at(other.nodes.T, rows, ~self.conflicts[kinds])
        other.room = other._room_for_each_kind_alone()
        return other

    def count_fitting(self, kinds: list[int], rows: Rows) -> int:
        """Return an upper bound on the Pods of these kinds that fit on `rows` together."""
        room = self.room[np.array(kinds)[:, np.newaxis], rows].sum(axis=0)
        most = int(room.sum())
        for key, apart in self.apart.items():
            is_single = np.diag([self._counts[kind] == 1 for kind in kinds])
            if (apart[kinds][:, kinds] | is_single).all():
                codes = self.usage.columns.labels(key).codes[rows]
                most = min(
                    most, len(np.unique(codes[(room > 0) & (codes >= 0)])) + int(room[codes < 0].sum())
                )
        return most

    def _without_rules_that_follow_members(self, shape: PodShape) -> PodShape:
        if (peer := shape.peer) is None or not _has_rules_about_pods(shape):
            return shape
        members = [each.peer for each in self.shapes if each.peer is not None]
        spread = tuple(
            rule
            for rule in shape.spread
            if not any(counts_for_spread(rule, peer.namespace, member) for member in members)
        )
        if (terms := peer.terms) is not None and any(
            all(self._selects(term, member) for term in terms.affinity) for member in members
        ):
            peer = replace(peer, terms=replace(terms, affinity=()))
        # The constraints of a Pod are not independent: each counts only nodes that have the labels of all.
        return replace(shape, peer=peer, spread=shape.spread if spread == shape.spread else ())

    def _selects(self, term: PodTerm, peer: Peer | None) -> bool:
        return peer is not None and term_selects_peer(term, peer, self.usage.pods_on_nodes.namespaces)

    def _note_conflicts_of(self, one: int) -> None:
        """Note the kinds that the host ports and the anti-affinity of one kind keep away."""
        shape, profile, columns = self.shapes[one], self.usage.profile, self.usage.columns
        terms = shape.peer.terms if shape.peer is not None and profile.checks_pod_affinity else None
        for other, other_shape in enumerate(self.shapes):
            conflicts = profile.checks_ports and ports_conflict(shape.host_ports, other_shape.host_ports)
            for term in () if terms is None else terms.anti_affinity:
                if not self._selects(term, other_shape.peer):
                    continue
                # A term has no effect on a node that lacks its label.
                codes = columns.labels(term.topology_key).codes
                is_everywhere = bool((codes[self.nodes[one] & self.nodes[other]] >= 0).all())
                conflicts |= is_everywhere
                self.is_decided_by_nodes &= is_everywhere and is_one_node_each(columns, term.topology_key)
                if term.topology_key not in self.apart:
                    self.apart[term.topology_key] = np.zeros_like(self.conflicts)
                self.apart[term.topology_key][[one, other], [other, one]] = True
            self.conflicts[[one, other], [other, one]] |= conflicts

    def _room_for_each_kind_alone(self) -> Numbers:
        room = np.zeros(self.nodes.shape, dtype=np.int64)
        for kind, (requests, pods) in enumerate(zip(self.requests.tolist(), self._counts, strict=True)):
            limits = self.nodes[kind] * (1 if self.conflicts[kind, kind] else pods)
            asked = ((free, request) for free, request in zip(self.free.T, requests, strict=True) if request)
            room[kind] = count_pods_that_fit_per_node(asked, limits)
        return room


def _has_rules_about_pods(shape: PodShape) -> bool:
    return bool(shape.host_ports) or any(True for _ in required_rules(shape))


def _requests_and_free_amounts(
    shapes: Sequence[PodShape], usage: NodeUsage
) -> tuple[AmountArray, AmountArray]:
    vectors = [usage.request_vector(shape) for shape in shapes]
    asked = [
        {usage.columns.column[PODS]: 1, **dict(each.columns), **dict(each.if_offered)} for each in vectors
    ]
    columns = sorted(set().union(*asked)) if usage.profile.checks_resources else []
    units = [gcd(*(each.get(column, 0) for each in asked)) for column in columns]
    requests = amount_array(
        [[each.get(column, 0) // unit for column, unit in zip(columns, units, strict=True)] for each in asked]
    )
    free: AmountArray = np.zeros_like(usage.used[columns].T)
    for index, (column, unit) in enumerate(zip(columns, units, strict=True)):
        free[:, index] = np.maximum(usage.free(column), 0) // unit
        if any(column in dict(each.if_offered) for each in vectors):  # devices serve it on the other nodes
            free[usage.allocatable[column] == 0, index] = _UNLIMITED
    return requests, free


def _without_surplus(free: AmountArray, requests: AmountArray, pods: int) -> AmountArray:
    """Cut the free amounts of each node down to the most that `pods` Pods with these requests can use there.

    So a Pod that takes only from the surplus changes no step of a search. The queueing hints rely on that.
    """
    fitting = np.full(len(free), pods)
    for amounts, smallest in zip(free.T, requests.min(axis=0).tolist(), strict=True):
        if smallest:
            fitting = np.minimum(fitting, amounts // smallest)
    largest, fitting = requests.max(axis=0), fitting[:, np.newaxis]
    usable: AmountArray = np.where(free // largest >= fitting, fitting * largest, free)
    return usable
